//! Finds out whether this node was removed from the group, even while it was away.
//!
//! A leader tells a removed member of its removal only for a short time. Later, the other members ignore its requests
//! for votes (dissertation 4.2.3). So the removed member would look for a leader for ever, and its operator for a
//! broken network. Therefore a member that has had no leader for a while asks the others whether it is still a member.
//! The answer changes only what this node reports. A node that has received its removal finds it in its log at each start.

use std::time::Duration;

use actix::Context;
use raft_actor_core::{LogIndex, NodeId, Raft, Role, Time};

use crate::envelope::{Body, ForwardReply};
use crate::node::parts::Part;
use crate::node::questions::PeerQuestion;
use crate::node::requests::reads;
use crate::node::{MembersChanged, NodeSetup, RaftNode};

/// The first byte of the answer to a removed member. The index of the configuration without that member follows (u64).
const REMOVED: u8 = 1;

/// How long a member without a leader waits before it asks whether it was removed, and before it asks again.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// What this node knows about its own removal, and when it asks the other members about it.
#[derive(Debug, Default)]
pub(crate) struct OwnRemovalState {
    /// The id of the last request that asked whether this node was removed. `None` if this node has had a leader since.
    asked: Option<u64>,
    /// When to ask next whether this node was removed. `None` as long as there is a leader.
    next: Option<Time>,
    /// The last index of the log at the node's start. `None` before the node has looked.
    started_with: Option<LogIndex>,
    /// Whether a committed configuration has removed this node, in this run.
    has_left: bool,
    /// Whether the status says that this node was removed.
    is_reported: bool,
}

impl OwnRemovalState {
    pub(crate) fn is_reported(&self) -> bool {
        self.is_reported
    }

    /// Returns whether this node waits for answers to the question with this id.
    pub(crate) fn has_asked(&self, id: u64) -> bool {
        self.asked == Some(id)
    }

    /// Returns whether it is time to ask the other members about a removal. `is_exempt`: whether this node has a
    /// leader, or another reason not to ask.
    fn must_ask(&mut self, is_exempt: bool, now: Time) -> bool {
        if is_exempt {
            (self.asked, self.next) = (None, None);
            return false;
        }
        let next = *self.next.get_or_insert(now.after(ASK_EVERY));
        if now < next {
            return false;
        }
        self.next = Some(now.after(ASK_EVERY));
        true
    }
}

impl Part for OwnRemovalState {
    fn from_setup(_: &NodeSetup) -> Self {
        Self::default()
    }

    /// Asks the other members whether this node is still one of them, if it has had no leader for a while. This needs
    /// no deadline: a node without a leader wakes often enough, because it tries to be elected.
    fn poll(node: &mut RaftNode, now: Time, _: &mut Context<RaftNode>) {
        let own = node.context.node;
        let is_named = |raft: &Raft| raft.log().configuration().is_member(own);
        if node.parts.removal.is_reported
            && !node.parts.removal.has_left
            && !is_named(&node.raft)
            && !has_started_removed(node)
        {
            set_removed(node, false);
        }
        let (raft, removal) = (&node.raft, &mut node.parts.removal);
        let has_leader = raft.role() == Role::Leader || raft.is_quiescent() || raft.hears_leader(now);
        if !removal.must_ask(has_leader || !is_named(raft) || removal.is_reported, now) {
            return;
        }
        let id = node.ids.next_id();
        removal.asked = Some(id);
        for member in raft.log().configuration().members().into_iter().filter(|member| *member != own) {
            node.send(member, Body::Forward(PeerQuestion::Membership.encode(id, ASK_EVERY)));
        }
    }
}

/// Returns whether this node was removed from the group. A node that is being added, or has lost its log, is not a
/// member according to its own log either. But it receives messages from a leader.
pub(crate) fn is_removed(node: &RaftNode) -> bool {
    if is_member_in_log(node) {
        return false;
    }
    // The leader sends a removed member the log up to the configuration without it, and no further.
    let log = node.raft.log();
    let ends_with_removal = node.parts.removal.has_left && log.last().index == log.configured_at().index;
    ends_with_removal || !node.raft.hears_leader(node.clock.now())
}

/// Returns whether the log names this node as a member, or names no members.
pub(crate) fn is_member_in_log(node: &RaftNode) -> bool {
    let members = node.raft.log().members_from(node.raft.commit());
    members.is_empty() || members.contains(&node.context.node)
}

/// Finds out whether a change of the members has removed this node, or added it again.
pub(super) fn update_from_members(node: &mut RaftNode, change: &MembersChanged) {
    node.parts.removal.has_left |= change.left.contains(&node.context.node);
    let is_removed = node.parts.removal.has_left && is_removed(node);
    if is_removed {
        reads::fail_reads_after_removal(node);
    }
    let was_removed = has_started_removed(node) || is_removed;
    set_removed(node, was_removed);
}

/// Returns the index of the configuration without this node, if the answer names one.
fn removal_index(answer: &[u8]) -> Option<LogIndex> {
    let Some((&REMOVED, index)) = answer.split_first() else { return None };
    <[u8; 8]>::try_from(index).ok().map(|index| LogIndex::new(u64::from_le_bytes(index)))
}

/// Returns whether this node has started with a log whose members do not include it, and has received no entry since.
/// A node that restarts while it is being added has such a log, too, but its leader soon sends more.
fn has_started_removed(node: &mut RaftNode) -> bool {
    let log = node.raft.log();
    let (last, latest) = (log.last().index, log.configuration());
    *node.parts.removal.started_with.get_or_insert(last) == last
        && !latest.voters.is_empty()
        && !latest.is_member(node.context.node)
        // A damaged log may have lost the entry that added this node.
        && node.raft.damage().is_none()
}

/// Returns this node's answer to the [`PeerQuestion::Membership`] of another one.
pub(crate) fn answer_whether_removed(raft: &Raft, from: NodeId) -> Vec<u8> {
    let (log, commit) = (raft.log(), raft.commit());
    // A configuration above the commit index may add the node again, or may be lost.
    if log.configured_at().index > commit || log.members_from(commit).contains(&from) {
        return Vec::new();
    }
    [&[REMOVED][..], &log.configured_at().index.get().to_le_bytes()].concat()
}

/// Handles another member's answer to whether this node was removed.
pub(crate) fn receive_answer(node: &mut RaftNode, member: NodeId, reply: &ForwardReply) {
    let Some(Ok(answer)) = reply.outcomes.first() else { return };
    // A member that has missed the latest changes may know an older configuration than this node.
    let is_news = |index| index > node.raft.log().configured_at().index && !node.parts.removal.is_reported;
    if removal_index(answer).is_some_and(is_news) {
        set_removed(node, true);
        tracing::warn!(node = %node.context.node, group = %node.group,
            "node {member} says that this node was removed from the cluster while it was away. Its data is not used any \
             more. To let it join again, start it with an empty data directory, and add it");
    }
}

/// Records for the status whether this node was removed from the group.
fn set_removed(node: &mut RaftNode, was_removed: bool) {
    if std::mem::replace(&mut node.parts.removal.is_reported, was_removed) != was_removed {
        node.parts.status.mark_urgent();
    }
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

    #[test]
    fn only_complete_reply_confirms_removal() {
        assert_eq!(removal_index(&[1, 7, 0, 0, 0, 0, 0, 0, 0]), Some(LogIndex::new(7)));
        // An empty answer, a truncated one, and the read index that an older build answers with.
        for other in [&[][..], &[1], &[0; 9], &[1; 16]] {
            assert_eq!(removal_index(other), None);
        }
    }

    #[test]
    fn mutated_removal_answers_are_refused_or_round_trip() {
        let answer_with = |index: u64| [&[REMOVED][..], &index.to_le_bytes()[..]].concat();
        let sample = answer_with(7);
        let mut accepted = 0;
        for bytes in crate::fuzz::mutations(&[sample.as_slice()]) {
            let Some(index) = removal_index(&bytes) else { continue };
            assert_eq!(answer_with(index.get()), bytes);
            accepted += 1;
        }
        assert!(accepted > 0);
    }
}
