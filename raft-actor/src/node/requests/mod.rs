//! Requests of clients: accepts them from this node's handles and from other nodes, and serves them if this node leads.
//!
//! The module [`to_leader`](crate::node::requests::forwarding) handles the requests that another node has to serve.

pub(super) mod commit_times;
pub(super) mod duplicates;
pub(super) mod forwarding;
pub(super) mod leader_request;
pub(super) mod new_sessions;
pub(super) mod pending;
pub(super) mod remote_clients;
pub(super) mod reply_timeouts;

use std::sync::Arc;

use actix::WeakAddr;
use actix::prelude::*;
use raft_actor_core::{Input, LogPosition, NodeId, ProposalId, ProposalOutcome, ReadId, Role, Time};

use crate::callers::{Failure, Outlet, Waiting};
use crate::envelope::{Body, Envelope, Forward, ForwardError, ForwardKind, ForwardReply};
use crate::handle::{AwaitBarrier, ClientBatch, StopReason, WriteBatch};
use crate::node::requests::leader_request::LeaderRequest;
use crate::node::{RaftNode, SendEnvelope};

/// Commands that were passed to the core, which has yet to append or refuse them.
pub(crate) struct Proposing {
    /// The callers that have sent these commands.
    waiting: Waiting,
    /// Whether the node has inserted an entry before these commands that tells the state machine the time.
    has_tick: bool,
    /// When the commands were passed to the consensus core.
    at: Time,
}

impl StreamHandler<ClientBatch> for RaftNode {
    fn handle(&mut self, batch: ClientBatch, ctx: &mut Context<Self>) {
        self.accept_batch(batch, ctx);
        self.status_is_stale = true;
        self.run_timers(ctx);
    }

    /// Called when the queue of client requests was closed. Unless the node has closed it itself, the last handle was
    /// dropped.
    fn finished(&mut self, ctx: &mut Context<Self>) {
        if self.shutdown.is_none() {
            self.stop(StopReason::Dropped, ctx);
        }
    }
}

impl Handler<AwaitBarrier> for RaftNode {
    type Result = ();

    fn handle(&mut self, barrier: AwaitBarrier, ctx: &mut Context<Self>) {
        if let Some(waiting) = self.front.accept_barrier(barrier) {
            self.dispatch(LeaderRequest::Read { waiting, by_lease: false }, ctx);
        }
        self.run_timers(ctx);
    }
}

impl RaftNode {
    fn accept_batch(&mut self, batch: ClientBatch, ctx: &mut Context<Self>) {
        let ClientBatch { writes, reads, lease_reads, local_reads } = batch;
        if let Some(waiting) = local_reads {
            self.query(vec![waiting]);
        }
        if let Some(writes) = writes {
            self.dispatch(LeaderRequest::Write(writes), ctx);
        }
        for (waiting, by_lease) in [(reads, false), (lease_reads, true)] {
            if let Some(waiting) = waiting {
                self.dispatch(LeaderRequest::Read { waiting, by_lease }, ctx);
            }
        }
    }

    /// Accepts requests whose callers are at another node, or are clients without a node.
    pub(crate) fn accept_forward(&mut self, forward: Forward, outlet: Outlet, ctx: &mut Context<Self>) {
        let batch = self.front.accept_forward(forward, self.clock.now(), outlet);
        self.accept_batch(batch, ctx);
    }

    /// Serves a request. Only called on the leader.
    pub(crate) fn serve(&mut self, request: LeaderRequest, ctx: &mut Context<Self>) {
        match request {
            LeaderRequest::Write(batch) => self.propose(batch, ctx),
            LeaderRequest::Read { waiting, by_lease } => {
                let id = self.requests.ask(waiting);
                self.confirm_read(id, by_lease, ctx);
            }
            LeaderRequest::Change(change) => self.begin_change(change, ctx),
            LeaderRequest::Transfer(transfer) => self.begin_transfer(transfer, ctx),
        }
    }

    fn propose(&mut self, batch: WriteBatch, ctx: &mut Context<Self>) {
        // While leadership is transferred, commands wait until the next leader is known (dissertation 3.10). That takes
        // a minimum election timeout at most.
        if self.raft.hands_over_to().is_some() || self.must_wait_for_noop() {
            return self.to_leader.park(LeaderRequest::Write(batch));
        }
        let Some(WriteBatch { mut commands, waiting }) = self.refuse_what_does_not_fit(batch) else { return };
        let (new_sessions, is_applying) = (&mut self.new_sessions, !self.feed.is_halted());
        let now = self.clock.now();
        self.log_time.stamp(&mut commands, now, |framed, time_ms| {
            new_sessions.check(framed, time_ms, is_applying);
        });
        let has_tick = self.log_time.tick(&mut commands, now);
        self.proposing = Some(Proposing { waiting, has_tick, at: now });
        self.step(Input::Propose { id: ProposalId(0), commands }, ctx);
        // The core appends or refuses commands within the same step. If it has done neither, it has stopped.
        if let Some(Proposing { waiting, .. }) = self.proposing.take() {
            self.new_sessions.proposed(None);
            waiting.fail(self.stop_failure());
        }
    }

    /// Returns whether commands have to wait until this leader has applied the entries of its predecessors. Before
    /// that, it knows neither the log time nor all sessions. Commands that it would refuse anyway do not wait.
    fn must_wait_for_noop(&self) -> bool {
        self.unapplied_noop.is_some() && !self.feed.is_halted() && self.disk_full_failure().is_none()
    }

    /// Handles the consensus core's decision to append or refuse the commands that were just proposed.
    pub(crate) fn proposed(&mut self, outcome: ProposalOutcome) {
        let Some(Proposing { waiting, has_tick, at }) = self.proposing.take() else { return };
        let failure = match outcome {
            ProposalOutcome::Appended { first } => {
                let first = LogPosition::new(first.term, first.index.plus(u64::from(has_tick)));
                let count = waiting.len() as u64;
                let last = first.index.plus(count).prev();
                self.new_sessions.proposed(Some(last));
                self.commit_times.appended(last, count, at);
                return self.requests.propose(first, waiting);
            }
            // Nothing was appended. During a leadership transfer the node parks commands, so this should not happen.
            ProposalOutcome::HandingOver => Failure::NoLeader { leader: None },
            ProposalOutcome::NotLeader { leader } => Failure::NoLeader { leader },
            ProposalOutcome::Overloaded => Failure::Overloaded,
        };
        self.new_sessions.proposed(None);
        self.log_time.stamp_was_refused();
        waiting.fail(failure);
    }

    /// Tries reads again that the core cannot confirm, because this node has lost its leadership.
    pub(crate) fn read_refused(&mut self, id: ReadId) {
        if let Some(waiting) = self.requests.refuse(id) {
            // Another node forwarded these reads, and no request is forwarded twice. So send them back, and that node
            // tries again.
            if waiting.is_remote() {
                return waiting.fail(Failure::NoLeader { leader: self.raft.leader() });
            }
            // A new leader is unlikely to hold a lease yet, so retry as an ordinary linearizable read.
            self.park_for_retry(LeaderRequest::Read { waiting, by_lease: false });
        }
    }

    /// Serves requests that another node has forwarded, or sends them back. They are never forwarded again.
    pub(crate) fn forwarded_to_us(&mut self, origin: NodeId, forward: Forward, ctx: &mut Context<Self>) {
        if !self.recent_forwards.is_new(origin, forward.id) {
            // A transport may deliver a message twice. The first copy was answered, or will be. Serving the second one
            // could apply its commands twice.
            tracing::debug!(%origin, id = forward.id, "a Forward came again");
            return;
        }
        if self.tell_version(origin, &forward) || self.tell_whether_removed(origin, &forward) {
            return;
        }
        let may_repeat = match forward.kind {
            ForwardKind::Write | ForwardKind::Membership | ForwardKind::Transfer => false,
            ForwardKind::Read
            | ForwardKind::LeaseRead
            | ForwardKind::ReadLocal
            | ForwardKind::ReadIndex
            | ForwardKind::LeaseReadIndex => true,
        };
        if !may_repeat && forward.term.is_some_and(|term| !self.raft.remembers_leading(term)) {
            // This request was sent to this node when it led, before it restarted. It may already have been served.
            // Serving it again, or answering "not the leader" (the sender would retry), could apply it twice.
            return self.refuse_forward(origin, &forward, ForwardError::Forgotten);
        }
        if self.raft.role() != Role::Leader {
            let error = ForwardError::NotLeader { leader: self.raft.leader() };
            return self.refuse_forward(origin, &forward, error);
        }
        match forward.kind {
            ForwardKind::Membership => self.change_forwarded_to_us(origin, forward, ctx),
            ForwardKind::Transfer => self.transfer_forwarded_to_us(origin, forward, ctx),
            ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex => self.reply_read_index(origin, &forward, ctx),
            ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead | ForwardKind::ReadLocal => {
                let outlet = self.outlet(origin);
                self.accept_forward(forward, outlet, ctx);
            }
        }
    }

    /// Tells a follower the read index for its reads.
    fn reply_read_index(&mut self, origin: NodeId, forward: &Forward, ctx: &mut Context<Self>) {
        let outlet = self.outlet(origin);
        let Some(waiting) = self.front.accept_index_read(forward, self.clock.now(), outlet) else { return };
        let id = self.requests.ask_for_index(waiting);
        self.confirm_read(id, forward.kind == ForwardKind::LeaseReadIndex, ctx);
    }

    /// Asks the core for the read index. The requests arrived before this step reads the clock. So if the lease is
    /// valid at that time, these requests may rely on it.
    fn confirm_read(&mut self, id: ReadId, by_lease: bool, ctx: &mut Context<Self>) {
        let lease = self.raft.log().configuration().lease_reads.filter(|_| by_lease).map(|reads| reads.lease());
        let input = match lease {
            Some(lease) if self.suspension.allows_leases(self.clock.suspended(), self.clock.now(), lease) => {
                Input::ReadByLease { id }
            }
            Some(_) | None => Input::Read { id },
        };
        self.step(input, ctx);
    }

    pub(crate) fn refuse_forward(&mut self, origin: NodeId, forward: &Forward, error: ForwardError) {
        let outcomes = forward.requests.iter().map(|_| Err(error)).collect();
        self.send(origin, Body::ForwardReply(ForwardReply { id: forward.id, first: 0, outcomes }));
    }

    /// Returns a function that sends answers to the node `origin`, which forwarded the requests. Any thread may call
    /// it.
    pub(crate) fn outlet(&self, origin: NodeId) -> Outlet {
        let (from, group) = (self.context.node, self.group);
        let addr = self.address.clone();
        Arc::new(move |reply| {
            let envelope = Envelope { from, to: origin, group, body: Body::ForwardReply(reply) };
            if let Some(addr) = addr.as_ref().and_then(WeakAddr::upgrade) {
                addr.do_send(SendEnvelope(envelope));
            }
        })
    }
}
