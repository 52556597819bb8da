//! Decides when entries are committed, and when they may be applied. These are pure functions.

use crate::{Log, LogIndex, Term};

/// Returns the new commit index of a leader whose log is durable on a majority, up to and including the index
/// `replicated`.
pub(crate) fn leader_commit_index(log: &Log, term: Term, replicated: LogIndex, commit: LogIndex) -> LogIndex {
    // Only entries of the leader's own term commit by counting replicas (§5.4.2, Figure 8): an older entry on a
    // majority can still be overwritten. The first committed entry of its own term also commits all entries before it
    // (Log Matching).
    if replicated > commit && log.term_at(replicated) == Some(term) { replicated } else { commit }
}

/// Returns the new commit index of a follower whose leader has committed the log through `leader_commit`. The
/// follower's log is known to equal the leader's only through `verified`.
pub(crate) fn follower_commit_index(commit: LogIndex, leader_commit: LogIndex, verified: LogIndex) -> LogIndex {
    // Never commit beyond `verified` (Figure 2, AppendEntries rule 5): later entries in the follower's log may come
    // from an earlier leader, and differ from those that the current leader has committed.
    commit.max(leader_commit.min(verified))
}

/// Returns the last index that the state machine may apply: committed, and durable on this server. A result that was
/// computed from an entry in memory only could not be reproduced after a restart.
pub(crate) fn last_applicable(commit: LogIndex, durable: LogIndex) -> LogIndex {
    commit.min(durable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::log_of_terms;

    #[test]
    fn older_term_is_not_committed_by_counting() {
        let log = log_of_terms(&[1, 2, 2, 4]);
        let commit =
            |replicated| leader_commit_index(&log, Term::new(4), LogIndex::new(replicated), LogIndex::new(1)).get();
        assert_eq!([commit(1), commit(2), commit(3), commit(4), commit(5)], [1, 1, 1, 4, 1]);
    }

    #[test]
    fn commit_index_never_falls() {
        let log = log_of_terms(&[1, 1, 1]);
        assert_eq!(leader_commit_index(&log, Term::new(1), LogIndex::new(2), LogIndex::new(3)), LogIndex::new(3));
        assert_eq!(follower_commit_index(LogIndex::new(3), LogIndex::new(2), LogIndex::new(2)), LogIndex::new(3));
    }

    #[test]
    fn follower_commit_stops_at_last_entry_of_message() {
        let through =
            |leader, verified| follower_commit_index(LogIndex::new(1), LogIndex::new(leader), LogIndex::new(verified));
        assert_eq!(through(u64::MAX, 4), LogIndex::new(4));
        assert_eq!(through(2, 4), LogIndex::new(2));
    }
}
