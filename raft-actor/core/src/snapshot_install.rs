//! The receiver's side of InstallSnapshot (Figure 13, §7): decides whether a received snapshot is installed. These are
//! pure functions.

use crate::{Log, LogIndex, LogPosition, NodeId, Round, SnapshotMeta, Term};

/// The result of comparing a leader's snapshot with the receiver's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SnapshotComparison {
    /// The receiver has committed all entries that the snapshot covers. Nothing is installed.
    Covered,
    /// The log holds the snapshot's last entry, and so all entries before it. Nothing is installed, and the entries
    /// after it stay.
    Contained,
    /// The snapshot covers entries that the log lacks. It is installed.
    Needed,
    /// The snapshot contradicts a committed entry. No correct leader sends that (Leader Completeness, §5.4).
    ConflictsWithCommitted,
}

/// Compares a leader's snapshot, whose last entry is `covered`, with the receiver's `log`, whose entries are committed
/// up to the index `commit`.
pub(crate) fn compare_snapshot(log: &Log, commit: LogIndex, covered: LogPosition) -> SnapshotComparison {
    let committed = LogPosition::new(log.term_at(commit).unwrap_or(Term::ZERO), commit);
    let is_other = |term| term != covered.term;
    if committed.rules_out(covered) {
        SnapshotComparison::ConflictsWithCommitted
    } else if covered.index <= commit {
        // Entries below the log's base (the last compacted entry) cannot be compared. They are committed, so every correct
        // leader has the same ones.
        if log.term_at(covered.index).is_some_and(is_other) {
            SnapshotComparison::ConflictsWithCommitted
        } else {
            SnapshotComparison::Covered
        }
    } else if log.contains(covered) {
        // "If existing log entry has same index and term as snapshot's last included entry, retain
        // log entries following it and reply" (Figure 13, InstallSnapshot rule 6).
        SnapshotComparison::Contained
    } else {
        SnapshotComparison::Needed
    }
}

/// A snapshot that is being installed: its file gets its final name, and the state machine loads it.
#[derive(Debug, Clone, Hash)]
pub(crate) struct SnapshotInstall {
    pub(crate) snapshot: SnapshotMeta,
    /// The leader that sent the snapshot. When the installation is done, this member replies to it and echoes `round`,
    /// unless this member has entered a later term than `term` by then.
    pub(crate) leader: NodeId,
    pub(crate) term: Term,
    pub(crate) round: Round,
    /// Whether the installation has begun. It begins once the term in which the snapshot arrived is durable. Otherwise
    /// a crash could leave the snapshot on disk without that term.
    pub(crate) is_ordered: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, configuration, entries};

    #[test]
    fn snapshot_installs_only_if_log_lacks_its_last_entry() {
        let mut log = Log::new(at(1, 3), configuration([1, 2, 3]));
        log.append(&entries(4, &[1, 2, 2, 3]));
        let need = |term, index| compare_snapshot(&log, LogIndex::new(5), at(term, index));
        assert_eq!(need(1, 2), SnapshotComparison::Covered, "the entry is compacted");
        assert_eq!(need(1, 3), SnapshotComparison::Covered, "the snapshot ends at the base");
        assert_eq!(need(2, 5), SnapshotComparison::Covered, "the snapshot ends at the last committed entry");
        assert_eq!(need(2, 6), SnapshotComparison::Contained);
        assert_eq!(need(3, 7), SnapshotComparison::Contained);
        assert_eq!(
            need(4, 7),
            SnapshotComparison::Needed,
            "the log has an entry of another term at index 7 (Figure 13, rule 7)"
        );
        assert_eq!(need(3, 6), SnapshotComparison::Needed);
        assert_eq!(need(3, 9), SnapshotComparison::Needed, "the log ends before the snapshot");
        assert_eq!(need(2, 4), SnapshotComparison::ConflictsWithCommitted);
        assert_eq!(need(1, 5), SnapshotComparison::ConflictsWithCommitted);
        assert_eq!(need(1, 9), SnapshotComparison::ConflictsWithCommitted, "terms never decrease after 5@2");
        assert_eq!(need(3, 2), SnapshotComparison::ConflictsWithCommitted);
    }
}
