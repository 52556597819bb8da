//! Forwards the queries of a member that has no state to answer them from, such as a standby. The leader treats them like those of a remote client.

use bytes::Bytes;
use raft_actor_core::NodeId;

use super::Forwarding;
use super::sizes::count_fitting_in_forward;
use crate::callers::WaitingCallers;
use crate::envelope::ForwardError;
use crate::node::context::PartContext;
use crate::node::requests::leader_request::LeaderRequest;

impl Forwarding {
    /// Sends the `encoded` queries of these callers to the leader, in messages that a transport accepts.
    pub(super) fn forward_queries(
        &mut self,
        cx: &mut PartContext<'_>,
        leader: NodeId,
        (mut waiting, by_lease): (WaitingCallers, bool),
        mut encoded: Vec<Bytes>,
    ) {
        while !encoded.is_empty() {
            let later = encoded.split_off(count_fitting_in_forward(&encoded));
            let request = LeaderRequest::Read { waiting: waiting.split_to(encoded.len()), by_lease };
            self.send_to_leader(cx, leader, request, std::mem::replace(&mut encoded, later), true);
        }
    }

    /// Returns whether the request with this id still waits, and holds queries that the leader answers itself.
    pub(in crate::node) fn awaits_answers(&self, id: u64) -> bool {
        self.forwarded.get(&id).is_some_and(|forwarded| forwarded.has_queries)
    }

    /// Passes the leader's answers on to the callers. Queries that it has sent back are tried again.
    pub(super) fn on_queries_reply(
        &mut self,
        cx: &PartContext<'_>,
        (waiting, by_lease): (&mut WaitingCallers, bool),
        first: u32,
        outcomes: Vec<Result<Bytes, ForwardError>>,
    ) {
        for (_, waiting) in waiting.answer_encoded(usize::try_from(first).unwrap_or(usize::MAX), outcomes) {
            self.park_for_retry(cx, LeaderRequest::Read { waiting, by_lease });
        }
    }
}
