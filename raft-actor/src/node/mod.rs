//! [`RaftNode`], the actor of one member of a group. It turns messages into inputs of the core, and the core's effects
//! into messages.
//!
//! This module contains no rules of Raft. The node compares no terms, counts no votes and computes no index. It reads
//! the clock, calls [`Raft::step`], and carries out the effects in their order. Every input passes through
//! [`RaftNode::step`], and every effect through [`RaftNode::execute_effect`].
//!
//! Each feature around the core is a [`Part`], whose state only its own file can touch.
//!
//! | module | what it is about |
//! |---|---|
//! | `parts` | what a part is, and the list of all parts |
//! | `requests` | writes and reads: served here, or forwarded to the leader |
//! | `apply`, `versions` | feed the state machine, and agree on the version of its commands |
//! | `membership` | changes of the members and of the leader, and the addresses of peers |
//! | `snapshots` | takes, sends and installs snapshots, and frees disk space with them |
//! | `time` | the timer, late heartbeats, the log time, the state machine's alarm, and leases |
//! | `commit_notices` | tell followers of a commit before the next heartbeat |
//! | `status`, `shutdown` | what the node reports, and how it stops in order |
//! | `setup`, `client_side`, `messages`, `connections` | what it shares with its host and its handles |
//! | `questions` | what members ask each other outside of Raft |

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use actix::WeakAddr;
use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{
    Effect, Effects, GroupId, Input, InstallSnapshot, LogIndex, Message as RaftMessage, NodeId, Raft, Time,
};

use crate::busy_poll;
use crate::callers::Failure;
use crate::clock::Clock;
use crate::envelope::{Body, Envelope};
use crate::handle::StopReason;
use crate::log_storage::{LogWriter, Persist, StorageFailed};
use crate::observer::Observer;
use crate::replication::{DataForPeerUnreadable, PeerStream, SnapshotReceived, StreamContext};
use crate::scheduler::{Persisted, WakeScheduler};
use crate::state_machine::Applied;

mod apply;
mod client_side;
mod commit_notices;
mod connections;
mod initial_state;
mod membership;
mod messages;
mod parts;
mod questions;
mod requests;
mod setup;
mod shutdown;
mod snapshots;
mod status;
mod time;
mod versions;

use membership::{changes, leadership, peer_addresses, removal};
use parts::{Part, Parts, RoleChange};
use questions::PeerQuestion;
use requests::{RequestIds, forwarding, incoming, proposals, reads};
use snapshots::{transfers, turns};
use time::{late_heartbeats, lease, log_time};

pub(crate) use client_side::HandleChannels;
pub(crate) use messages::{
    EnvelopeReceived, ForwardNotSent, GroupStopped, HostSilent, MembersChanged, PeerExited, PeerIntroduced, PeerMoved,
    RemoteClientRequest, StopNode, VotingPermission,
};
pub(crate) use setup::{MachineAddresses, NodeSetup};
pub(crate) use time::timer::{Alarm, Timer, Wake};

/// A member of a Raft group.
pub(crate) struct RaftNode {
    group: GroupId,
    clock: Clock,
    raft: Raft,
    /// The buffer for the effects of a step. All nodes on the thread share it, so that it stays in the processor's cache.
    effects: Rc<Cell<Effects>>,
    completions: ImmediateEffectResults,
    /// When the last step of the core began.
    stepped_at: Time,
    /// Whether the group had lease reads after the last step.
    had_leases: bool,
    ids: RequestIds,
    observer: Option<Arc<dyn Observer>>,
    context: StreamContext,
    storage: LogWriter,
    machine: MachineAddresses,
    streams: LiteMap<NodeId, PeerStream>,
    client_side: HandleChannels,
    parts: Parts,
    /// Set when the actor has started, like `address`.
    alarm: Option<Alarm>,
    timer: Timer,
    scheduler: WakeScheduler,
    host: Recipient<GroupStopped>,
    members: Recipient<MembersChanged>,
    address: Option<WeakAddr<Self>>,
    stopped: Option<StopReason>,
}

/// Results of the core's effects that were ready at once. They become inputs of the core after the remaining effects.
#[derive(Default)]
struct ImmediateEffectResults {
    persisted: Option<Persisted>,
    applied: Option<Applied>,
    /// Whether the node is already passing results of effects to the core. Steps that this causes only add their
    /// results, instead of passing them on themselves.
    is_draining: bool,
}

impl RaftNode {
    pub(crate) fn new(setup: NodeSetup) -> Self {
        Self {
            parts: Parts::from_setup(&setup),
            group: setup.context.group,
            clock: setup.context.clock.clone(),
            raft: setup.raft,
            effects: setup.effects,
            completions: ImmediateEffectResults::default(),
            stepped_at: Time::ZERO,
            had_leases: false,
            ids: RequestIds::new(setup.run),
            observer: setup.observer,
            context: setup.context,
            storage: setup.storage,
            machine: setup.machine,
            streams: LiteMap::new(),
            client_side: setup.client_side,
            alarm: None,
            timer: setup.timer,
            scheduler: setup.scheduler,
            host: setup.host,
            members: setup.members,
            address: None,
            stopped: None,
        }
    }

    /// Passes a message from another member to the core.
    fn receive(&mut self, from: NodeId, message: RaftMessage, ctx: &mut Context<Self>) {
        let now = self.clock.now();
        self.parts.log_time.count_time_if_quiescent(&self.raft, now);
        // Send the reading first, so that a candidate has it before the vote.
        log_time::send_log_time_reading(self, from, &message, now);
        if self.raft.leader() == Some(from) {
            self.parts.waiting_reads.note_leader_message(&message);
        }
        self.step(Input::Received { from, message }, ctx);
        self.parts.log_time.on_message_from(from, &self.raft, now);
        versions::ask_for_version(self, from);
    }

    /// Passes one input to the core and carries out the effects.
    fn step(&mut self, input: Input, ctx: &mut Context<Self>) {
        if self.stopped.is_some() {
            return;
        }
        let mut effects = self.effects.take();
        if let Some(observer) = &self.observer {
            observer.before(self.group, &self.raft, &input);
        }
        let before = self.client_side.events.before(&self.raft, &input);
        let now = self.clock.now();
        self.stepped_at = now;
        self.parts.log_time.count_time_if_quiescent(&self.raft, now);
        self.raft.step(now, input, &mut effects);
        lease::publish(self);
        if let Some(observer) = &self.observer {
            observer.after(self.group, &self.raft, effects.as_slice());
        }
        if let Some(before) = before {
            self.client_side.events.after(before, now, &self.raft, effects.as_slice());
        }
        status::warn_of_data_loss(self, now);
        peer_addresses::propagate_member_changes(self, now);
        for effect in effects.drain() {
            self.execute_effect(effect, ctx);
        }
        self.effects.set(effects);
        self.drain_completions(ctx);
        changes::answer_finished_changes(self);
        leadership::transfer_if_being_removed(self, ctx);
    }

    /// Passes one effect to the actor or the part that it is meant for.
    fn execute_effect(&mut self, effect: Effect, ctx: &mut Context<Self>) {
        match effect {
            Effect::Persist { seq, hard_state, log } => {
                if let Some(write) = &log {
                    self.context.cache.borrow_mut().write(write);
                }
                let persisted = self.storage.submit(Persist { group: self.group, seq, hard_state, log });
                self.completions.persisted = persisted.or(self.completions.persisted);
            }
            Effect::Send { to, message } => {
                // Ignore a failure: the core sends lost messages again.
                self.send(to, Body::Raft(message));
            }
            Effect::Replicate(order) => self.streams.entry(order.peer).or_default().execute_order(&self.context, order),
            Effect::Apply { through } => {
                self.parts.proposals.committed(through, self.stepped_at);
                self.parts.feed.allow_through(through);
                apply::send_entries_to_machine(self, ctx);
            }
            Effect::TakeSnapshot => snapshots::take(self),
            Effect::SendSnapshot(order) => transfers::send(self, order),
            Effect::InstallSnapshot(meta) => snapshots::install(self, meta.position, ctx),
            Effect::DropSnapshot { position } => snapshots::drop_received(self, position),
            Effect::Proposed { id: _, outcome } => proposals::on_core_decision(self, outcome),
            Effect::MembershipChange { id: _, outcome } => changes::on_core_decision(self, outcome),
            Effect::Transfer { id, outcome } => leadership::on_core_decision(self, id, outcome),
            Effect::ReadReady { id, index } => {
                self.parts.pending.confirm(id, self.raft.term(), index);
                reads::serve_confirmed_reads(self);
            }
            Effect::ReadRefused { id, leader: _ } => reads::retry_refused_reads(self, id),
            Effect::RoleChanged { role, term, leader, noop } => {
                let change = RoleChange { role, term, leader, noop, now: self.clock.now() };
                status::announce_role(self, &change);
                self.parts.on_role_change(&change);
            }
            Effect::Halt { violation } => self.stop(StopReason::Broken { violation: violation.into() }, ctx),
        }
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
        self.context.cache.borrow_mut().shrink(self.raft.durable());
    }

    fn applied(&mut self, applied: Applied, ctx: &mut Context<Self>) {
        self.parts.on_applied(&applied, self.clock.now());
        self.step(Input::Applied(applied.through), ctx);
        self.resume_after_apply(applied.through, ctx);
    }

    /// Continues the work that has waited for the state machine to reach `applied`, by entries or by a snapshot.
    fn resume_after_apply(&mut self, applied: LogIndex, ctx: &mut Context<Self>) {
        snapshots::request_snapshot_for_callers(self, ctx);
        proposals::announce_leadership(self, applied);
        apply::send_entries_to_machine(self, ctx);
        self.parts.status.mark_stale();
    }

    /// Handles all deadlines that have passed, and sets the alarm for the next one. To be called at the end of every
    /// handler.
    fn run_timers(&mut self, ctx: &mut Context<Self>) {
        busy_poll::note_activity();
        self.drain_completions(ctx);
        if self.stopped.is_some() {
            return;
        }
        let now = self.clock.now();
        if late_heartbeats::is_deadline_due(self, now) {
            self.step(Input::Deadline, ctx);
        }
        Parts::expire(self, now);
        Parts::poll(self, now, ctx);
        if let Some(alarm) = &self.alarm {
            let parts = self.parts.next_deadline(self);
            alarm.set(self.raft.next_deadline().min(parts));
            alarm.allow_delay_until(late_heartbeats::latest_deadline(&self.raft).min(parts));
        }
    }

    /// Wakes the group if it is quiescent, because there is a request for it. This member then expects heartbeats from
    /// the leader again.
    fn wake_group(&mut self, ctx: &mut Context<Self>) {
        if self.raft.is_quiescent() {
            self.step(Input::Stirred, ctx);
        }
    }

    /// Sends a message to another member. Returns false if the message certainly does not arrive.
    fn send(&self, to: NodeId, body: Body) -> bool {
        self.context.outbound.send(Envelope { from: self.context.node, to, group: self.group, body })
    }

    /// Returns the failure for requests that were in progress when the node stopped.
    fn failure_after_stop(&self) -> Failure {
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
        self.announce_stop(&reason);
        self.stopped = Some(reason);
        ctx.stop();
    }

    /// Tells all callers, the handles and the host that this member has stopped.
    fn announce_stop(&mut self, reason: &StopReason) {
        self.parts.on_stop(reason);
        self.client_side.close(reason, self.raft.term(), self.clock.now());
        self.host.do_send(GroupStopped { group: self.group, reason: reason.clone() });
    }
}

impl Actor for RaftNode {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.address = Some(ctx.address().downgrade());
        peer_addresses::propagate_member_changes(self, self.clock.now());
        snapshots::report_snapshot_size(self);
        self.alarm = Some(self.timer.alarm(ctx.address().recipient()));
        Self::add_stream(self.client_side.client_batches(self.scheduler.register()), ctx);
        self.run_timers(ctx);
    }
}

/// Also runs when the actor ends unexpectedly, for example in a panic, so that callers do not hang.
impl Drop for RaftNode {
    fn drop(&mut self) {
        if self.stopped.is_none() {
            self.announce_stop(&StopReason::Lost { part: "RaftNode" });
        }
    }
}

impl Handler<EnvelopeReceived> for RaftNode {
    type Result = ();

    fn handle(&mut self, EnvelopeReceived { envelope, credit }: EnvelopeReceived, ctx: &mut Context<Self>) {
        let Envelope { from, body, .. } = envelope;
        match body {
            Body::Raft(message) => self.receive(from, message, ctx),
            Body::Forward(forward) => incoming::receive(self, from, forward, ctx),
            Body::ForwardReply(reply) => match PeerQuestion::open_question_for_reply(self, from, reply.id) {
                Some(PeerQuestion::Version) => self.parts.versions.receive_answer(from, &reply),
                Some(PeerQuestion::Membership) => removal::receive_answer(self, from, &reply),
                Some(PeerQuestion::CanApply) => membership::successors::receive_answer(self, from, &reply),
                Some(PeerQuestion::SnapshotTurn | PeerQuestion::KeepSnapshotTurn) => {
                    turns::receive_answer(self, &reply)
                }
                None if reply.id == log_time::READING_ID => log_time::receive_log_time_reading(self, from, &reply),
                None if reply.id == commit_notices::NOTICE_ID => {
                    commit_notices::receive_notice(self, from, &reply, ctx)
                }
                None if reply.id == commit_notices::HAS_WAITERS_ID => {
                    commit_notices::record_follower_waiters(self, from)
                }
                None => forwarding::on_forward_reply(self, from, reply, ctx),
            },
            Body::SnapshotReply(reply) => transfers::on_snapshot_reply(self, from, reply),
            // The host handles the keep-alive messages between hosts itself.
            Body::Pulse(_) => {}
            Body::SnapshotChunk(chunk) => {
                self.parts.waiting_reads.note_leader_entry(chunk.id.position.index);
                // The sender of the snapshot may send more once its flow control credit is released. So keep the credit
                // until the chunk is written.
                transfers::receive_chunk(self, from, chunk, credit, ctx);
                return self.run_timers(ctx);
            }
        }
        drop(credit);
        self.parts.status.mark_stale();
        self.run_timers(ctx);
    }
}

/// A snapshot travels in chunks. The core gets its `InstallSnapshot` once the file is complete.
impl Handler<SnapshotReceived> for RaftNode {
    type Result = ();

    fn handle(&mut self, SnapshotReceived { from, term, round, snapshot }: SnapshotReceived, ctx: &mut Context<Self>) {
        let message = RaftMessage::InstallSnapshot(InstallSnapshot { term, round, snapshot: snapshot.meta().clone() });
        snapshots::hold_received_snapshot(self, snapshot);
        self.step(Input::Received { from, message }, ctx);
        self.parts.status.mark_stale();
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

impl Handler<Wake> for RaftNode {
    type Result = ();

    fn handle(&mut self, _: Wake, ctx: &mut Context<Self>) {
        self.client_side.queue.expire(self.clock.now());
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
impl Handler<DataForPeerUnreadable> for RaftNode {
    type Result = ();

    fn handle(&mut self, unreadable: DataForPeerUnreadable, ctx: &mut Context<Self>) {
        match unreadable {
            // Stop, so that another member leads. When the node restarts, it repairs its log.
            DataForPeerUnreadable::Log(error) => self.stop(StopReason::Log(Arc::new(error)), ctx),
            DataForPeerUnreadable::Snapshot { id, error } => snapshots::replace_damaged(self, id, &error, ctx),
        }
    }
}
