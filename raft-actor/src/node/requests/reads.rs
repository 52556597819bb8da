//! Linearizable reads (§8, dissertation 6.4): the core confirms a read index, and the state machine answers once it
//! has applied the log through that index. The callers wait in [`pending`](super::pending) meanwhile.

use actix::Context;
use raft_actor_core::{Input, LogIndex, NodeId, ReadId};

use super::leader_request::LeaderRequest;
use super::{forwarding, incoming};
use crate::callers::{Failure, WaitingCallers};
use crate::envelope::{Forward, ForwardKind};
use crate::node::RaftNode;
use crate::state_machine::Query;

/// Asks the core for the read index. The requests arrived before this step reads the clock. So if the lease is
/// valid at that time, these requests may rely on it.
pub(super) fn request_read_index(node: &mut RaftNode, id: ReadId, by_lease: bool, ctx: &mut Context<RaftNode>) {
    let lease = node.raft.log().configuration().lease_reads.filter(|_| by_lease).map(|reads| reads.lease());
    let input = match lease {
        Some(lease) if node.parts.suspension.allows_leases(node.clock.suspended(), node.clock.now(), lease) => {
            Input::ReadByLease { id }
        }
        Some(_) | None => Input::Read { id },
    };
    node.step(input, ctx);
}

/// Tells a follower the read index for its reads.
pub(super) fn reply_read_index(node: &mut RaftNode, origin: NodeId, forward: &Forward, ctx: &mut Context<RaftNode>) {
    let outlet = incoming::reply_sender(node, origin);
    let Some(waiting) = node.client_side.queue.accept_read_index_request(forward, node.clock.now(), outlet) else {
        return;
    };
    let id = ReadId(node.ids.next_id());
    node.parts.pending.add_read_index_request(id, waiting);
    request_read_index(node, id, forward.kind == ForwardKind::LeaseReadIndex, ctx);
}

/// Tries reads again that the core cannot confirm, because this node has lost its leadership.
pub(crate) fn retry_refused_reads(node: &mut RaftNode, id: ReadId) {
    if let Some(waiting) = node.parts.pending.refuse(id) {
        // Another node forwarded these reads, and no request is forwarded twice. So send them back, and that node
        // tries again.
        if waiting.is_remote() {
            return waiting.fail(Failure::NoLeader { leader: node.raft.leader() });
        }
        // A new leader is unlikely to hold a lease yet, so retry as an ordinary linearizable read.
        forwarding::park_for_retry(node, LeaderRequest::Read { waiting, by_lease: false });
    }
}

/// Sends reads to the state machine once it has been given all entries that the reads must see. It handles its
/// messages in order, so it applies those entries first.
pub(crate) fn serve_confirmed_reads(node: &mut RaftNode) {
    let sent: LogIndex = node.parts.feed.sent();
    let readable = node.parts.pending.take_answerable_reads(sent);
    if !readable.is_empty() {
        query(node, readable);
    }
}

/// Fails the reads that need entries which this node will not get, because it was removed.
pub(crate) fn fail_reads_after_removal(node: &mut RaftNode) {
    let last = node.raft.log().last().index;
    node.parts.pending.take_reads_beyond(last).into_iter().for_each(|waiting| waiting.fail(Failure::NotMember));
}

/// Gives reads to the state machine, which answers their callers.
pub(super) fn query(node: &mut RaftNode, reads: Vec<WaitingCallers>) {
    let answers = reads.into_iter().map(|waiting| node.parts.pending.query(waiting)).collect();
    node.machine.query.do_send(Query { answers });
}
