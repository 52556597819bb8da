//! A member of a group: its core, its parts, and the one loop that steps the core.
//!
//! ```text
//! messages, requests, deadlines --> parts --> inputs --> Raft::step --> effects --> parts, the log, the transport
//!                                     ^  \
//!                                     orders
//! ```
//!
//! Only the files of this module have the whole member. They decide nothing, and only pass things on: `messages` what
//! arrives, `effects` what the core orders, and `orders` what one part asks of another.

use std::task::Waker;

use litemap::LiteMap;
use raft_actor_core::{Input, Introduction, LocalChange, LogIndex, NodeId, Raft, Role, Time};

use super::commit_notices::CommitNoticeSchedule;
use super::context::{CoreInput, Order, SharedState};
use super::membership::peer_addresses::ConfigurationMark;
use super::parts::{self, Parts};
use super::requests::pending::PendingRequests;
use super::requests::proposals::Proposals;
use super::snapshots::disk_space;
use super::time::{late_heartbeats, lease, log_time};
use super::versions::CommandVersions;
use super::{GroupStopped, MemberLinks, MemberSetup, Turn, apply, speed, status};
use crate::callers::Failure;
use crate::envelope::released_forms::DeniedPreVotes;
use crate::events::StateBeforeStep;
use crate::handle::{CollectedRequests, StopReason};
use crate::member_recipient::MemberKey;
use crate::replication::PeerStream;

/// Returns the context for a part. It is a macro, so that the compiler sees that it borrows no part.
macro_rules! context {
    ($member:expr, $turn:expr) => {
        &mut crate::node::context::PartContext {
            raft: &$member.raft,
            now: $turn.now,
            is_behind: $turn.is_behind,
            links: &$member.links,
            shared: &mut $member.shared,
            queue: &mut $turn.queue,
        }
    };
}

mod effects;
mod messages;
mod orders;
mod prefetch;
mod purge;
mod senders;

pub(super) use prefetch::prefetch_members;

/// A member of a Raft group. It holds what a write needs itself, and everything else behind the one pointer in `parts`.
pub(super) struct Member {
    key: MemberKey,
    raft: Raft,
    shared: SharedState,
    proposals: Proposals,
    pending: PendingRequests,
    versions: CommandVersions,
    commit_notices: CommitNoticeSchedule,
    streams: LiteMap<NodeId, PeerStream>,
    parts: Parts,
    links: MemberLinks,
    /// Tells the node that the client queue has requests.
    requests_waker: Waker,
    /// The configuration that the parts have last been told of.
    configuration: Option<ConfigurationMark>,
    /// The last applied entry when the log's actor was told how much log a snapshot would free.
    reported_applied: LogIndex,
    denied_pre_votes: DeniedPreVotes,
    stopped: Option<StopReason>,
}

impl Member {
    pub(super) fn new(setup: MemberSetup) -> Self {
        Self {
            key: setup.links.address.key(),
            shared: SharedState::new(&setup),
            proposals: Proposals::new(&setup),
            pending: PendingRequests::new(),
            versions: CommandVersions::from_setup(&setup),
            commit_notices: CommitNoticeSchedule::new(),
            streams: LiteMap::new(),
            parts: Parts::new(&setup),
            requests_waker: setup.links.address.requests_waker(),
            configuration: None,
            reported_applied: LogIndex::ZERO,
            denied_pre_votes: DeniedPreVotes::default(),
            stopped: None,
            raft: setup.raft,
            links: setup.links,
        }
    }

    /// Takes the first steps, which tell the core what it cannot read from its log.
    pub(super) fn start(&mut self, turn: &mut Turn) {
        let cx = context!(self, turn);
        self.parts.introductions().start(cx);
        cx.change(LocalChange::CheckPresenceBeforePromotions);
        self.parts.snapshots().report_size(cx);
        self.requests_waker.wake_by_ref();
        self.work(turn);
    }

    pub(super) fn key(&self) -> MemberKey {
        self.key
    }

    /// Returns whether callers wait for writes or reads that this member serves.
    pub(super) fn is_busy(&self) -> bool {
        self.pending.awaits_core()
    }

    /// Moves the new requests out of the shared client queue. The node calls this before it reads the clock.
    pub(super) fn collect_requests(&self) -> CollectedRequests {
        self.links.handles.queue.collect(&self.requests_waker)
    }

    /// Accepts one batch of the collected requests.
    pub(super) fn accept_requests(&mut self, is_queue_closed: bool, turn: &mut Turn) {
        let (batch, has_more) = self.links.handles.queue.next_batch();
        self.accept_batch(batch, turn);
        if has_more {
            self.requests_waker.wake_by_ref();
        } else if is_queue_closed && !self.shared.is_shutting_down {
            // This member has not closed the queue itself, so the last handle was dropped.
            context!(self, turn).stop(StopReason::Dropped);
            self.work(turn);
        }
    }

    /// Fails the callers whose deadline has passed while they waited in the client queue.
    pub(super) fn expire_queued_requests(&self, now: Time) {
        self.links.handles.queue.expire(now);
    }

    /// Applies the committed entries, and does what is due after the messages and requests of a turn. Returns when the member
    /// needs its next turn at the latest, or `None` if it has stopped.
    pub(super) fn finish_turn(&mut self, turn: &mut Turn) -> Option<Time> {
        if self.stopped.is_none() && self.shared.apply.has_next() {
            apply::send_entries_to_machine(context!(self, turn), &mut self.pending);
            self.work(turn);
        }
        if turn.now >= late_heartbeats::next_deadline(&self.raft, turn.now, turn.is_behind) {
            if self.raft.role() != Role::Leader {
                // This member misses its leader, even if that changes no role.
                self.parts.mark_all();
                let cx = context!(self, turn);
                speed::report_backlog(cx);
                // A member knows its leader at the first timeout, so an ordinary failover does not wait for this write.
                if cx.raft.leader().is_none() {
                    apply::record_limit(cx);
                }
            }
            context!(self, turn).input(Input::Deadline);
            self.work(turn);
        }
        self.pending.fail_expired(turn.now);
        if self.raft.role() == Role::Leader {
            self.versions.run(context!(self, turn), self.proposals.has_unapplied_noop());
            self.work(turn);
            log_time::record_if_due(context!(self, turn));
            self.work(turn);
        }
        if speed::measure(context!(self, turn)) {
            self.parts.speeds().begin_sampling(turn.now);
        }
        if self.parts.find_due(turn.now) {
            self.run_parts(turn);
        }
        if self.stopped.is_some() {
            return None;
        }
        let cx = context!(self, turn);
        self.commit_notices.send_if_due(cx);
        if std::mem::replace(&mut self.reported_applied, self.raft.applied()) != self.raft.applied() {
            disk_space::report_log_size(cx);
            apply::drop_unneeded_entries(cx);
        }
        let deadlines = [
            late_heartbeats::next_deadline(cx.raft, cx.now, cx.is_behind),
            if cx.shared.apply.has_next() { cx.now } else { Time::NEVER },
            self.pending.next_deadline(),
            self.versions.next_deadline(),
            self.commit_notices.next_deadline(),
            self.parts.next_deadline(cx),
            status::publish_if_changed(cx),
        ];
        Some(deadlines.into_iter().fold(Time::NEVER, Time::min))
    }

    fn run_parts(&mut self, turn: &mut Turn) {
        for number in 0..parts::COUNT {
            if self.stopped.is_none() {
                self.parts.run_if_due(number, context!(self, turn));
                self.work(turn);
            }
        }
        if self.shared.is_shutting_down {
            let is_answered = self.parts.forwarding().is_empty() && self.pending.is_empty();
            self.parts.shutdown().stop_if_complete(context!(self, turn), is_answered);
            self.work(turn);
        }
    }

    /// The loop: steps the queued inputs and carries out the queued orders, until there are no more.
    #[inline]
    fn work(&mut self, turn: &mut Turn) {
        if !turn.queue.is_empty() {
            self.empty_queue(turn);
        }
    }

    #[inline(never)]
    fn empty_queue(&mut self, turn: &mut Turn) {
        loop {
            if turn.queue.stop.is_some() || self.stopped.is_some() {
                return self.stop(turn);
            } else if let Some(input) = turn.queue.inputs.pop_front() {
                match input {
                    CoreInput::Propose(id, commands) => self.step(|| Input::Propose { id, commands }, turn),
                    CoreInput::Persisted(seq) => self.step(|| Input::Persisted(seq), turn),
                    CoreInput::Applied(index) => self.step(|| Input::Applied(index), turn),
                    CoreInput::Other(input) => self.step(|| *input, turn),
                    CoreInput::Local(change) => self.step_local(change, turn),
                    CoreInput::Introduction(from, introduction) => self.step_introduction(from, *introduction, turn),
                }
            } else if let Some(order) = turn.queue.orders.pop_front() {
                self.carry_out(order, turn);
            } else {
                return;
            }
        }
    }

    /// Passes one input to the core, and carries out the effects in their order. `input` builds it in the place where the core
    /// reads it, because an input is slow to move.
    #[inline]
    fn step(&mut self, input: impl FnOnce() -> Input, turn: &mut Turn) {
        self.shared.log_time.count_time_if_quiescent(&self.raft, turn.now);
        if self.links.observer.is_some() || self.links.handles.events.has_listeners() {
            return self.step_observed(input(), turn);
        }
        self.raft.step(turn.now, input(), &mut turn.effects);
        self.after_step(None, turn);
    }

    #[inline(never)]
    fn step_observed(&mut self, input: Input, turn: &mut Turn) {
        let (links, group) = (&self.links, self.links.streams.group);
        links.observer.iter().for_each(|observer| observer.before(group, &self.raft, &input));
        let before = links.handles.events.before(&self.raft, Some(&input));
        self.raft.step(turn.now, input, &mut turn.effects);
        self.after_step(before, turn);
    }

    /// Like [`step`](Self::step), for a change at this node.
    #[cold]
    fn step_local(&mut self, change: LocalChange, turn: &mut Turn) {
        let (links, group) = (&self.links, self.links.streams.group);
        self.shared.log_time.count_time_if_quiescent(&self.raft, turn.now);
        links.observer.iter().for_each(|observer| observer.before_local(group, &self.raft, &change));
        let before = links.handles.events.before(&self.raft, None);
        self.raft.step_local(turn.now, change, &mut turn.effects);
        self.after_step(before, turn);
    }

    /// Like [`step`](Self::step), for the introduction of another member.
    #[cold]
    fn step_introduction(&mut self, from: NodeId, introduction: Introduction, turn: &mut Turn) {
        let (links, group) = (&self.links, self.links.streams.group);
        self.shared.log_time.count_time_if_quiescent(&self.raft, turn.now);
        links.observer.iter().for_each(|observer| observer.before_introduction(group, &self.raft, from, &introduction));
        let before = links.handles.events.before(&self.raft, None);
        self.raft.step_introduction(turn.now, from, introduction, &mut turn.effects);
        self.after_step(before, turn);
    }

    fn after_step(&mut self, before: Option<StateBeforeStep>, turn: &mut Turn) {
        let (links, effects) = (&self.links, turn.effects.as_slice());
        if self.shared.lease.is_in_use(&self.raft) {
            lease::publish(context!(self, turn));
        }
        links.observer.iter().for_each(|observer| observer.after(links.streams.group, &self.raft, effects));
        if let Some(before) = before {
            links.handles.events.after(before, turn.now, &self.raft, effects);
        }
        status::note_step(context!(self, turn));
        let configuration = Some(ConfigurationMark::of(&self.raft));
        if self.configuration != configuration {
            self.configuration = configuration;
            self.on_configuration_change(turn);
        }
        if !turn.effects.is_empty() {
            let mut effects = std::mem::take(&mut turn.effects);
            for effect in effects.drain() {
                self.execute(effect, turn);
            }
            turn.effects = effects;
        }
    }

    /// Stops this member for good if it still runs, and answers the callers of the orders that are left. The node drops the
    /// member after its turn.
    #[cold]
    fn stop(&mut self, turn: &mut Turn) {
        if let Some(reason) = turn.queue.stop.take().filter(|_| self.stopped.is_none()) {
            let (node, group) = (self.links.streams.node, self.links.streams.group);
            if matches!(reason, StopReason::ShutDown | StopReason::Dropped) {
                tracing::info!(%node, %group, %reason, "node stops");
            } else {
                tracing::error!(%node, %group, %reason, "node stops");
            }
            let cx = context!(self, turn);
            status::publish(cx);
            apply::record_limit(cx);
            self.stopped = Some(reason);
        }
        let Some(reason) = &self.stopped else { return };
        let stopped = |maybe_applied| Failure::NodeStopped { reason: reason.clone(), maybe_applied };
        turn.queue.inputs.clear();
        for order in turn.queue.orders.drain(..) {
            match order {
                Order::Dispatch(request) | Order::ParkForRetry(request) => request.fail(stopped(false)),
                Order::ProposeAsLeader(_, batch) => batch.waiting.fail(stopped(false)),
                Order::ReadAt(_, waiting) => waiting.fail(stopped(false)),
                Order::ChangeInDoubt(_, change) | Order::WatchChange(_, change) => {
                    change.answer(Err(stopped(true).into()));
                }
                // No caller waits for these.
                Order::RetryParked
                | Order::Propose(_)
                | Order::Applied(_)
                | Order::CheckChanges
                | Order::ChangeAutomatically(_)
                | Order::HandOver(..)
                | Order::SpreadTo(_)
                | Order::SnapshotRequested => {}
            }
        }
    }
}

/// Tells all callers, the handles and the host that this member has stopped. It also runs after a panic, and if the thread
/// ends, so that callers do not hang.
impl Drop for Member {
    fn drop(&mut self) {
        let reason = self.stopped.take().unwrap_or(StopReason::Lost { part: "RaftNode" });
        self.links.address.close();
        self.proposals.on_stop(&reason);
        self.pending.on_stop(&reason);
        self.parts.on_stop(&reason);
        self.links.handles.close(&reason, self.raft.term(), self.links.streams.clock.now());
        self.links.on_stop.do_send(GroupStopped { group: self.links.streams.group, reason });
    }
}
