//! Linearizable reads (§8, dissertation 6.4): the core confirms a read index, and the state machine answers once it
//! has applied the log through that index. The callers wait in [`pending`](super::pending) meanwhile.

use raft_actor_core::{Input, NodeId, Raft, ReadId, ReadKind};

use super::incoming;
use super::leader_request::LeaderRequest;
use super::pending::PendingRequests;
use super::read_time::{self, IndexRequest, NEEDS_TIME, ReadsAwaitingTime};
use crate::callers::{Failure, WaitingCallers};
use crate::envelope::{Forward, ForwardKind};
use crate::handle::ClientQueue;
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::time::lease::LeasePublisher;
use crate::node::time::log_time::LogTime;

/// Asks the core for read indexes, with the lease where that is allowed.
pub(in crate::node) struct ReadIndexRequests {
    pub(in crate::node) lease: LeasePublisher,
    /// The reads that wait for a new leader's migrations. `None` if reads need not wait.
    held: Option<Vec<IndexRequest>>,
    queries_read_time: bool,
    awaiting_time: ReadsAwaitingTime,
}

impl ReadIndexRequests {
    pub(in crate::node) fn new(setup: &MemberSetup) -> Self {
        Self {
            lease: LeasePublisher::new(&setup.links.streams.clock),
            held: None,
            queries_read_time: setup.start.queries_read_time,
            awaiting_time: ReadsAwaitingTime::default(),
        }
    }

    /// Returns whether callers' threads have to learn of the lease. A read that needs the time passes through the node.
    #[inline]
    pub(in crate::node) fn publishes_lease(&self, raft: &Raft) -> bool {
        self.lease.is_in_use(raft) && !self.queries_read_time
    }

    /// Lets further reads wait until they are [released](Self::release_held_reads).
    pub(in crate::node) fn hold_reads(&mut self) {
        self.held.get_or_insert_default();
    }

    pub(in crate::node) fn is_holding(&self) -> bool {
        self.held.is_some()
    }

    /// Asks for the read index of callers whose queries this leader answers.
    pub(in crate::node) fn serve(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &LogTime,
        pending: &mut PendingRequests,
        waiting: WaitingCallers,
        by_lease: bool,
    ) {
        let id = ReadId(cx.next_id());
        let needs_time = self.queries_read_time && waiting.has_queries();
        pending.ask(id, waiting);
        self.request_read_index(cx, log_time, IndexRequest { id, by_lease, needs_time });
    }

    fn request_read_index(&mut self, cx: &mut PartContext<'_>, log_time: &LogTime, read: IndexRequest) {
        if let Some(held) = &mut self.held {
            held.push(read);
        } else if read.needs_time && read_time::must_wait(cx, log_time, cx.now) {
            self.awaiting_time.push(read, cx.now);
        } else {
            self.ask_core(cx, read);
        }
    }

    /// Asks the core for the read index. The requests arrived before this turn read the clock. So if the lease is valid at
    /// that time, these requests may rely on it.
    fn ask_core(&mut self, cx: &mut PartContext<'_>, read: IndexRequest) {
        let kind = if read.by_lease && self.may_use_lease(cx) { ReadKind::ByLease } else { ReadKind::AskNearest };
        cx.input(Input::Read { id: read.id, kind });
    }

    fn may_use_lease(&mut self, cx: &PartContext<'_>) -> bool {
        cx.raft.log().configuration().lease_reads.is_some_and(|reads| self.lease.is_allowed(cx.now, reads.lease()))
    }

    /// Asks the core for the read index of the reads that have [waited](crate::node::versions) for a new leader's migrations.
    pub(in crate::node) fn release_held_reads(&mut self, cx: &mut PartContext<'_>, log_time: &LogTime) {
        for read in self.held.take().into_iter().flatten() {
            self.request_read_index(cx, log_time, read);
        }
    }

    /// Passes all reads that wait here to the core, which refuses them because this member has lost its leadership.
    pub(in crate::node) fn on_role_change(&mut self, cx: &mut PartContext<'_>) {
        let held = self.held.take().into_iter().flatten();
        for read in held.chain(self.awaiting_time.take_all()) {
            self.ask_core(cx, read);
        }
    }

    #[inline]
    pub(in crate::node) fn awaits_time(&self) -> bool {
        !self.awaiting_time.is_empty()
    }

    /// Continues the reads for which the [time](read_time) is late enough, and moves it on for the others.
    pub(in crate::node) fn advance_time(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &LogTime,
        pending: &PendingRequests,
        is_rehearsing: bool,
    ) {
        while let Some(read) = self.awaiting_time.pop_due(cx, log_time, pending) {
            self.ask_core(cx, read);
        }
        self.awaiting_time.record_time_if_needed(cx, is_rehearsing);
    }

    /// Tells a follower the read index for its reads.
    pub(in crate::node) fn reply_read_index(
        &mut self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        log_time: &LogTime,
        pending: &mut PendingRequests,
        origin: NodeId,
        forward: &Forward,
    ) {
        let outlet = incoming::reply_sender(cx, origin);
        let Some(waiting) = queue.accept_read_index_request(forward, cx.now, outlet) else { return };
        let id = ReadId(cx.next_id());
        pending.add_read_index_request(id, waiting);
        let by_lease = forward.kind == ForwardKind::LeaseReadIndex && self.may_use_lease(cx);
        let needs_time = forward.requests.first().is_some_and(|request| request == NEEDS_TIME);
        let must_wait = self.is_holding() || (needs_time && read_time::must_wait(cx, log_time, cx.now));
        match forward.term {
            Some(term) if !by_lease && !must_wait => {
                cx.input(Input::Read { id, kind: ReadKind::ForFollower { from: origin, term } })
            }
            Some(_) | None => self.request_read_index(cx, log_time, IndexRequest { id, by_lease, needs_time }),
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
