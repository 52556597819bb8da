//! Tells a member that was away that it was removed meanwhile.
//!
//! A leader tells a removed member of its removal only for a short time. Later, the other members ignore its requests
//! for votes (dissertation 4.2.3). So the removed member would look for a leader for ever, and its operator for a
//! broken network. Therefore a member that has had no leader for a while asks the others whether it is still a member.
//! The answer changes only what this node reports. A node that has received its removal finds it in its log at each start.

use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{LogIndex, NodeId, Role, Time};

use crate::envelope::{Body, Forward, ForwardError, ForwardKind, ForwardReply};
use crate::node::RaftNode;

/// Content of the request that asks whether its sender is still a member. Like the [question for a
/// version](crate::node::versions), it is sent as a request for the read index.
const QUESTION: &[u8] = b"member";
/// The first byte of the answer to a removed member. The index of the configuration without that member follows (u64).
const REMOVED: u8 = 1;

/// How long a member without a leader waits before it asks whether it was removed, and before it asks again.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// Tracks when this node asks the other members whether it was removed.
#[derive(Debug, Default)]
pub(crate) struct Removal {
    /// The id of the last request that asked whether this node was removed. `None` if this node has had a leader since.
    asked: Option<u64>,
    /// When to ask next whether this node was removed. `None` as long as there is a leader.
    next: Option<Time>,
    /// The last index of the log at the node's start. `None` before the node has looked.
    started_with: Option<LogIndex>,
}

impl Removal {
    /// Returns whether it is time to ask the other members about a removal. `is_served`: whether this node has a
    /// leader, or another reason not to ask.
    fn must_ask(&mut self, is_served: bool, now: Time) -> bool {
        if is_served {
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

/// Returns the index of the configuration without this node, if the answer names one.
fn removed_by(answer: &[u8]) -> Option<LogIndex> {
    let Some((&REMOVED, index)) = answer.split_first() else { return None };
    <[u8; 8]>::try_from(index).ok().map(|index| LogIndex::new(u64::from_le_bytes(index)))
}

impl RaftNode {
    /// Returns whether this node has started with a log whose members do not include it, and has received no entry since.
    /// A node that restarts while it is being added has such a log, too, but its leader soon sends more.
    pub(crate) fn has_started_removed(&mut self) -> bool {
        let log = self.raft.log();
        let (last, latest) = (log.last().index, log.configuration());
        *self.removal.started_with.get_or_insert(last) == last
            && !latest.voters.is_empty()
            && !latest.is_member(self.context.node)
            // A damaged log may have lost the entry that added this node.
            && self.raft.damage().is_none()
    }

    /// Asks the other members whether this node is still one of them, if it has had no leader for a while. A node that has
    /// no leader wakes often enough for this, because it tries to be elected.
    pub(crate) fn ask_whether_removed(&mut self, now: Time) {
        let own = self.context.node;
        let has_leader = self.raft.role() == Role::Leader || self.raft.rests() || self.raft.hears_leader(now);
        let is_named = self.raft.log().configuration().is_member(own);
        if self.front.was_removed && !self.was_removed && !is_named && !self.has_started_removed() {
            self.set_removed(false);
        }
        if !self.removal.must_ask(has_leader || !is_named || self.front.was_removed, now) {
            return;
        }
        let id = self.requests.next_id();
        self.removal.asked = Some(id);
        let timeout_ms = u32::try_from(ASK_EVERY.as_millis()).unwrap_or(u32::MAX);
        for member in self.raft.log().configuration().members().into_iter().filter(|member| *member != own) {
            let requests = vec![Bytes::from_static(QUESTION)];
            let question = Forward { id, timeout_ms, kind: ForwardKind::ReadIndex, term: None, requests };
            self.send(member, Body::Forward(question));
        }
    }

    /// Tells another node whether it is still a member, if `forward` asks that. Returns `false` for any other request.
    pub(crate) fn tell_whether_removed(&self, other: NodeId, forward: &Forward) -> bool {
        if forward.kind != ForwardKind::ReadIndex || !forward.requests.iter().eq([QUESTION]) {
            return false;
        }
        let (log, commit) = (self.raft.log(), self.raft.commit());
        let mut answer = Vec::new();
        // A configuration above the commit index may add the node again, or may be lost.
        if log.configured_at().index <= commit && !log.members_from(commit).contains(&other) {
            answer.push(REMOVED);
            answer.extend_from_slice(&log.configured_at().index.get().to_le_bytes());
        }
        let outcomes = vec![Ok::<_, ForwardError>(Bytes::from(answer))];
        self.send(other, Body::ForwardReply(ForwardReply { id: forward.id, first: 0, outcomes }));
        true
    }

    /// Handles another member's answer to whether this node was removed. Returns `false` for any other reply.
    pub(crate) fn told_whether_removed(&mut self, member: NodeId, reply: &ForwardReply) -> bool {
        if self.removal.asked != Some(reply.id) {
            return false;
        }
        let Some(Ok(answer)) = reply.outcomes.first() else { return true };
        // A member that has missed the latest changes may know an older configuration than this node.
        let is_news = |index| index > self.raft.log().configured_at().index && !self.front.was_removed;
        if removed_by(answer).is_some_and(is_news) {
            self.set_removed(true);
            tracing::warn!(node = %self.context.node, group = %self.group,
                "node {member} says that this node was removed from the cluster while it was away. Its data is not used any \
                 more. To let it join again, start it with an empty data directory, and add it");
        }
        true
    }

    /// Records for the status whether this node was removed from the group.
    pub(crate) fn set_removed(&mut self, was_removed: bool) {
        if std::mem::replace(&mut self.front.was_removed, was_removed) != was_removed {
            self.status_is_stale = true;
            self.status_published_at = Time::ZERO;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_asks_every_five_seconds_while_it_has_no_leader() {
        let mut removal = Removal::default();
        let mut asked = |served: fn(u64) -> bool| -> Vec<u64> {
            (0..20).filter(|second| removal.must_ask(served(*second), Time::from_millis(second * 1_000))).collect()
        };
        assert_eq!(asked(|_| true), [0; 0]);
        assert_eq!(asked(|_| false), [5, 10, 15]);
        assert_eq!(asked(|second| second % 4 == 0), [0; 0], "a leader is heard now and then");
    }

    #[test]
    fn only_a_complete_answer_says_that_a_node_was_removed() {
        assert_eq!(removed_by(&[1, 7, 0, 0, 0, 0, 0, 0, 0]), Some(LogIndex::new(7)));
        // An empty answer, a truncated one, and the read index that an older build answers with.
        for other in [&[][..], &[1], &[0; 9], &[1; 16]] {
            assert_eq!(removed_by(other), None);
        }
    }
}
