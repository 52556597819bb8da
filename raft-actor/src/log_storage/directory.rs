//! Opens the data directory of a host. One process can use it at a time, and it belongs to one node for ever.
//!
//! ```text
//! data-dir/
//!   lock          locked while the directory is in use
//!   identity      the owner; replaced atomically, so that a crash leaves the old or the new file
//!   identity.tmp  reserved space for the next identity
//!   wal/          the write-ahead log
//!   snapshots/    one directory per group
//! ```

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::{GroupId, NodeId};

use super::LogError;
use super::directory_lock::{self, DirectoryLock};
use super::disk::{self, Disk, HostDisk};
use super::error::io_error;
use super::identity::{self, Identity};

pub(crate) use super::identity::DiskOrigin;

pub(crate) const LOCK_FILE: &str = "lock";
pub(crate) const IDENTITY_FILE: &str = "identity";
pub(crate) const WAL_DIRECTORY: &str = "wal";
pub(crate) const SNAPSHOTS_DIRECTORY: &str = "snapshots";
/// Maximum size of an identity file in bytes. It holds a few bytes per peer, so a larger file is not valid.
const IDENTITY_BYTES_MAX: usize = 16 << 20;
/// Number of bytes that are reserved for the next identity beyond twice the present one, for a founding and its members.
const IDENTITY_GROWTH_BYTES: u64 = 512;

/// Returns the name of the file with a node's [evidence](crate::recovery::write_evidence).
pub(crate) fn evidence_file(node: NodeId) -> String {
    format!("evidence-{node}")
}

/// An open data directory. It stays locked until this is dropped.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    identity: Option<Identity>,
    origin: DiskOrigin,
    /// Whether the space for the next identity is kept in reserve.
    has_reserve: bool,
    /// The log has a weak reference, because it writes a lost segment only into a directory that is still locked.
    pub(super) lock: Arc<DirectoryLock>,
}

/// How the name of a file with a state begins that a repair has replaced.
pub(crate) const BEFORE_REPAIR: &str = "before-repair-";

impl DataDirectory {
    /// Opens the directory and locks it. Creates it if needed.
    ///
    /// # Errors
    /// [`LogError::Locked`] if it is in use. [`LogError::Version`] if a newer build wrote it. [`LogError::Damaged`] if
    /// its identity cannot be read, or is missing although there is a log. [`LogError::HalfRestored`] if a backup was
    /// being restored into it. [`LogError::Io`] if the path is not a directory or cannot be written to.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, LogError> {
        Self::open_on(Arc::new(HostDisk::default()), path)
    }

    /// Like [`open`](Self::open), on a given disk instead of the machine's file system.
    ///
    /// # Errors
    /// Fails for the same reasons as [`open`](Self::open).
    pub fn open_on(disk: Arc<dyn Disk>, path: impl Into<PathBuf>) -> Result<Self, LogError> {
        let path = path.into();
        disk.create_directory(&path).map_err(io_error("open the data directory", &path))?;
        let lock = Arc::new(DirectoryLock::take(&disk, &path)?);
        // The previous process may have crashed right after it renamed the identity file, so the new name may not be
        // durable. Sync the directory before this host tells others about that identity. Otherwise a crash of the
        // machine could bring back the previous one.
        disk.sync_directory(&path).map_err(io_error("sync", &path))?;
        let (identity, origin) = read_identity_file(disk.as_ref(), &path)?.unzip();
        if identity.is_none() {
            remove_temporary_identity(disk.as_ref(), &path)?;
            refuse_unless_unused(disk.as_ref(), &path)?;
        } else if backup_restore::has_restore_marker(disk.as_ref(), &path)? {
            backup_restore::remove_restore_marker(disk.as_ref(), &path);
        }
        Ok(Self { path, disk, identity, origin: origin.unwrap_or_default(), has_reserve: false, lock })
    }

    /// Checks that the directory could be opened, without a change. Returns its identity and origin, if it has them.
    pub(crate) fn check(disk: &dyn Disk, path: &Path) -> Result<Option<(Identity, DiskOrigin)>, LogError> {
        disk.check_writable(path).map_err(io_error("open the data directory", path))?;
        let found = read_identity_file(disk, path)?;
        match &found {
            Some((identity, _)) => log_owner::check(disk, path.join(WAL_DIRECTORY), identity)?,
            None if disk.is_missing(path) => {}
            None => refuse_unless_unused(disk, path)?,
        }
        Ok(found)
    }

    /// Fails if a process uses the directory.
    pub(crate) fn check_unlocked(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
        if disk.is_missing(&path.join(LOCK_FILE)) { Ok(()) } else { directory_lock::lock(disk, path).map(drop) }
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the identity of the directory's owner. `None` before the first [`store`](Self::store), while the
    /// directory has no owner.
    pub fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    /// Returns how the directory came into its cluster.
    pub(crate) fn origin(&self) -> &DiskOrigin {
        &self.origin
    }

    /// Stores the owner's identity durably. After an error, [`identity`](Self::identity) still returns the old
    /// identity, but a restart may find the old or the new one.
    ///
    /// # Errors
    /// [`LogError::Foreign`] if the directory already has another owner. [`LogError::Io`] if it cannot be written to.
    pub fn store(&mut self, identity: &Identity) -> Result<(), LogError> {
        // A directory that gets another id begins a new cluster, so its origin no longer applies.
        let is_same = self.identity.as_ref().is_some_and(|owner| owner.directory == identity.directory);
        let origin = if is_same { self.origin.clone() } else { DiskOrigin::default() };
        self.store_with_origin(identity, &origin)
    }

    /// Like [`store`](Self::store), together with a new origin.
    pub(crate) fn store_with_origin(&mut self, identity: &Identity, origin: &DiskOrigin) -> Result<(), LogError> {
        let mut identity = identity.clone();
        if let Some(owner) = &self.identity {
            owner.check_owner(&self.path, identity.node, &identity.cluster)?;
            // The caller's copy of the identity may be from before the log was created, so it must not reset `has_log`.
            identity.has_log |= owner.has_log;
        }
        let content = identity::encode(&identity, origin);
        disk::replace(self.disk.as_ref(), &self.path, IDENTITY_FILE, &content)
            .map_err(io_error("write the identity into", &self.path))?;
        self.identity = Some(identity);
        self.origin = origin.clone();
        if self.has_reserve {
            self.reserve_space_for_identity();
        }
        Ok(())
    }

    /// Allocates the space for the next identity, now and after each write. A change of the members has to work on a full
    /// disk, because it may be the way out. Each write frees the space of the previous identity, which becomes the reserve.
    pub(crate) fn reserve_space_for_identity(&mut self) {
        self.has_reserve = true;
        let bytes = self.identity.as_ref().map_or(0, |identity| identity::encode(identity, &self.origin).len() as u64);
        let reserved = disk::open_temporary(self.disk.as_ref(), &self.path, IDENTITY_FILE).and_then(|file| {
            // On a full disk, only the smaller size may fit.
            [bytes, 2 * bytes + IDENTITY_GROWTH_BYTES].into_iter().try_for_each(|bytes| file.allocate(bytes))
        });
        if let Err(error) = reserved {
            crate::log::debug!(%error, "not all space for the next identity is reserved");
        }
    }

    /// Returns the directory of the write-ahead log. Store an identity before you create the log, and set
    /// [`has_log`](Identity::has_log) after that. From then on, open the log with [`create`](super::WalOptions::create)
    /// unset, because a missing log means that all votes and entries were lost.
    pub fn wal_path(&self) -> PathBuf {
        self.path.join(WAL_DIRECTORY)
    }

    /// Returns the directory of a group's snapshots.
    pub fn snapshots_path(&self, group: GroupId) -> PathBuf {
        Self::snapshot_directory(&self.path, group)
    }

    /// Returns the directory of a group's snapshots in the data directory `path`.
    pub(crate) fn snapshot_directory(path: &Path, group: GroupId) -> PathBuf {
        path.join(SNAPSHOTS_DIRECTORY).join(group.to_string())
    }
}

fn remove_temporary_identity(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    let temporary = disk::temporary_name(IDENTITY_FILE);
    let names = disk.list(path).map_err(io_error("list", path))?;
    if names.iter().any(|name| Path::new(name) == temporary) {
        let leftover = path.join(temporary);
        disk.remove(&leftover).map_err(io_error("remove the unfinished", &leftover))?;
    }
    Ok(())
}

/// Reads the identity in the data directory `path`. Returns `None` if there is none.
pub(crate) fn read_identity(disk: &dyn Disk, path: &Path) -> Result<Option<Identity>, LogError> {
    Ok(read_identity_file(disk, path)?.map(|(identity, _)| identity))
}

/// Like [`read_identity`], together with the origin.
pub(crate) fn read_identity_file(disk: &dyn Disk, path: &Path) -> Result<Option<(Identity, DiskOrigin)>, LogError> {
    let file_path = path.join(IDENTITY_FILE);
    let file = disk::read_small_file(disk, &file_path, IDENTITY_BYTES_MAX).map_err(io_error("read", &file_path))?;
    file.map(|file| identity::decode(&file_path, &file)).transpose()
}

/// Refuses a directory without an identity that has a log, or a part of a backup. To treat it as new would let the node
/// vote twice in a term.
fn refuse_unless_unused(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    if backup_restore::has_restore_marker(disk, path)? {
        return Err(LogError::HalfRestored { path: path.to_owned() });
    }
    let names = disk.list(path).map_err(io_error("list", path))?;
    if !names.iter().any(|name| name == WAL_DIRECTORY) {
        return Ok(());
    }
    let wal = path.join(WAL_DIRECTORY);
    if disk.list(&wal).map_err(io_error("list", &wal))?.is_empty() {
        return Ok(());
    }
    Err(LogError::Damaged {
        path: path.join(IDENTITY_FILE),
        offset: 0,
        what: "the file is missing although the directory holds a log",
        advice: identity::ADVICE,
    })
}

mod backup_restore;
mod log_owner;
mod lost_files;
#[cfg(test)]
mod tests;
