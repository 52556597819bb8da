//! A backup file whose content was checked.

use std::fs::File;
use std::io;
use std::path::Path;

use raft_actor_core::{Configuration, GroupId, LogPosition};

use super::error::{BackupError, io_error};
use super::file_slice::{FileSlice, from_snapshot_error};
use super::format::{self, BackupHeader};
use crate::log_storage::disk::{Disk, DiskFile, HostDisk, from_open_file};
use crate::state_machine::Sessions;
use crate::state_machine::snapshots::{IncrementalVerifier, SnapshotFile, SnapshotId};

/// A description of a backup: its cluster, group, log position, members and size.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupInfo {
    /// The name of the cluster.
    pub cluster: String,
    /// The Raft group that was backed up. On a host with a single group, its id is 1.
    pub group: GroupId,
    /// The last entry of the log whose effect the state contains.
    pub position: LogPosition,
    /// The members as of the last entry in the backup, with their addresses.
    pub configuration: Configuration,
    /// The name and the version of the program that wrote the backup.
    pub written_by: String,
    /// The [name of the application](crate::HostBuilder::program_name), if it has given one. A service of
    /// `raft-actor-server` may add further lines, which say how it is started.
    pub program: Option<String>,
    /// Size of the file in bytes.
    pub size_bytes: u64,
    /// Whether the backup was [made without a leader](crate::RaftAdmin::backup_local), so that it may lack writes that
    /// had been acknowledged.
    pub may_be_old: bool,
}

impl BackupInfo {
    /// Describes a backup by its header. `start` is the offset in the file at which the snapshot begins.
    pub(super) fn of(header: BackupHeader, snapshot: SnapshotId, start: u64) -> Self {
        let BackupHeader { written_by, program, cluster, group, configuration, may_be_old, .. } = header;
        let size_bytes = start.saturating_add(snapshot.size_bytes);
        Self { cluster, group, position: snapshot.position, configuration, written_by, program, size_bytes, may_be_old }
    }
}

/// A backup file. Every byte of it was checked when it was opened, and is checked again when it is restored.
#[derive(Debug)]
pub struct BackupFile {
    info: BackupInfo,
    snapshot: SnapshotFile,
}

impl BackupFile {
    /// Opens a backup, and reads all of it to check it.
    ///
    /// # Errors
    /// [`BackupError::Damaged`] with the place of the damage, [`BackupError::Version`], [`BackupError::NoBackup`],
    /// [`BackupError::Io`].
    pub fn open(path: impl AsRef<Path>) -> Result<Self, BackupError> {
        Self::open_with(path, |_| ())
    }

    /// Like [`open`](Self::open). Whenever a piece of the file was read, now or later while it is
    /// [restored](super::restore), `progress` is called with the position that was reached, in bytes.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    pub fn open_with(
        path: impl AsRef<Path>,
        progress: impl Fn(u64) + Send + Sync + 'static,
    ) -> Result<Self, BackupError> {
        Self::open_on(&HostDisk::default(), path.as_ref(), progress)
    }

    /// Like [`open_with`](Self::open_with), on a given disk instead of the machine's file system.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    #[doc(hidden)]
    pub fn open_on(
        disk: &dyn Disk,
        path: &Path,
        progress: impl Fn(u64) + Send + Sync + 'static,
    ) -> Result<Self, BackupError> {
        let file = disk.open_to_read(path).map_err(io_error("open", path))?;
        Self::check(file, path, Box::new(progress))
    }

    /// Like [`open_with`](Self::open_with), for a file that is open already, such as a temporary one. Errors call it `name`.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    pub fn from_file(
        file: File,
        name: &Path,
        progress: impl Fn(u64) + Send + Sync + 'static,
    ) -> Result<Self, BackupError> {
        Self::check(from_open_file(file).map_err(io_error("open", name))?, name, Box::new(progress))
    }

    fn check(
        file: Box<dyn DiskFile>,
        path: &Path,
        progress: Box<dyn Fn(u64) + Send + Sync>,
    ) -> Result<Self, BackupError> {
        let (header, start) = format::read(file.as_ref(), path)?;
        let part = FileSlice { file, start, progress };
        let group = header.group;
        let id = header.snapshot;
        let (id, meta) =
            IncrementalVerifier::default().finish(&part, path, group, id).map_err(from_snapshot_error(start))?;
        let snapshot = SnapshotFile::new(id, meta, path.to_owned(), group, Box::new(part));
        Ok(Self { info: BackupInfo::of(header, id, start), snapshot })
    }

    /// Returns what the backup contains.
    pub fn info(&self) -> &BackupInfo {
        &self.info
    }

    /// Returns the bytes that the state machine has [saved](crate::Snapshot::save).
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn state(&self) -> io::Result<impl io::Read + use<>> {
        let mut body = self.snapshot.body();
        Sessions::skip(&mut body).map(|()| body)
    }

    pub(super) fn snapshot(&self) -> &SnapshotFile {
        &self.snapshot
    }
}
