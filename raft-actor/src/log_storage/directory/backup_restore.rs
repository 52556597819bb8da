//! Fills an empty data directory from backups.
//!
//! A marker file exists from before the first write until the identity file is stored. So no node starts in a directory
//! that was filled only in part, and a later restore may remove everything that an interrupted one has left.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{DataDirectory, IDENTITY_FILE, LOCK_FILE, SNAPSHOTS_DIRECTORY, WAL_DIRECTORY};
use crate::log_storage::disk::{Disk, list_or_empty};
use crate::log_storage::error::io_error;
use crate::log_storage::{Identity, LogError};

const MARKER_FILE: &str = "restore.tmp";
/// A directory that many file systems have at their root. Volumes are mounted as data directories.
const LOST_AND_FOUND: &str = "lost+found";

impl DataDirectory {
    /// Creates and locks a directory that will be filled from backups. Removes what an interrupted attempt has left.
    ///
    /// # Errors
    /// [`LogError::NotEmpty`] if the directory contains anything but the remains of an interrupted restore.
    /// [`LogError::Locked`] if it is in use. [`LogError::Io`] if the operating system returns an error.
    pub(crate) fn begin_restore(disk: Arc<dyn Disk>, path: &Path) -> Result<Self, LogError> {
        // Check that the directory is empty before anything is written, because the operator may have named a wrong
        // one.
        refuse_non_empty(disk.as_ref(), path)?;
        disk.create_directory(path).map_err(io_error("create the data directory", path))?;
        let lock = Arc::new(super::DirectoryLock::take(&disk, path)?);
        refuse_non_empty(disk.as_ref(), path)?;
        remove_restored_files(disk.as_ref(), path)?;
        let marker = path.join(MARKER_FILE);
        disk.create(&marker).map_err(io_error("create", &marker))?;
        disk.sync_directory(path).map_err(io_error("sync", path))?;
        Ok(Self {
            path: path.to_owned(),
            disk,
            identity: None,
            origin: super::DiskOrigin::default(),
            has_reserve: false,
            lock,
        })
    }

    /// Completes a restore by storing the identity file. A crash leaves a complete directory, or one that no node
    /// starts in.
    ///
    /// # Errors
    /// [`LogError::Io`] if the identity file cannot be written.
    pub(crate) fn finish_restore(&mut self, identity: &Identity) -> Result<(), LogError> {
        self.store(identity)?;
        remove_restore_marker(self.disk.as_ref(), &self.path);
        Ok(())
    }

    /// Removes everything that a failed restore has written.
    pub(crate) fn abandon_restore(self) {
        match remove_restored_files(self.disk.as_ref(), &self.path) {
            Ok(()) => remove_restore_marker(self.disk.as_ref(), &self.path),
            // The file that marks an unfinished restore stays, so that the next attempt can remove the remaining files.
            Err(error) => crate::log::warn!(%error, "some files of the interrupted restore are left"),
        }
    }
}

/// Returns whether the directory has the marker file of a restore. That restore is then unfinished, or has ended just
/// before it could remove the marker.
pub(super) fn has_restore_marker(disk: &dyn Disk, path: &Path) -> Result<bool, LogError> {
    Ok(list(disk, path)?.iter().any(|name| name == MARKER_FILE))
}

/// Removes the file that marks an unfinished restore. If that fails, or a crash brings the file back, the next start
/// removes it.
pub(super) fn remove_restore_marker(disk: &dyn Disk, path: &Path) {
    let removed = disk.remove(&path.join(MARKER_FILE)).and_then(|()| disk.sync_directory(path));
    if let Err(error) = removed {
        crate::log::debug!(path = %path.display(), %error, "the marker of a restore stays until the next start");
    }
}

fn refuse_non_empty(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    if has_restore_marker(disk, path)? {
        return Ok(());
    }
    match files(disk, path)?.into_iter().next() {
        Some(found) => Err(LogError::NotEmpty { path: path.to_owned(), found }),
        None => Ok(()),
    }
}

/// Durably removes all files that a restore has written. The identity file goes first, because it would make the rest
/// look like a valid data directory.
fn remove_restored_files(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    let (identity, others): (Vec<_>, Vec<_>) =
        files(disk, path)?.into_iter().partition(|file| *file == path.join(IDENTITY_FILE));
    for files in [identity, others] {
        let mut directories = Vec::new();
        for file in &files {
            disk.remove(file).map_err(io_error("remove", file))?;
            directories.extend(file.parent());
        }
        directories.dedup();
        for directory in directories {
            disk.sync_directory(directory).map_err(io_error("sync", directory))?;
        }
    }
    Ok(())
}

/// Returns the files in a data directory, and everything that does not belong into one. Empty directories, the lock
/// file and the marker file of a restore do not count.
fn files(disk: &dyn Disk, path: &Path) -> Result<Vec<PathBuf>, LogError> {
    let within = |directory: &Path| {
        let names = list(disk, directory)?;
        Ok::<_, LogError>(names.into_iter().map(|name| directory.join(name)).collect::<Vec<_>>())
    };
    let mut files = Vec::new();
    for name in list(disk, path)? {
        let found = path.join(&name);
        match name.as_str() {
            LOCK_FILE | MARKER_FILE | LOST_AND_FOUND => {}
            WAL_DIRECTORY => files.extend(within(&found)?),
            SNAPSHOTS_DIRECTORY => {
                for group in within(&found)? {
                    files.extend(within(&group)?);
                }
            }
            _ => files.push(found),
        }
    }
    Ok(files)
}

/// Returns the names in a directory; none if it does not exist.
fn list(disk: &dyn Disk, directory: &Path) -> Result<Vec<String>, LogError> {
    list_or_empty(disk, directory).map_err(io_error("list", directory))
}
