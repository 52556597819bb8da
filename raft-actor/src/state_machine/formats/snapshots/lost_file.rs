//! Finds out whether the newest snapshot was deleted, and writes it again.
//!
//! The store has the file open, so it copies the bytes from there. That needs no state machine, so it also works for a member that has
//! halted or is a standby.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use super::space_margin::{FileWithFreeSpaceMargin, MARGIN_BYTES_MAX};
use super::store::{SnapshotStore, lock};
use super::{SnapshotError, SnapshotFile};
use crate::log_storage::disk::DiskFile;
use crate::machine_errors::snapshot::io_error;

/// Number of bytes that are copied at once.
const COPY_BYTES: usize = 1 << 20;

impl SnapshotStore {
    /// Returns the path of the newest snapshot if that is missing. A store without a snapshot needs only its directory.
    pub(crate) fn lost_file(&self) -> Option<PathBuf> {
        let needed = || self.newest().map_or_else(|| self.shared.directory.clone(), |newest| newest.path().to_owned());
        let path = needed();
        // A snapshot is removed only after a newer one has taken its place, or after the store was closed.
        let is_lost = self.shared.disk.is_missing(&path) && path == needed() && !self.is_closed();
        is_lost.then_some(path)
    }

    /// Writes the [lost file](Self::lost_file) again, if there is one.
    pub(crate) fn restore_lost_file(&self) -> Result<(), SnapshotError> {
        if self.lost_file().is_none() {
            return Ok(());
        }
        let shared = &*self.shared;
        let directory = &shared.directory;
        let open = shared.keep_open()?;
        shared.disk.create_directory(directory).map_err(io_error("create the directory", directory))?;
        drop(open);
        let Some(lost) = self.newest() else { return Ok(()) };
        // A copy that cannot fit would only take the space of the log for a while.
        if let Ok(Some(free)) = shared.disk.free_bytes(directory)
            && free < lost.id().size_bytes.saturating_add(MARGIN_BYTES_MAX.min(free / 4))
        {
            return Err(io_error("write", lost.path())(io::Error::from(ErrorKind::StorageFull)));
        }
        lost.verify()?;
        let (mut temporary, path, file) = self.create_temporary()?;
        let target = FileWithFreeSpaceMargin::new(file.as_ref(), shared.disk.as_ref(), directory);
        let mut sync = shared.gradual_sync();
        for offset in (0..lost.id().size_bytes).step_by(COPY_BYTES) {
            shared.check_open()?;
            let bytes = lost.read_at(offset, COPY_BYTES)?;
            target.write_at(&bytes, offset).map_err(io_error("write to", &path))?;
            sync.record_write(file.as_ref(), bytes.len()).map_err(io_error("sync", &path))?;
        }
        sync.end(file.as_ref()).map_err(io_error("sync", &path))?;

        let _publishing = shared.keep_open()?;
        // Another snapshot may have taken its place meanwhile, even one of the same entry.
        if self.newest().is_none_or(|newest| newest.id() != lost.id()) {
            return Ok(());
        }
        shared.disk.rename(&path, lost.path()).map_err(io_error("rename", &path))?;
        temporary.path = None;
        let copy = SnapshotFile::new(lost.id(), lost.meta().clone(), lost.path().to_owned(), shared.group, file);
        *lock(&shared.newest) = Some(copy);
        shared.disk.sync_directory(directory).map_err(io_error("sync", directory))
    }
}
