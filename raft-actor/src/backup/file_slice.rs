//! The snapshot within a backup file.

use std::fmt;
use std::io::{self, ErrorKind};

use super::error::BackupError;
use crate::log_storage::disk::DiskFile;
use crate::state_machine::SnapshotError;

/// The part of a file that begins at an offset, as if it were a file of its own. It is only read.
pub(super) struct FileSlice {
    pub(super) file: Box<dyn DiskFile>,
    /// The offset in the whole file at which this part begins.
    pub(super) start: u64,
    /// Called after each read with the position that was reached in the whole file.
    pub(super) progress: Box<dyn Fn(u64) + Send + Sync>,
}

impl fmt::Debug for FileSlice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileSlice").field("file", &self.file).field("start", &self.start).finish_non_exhaustive()
    }
}

impl DiskFile for FileSlice {
    fn length(&self) -> io::Result<u64> {
        Ok(self.file.length()?.saturating_sub(self.start))
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let offset = self.start.saturating_add(offset);
        let count = self.file.read_at(buffer, offset)?;
        (self.progress)(offset + count as u64);
        Ok(count)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

/// Converts an error of the snapshot that begins at `start` in a backup.
pub(super) fn from_snapshot_error(start: u64) -> impl Fn(SnapshotError) -> BackupError {
    move |error| match error {
        SnapshotError::Io { action, path, source } => BackupError::Io { action, path, source },
        SnapshotError::Damaged { path, offset, what, advice: _ } => {
            BackupError::Damaged { path, offset: start + offset, what }
        }
        // The backup's header names a snapshot version that this build can read. So a snapshot of another version is
        // damaged.
        SnapshotError::Version { path, .. } => {
            BackupError::Damaged { path, offset: start, what: "the state has another format than the header says" }
        }
        error @ (SnapshotError::Machine { .. } | SnapshotError::Gap { .. } | SnapshotError::Over { .. }) => {
            BackupError::Snapshot(error)
        }
    }
}
