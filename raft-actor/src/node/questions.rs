//! Questions that any member answers, whether or not it leads.
//!
//! A question travels as a request for the read index, which otherwise has no content. So a build that does not know
//! the question takes no harm: it answers with a read index, or that it does not lead.

use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::NodeId;

use super::RaftNode;
use super::membership::{removal, successors};
use super::snapshots::turns;
use crate::envelope::{Body, Forward, ForwardKind, ForwardReply};

/// A question of one member to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerQuestion {
    /// Which [version of commands](super::versions) does your state machine understand?
    Version,
    /// Am I still a member, or was I [removed](super::membership::removal)?
    Membership,
    /// May I [write my snapshot](super::snapshots::turns) now?
    SnapshotTurn,
    /// I am still writing my snapshot. Will you let the others wait?
    KeepSnapshotTurn,
    /// Does your state machine apply the log, so that you [could lead](super::membership::successors)?
    CanApply,
}

impl PeerQuestion {
    fn bytes(self) -> &'static [u8] {
        match self {
            Self::Version => b"version",
            Self::Membership => b"member",
            Self::SnapshotTurn => b"turn",
            Self::KeepSnapshotTurn => b"keep turn",
            Self::CanApply => b"can apply",
        }
    }

    /// Returns the message that asks this question. The answer will have the same `id`.
    pub(super) fn encode(self, id: u64, timeout: Duration) -> Forward {
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let requests = vec![Bytes::from_static(self.bytes())];
        Forward { id, timeout_ms, kind: ForwardKind::ReadIndex, term: None, requests }
    }

    /// Returns the question that a message asks. `None` for requests of clients.
    pub(super) fn decode(forward: &Forward) -> Option<Self> {
        let (ForwardKind::ReadIndex, [request]) = (forward.kind, &forward.requests[..]) else { return None };
        [Self::Version, Self::Membership, Self::SnapshotTurn, Self::KeepSnapshotTurn, Self::CanApply]
            .into_iter()
            .find(|question| question.bytes() == request)
    }

    /// Sends the answer to the member that has asked, in the message with this `id`.
    pub(super) fn answer(self, node: &mut RaftNode, from: NodeId, id: u64) {
        let answers = match self {
            Self::Version => node.parts.versions.answers(),
            Self::Membership => vec![removal::answer_whether_removed(&node.raft, from)],
            Self::SnapshotTurn | Self::KeepSnapshotTurn => vec![vec![turns::answer(node, from, self)]],
            Self::CanApply => vec![successors::answer(node)],
        };
        let outcomes = answers.into_iter().map(|answer| Ok(answer.into())).collect();
        node.send(from, Body::ForwardReply(ForwardReply { id, first: 0, outcomes }));
    }

    /// Returns the open question of this node that a reply with this `id` answers, if any.
    pub(super) fn open_question_for_reply(node: &RaftNode, from: NodeId, id: u64) -> Option<Self> {
        if node.parts.versions.has_asked(from, id) {
            Some(Self::Version)
        } else if node.parts.snapshot_turns.has_asked(id) {
            Some(Self::SnapshotTurn)
        } else if successors::has_asked(node, id) {
            Some(Self::CanApply)
        } else {
            node.parts.removal.has_asked(id).then_some(Self::Membership)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn questions_have_their_released_bytes() {
        for (question, bytes) in [(PeerQuestion::Version, "version"), (PeerQuestion::Membership, "member")] {
            let requests = vec![Bytes::from(bytes)];
            let forward = Forward { id: 7, timeout_ms: 1_000, kind: ForwardKind::ReadIndex, term: None, requests };
            assert_eq!(question.encode(7, Duration::from_secs(1)), forward);
            assert_eq!(PeerQuestion::decode(&forward), Some(question));
            assert_eq!(PeerQuestion::decode(&Forward { kind: ForwardKind::Write, ..forward }), None);
        }
    }
}
