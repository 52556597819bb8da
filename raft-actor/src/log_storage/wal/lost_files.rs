//! Finds the files of the log that were deleted while it is open, and makes the log complete again.
//!
//! A deleted segment stays readable through its open file. So the log moves the entries of that segment and of all older ones to its end, and
//! then drops these segments. These are the usual steps of [recycling](super::recycle), so a write waits for at most one of them.
//!
//! The loss of the active segment is not mended, because it stops the log.

use std::path::PathBuf;

use super::Wal;
use super::segment::{LOCK_NAME, Segment};
use super::space_reserve::SpaceReserve;
use crate::log_storage::disk::DiskFile;

impl Wal {
    /// Returns whether the path of a segment names another file, or none.
    pub(super) fn is_lost(&self, segment: &Segment) -> bool {
        let is_named = segment.file.is_named(&segment.path);
        !is_named.unwrap_or_else(|| !self.files.disk().is_missing(&segment.path))
    }

    pub(super) fn check_for_lost_files(&mut self, restores: bool) -> Vec<PathBuf> {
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
        let lock = self.files.directory().join(LOCK_NAME);
        if restores
            && self.files.disk().is_missing(&lock)
            && let Err(error) = self.files.lock_again()
        {
            tracing::error!(%error, "the log cannot replace its lost lock");
        }
        if self.files.disk().is_missing(&lock) {
            lost.push(lock);
        }
        lost
    }

    /// No start needs these files, but the log would stop when it renames one. It creates others when it needs them.
    fn forget_lost_spares(&mut self) {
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
