//! Linearizable reads (§8, dissertation 6.4): the core confirms a read index, and the state machine answers once it
//! has applied the log through that index. The callers wait in [`pending`](super::pending) meanwhile.

use raft_actor_core::{Input, NodeId, ReadId, ReadKind};

use super::incoming;
use super::leader_request::LeaderRequest;
use super::pending::PendingRequests;
use crate::callers::Failure;
use crate::clock::Clock;
use crate::envelope::{Forward, ForwardKind};
use crate::handle::ClientQueue;
use crate::node::context::{Order, PartContext};
use crate::node::time::lease::LeasePublisher;

/// Asks the core for read indexes, with the lease where that is allowed.
pub(in crate::node) struct ReadIndexRequests {
    pub(in crate::node) lease: LeasePublisher,
    /// The reads that wait for a new leader's migrations, each with whether it may use the lease. `None` if reads need not wait.
    held: Option<Vec<(ReadId, bool)>>,
}

impl ReadIndexRequests {
    pub(in crate::node) fn new(clock: &Clock) -> Self {
        Self { lease: LeasePublisher::new(clock), held: None }
    }

    /// Lets further reads wait until they are [released](Self::release_held_reads).
    pub(in crate::node) fn hold_reads(&mut self) {
        self.held.get_or_insert_default();
    }

    pub(in crate::node) fn is_holding(&self) -> bool {
        self.held.is_some()
    }

    /// Asks the core for the read index. The requests arrived before this turn read the clock. So if the lease is valid at
    /// that time, these requests may rely on it.
    pub(in crate::node) fn request_read_index(&mut self, cx: &mut PartContext<'_>, id: ReadId, by_lease: bool) {
        if let Some(held) = &mut self.held {
            return held.push((id, by_lease));
        }
        let kind = if by_lease && self.may_use_lease(cx) { ReadKind::ByLease } else { ReadKind::AskNearest };
        cx.input(Input::Read { id, kind });
    }

    fn may_use_lease(&mut self, cx: &PartContext<'_>) -> bool {
        cx.raft.log().configuration().lease_reads.is_some_and(|reads| self.lease.is_allowed(cx.now, reads.lease()))
    }

    /// Asks the core for the read index of the reads that have [waited](crate::node::versions) for a new leader's migrations.
    pub(in crate::node) fn release_held_reads(&mut self, cx: &mut PartContext<'_>) {
        for (id, by_lease) in self.held.take().into_iter().flatten() {
            self.request_read_index(cx, id, by_lease);
        }
    }

    /// Tells a follower the read index for its reads.
    pub(in crate::node) fn reply_read_index(
        &mut self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        pending: &mut PendingRequests,
        origin: NodeId,
        forward: &Forward,
    ) {
        let outlet = incoming::reply_sender(cx, origin);
        let Some(waiting) = queue.accept_read_index_request(forward, cx.now, outlet) else { return };
        let id = ReadId(cx.next_id());
        pending.add_read_index_request(id, waiting);
        let by_lease = forward.kind == ForwardKind::LeaseReadIndex && self.may_use_lease(cx);
        match forward.term {
            Some(term) if !by_lease && !self.is_holding() => {
                cx.input(Input::Read { id, kind: ReadKind::ForFollower { from: origin, term } })
            }
            Some(_) | None => self.request_read_index(cx, id, by_lease),
        }
    }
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

/// Fails the reads that need entries which this node will not get, because it was removed.
pub(in crate::node) fn fail_reads_after_removal(cx: &PartContext<'_>, pending: &mut PendingRequests) {
    let last = cx.raft.log().last().index;
    pending.take_reads_beyond(last).into_iter().for_each(|waiting| waiting.fail(Failure::NotMember));
}
