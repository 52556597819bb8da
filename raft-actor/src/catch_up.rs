//! Says when a member that has started knows a state that local reads may see.
//!
//! A member starts from its snapshot or from the first state, and applies its log only when a leader says how much of it is committed. A
//! read of that state would deny data that the group has, and that this member may have shown before. So the member knows a state only
//! once one of these conditions holds:
//!
//! - **It is back where it was.** It has applied all that its earlier runs can have applied, and that state includes the entry that made
//!   it a member. A restart has then taken nothing away. This needs no leader if a database or a snapshot has all those entries.
//! - **It has caught up with a leader.** It has applied the commit index that the leader has named, and an entry of that leader's term or of
//!   a later one. A new leader may name an index that is too low, but its first entry follows all that was committed before (§5.4.2).

use raft_actor_core::{LogIndex, LogPosition, Raft, Term};

/// What the first leader that a member has heard in this run has said.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LeaderProgress {
    pub(crate) term: Term,
    pub(crate) commit: LogIndex,
}

impl LeaderProgress {
    /// Returns what a leader's message says, unless it is of an earlier term.
    pub(crate) fn heard(raft: &Raft, term: Term, commit: LogIndex) -> Option<Self> {
        (term >= raft.term()).then_some(Self { term, commit })
    }
}

/// How far a member has to come before it knows a state.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CatchUp {
    /// No earlier run has applied an entry after this one. `None` if that is unknown, or if no earlier run has got an entry of a leader.
    earlier_runs_through: Option<LogIndex>,
}

impl CatchUp {
    /// Returns `None` if a member that has just been created knows a state already. `recorded_limit` is that of its apply record.
    pub(crate) fn at_start(raft: &Raft, recorded_limit: Option<LogPosition>) -> Option<Self> {
        // A member applies only entries that are durable in its log, but a damaged log may have lost them.
        let log_end = if raft.damage().is_none() { Some(raft.log().last()) } else { None };
        let catch_up = Self::after(recorded_limit.or(log_end));
        if catch_up.is_complete(raft, None) { None } else { Some(catch_up) }
    }

    fn after(limit: Option<LogPosition>) -> Self {
        // Each founder writes the entry of term 1 by itself, so that entry says nothing about the group.
        let of_leader = limit.filter(|limit| limit.term > Term::new(1));
        Self { earlier_runs_through: of_leader.map(|limit| limit.index) }
    }

    pub(crate) fn is_complete(self, raft: &Raft, leader: Option<LeaderProgress>) -> bool {
        let index = raft.applied();
        let Some(term) = raft.log().term_at(index) else { return false };
        let is_member =
            raft.log().configurations_from(index).next().is_some_and(|members| members.is_member(raft.id()));
        self.is_complete_at(LogPosition::new(term, index), is_member, leader)
    }

    fn is_complete_at(self, applied: LogPosition, is_member: bool, leader: Option<LeaderProgress>) -> bool {
        let is_back = is_member && self.earlier_runs_through.is_some_and(|through| applied.index >= through);
        is_back || leader.is_some_and(|leader| applied.index >= leader.commit && applied.term >= leader.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(term: u64, index: u64) -> LogPosition {
        LogPosition::new(Term::new(term), LogIndex::new(index))
    }

    fn leader(term: u64, commit: u64) -> Option<LeaderProgress> {
        Some(LeaderProgress { term: Term::new(term), commit: LogIndex::new(commit) })
    }

    #[test]
    fn restarted_member_needs_all_that_it_may_have_shown() {
        let restarted = CatchUp::after(Some(at(2, 30)));
        assert!(!restarted.is_complete_at(at(2, 29), true, None));
        assert!(restarted.is_complete_at(at(2, 30), true, None));
        assert!(restarted.is_complete_at(at(2, 30), true, leader(5, 900)), "it need not wait for later entries");
        assert!(restarted.is_complete_at(at(3, 28), true, leader(3, 28)), "the rest of its log was never committed");
        assert!(!restarted.is_complete_at(at(2, 30), false, None), "it has restarted while it joined");
    }

    #[test]
    fn new_member_needs_the_commit_index_of_its_leader() {
        for limit in [None, Some(at(0, 0)), Some(at(1, 1))] {
            let new = CatchUp::after(limit);
            assert!(!new.is_complete_at(at(1, 1), true, None));
            assert!(!new.is_complete_at(at(2, 29), true, leader(2, 30)));
            assert!(!new.is_complete_at(at(2, 5), true, leader(3, 0)), "this leader has just restarted");
            assert!(new.is_complete_at(at(2, 30), false, leader(2, 30)));
        }
    }
}
