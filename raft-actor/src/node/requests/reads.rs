//! Linearizable reads (§8, dissertation 6.4): the core confirms a read index, and the state machine answers once it
//! has applied the log through that index. The callers wait in [`pending`](super::pending) meanwhile.

use raft_actor_core::{Input, NodeId, ReadId};

use super::incoming;
use super::leader_request::LeaderRequest;
use super::pending::PendingRequests;
use crate::callers::{Failure, WaitingCallers};
use crate::envelope::{Forward, ForwardKind};
use crate::node::context::{Order, PartContext};
use crate::node::time::lease;
use crate::state_machine::Query;

/// Asks the core for the read index. The requests arrived before this turn read the clock. So if the lease is valid at
/// that time, these requests may rely on it.
pub(in crate::node) fn request_read_index(cx: &mut PartContext<'_>, id: ReadId, by_lease: bool) {
    if let Some(held) = &mut cx.shared.held_reads {
        return held.push((id, by_lease));
    }
    let lease = cx.raft.log().configuration().lease_reads.filter(|_| by_lease).map(|reads| reads.lease());
    let may_use_lease = lease.is_some_and(|lease| lease::is_allowed(cx, lease));
    cx.input(if may_use_lease { Input::ReadByLease { id } } else { Input::Read { id } });
}

/// Asks the core for the read index of the reads that have [waited](crate::node::versions) for a new leader's migrations.
pub(in crate::node) fn release_held_reads(cx: &mut PartContext<'_>) {
    for (id, by_lease) in cx.shared.held_reads.take().into_iter().flatten() {
        request_read_index(cx, id, by_lease);
    }
}

/// Tells a follower the read index for its reads.
pub(in crate::node) fn reply_read_index(
    cx: &mut PartContext<'_>,
    pending: &mut PendingRequests,
    origin: NodeId,
    forward: &Forward,
) {
    let outlet = incoming::reply_sender(cx, origin);
    let Some(waiting) = cx.links.handles.queue.accept_read_index_request(forward, cx.now, outlet) else { return };
    let id = ReadId(cx.shared.ids.next_id());
    pending.add_read_index_request(id, waiting);
    request_read_index(cx, id, forward.kind == ForwardKind::LeaseReadIndex);
}

/// Tries reads again that the core cannot confirm, because this node has lost its leadership.
pub(in crate::node) fn retry_refused_reads(cx: &mut PartContext<'_>, pending: &mut PendingRequests, id: ReadId) {
    if let Some(waiting) = pending.refuse(id) {
        // Another node forwarded these reads, and no request is forwarded twice. So send them back, and that node
        // tries again.
        if waiting.is_remote() {
            return waiting.fail(Failure::NoLeader { leader: cx.raft.leader() });
        }
        // A new leader is unlikely to hold a lease yet, so retry as an ordinary linearizable read.
        cx.order(Order::ParkForRetry(LeaderRequest::Read { waiting, by_lease: false }));
    }
}

/// Sends reads to the state machine once it has been given all entries that the reads must see. It handles its
/// messages in order, so it applies those entries first.
pub(in crate::node) fn serve_confirmed_reads(cx: &PartContext<'_>, pending: &mut PendingRequests) {
    let readable = pending.take_answerable_reads(cx.shared.apply.sent());
    if !readable.is_empty() {
        query(cx, pending, readable);
    }
}

/// Fails the reads that need entries which this node will not get, because it was removed.
pub(in crate::node) fn fail_reads_after_removal(cx: &PartContext<'_>, pending: &mut PendingRequests) {
    let last = cx.raft.log().last().index;
    pending.take_reads_beyond(last).into_iter().for_each(|waiting| waiting.fail(Failure::NotMember));
}

/// Gives reads to the state machine, which answers their callers.
pub(in crate::node) fn query(cx: &PartContext<'_>, pending: &mut PendingRequests, reads: Vec<WaitingCallers>) {
    let answers = reads.into_iter().map(|waiting| pending.query(waiting)).collect();
    cx.links.machine.query.do_send(Query { answers });
}
