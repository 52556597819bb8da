//! Erases the bytes of removed entries.
//!
//! Any file may hold them: an old segment, a spare file, a damaged segment, and the active segment, even behind its last record. So
//! the log continues in a new file, moves its entries there, and deletes all others. The reserve holds only zeros. These are the
//! usual steps of [recycling](super::recycle), so a crash between them loses nothing.

use raft_actor_core::DiskSpace;

use super::Wal;
use crate::log_storage::{Erasure, LogError};

/// Size of the entries that one step moves, in bytes. Writes wait meanwhile.
const STEP_BYTES: u64 = 1 << 20;

impl Wal {
    pub(super) fn erase_step(&mut self, begins: bool) -> Result<Erasure, LogError> {
        self.sync_batch()?;
        // The active segment may be the reserve, which votes need.
        if self.space_level == DiskSpace::Full {
            return Ok(Erasure::NoSpace);
        }
        if begins {
            self.erases_below = self.active.next_segment_link().number;
            self.remove_spare_files()?;
        }
        if self.active.segment.number < self.erases_below {
            // This also syncs the directory, so the spare files stay removed.
            return Ok(self.roll_segment()?.map_or(Erasure::Continues, |_| Erasure::NoSpace));
        }
        if self.older.front().is_none_or(|(oldest, _)| oldest.number >= self.erases_below) {
            return Ok(Erasure::Done);
        }
        let moves = self.read_oldest_entries(STEP_BYTES)?;
        if moves.is_empty() {
            return Ok(if self.recycle_segments(1)? > 0 { Erasure::Continues } else { Erasure::InUse });
        }
        Ok(if self.append_moved_entries(&moves)? { Erasure::Continues } else { Erasure::NoSpace })
    }
}
