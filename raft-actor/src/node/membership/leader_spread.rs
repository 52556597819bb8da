//! Spreads the leaders of many groups evenly over their hosts.
//!
//! The id of a group selects one of its voters, and any other leader hands over to that one. All members select the
//! same voter. So they exchange no messages about it, and the leadership cannot move back and forth.

use std::time::Duration;

use raft_actor_core::{GroupId, Input, LogIndex, NodeId, PeerState, ProposalId, Raft, Role, Time};

use crate::node::context::PartContext;
use crate::node::parts::{Part, RoleChange};
use crate::node::{MemberSetup, MembersChanged};

/// Minimum time between two checks, in minimum election timeouts. A leader that hands over because it shuts down has
/// stopped by then, and is not given the leadership back.
const CHECK_AFTER: u32 = 3;
/// Maximum time between two attempts, in minimum election timeouts. Commands wait during an attempt, so a voter that
/// does not take over is asked less and less often.
const RETRY_AFTER_MAX: u32 = 96;

/// When a leader next checks whether to hand over to the voter that its group selects.
pub(crate) struct LeaderSpread {
    is_wanted: bool,
    election_timeout: Duration,
    /// Whether the role or the members have changed since `check_at` was set.
    must_plan: bool,
    check_at: Time,
    /// The time between two attempts, in minimum election timeouts.
    retry_after: u32,
    /// The commit index at the last check. A voter that has reached it counts as up to date.
    commit_before: LogIndex,
}

impl Part for LeaderSpread {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            is_wanted: setup.spreads_leaders,
            election_timeout: setup.raft.settings().election_timeout_min(),
            must_plan: false,
            check_at: Time::NEVER,
            retry_after: CHECK_AFTER,
            commit_before: LogIndex::ZERO,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.check_at
    }

    fn run(&mut self, cx: &mut PartContext<'_>) {
        let now = cx.now;
        let must_plan = std::mem::take(&mut self.must_plan);
        if !must_plan && now < self.check_at {
            return;
        }
        self.check_at = Time::NEVER;
        let Some(to) = wanted_successor(cx.group(), cx.raft).filter(|_| !cx.shared.is_shutting_down) else {
            return;
        };
        let commit_before = std::mem::replace(&mut self.commit_before, cx.raft.commit());
        if must_plan || !is_up_to_date(cx.raft, to, commit_before, now) {
            // Each group waits a little longer, so that not all of them hold their elections at once.
            let delay = self.election_timeout * select(cx.group(), 1000) / 1000;
            self.check_at = now.after(self.election_timeout * CHECK_AFTER + delay);
            return;
        }
        self.retry_after = (self.retry_after * 2).min(RETRY_AFTER_MAX);
        self.check_at = now.after(self.election_timeout * self.retry_after);
        let id = ProposalId(cx.shared.ids.next_id());
        cx.input(Input::TransferLeadership { id, to: Some(to) });
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        (self.must_plan, self.retry_after) = (self.is_wanted, CHECK_AFTER);
    }

    fn on_members_change(&mut self, _: &MembersChanged) {
        self.must_plan = self.is_wanted;
    }
}

/// Returns the voter that should lead, if this member leads instead and the members are not being changed.
fn wanted_successor(group: GroupId, raft: &Raft) -> Option<NodeId> {
    let configuration = raft.log().configuration();
    if raft.role() != Role::Leader || !configuration.is_settled() {
        return None;
    }
    let rank = select(group, u32::try_from(configuration.voters.len()).ok()?);
    configuration.voters.iter().copied().nth(rank as usize).filter(|voter| *voter != raft.id())
}

/// Returns whether a voter answers, and has the log through `commit`.
fn is_up_to_date(raft: &Raft, voter: NodeId, commit: LogIndex, now: Time) -> bool {
    let is_recent = |at| raft.is_quiescent() || now.since(at) < raft.settings().election_timeout_min();
    raft.peers().any(|(id, peer)| {
        id == voter
            && peer.state == PeerState::Replicate
            && peer.matched >= commit
            && peer.last_contact.is_some_and(is_recent)
    })
}

/// Maps a group to a number below `count`. Multiples of the golden ratio spread evenly, also if the ids of the groups
/// are all multiples of `count` (Fibonacci hashing).
fn select(group: GroupId, count: u32) -> u32 {
    let fraction = group.get().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    ((fraction * u64::from(count)) >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_select_each_voter_equally_often() {
        for (step, voters) in [(1, 3), (3, 3), (1000, 3), (1, 5), (10, 5)] {
            let mut counts = vec![0_u32; voters as usize];
            (1..=300).for_each(|group| counts[select(GroupId::new(group * step), voters) as usize] += 1);
            assert!(counts.iter().all(|count| count.abs_diff(300 / voters) <= 5), "{step}: {counts:?}");
        }
    }
}
