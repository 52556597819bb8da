//! Gives space back to a disk that is short of it.
//!
//! A compaction frees nothing by itself. Only whole segments are removed, oldest first, and never the active one. So a few
//! entries of an idle group can keep all later segments. The log then copies these entries to its end, and begins a new
//! segment if the active one is the only one left.

use super::Wal;
use super::active_segment::encode_first_batch;
use super::space_reserve::SpaceReserve;
use crate::log_storage::LogError;

/// Maximum number of bytes that are copied for each byte that this frees.
const COPIED_PER_FREED_MAX: u64 = 4;

impl Wal {
    /// Does one piece of work that frees space. Returns whether there was any.
    pub(super) fn release_space_step(&mut self) -> Result<bool, LogError> {
        self.sync_batch()?;
        Ok(self.recycle_segments(usize::MAX)? > 0 || self.free_preallocated_space()? || self.drain_oldest_segment()?)
    }

    /// Frees the space that only makes later writes faster.
    fn free_preallocated_space(&mut self) -> Result<bool, LogError> {
        // Without a complete reserve, the rest of the active segment may be what is left of it.
        let has_reserve = matches!(self.reserve, SpaceReserve::Ready(_) | SpaceReserve::Unsupported);
        let has_zeros = has_reserve && self.active.length > self.active.end;
        if !self.is_scarce || (self.spare.is_none() && !has_zeros) {
            return Ok(false);
        }
        self.remove_spare_files()?;
        if has_zeros {
            self.active.shorten(0)?;
        }
        Ok(true)
    }

    /// Takes the next step to remove the oldest segment, if that is worth the work and there is space for it.
    fn drain_oldest_segment(&mut self) -> Result<bool, LogError> {
        let piece_bytes = self.full_reserve_bytes() / 8;
        let live_bytes = self.shared.index().live_bytes();
        let obsolete_bytes = self.total_bytes().saturating_sub(live_bytes);
        if obsolete_bytes < piece_bytes.max(live_bytes / COPIED_PER_FREED_MAX) {
            return Ok(false);
        }
        // Each segment begins with the state of all groups, so a new one frees less than it seems.
        let beginning_bytes = encode_first_batch(self.active.next_segment_link(), &self.shared.index()).len() as u64;
        if obsolete_bytes < piece_bytes + beginning_bytes {
            return Ok(false);
        }
        // Move the entries only if the whole copy fits, and leaves space for votes until the segment is removed.
        let fits = |bytes: u64, space: u64| bytes + beginning_bytes + piece_bytes / 4 <= space;
        let Some((oldest, _)) = self.older.front() else {
            return Ok(fits(live_bytes, self.free_bytes) && self.roll_segment()?.is_none());
        };
        let entries = self.shared.index().entries_in(oldest, u64::MAX);
        let copied_bytes = entries.iter().map(|entry| entry.record_bytes()).sum();
        if entries.is_empty() || !fits(copied_bytes, self.free_bytes + (self.active.length - self.active.end)) {
            return Ok(false);
        }
        let moves = self.read_oldest_entries(piece_bytes)?;
        self.append_moved_entries(&moves)
    }
}
