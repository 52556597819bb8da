//! Spreads the leaders of many groups evenly over their hosts.
//!
//! The id of a group selects one of its voters with the highest priority, and any other leader hands over to that one. All members select
//! the same voter, so the leadership cannot move back and forth.
//!
//! Nothing shows that a disk of an idle group has become slow. So the leader first appends an entry, and hands over only if
//! the selected voter stores it promptly.

use std::time::Duration;

use raft_actor_core::{GroupId, LogIndex, NodeId, PeerState, ProposalId, Raft, Time};

use crate::node::context::{Order, PartContext};
use crate::node::parts::{Part, RoleChange};
use crate::node::requests::proposals::{self, OwnEntry};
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
    /// Whether the role, the members or their priorities have changed since `check_at` was set.
    must_plan: bool,
    check_at: Time,
    /// The time between two attempts, in minimum election timeouts.
    retry_after: u32,
    /// The entry that the selected voter has to hold at the next check, if it is being tested.
    test_entry: Option<LogIndex>,
    /// The time before which this member does not try again, even if it is elected again meanwhile.
    retry_at: Time,
    /// The voter that the group selects, and since when it leads.
    selected: Option<NodeId>,
    selected_leads_since: Option<Time>,
}

impl Part for LeaderSpread {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            is_wanted: setup.spreads_leaders,
            election_timeout: setup.raft.settings().election_timeout_min(),
            check_at: Time::NEVER,
            retry_after: CHECK_AFTER,
            must_plan: false,
            test_entry: None,
            retry_at: Time::ZERO,
            selected: None,
            selected_leads_since: None,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.check_at
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.must_plan = self.is_wanted;
        // An attempt has failed unless the selected voter has led for a while, even if it has ended this member's term.
        let selected_leads = change.leader.is_some() && change.leader == self.selected;
        let since = if selected_leads { Some(change.now) } else { None };
        let before = std::mem::replace(&mut self.selected_leads_since, since);
        if before.is_some_and(|before| change.now.since(before) >= self.election_timeout * CHECK_AFTER) {
            self.retry_after = CHECK_AFTER;
            self.retry_at = Time::ZERO;
        }
    }

    fn on_members_change(&mut self, _: &MembersChanged) {
        self.replan();
    }
}

impl LeaderSpread {
    pub(in crate::node) fn replan(&mut self) {
        self.must_plan = self.is_wanted;
    }

    fn begin_test(&mut self, cx: &mut PartContext<'_>) {
        // A leader knows the log time once it has applied an entry of its own term.
        let knows_time = cx.raft.log().term_at(cx.raft.applied()) == Some(cx.raft.term());
        let appends = knows_time && proposals::may_propose_own(cx);
        if appends {
            cx.order(Order::Propose(OwnEntry::Time));
        }
        self.test_entry = Some(cx.raft.log().last().index.plus(appends.into()));
        self.check_at = cx.now.after(self.election_timeout / 2);
    }

    /// Hands over to the selected voter.
    pub(in crate::node) fn attempt(&mut self, cx: &mut PartContext<'_>, to: NodeId) {
        self.retry_after = (self.retry_after * 2).min(RETRY_AFTER_MAX);
        self.retry_at = cx.now.after(self.election_timeout * self.retry_after);
        self.check_at = self.retry_at;
        let id = ProposalId(cx.next_id());
        cx.order(Order::HandOver(id, Some(to)));
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>) {
        let now = cx.now;
        let must_plan = std::mem::take(&mut self.must_plan);
        if !must_plan && now < self.check_at {
            return;
        }
        self.check_at = Time::NEVER;
        self.selected = selected_voter(cx.group(), cx.raft);
        let test_entry = self.test_entry.take();
        let Some(to) = self.selected else { return };
        if !cx.is_leader() || to == cx.node() || cx.condition.stop.is_shutting_down() {
            return;
        }
        // Each group waits a little longer, so that not all of them hold their elections at once.
        let delay = self.election_timeout * select(cx.group(), 1000) / 1000;
        self.check_at = now.after(self.election_timeout * CHECK_AFTER + delay).max(self.retry_at);
        if must_plan || !answers(cx, to) {
            return;
        }
        match test_entry {
            None => self.begin_test(cx),
            Some(index) if cx.raft.peers().any(|(id, peer)| id == to && peer.matched >= index) => {
                cx.order(Order::SpreadTo(to));
            }
            Some(_) => {}
        }
    }
}

/// Returns the voter that should lead, unless the members are being changed.
fn selected_voter(group: GroupId, raft: &Raft) -> Option<NodeId> {
    let configuration = Some(raft.log().configuration()).filter(|configuration| configuration.is_settled())?;
    let voters = Vec::from_iter(configuration.voters.iter().copied());
    let first = *voters.get(select(group, u32::try_from(voters.len()).ok()?) as usize)?;
    let highest = with_highest(voters, |id| raft.precedence(id).priority);
    // Members differ in what they know about a voter that is down. So only the groups of that voter may depend on its priority.
    if highest.contains(&first) {
        return Some(first);
    }
    select_again(group, configuration.voters.len(), &highest)
}

/// Selects one of `among`. It divides the share of each of the `voters` again, because the groups of a voter would otherwise all choose alike.
fn select_again(group: GroupId, voters: usize, among: &[NodeId]) -> Option<NodeId> {
    let shares = u32::try_from(voters * among.len()).ok()?;
    Some(among[(select(group, shares) as usize).checked_rem(among.len())?])
}

/// Keeps the voters that have the highest value.
fn with_highest<V: Ord>(mut voters: Vec<NodeId>, value_of: impl Fn(NodeId) -> V) -> Vec<NodeId> {
    let highest = voters.iter().map(|id| value_of(*id)).max();
    voters.retain(|id| Some(value_of(*id)) == highest);
    voters
}

/// Returns whether a peer of this leader answers, and is sent entries.
pub(in crate::node) fn answers(cx: &PartContext<'_>, peer: NodeId) -> bool {
    let is_recent = |at| cx.raft.is_quiescent() || cx.now.since(at) < cx.raft.settings().election_timeout_min();
    cx.raft.peers().any(|(id, status)| {
        id == peer && status.state == PeerState::Replicate && status.last_contact.is_some_and(is_recent)
    })
}

/// Chooses one of the other voters that are sent entries and qualify. The groups of a host go evenly to those with the highest precedence.
pub(in crate::node) fn choose_successor(cx: &PartContext<'_>, qualifies: impl Fn(NodeId) -> bool) -> Option<NodeId> {
    let voters = &cx.raft.log().configuration().voters;
    let peers = cx.raft.peers().filter(|(_, peer)| peer.state == PeerState::Replicate).map(|(id, _)| id);
    let able = peers.filter(|id| voters.contains(id) && qualifies(*id)).collect();
    select_again(cx.group(), voters.len(), &with_highest(able, |id| cx.raft.precedence(id)))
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
