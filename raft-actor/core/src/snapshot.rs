//! The core's view of snapshots (§7): what they cover, but not their content.

use serde::{Deserialize, Serialize};

use crate::{Configuration, Log, LogPosition};

/// No cluster will ever write this many entries. A snapshot with a higher index is invalid.
const INDEX_MAX: u64 = 1 << 60;

/// What a snapshot covers (Figure 13, §7). The core needs to know nothing else about it.
///
/// In the paper's terms, `position` is `lastIncludedIndex` and `lastIncludedTerm`. `configuration` is the latest
/// configuration up to that position, and a member that starts from this snapshot uses it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The last entry that the snapshot covers.
    pub position: LogPosition,
    /// The configuration that is in force at the last covered entry.
    pub configuration: Configuration,
    /// The position of the entry with that configuration, at or below `position`. [`LogPosition::ZERO`] if it was in
    /// force before the first entry.
    #[serde(default)]
    pub configured_at: LogPosition,
}

impl SnapshotMeta {
    /// Returns whether the values are consistent. Those of a remote server may not be.
    pub fn is_sound(&self) -> bool {
        let Self { position, configuration, configured_at } = self;
        // The snapshot's index must leave space for later entries. No real log comes near `INDEX_MAX`.
        let has_something = (1..INDEX_MAX).contains(&position.index.get());
        let is_in_order = configured_at.index <= position.index && configured_at.term <= position.term;
        // Entries cannot be committed without voters.
        has_something && is_in_order && !configuration.voters.is_empty()
    }
}

/// The result of comparing a stored log with the newest durable snapshot, before a member starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogSnapshotRelation {
    /// The log continues the snapshot or overlaps with it.
    Continues,
    /// The log lacks entries that the snapshot covers. The last run ended after it stored the snapshot and before it
    /// reset the log ([`LogWrite::Reset`](crate::LogWrite::Reset)). Reset the log before the member starts.
    LacksSnapshot {
        /// The position after which the log must begin.
        reset_to: LogPosition,
    },
    /// The log begins above the snapshot, or there is no snapshot, so the entries in between are lost. This member must
    /// not start.
    BeginsAboveSnapshot,
}

impl LogSnapshotRelation {
    /// Compares a log with the newest snapshot.
    pub fn of(log: &Log, snapshot: Option<&SnapshotMeta>) -> Self {
        let covered = snapshot.map_or(LogPosition::ZERO, |snapshot| snapshot.position);
        if log.contains(covered) {
            Self::Continues
        } else if log.base().index >= covered.index {
            // If the log begins at the snapshot's last index but with another term, it does not continue the snapshot
            // either.
            Self::BeginsAboveSnapshot
        } else {
            Self::LacksSnapshot { reset_to: covered }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, configuration, entries};

    /// The crash comes between the installation of a snapshot and the reset of the log.
    #[test]
    fn crash_before_log_reset_is_not_damage() {
        let meta = |position| SnapshotMeta {
            position,
            configuration: configuration([1, 2, 3]),
            configured_at: LogPosition::ZERO,
        };
        let compare = |base, terms: &[u64], covered: Option<LogPosition>| {
            let mut log = Log::new(base, configuration([1, 2, 3]));
            log.append(&entries(log.first_index().get(), terms));
            LogSnapshotRelation::of(&log, covered.map(meta).as_ref())
        };
        let lacks = |reset_to| LogSnapshotRelation::LacksSnapshot { reset_to };
        assert_eq!(compare(LogPosition::ZERO, &[], None), LogSnapshotRelation::Continues);
        assert_eq!(compare(LogPosition::ZERO, &[1, 2, 2], Some(at(2, 2))), LogSnapshotRelation::Continues);
        assert_eq!(compare(at(2, 2), &[], Some(at(2, 2))), LogSnapshotRelation::Continues);
        let at_start = compare(LogPosition::ZERO, &[1, 1, 1], Some(at(2, 2)));
        assert_eq!(at_start, lacks(at(2, 2)), "the log belongs to another history");
        assert_eq!(compare(at(1, 2), &[1], Some(at(2, 9))), lacks(at(2, 9)), "a gap");
        assert_eq!(compare(at(1, 5), &[1], Some(at(1, 4))), LogSnapshotRelation::BeginsAboveSnapshot);
        assert_eq!(compare(at(1, 5), &[1], Some(at(2, 5))), LogSnapshotRelation::BeginsAboveSnapshot);
        assert_eq!(compare(at(1, 5), &[1], None), LogSnapshotRelation::BeginsAboveSnapshot);
    }
}
