//! Judges a follower's read by the time at which the follower has asked, and not by its arrival at the leader.
//!
//! The checker does not know which request of a follower arrives, so it takes the latest one of that term. That demands no less than the
//! true one. It demands no more than the leader knows, because the follower was still in that term when it asked last.

use raft_actor::consensus::{LogIndex, NodeId, ReadId, Term};
use raft_actor::envelope::{Forward, ForwardKind};
use raft_actor_spec::rules::Read;

use super::Checker;
use super::member_record::InputSummary;

/// What was true when a follower asked for a read index.
#[derive(Debug)]
pub(super) struct ReadRequest {
    term: Term,
    committed: LogIndex,
    read: Read,
}

impl Checker {
    pub(super) fn record_forward(&mut self, from: NodeId, to: NodeId, forward: &Forward) {
        if let (ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex, Some(term)) = (forward.kind, forward.term) {
            let committed = self.known.commits.last().index;
            self.read_requests.insert((from, to), ReadRequest { term, committed, read: self.specification.read(term) });
        }
    }

    /// Follows [`before`](Self::before), if its read is the request of a follower in the leader's term.
    pub(crate) fn before_follower_read(&mut self, leader: NodeId, id: ReadId, from: NodeId, term: Term) {
        if let Some(request) = self.read_requests.get(&(from, leader)).filter(|request| request.term == term)
            && let Some(run) = self.members.get_mut(&leader).and_then(|member| member.run.as_mut())
        {
            run.cause = InputSummary::FollowerRead { id, committed: request.committed };
            self.specification.before_forwarded_read(leader, id, request.read.clone());
        }
    }
}
