//! Finds out whether this node was removed from the group, even while it was away.
//!
//! A leader tells a removed member of its removal only for a short time. Later, the other members ignore its requests
//! for votes (dissertation 4.2.3). So the removed member would look for a leader for ever, and its operator for a
//! broken network. Therefore a member that has had no leader for a while asks the others whether it is still a member.
//! The answer changes only what this node reports. A node that has received its removal finds it in its log at each start.

use std::time::Duration;

use raft_actor_core::{LogIndex, NodeId, Raft, Time};

use crate::envelope::{Carried, PeerAnswer, PeerQuestion};
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;
use crate::node::status::StatusPublisher;

/// How long a member without a leader waits before it asks whether it was removed, and before it asks again.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// What this node knows about its own removal, and when it asks the other members about it.
#[derive(Debug, Default)]
pub(crate) struct OwnRemovalState {
    /// The id of the last request that asked whether this node was removed. `None` if this node has had a leader since.
    asked: Option<u64>,
    /// When to ask next whether this node was removed. `None` as long as there is a leader.
    next: Option<Time>,
    /// The last index of the log at the node's start.
    started_with: LogIndex,
    /// Whether the status says that this node was removed.
    was_removed: bool,
    /// When to look again at a removal that other entries have followed. It shows only once the leader has fallen silent.
    look_again_at: Option<Time>,
}

impl OwnRemovalState {
    /// Finds out whether a change of the members has removed this node, or added it again. Returns whether it is removed.
    pub(in crate::node) fn update_from_members(&mut self, cx: &PartContext<'_>, status: &mut StatusPublisher) -> bool {
        let is_removed = cx.condition.belonging.has_left() && is_removed(cx);
        let was_removed = is_removed || self.has_started_removed(cx);
        self.set_removed(status, was_removed);
        let is_undecided = cx.condition.belonging.has_left() && !is_removed && !is_member_in_log(cx);
        self.look_again_at = is_undecided.then(|| cx.now.after(cx.raft.settings().election_timeout_min()));
        is_removed
    }

    /// Returns whether this node has started with a log whose members do not include it, and has received no entry since.
    /// A node that restarts while it is being added has such a log, too, but its leader soon sends more.
    fn has_started_removed(&self, cx: &PartContext<'_>) -> bool {
        let latest = cx.raft.log().configuration();
        let has_received_nothing = self.started_with == cx.raft.log().last().index;
        let is_left_out = !latest.voters.is_empty() && !latest.is_member(cx.node());
        // A damaged log may have lost the entry that added this node.
        has_received_nothing && is_left_out && !cx.raft.is_damaged()
    }

    /// Handles another member's answer to whether this node was removed.
    pub(in crate::node) fn on_answer(
        &mut self,
        cx: &PartContext<'_>,
        status: &mut StatusPublisher,
        member: NodeId,
        id: u64,
        removed_at: Option<LogIndex>,
    ) {
        // A member that has missed the latest changes may know an older configuration than this node.
        let is_news = |index| index > cx.raft.log().configured_at().index && !self.was_removed;
        if self.asked == Some(id) && removed_at.is_some_and(is_news) {
            self.set_removed(status, true);
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "node {member} says that this node was removed from the cluster while it was away. Its data is not used any \
                 more. To let it join again, start it with an empty data directory, and add it");
        }
    }

    /// Returns whether it is time to ask the other members about a removal. `is_exempt`: whether this node has a
    /// leader, or another reason not to ask.
    fn must_ask(&mut self, is_exempt: bool, now: Time) -> bool {
        if is_exempt {
            self.asked = None;
            self.next = None;
            return false;
        }
        let next = *self.next.get_or_insert(now.after(ASK_EVERY));
        if now < next {
            return false;
        }
        self.next = Some(now.after(ASK_EVERY));
        true
    }

    /// Asks the other members whether this node is still one of them, if it has had no leader for a while. This needs
    /// no deadline: a node without a leader wakes often enough, because it tries to be elected.
    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, status: &mut StatusPublisher) {
        if self.look_again_at.is_some_and(|at| at <= cx.now) && self.update_from_members(cx, status) {
            cx.order(Order::FailReadsAfterRemoval);
        }
        let own = cx.node();
        let latest = cx.raft.log().configuration();
        if !cx.condition.belonging.has_left() && !latest.is_member(own) && !self.has_started_removed(cx) {
            self.set_removed(status, false);
        }
        let is_exempt = cx.has_contact_with_leader() || !latest.is_member(own) || self.was_removed;
        if !self.must_ask(is_exempt, cx.now) {
            return;
        }
        let question = PeerQuestion::Membership;
        let id = question.id(cx.next_id());
        self.asked = Some(id);
        for member in latest.members().into_iter().filter(|member| *member != own) {
            cx.send(member, Carried::Question { id, question, timeout: ASK_EVERY });
        }
    }

    fn set_removed(&mut self, status: &mut StatusPublisher, was_removed: bool) {
        self.was_removed = was_removed;
        status.set_removed(was_removed);
    }
}

impl Part for OwnRemovalState {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self { started_with: setup.raft.log().last().index, ..Self::default() }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.look_again_at.unwrap_or(Time::NEVER)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.next.is_some() || self.was_removed
    }
}

/// Returns whether this node was removed from the group. A node that is being added, or has lost its log, is not a
/// member according to its own log either. But it receives messages from a leader.
pub(in crate::node) fn is_removed(cx: &PartContext<'_>) -> bool {
    if is_member_in_log(cx) {
        return false;
    }
    // The leader sends a removed member no further entries once the configuration without it is committed.
    let log = cx.raft.log();
    let ends_with_removal = cx.condition.belonging.has_left() && log.last().index == log.configured_at().index;
    ends_with_removal || !cx.raft.hears_leader(cx.now)
}

/// Returns whether the log names this node as a member, or names no members.
pub(in crate::node) fn is_member_in_log(cx: &PartContext<'_>) -> bool {
    let members = cx.raft.log().members_from(cx.raft.commit());
    members.is_empty() || members.contains(&cx.node())
}

/// Returns this node's answer to the [`PeerQuestion::Membership`] of another one.
pub(in crate::node) fn answer_whether_removed(raft: &Raft, from: NodeId) -> PeerAnswer {
    let log = raft.log();
    let commit = raft.commit();
    let latest = log.configured_at().index;
    // A configuration above the commit index may add the node again, or may be lost.
    let is_removed = latest <= commit && !log.members_from(commit).contains(&from);
    PeerAnswer::Membership { removed_at: is_removed.then_some(latest) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaderless_member_checks_removal_periodically() {
        let mut removal = OwnRemovalState::default();
        let mut asked = |served: fn(u64) -> bool| -> Vec<u64> {
            (0..20).filter(|second| removal.must_ask(served(*second), Time::from_millis(second * 1_000))).collect()
        };
        assert_eq!(asked(|_| true), [0; 0]);
        assert_eq!(asked(|_| false), [5, 10, 15]);
        assert_eq!(asked(|second| second % 4 == 0), [0; 0], "a leader is heard now and then");
    }
}
