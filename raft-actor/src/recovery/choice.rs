//! Decides which entries of a group can be kept when no other member has them any more.
//!
//! The state machine needs a snapshot and all entries after it, without a gap. So the entries that are kept are those
//! from the newest readable snapshot to the first entry that cannot be read. They are a state that the group once had.

use raft_consensus::{LogIndex, LogPosition, Term};

use crate::log_storage::{Remains, Salvage};

/// The range of a group's log entries that a recovery can keep.
#[derive(Debug, Clone, Copy)]
pub(super) struct Choice<'a> {
    /// The log that the kept entries come from, and the readable data of the group in that log.
    pub(super) source: (&'a Salvage, &'a Remains),
    /// The last entry before those that are kept.
    pub(super) base: LogPosition,
    /// The last entry that is kept.
    pub(super) through: LogIndex,
}

impl<'a> Choice<'a> {
    /// Returns what can be kept of a log, if the newest readable snapshot covers everything through `covered`. Returns
    /// `None` if entries between the snapshot and the log are lost.
    pub(super) fn of(source: (&'a Salvage, &'a Remains), covered: LogPosition) -> Option<Self> {
        let remains = source.1;
        if remains.base.index > covered.index {
            return None;
        }
        let in_log = remains.position_at(covered.index);
        if in_log.is_none_or(|in_log| in_log.term != covered.term && in_log.term != Term::ZERO) {
            // The log ends before the snapshot, or has another entry there. The snapshot replaces it.
            return Some(Self { source, base: covered, through: covered.index });
        }
        let through = remains.readable_through(covered.index);
        let is_whole = remains.readable_through(remains.base.index) >= covered.index;
        Some(Self { source, base: if is_whole { remains.base } else { covered }, through })
    }

    /// Returns the last entry that is kept, in the log or in the snapshot.
    pub(super) fn last(&self) -> LogPosition {
        if self.through == self.base.index {
            return self.base;
        }
        self.source.1.position_at(self.through).unwrap_or(self.base)
    }
}
