//! Finds the files of the log that were deleted while it is open, and makes the log complete again.
//!
//! A deleted segment stays readable through its open file. So the log moves the entries of that segment and of all older ones to its end, and
//! then drops these segments. These are the usual steps of [recycling](super::recycle), so a write waits for at most one of them.
//!
//! A sync that finds the active segment deleted returns only when a copy of it has its name. It copies the other deleted segments too.
//!
//! **Why no start takes a part of the log for the whole.** A copy gets its name only when it is complete and durable, and the newest
//! segment comes first. So a crash leaves no active segment, as the deletion did, or one with the last vote and with the bounds of each
//! group's log. A start then notices each entry that is missing.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use super::Wal;
use super::record::HEADER_BYTES;
use super::segment::Segment;
use super::space_reserve::SpaceReserve;
use crate::log_storage::LogError;
use crate::log_storage::directory::{DataDirectory, LOCK_FILE};
use crate::log_storage::disk::{DiskFile, GradualSync};
use crate::log_storage::error::io_error;

/// Number of bytes that are copied at once.
const COPY_BYTES: usize = 1 << 20;

impl Wal {
    /// Lets the log write its active segment again, for as long as this process has the data directory around it.
    pub(crate) fn restore_into(&mut self, directory: &DataDirectory) {
        self.data_directory = Arc::downgrade(&directory.lock);
    }

    /// Replaces the active segment, which is lost, by a copy. Fails with [`LogError::Deleted`] if that is unsafe or impossible.
    #[cold]
    pub(super) fn replace_active_segment(&mut self) -> Result<(), LogError> {
        let path = self.active.segment.path.clone();
        match self.copy_deleted_segments() {
            Ok(()) if !self.is_lost(&self.active.segment) => {
                crate::log::warn!("{} was deleted while this node ran, and was written again", path.display());
                return Ok(());
            }
            Ok(()) => {}
            Err(error) => crate::log::error!(%error, "the log cannot write its lost segment again"),
        }
        Err(LogError::Deleted { path })
    }

    /// Does nothing if another file has the name of the active segment, or if the directory is no longer this process's.
    fn copy_deleted_segments(&mut self) -> Result<(), LogError> {
        let Some(data_directory) = self.data_directory.upgrade() else { return Ok(()) };
        // A start takes the two locks in the same order, so it gets both or none.
        if !self.files.disk().is_missing(&self.active.segment.path) || !data_directory.confirm()? {
            return Ok(());
        }
        self.files.replace_if_lost()?;
        if !self.files.lock.confirm()? {
            return Ok(());
        }
        self.forget_lost_spares();
        self.active.segment = self.copy_segment(&self.active.segment, self.active.end)?;
        self.active.length = self.active.end;
        // A failure here must not stop the log, whose open files are the last copy. The next check reports the loss, and moves the entries.
        if let Err(error) = self.copy_deleted_older_segments() {
            crate::log::error!(%error, "the log cannot write an older segment again yet");
        }
        Ok(())
    }

    fn copy_deleted_older_segments(&mut self) -> Result<(), LogError> {
        for at in (0..self.older.len()).rev() {
            let (segment, end) = &self.older[at];
            if self.files.disk().is_missing(&segment.path) {
                // The seal follows the last record, unless the disk was full.
                let length = segment.file.length().map_err(io_error("measure", &segment.path))?;
                let copy = self.copy_segment(segment, length.min(end + HEADER_BYTES as u64));
                // The part of a copy would keep its space.
                self.older[at].0 = copy.inspect_err(|_| drop(self.files.list_files()))?;
            }
        }
        Ok(())
    }

    /// Gives the name of a deleted segment to a durable copy of its first `length` bytes. Its entries are read from there afterwards.
    fn copy_segment(&self, lost: &Segment, length: u64) -> Result<Arc<Segment>, LogError> {
        let path = &lost.path;
        let (file, _) = self.files.prepare_next_segment(None)?;
        let mut buffer = vec![0; COPY_BYTES];
        let mut sync = GradualSync::default();
        for offset in (0..length).step_by(COPY_BYTES) {
            let piece = &mut buffer[..usize::try_from(length - offset).unwrap_or(usize::MAX).min(COPY_BYTES)];
            if lost.file.read_at(piece, offset).map_err(io_error("read", path))? < piece.len() {
                return Err(io_error("read", path)(ErrorKind::UnexpectedEof.into()));
            }
            file.write_at(piece, offset).map_err(io_error("write to", path))?;
            sync.record_write(file.as_ref(), piece.len()).map_err(io_error("sync", path))?;
        }
        sync.end(file.as_ref()).map_err(io_error("sync", path))?;
        self.files.publish_next_segment(lost.number)?;
        let copy = Arc::new(Segment { number: lost.number, path: path.clone(), file });
        self.shared.index().replace_segment(&copy);
        Ok(copy)
    }

    /// Returns whether the path of a segment names another file, or none.
    pub(super) fn is_lost(&self, segment: &Segment) -> bool {
        let is_named = segment.file.is_named(&segment.path);
        !is_named.unwrap_or_else(|| !self.files.disk().is_missing(&segment.path))
    }

    pub(super) fn check_for_lost_files(&mut self, restores: bool) -> Vec<PathBuf> {
        // The next sync replaces it or stops the log, and an idle log syncs soon after this check.
        if self.is_lost(&self.active.segment) {
            return vec![self.active.segment.path.clone()];
        }
        self.forget_lost_spares();
        let older = self.older.iter().map(|(segment, _)| segment);
        let segments = Vec::from_iter(older.filter(|segment| self.is_lost(segment)));
        let newest = segments.last().map(|segment| segment.number);
        let mut lost = Vec::from_iter(segments.into_iter().map(|segment| segment.path.clone()));
        if restores && let Some(number) = newest {
            self.lost_below = number + 1;
            self.is_moving = true;
        }
        let lock = self.files.directory().join(LOCK_FILE);
        if restores && let Err(error) = self.files.lock.replace_if_lost() {
            crate::log::error!(%error, "the log cannot replace its lost lock");
        }
        if self.files.disk().is_missing(&lock) {
            lost.push(lock);
        }
        lost
    }

    /// No start needs these files, but the log would stop when it renames one. It creates others when it needs them.
    pub(super) fn forget_lost_spares(&mut self) {
        let directory = self.files.directory();
        let is_lost = |name: &str, file: &dyn DiskFile| file.is_named(&directory.join(name)) == Some(false);
        self.spare.take_if(|spare| is_lost(&spare.name, &*spare.file));
        if let SpaceReserve::Ready(reserve) | SpaceReserve::Lent(reserve) = &self.reserve
            && is_lost(&reserve.name, &*reserve.file)
        {
            self.reserve = SpaceReserve::Missing;
        }
    }
}
