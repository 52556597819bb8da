//! [`RaftNode`], the actor of one member of a group. It turns messages into inputs of the core, and the core's effects
//! into messages.
//!
//! This module contains no rules of Raft. The node compares no terms, counts no votes and computes no index. It reads
//! the clock, calls [`Raft::step`], and carries out the effects in their order. Every input passes through
//! [`RaftNode::step`], and every effect through [`RaftNode::carry_out`].

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use actix::WeakAddr;
use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{Effect, Effects, GroupId, Input, LogIndex, NodeId, Raft, ReplicationOrder, Term, Time, Upkeep};

use crate::busy_poll;
use crate::callers::Failure;
use crate::clock::Clock;
use crate::envelope::{Body, Envelope};
use crate::handle::{JoiningNode, StopReason};
use crate::log_storage::{LogCache, LogOrders, Persist, StorageFailed};
use crate::observer::Observer;
use crate::replication::{PeerStream, StreamContext, Unreadable};
use crate::scheduler::{Persisted, WakeScheduler};
use crate::state_machine::{Applied, StateMachineStopped};

mod apply;
mod client_side;
mod connections;
mod membership;
mod messages;
mod requests;
mod setup;
mod shutdown;
mod snapshots;
mod status;
mod time;
mod versions;

use apply::ApplyFeed;
pub(crate) use client_side::ClientSide;
use membership::changes::Changes;
use membership::leadership::Transfers;
pub(crate) use membership::peers::Peers;
use membership::removal::Removal;
use messages::SendEnvelope;
pub(crate) use messages::{
    GroupStopped, HostSilent, MembersChanged, PeerHungUp, PeerMet, PeerMoved, Received, RemoteClientRequest, StopNode,
    Suffrage,
};
use requests::commit_times::CommitTimes;
use requests::duplicates::RecentForwards;
use requests::forwarding::Forwarding;
use requests::new_sessions::NewSessions;
use requests::pending::PendingRequests;
pub(crate) use setup::{Machine, NodeSetup};
use shutdown::Shutdown;
use snapshots::Snapshots;
use snapshots::transfers::SnapshotTransfers;
use time::log_time::LogTime;
use time::suspension::Suspension;
pub(crate) use time::timer::{Alarm, Timer, Wake};
use versions::Versions;

/// A member of a Raft group.
pub(crate) struct RaftNode {
    group: GroupId,
    clock: Clock,
    raft: Raft,
    effects: Effects,
    observer: Option<Arc<dyn Observer>>,
    context: StreamContext,
    cache: Rc<RefCell<LogCache>>,
    storage: LogOrders,
    machine: Machine,
    completions: Completions,
    streams: LiteMap<NodeId, PeerStream>,
    front: ClientSide,
    requests: PendingRequests,
    to_leader: Forwarding,
    changes: Changes,
    snapshots: Snapshots,
    snapshot_transfers: SnapshotTransfers,
    log_time: LogTime,
    new_sessions: NewSessions,
    versions: Versions,
    removal: Removal,
    transfers: Transfers,
    /// When a leader whose disk is nearly full next tries to transfer its leadership.
    transfer_at: Time,
    /// Set while the node shuts down.
    shutdown: Option<Shutdown>,
    recent_forwards: RecentForwards,
    peers: Peers,
    upkeep: Upkeep,
    /// Returns the nodes that wait to be added to the group.
    joining: Box<dyn Fn() -> Vec<JoiningNode>>,
    /// The commands that were passed to the core, until the core appends or refuses them within the same step.
    proposing: Option<requests::Proposing>,
    commit_times: CommitTimes,
    /// When the last step of the core began.
    stepped_at: Time,
    feed: ApplyFeed,
    alarm: Option<Alarm>,
    timer: Timer,
    scheduler: WakeScheduler,
    /// Whether a committed configuration has removed this node, in this run.
    was_removed: bool,
    suspension: Suspension,
    /// The consensus core numbers each case in which another member has lost entries. This is the number of the last
    /// case that this node has reported.
    losses_reported: u64,
    /// The term that this node leads and the index of its no-op, until the no-op is applied here.
    unapplied_noop: Option<(Term, LogIndex)>,
    status_published_at: Time,
    status_is_stale: bool,
    host: Recipient<GroupStopped>,
    members: Recipient<MembersChanged>,
    address: Option<WeakAddr<Self>>,
    stopped: Option<StopReason>,
}

/// Results of the core's effects that were ready at once. They become inputs of the core after the remaining effects.
#[derive(Default)]
struct Completions {
    persisted: Option<Persisted>,
    applied: Option<Applied>,
    /// Whether the node is already passing results of effects to the core. Steps that this causes only add their
    /// results, instead of passing them on themselves.
    is_draining: bool,
}

impl RaftNode {
    pub(crate) fn new(parts: NodeSetup) -> Self {
        let (time_ms, version_in_use) = parts.sessions.time_and_version();
        let log_time = LogTime::new(parts.session_lifetime, parts.raft.applied(), time_ms, parts.clock.now());
        let suspension = Suspension::new(parts.clock.suspended());
        let to_leader = Forwarding::new(parts.raft.settings().election_timeout_min() / 2);
        let NodeSetup { raft, clock, observer, context, storage, machine, front, timer, scheduler, .. } = parts;
        let NodeSetup { host, members, peers, upkeep, joining, .. } = parts;
        let versions = Versions::new(front.commands_version_max, version_in_use);
        Self {
            group: context.group,
            clock,
            feed: ApplyFeed::new(raft.status().applied),
            raft,
            effects: Effects::new(),
            observer,
            cache: Rc::clone(&context.cache),
            context,
            storage,
            machine,
            completions: Completions::default(),
            streams: LiteMap::new(),
            front,
            requests: PendingRequests::new(parts.run),
            to_leader,
            changes: Changes::default(),
            snapshots: Snapshots::new(parts.snapshot_expansion),
            snapshot_transfers: SnapshotTransfers::default(),
            log_time,
            new_sessions: NewSessions::new(parts.sessions),
            versions,
            removal: Removal::default(),
            transfers: Transfers::default(),
            transfer_at: Time::ZERO,
            shutdown: None,
            recent_forwards: RecentForwards::default(),
            peers,
            upkeep,
            joining,
            proposing: None,
            commit_times: CommitTimes::new(parts.commit_times),
            stepped_at: Time::ZERO,
            alarm: None,
            timer,
            scheduler,
            was_removed: false,
            suspension,
            losses_reported: 0,
            unapplied_noop: None,
            status_published_at: Time::ZERO,
            status_is_stale: true,
            host,
            members,
            address: None,
            stopped: None,
        }
    }

    /// Passes one input to the core and carries out the effects.
    fn step(&mut self, input: Input, ctx: &mut Context<Self>) {
        if self.stopped.is_some() {
            return;
        }
        let mut effects = std::mem::take(&mut self.effects);
        if let Some(observer) = &self.observer {
            observer.before(self.group, &self.raft, &input);
        }
        let heard = self.front.events.before(&self.raft, &input);
        let now = self.clock.now();
        self.stepped_at = now;
        self.count_quiescence(now);
        self.raft.step(now, input, &mut effects);
        self.publish_lease();
        if let Some(observer) = &self.observer {
            observer.after(self.group, &self.raft, effects.as_slice());
        }
        if let Some(before) = heard {
            self.front.events.after(before, now, &self.raft, effects.as_slice());
        }
        self.warn_of_loss(now);
        self.follow_members(now);
        for effect in effects.drain() {
            self.carry_out(effect, ctx);
        }
        self.effects = effects;
        self.drain_completions(ctx);
        self.resolve_changes();
        self.transfer_if_being_removed(ctx);
    }

    /// Passes the results of effects that were ready at once to the core, until there are no more.
    fn drain_completions(&mut self, ctx: &mut Context<Self>) {
        if std::mem::replace(&mut self.completions.is_draining, true) {
            return;
        }
        while self.stopped.is_none() {
            if let Some(persisted) = self.completions.persisted.take() {
                self.persisted(persisted, ctx);
            } else if let Some(applied) = self.completions.applied.take() {
                self.applied(applied, ctx);
            } else {
                break;
            }
        }
        self.completions.is_draining = false;
    }

    fn persisted(&mut self, Persisted { seq }: Persisted, ctx: &mut Context<Self>) {
        self.step(Input::Persisted(seq), ctx);
        self.cache.borrow_mut().shrink(self.raft.durable());
    }

    fn applied(&mut self, applied: Applied, ctx: &mut Context<Self>) {
        self.feed.applied(applied.through);
        self.log_time.applied(applied.through, applied.time_ms, self.clock.now());
        self.version_applied(applied.version);
        self.new_sessions.applied(applied.through);
        self.requests.applied(applied.through);
        self.step(Input::Applied(applied.through), ctx);
        self.order_snapshot(ctx);
        self.announce_leadership(applied.through);
        self.feed_machine(ctx);
        self.status_is_stale = true;
    }

    /// Wakes the group if it is quiescent, because there is a request for it. This member then expects heartbeats from
    /// the leader again.
    pub(super) fn wake_group(&mut self, ctx: &mut Context<Self>) {
        if self.raft.rests() {
            self.step(Input::Stirred, ctx);
        }
    }

    /// Handles all deadlines that have passed, and sets the alarm for the next one. To be called at the end of every
    /// handler.
    fn run_timers(&mut self, ctx: &mut Context<Self>) {
        busy_poll::stir();
        self.drain_completions(ctx);
        if self.stopped.is_some() {
            return;
        }
        let now = self.clock.now();
        if now >= self.raft.next_deadline() {
            self.step(Input::Deadline, ctx);
        }
        self.expire_leader_requests(now);
        self.requests.expire(now);
        self.resolve_changes();
        self.changes.expire(now, self.raft.log().configuration());
        self.snapshots.expire(now);
        self.transfers.expire(now);
        self.peers.disconnect_removed(now, &*self.context.outbound);
        self.transfer_if_full(now, ctx);
        self.retry_parked(now, ctx);
        self.run_autopilot(now, ctx);
        self.raise_version(ctx);
        self.record_time(now, ctx);
        self.ask_whether_removed(now);
        let shut_down_at = self.continue_shutdown(now, ctx);
        self.publish_status(now);
        let next = self
            .raft
            .next_deadline()
            .min(self.to_leader.next_deadline())
            .min(self.requests.earliest_deadline())
            .min(self.changes.earliest_deadline())
            .min(self.snapshots.earliest_deadline())
            .min(self.transfers.earliest_deadline())
            .min(shut_down_at)
            .min(self.next_transfer())
            .min(self.peers.earliest_deadline())
            .min(self.upkeep.next_look(&self.raft))
            .min(self.status_due());
        if let Some(alarm) = &self.alarm {
            alarm.set(next);
        }
    }

    fn carry_out(&mut self, effect: Effect, ctx: &mut Context<Self>) {
        match effect {
            Effect::Persist { seq, hard_state, log } => {
                if let Some(write) = &log {
                    self.cache.borrow_mut().write(write);
                }
                let persisted = self.storage.order(Persist { group: self.group, seq, hard_state, log });
                self.completions.persisted = persisted.or(self.completions.persisted);
            }
            Effect::Send { to, message } => {
                // Ignore a failure: the core sends lost messages again.
                self.send(to, Body::Raft(message));
            }
            Effect::Replicate(order) => self.replicate(order),
            Effect::Apply { through } => {
                self.commit_times.committed(through, self.stepped_at);
                self.feed.allow(through);
                self.feed_machine(ctx);
            }
            Effect::TakeSnapshot => self.take_snapshot(),
            Effect::SendSnapshot(order) => self.send_snapshot(order),
            Effect::InstallSnapshot(meta) => self.install_snapshot(meta.position, ctx),
            Effect::DropSnapshot { position } => self.drop_snapshot(position),
            Effect::Proposed { id: _, outcome } => self.proposed(outcome),
            Effect::MembershipChange { id: _, outcome } => self.change_answered(outcome),
            Effect::Transfer { id, outcome } => self.transfer_answered(id, outcome),
            Effect::ReadReady { id, index } => {
                self.requests.confirm(id, self.raft.term(), index);
                self.serve_reads();
            }
            Effect::ReadRefused { id, leader: _ } => self.read_refused(id),
            Effect::RoleChanged { role, term, leader, noop } => self.role_changed(role, term, leader, noop),
            Effect::Halt { violation } => self.stop(StopReason::Broken { violation: violation.into() }, ctx),
        }
    }

    /// Sends a message to another member. Returns false if the message certainly does not arrive.
    fn send(&self, to: NodeId, body: Body) -> bool {
        self.context.outbound.send(Envelope { from: self.context.node, to, group: self.group, body })
    }

    fn replicate(&mut self, order: ReplicationOrder) {
        self.streams.entry(order.peer).or_default().carry_out(&self.context, order);
    }

    /// Returns the failure for requests that were in progress when the node stopped.
    fn stop_failure(&self) -> Failure {
        let reason = self.stopped.clone().unwrap_or(StopReason::Lost { part: "RaftNode" });
        Failure::NodeStopped { reason, maybe_applied: true }
    }

    /// Stops this member for good, and answers all callers.
    fn stop(&mut self, reason: StopReason, ctx: &mut Context<Self>) {
        if self.stopped.is_some() {
            return;
        }
        match &reason {
            StopReason::ShutDown | StopReason::Dropped => {
                tracing::info!(node = %self.context.node, group = %self.group, %reason, "node stops");
            }
            StopReason::ApplyPanicked { .. }
            | StopReason::Log(_)
            | StopReason::Snapshot(_)
            | StopReason::Machine(_)
            | StopReason::Broken { .. }
            | StopReason::SecondFounding { .. }
            | StopReason::Lost { .. } => {
                tracing::error!(node = %self.context.node, group = %self.group, %reason, "node stops")
            }
        }
        self.snapshot_transfers = SnapshotTransfers::default();
        self.answer_all(&reason);
        self.stopped = Some(reason);
        ctx.stop();
    }

    /// Tells all callers, the handles and the host that this member has stopped.
    fn answer_all(&mut self, reason: &StopReason) {
        self.to_leader.fail_all(reason);
        self.requests.fail_all(reason);
        self.changes.fail_all(reason);
        self.snapshots.fail_all(reason);
        self.transfers.fail_all(reason);
        self.front.stopped(reason, self.raft.term(), self.clock.now());
        self.host.do_send(GroupStopped { group: self.group, reason: reason.clone() });
    }
}

impl Actor for RaftNode {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.address = Some(ctx.address().downgrade());
        self.follow_members(self.clock.now());
        self.report_snapshot_size();
        self.alarm = Some(self.timer.alarm(ctx.address().recipient()));
        Self::add_stream(self.front.client_batches(self.scheduler.register()), ctx);
        self.run_timers(ctx);
    }
}

/// Also runs when the actor ends unexpectedly, for example in a panic, so that callers do not hang.
impl Drop for RaftNode {
    fn drop(&mut self) {
        if self.stopped.is_none() {
            self.answer_all(&StopReason::Lost { part: "RaftNode" });
        }
    }
}

impl Handler<Received> for RaftNode {
    type Result = ();

    fn handle(&mut self, Received { envelope, credit }: Received, ctx: &mut Context<Self>) {
        let Envelope { from, body, .. } = envelope;
        match body {
            Body::Raft(message) => self.received(from, message, ctx),
            Body::Forward(forward) => self.forwarded_to_us(from, forward, ctx),
            Body::ForwardReply(reply) if self.version_told(from, &reply) || self.told_whether_removed(from, &reply) => {
            }
            Body::ForwardReply(reply) if self.time_told(from, &reply) => {}
            Body::ForwardReply(reply) => self.forward_answered(from, reply, ctx),
            Body::SnapshotReply(reply) => self.snapshot_answered(from, reply),
            // The host handles pulses, the signs of life between hosts, itself.
            Body::Pulse(_) => {}
            Body::SnapshotChunk(chunk) => {
                // The sender of the snapshot may send more once its flow control credit is released. So keep the credit
                // until the chunk is written.
                self.snapshot_chunk(from, chunk, credit, ctx);
                return self.run_timers(ctx);
            }
        }
        drop(credit);
        self.status_is_stale = true;
        self.run_timers(ctx);
    }
}

impl Handler<Persisted> for RaftNode {
    type Result = ();

    fn handle(&mut self, persisted: Persisted, ctx: &mut Context<Self>) {
        self.persisted(persisted, ctx);
        self.run_timers(ctx);
    }
}

impl Handler<Applied> for RaftNode {
    type Result = ();

    fn handle(&mut self, applied: Applied, ctx: &mut Context<Self>) {
        self.applied(applied, ctx);
        self.run_timers(ctx);
    }
}

impl Handler<SendEnvelope> for RaftNode {
    type Result = ();

    fn handle(&mut self, SendEnvelope(envelope): SendEnvelope, _: &mut Context<Self>) {
        self.context.outbound.send(envelope);
    }
}

impl Handler<Wake> for RaftNode {
    type Result = ();

    fn handle(&mut self, _: Wake, ctx: &mut Context<Self>) {
        self.front.queue.expire(self.clock.now());
        self.run_timers(ctx);
    }
}

impl Handler<Suffrage> for RaftNode {
    type Result = ();

    fn handle(&mut self, Suffrage { is_granted, has_joined }: Suffrage, ctx: &mut Context<Self>) {
        self.raft.set_joined(has_joined);
        if is_granted {
            self.step(Input::SuffrageGranted, ctx);
        }
        self.run_timers(ctx);
    }
}

impl Handler<StorageFailed> for RaftNode {
    type Result = ();

    fn handle(&mut self, failed: StorageFailed, ctx: &mut Context<Self>) {
        let reason = failed.error.map_or(StopReason::Lost { part: "LogStorage" }, StopReason::Log);
        self.stop(reason, ctx);
    }
}

/// Reading the damaged data again would fail again, and the peer that needs it would wait for ever. So this member acts
/// on the damage at once.
impl Handler<Unreadable> for RaftNode {
    type Result = ();

    fn handle(&mut self, unreadable: Unreadable, ctx: &mut Context<Self>) {
        match unreadable {
            // Stop, so that another member leads. When the node restarts, it repairs its log.
            Unreadable::Log(error) => self.stop(StopReason::Log(Arc::new(error)), ctx),
            Unreadable::Snapshot { id, error } => self.snapshot_lost(id, &error, ctx),
        }
    }
}

impl Handler<StateMachineStopped> for RaftNode {
    type Result = ();

    fn handle(&mut self, stopped: StateMachineStopped, ctx: &mut Context<Self>) {
        match stopped {
            StateMachineStopped::Failed(reason) => self.stop(reason, ctx),
            // The state machine has stopped, but this member's log and its vote are still useful.
            StateMachineStopped::Poisoned { index, error } => {
                self.cannot_apply(index, error, ctx);
                self.run_timers(ctx);
            }
        }
    }
}

impl Handler<StopNode> for RaftNode {
    type Result = ();

    fn handle(&mut self, StopNode { reason }: StopNode, ctx: &mut Context<Self>) {
        match reason {
            StopReason::ShutDown => self.begin_shutdown(ctx),
            // The last handle was dropped while the node shuts down in order. Let the shutdown finish, because nothing
            // waits for the node to stop at once.
            StopReason::Dropped if self.shutdown.is_some() => {}
            StopReason::Dropped
            | StopReason::ApplyPanicked { .. }
            | StopReason::Log(_)
            | StopReason::Snapshot(_)
            | StopReason::Machine(_)
            | StopReason::Broken { .. }
            | StopReason::SecondFounding { .. }
            | StopReason::Lost { .. } => self.stop(reason, ctx),
        }
    }
}
