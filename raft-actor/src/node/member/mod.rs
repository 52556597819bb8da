//! A member of a group: its core, its parts, and the one loop that steps the core.
//!
//! ```text
//! messages, requests, deadlines --> parts --> inputs --> Raft::step --> effects --> parts, the log, the transport
//!                                     ^  \
//!                                     orders
//! ```
//!
//! Only the files of this module have the whole member. They pass things on: `messages` what arrives, `effects` what the core
//! orders, and `orders` what one part asks of another. Where the way depends on whether the member serves, they ask its
//! [`Service`]. Only `condition` and `duty` change that, when the state machine reports a change. The loop is in `work`.

use std::sync::Arc;
use std::task::Waker;

use litemap::LiteMap;
use raft_actor_core::{Input, LeaderInput, LogIndex, NodeId, Raft, Role, Time};

use super::apply::MachineFeed;
use super::commit_notices::CommitNoticeSchedule;
use super::condition::{Condition, Service};
use super::membership::peer_addresses::ConfigurationMark;
use super::membership::precedences::PrecedenceReporter;
use super::parts::{self, Lent, Parts};
use super::requests::RequestIds;
use super::requests::pending::PendingRequests;
use super::requests::proposals::Proposals;
use super::requests::reads::ReadIndexRequests;
use super::snapshots::disk_space;
use super::speed::OwnSpeed;
use super::status::StatusPublisher;
use super::time::late_heartbeats;
use super::time::log_time::LogTime;
use super::versions::CommandVersions;
use super::{GroupStopped, MemberLinks, MemberSetup, Turn};
use crate::catch_up::LeaderProgress;
use crate::handle::{CollectedRequests, StopReason};
use crate::log_storage::GroupSpaceUsage;
use crate::member_recipient::MemberKey;
use crate::replication::PeerStream;

/// Returns the context for a part. It is a macro, so that the compiler sees that it borrows no part.
macro_rules! context {
    ($member:expr, $turn:expr) => {
        &mut crate::node::context::PartContext::new(
            &$member.raft,
            &$member.condition,
            $turn.now,
            &$member.links,
            &mut $member.ids,
            &mut $turn.queue,
        )
    };
}

mod clocks;
mod condition;
mod duty;
mod effects;
mod messages;
mod orders;
mod prefetch;
mod purge;
mod rehearsals;
mod repairs;
mod senders;
mod work;

pub(super) use prefetch::prefetch_members;

/// A member of a Raft group. It holds what a write needs itself, and everything else behind the one pointer in `parts`.
pub(super) struct Member {
    key: MemberKey,
    raft: Raft,
    condition: Condition,
    ids: RequestIds,
    speed: OwnSpeed,
    precedence: PrecedenceReporter,
    log_time: LogTime,
    reads: ReadIndexRequests,
    /// Where the log's actor reads how much space this group takes up.
    space_usage: Arc<GroupSpaceUsage>,
    /// The highest index that the present leader is known to have. A wrong value only interrupts waiting reads.
    leader_has: LogIndex,
    /// The first other leader that this member has heard in this run.
    first_leader: Option<LeaderProgress>,
    proposals: Proposals,
    pending: PendingRequests,
    versions: CommandVersions,
    commit_notices: CommitNoticeSchedule,
    streams: LiteMap<NodeId, PeerStream>,
    parts: Parts,
    links: MemberLinks,
    machine: MachineFeed,
    status: StatusPublisher,
    /// Tells the node that the client queue has requests.
    requests_waker: Waker,
    /// The configuration that the parts have last been told of.
    configuration: Option<ConfigurationMark>,
    /// The last applied entry when the log's actor was told how much log a snapshot would free.
    reported_applied: LogIndex,
    stopped: Option<StopReason>,
}

impl Member {
    pub(super) fn new(setup: MemberSetup) -> Self {
        let (_, in_use) = setup.sessions.time_and_version();
        let service = Service::at_start(setup.start.builds.standby.clone(), setup.start.cannot_apply.clone());
        Self {
            key: setup.links.address.key(),
            condition: Condition { clocks: setup.writes_dates().then(Box::default), ..Condition::new(service) },
            ids: RequestIds::new(setup.run),
            speed: OwnSpeed::new(&setup.raft, Arc::clone(&setup.log_counters)),
            precedence: PrecedenceReporter::default(),
            log_time: LogTime::from_setup(&setup),
            reads: ReadIndexRequests::new(&setup),
            space_usage: Arc::default(),
            leader_has: LogIndex::ZERO,
            first_leader: None,
            machine: MachineFeed::new(&setup),
            proposals: Proposals::new(&setup),
            pending: PendingRequests::new(),
            versions: CommandVersions::from_setup(&setup),
            commit_notices: CommitNoticeSchedule::new(),
            streams: LiteMap::new(),
            parts: Parts::new(&setup),
            requests_waker: setup.links.address.requests_waker(),
            configuration: None,
            reported_applied: LogIndex::ZERO,
            stopped: None,
            status: StatusPublisher::new(
                setup.status,
                setup.cluster,
                in_use,
                setup.start.commands_version_max,
                setup.start.state.has_unchecked_replay,
                setup.start.state.results_kept_through,
            ),
            raft: setup.raft,
            links: setup.links,
        }
    }

    /// Queues the first inputs, which tell the core what it cannot read from its log.
    pub(super) fn start(&mut self, turn: &mut Turn) {
        let cx = context!(self, turn);
        self.parts.introductions().start(cx);
        cx.input(Input::Leader(LeaderInput::CheckPresenceBeforePromotions));
        self.parts.snapshots().report_size(cx, &self.space_usage);
        self.parts.snapshots().drop_inherited_tail(cx);
        self.requests_waker.wake_by_ref();
        if let Some(entry) = self.condition.service.cannot_apply() {
            self.stop_serving(entry.clone(), turn);
        }
        if self.condition.service.is_standby() {
            self.begin_standing_by(turn);
        }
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
        } else if is_queue_closed && !self.condition.stop.is_shutting_down() {
            // This member has not closed the queue itself, so the last handle was dropped.
            context!(self, turn).stop(StopReason::Dropped);
        }
    }

    /// Fails the callers whose deadline has passed while they waited in the client queue.
    pub(super) fn expire_queued_requests(&self, now: Time) {
        self.links.handles.queue.expire(now);
    }

    /// Applies the committed entries, and does what is due after the messages and requests of a turn. Returns when the member
    /// needs its next turn at the latest, or `None` if it has stopped.
    pub(super) fn finish_turn(&mut self, turn: &mut Turn) -> Option<Time> {
        if self.stopped.is_none() && self.machine.progress.has_next() {
            self.machine.send_entries(context!(self, turn), &mut self.log_time, &mut self.pending);
            self.work(turn);
        }
        if turn.now >= late_heartbeats::next_deadline(&self.raft, turn.now, turn.is_behind) {
            if self.raft.role() != Role::Leader {
                // This member misses its leader, even if that changes no role.
                self.parts.mark_all();
                let cx = context!(self, turn);
                self.speed.report_backlog(cx, &self.machine.progress);
                // A member knows its leader at the first timeout, so an ordinary failover does not wait for this write.
                if cx.raft.leader().is_none() {
                    self.machine.record_limit(cx);
                }
            }
            context!(self, turn).input(Input::Deadline);
            self.work(turn);
        }
        self.pending.fail_expired(turn.now);
        if self.versions.is_held() {
            let cx = context!(self, turn);
            self.versions.end_hold_if_free(cx);
        }
        if self.raft.role() == Role::Leader {
            // The entry of a version may have a date.
            if self.versions.may_rise() && (self.awaits_build() || self.awaits_clocks()) {
                self.versions.prolong_first_wait(turn.now);
            } else {
                let has_unapplied_noop = self.proposals.has_unapplied_noop();
                self.versions.run(context!(self, turn), &self.log_time, &mut self.reads, has_unapplied_noop);
            }
            self.work(turn);
            self.log_time.record_if_due(context!(self, turn));
            self.work(turn);
            if self.reads.awaits_time() {
                self.advance_time_for_reads(turn);
            }
        }
        let cx = context!(self, turn);
        if self.speed.measure(cx, &self.machine.progress) {
            self.parts.speeds().begin_sampling(turn.now);
        }
        if self.parts.find_due(turn.now) {
            self.run_parts(turn);
        }
        if self.stopped.is_some() {
            return None;
        }
        let cx = context!(self, turn);
        self.commit_notices.send_if_due(cx, turn.is_behind);
        if std::mem::replace(&mut self.reported_applied, self.raft.applied()) != self.raft.applied() {
            disk_space::report_log_size(cx, &self.space_usage);
            self.machine.drop_unneeded_entries(cx);
        }
        let deadlines = [
            late_heartbeats::next_deadline(cx.raft, cx.now, turn.is_behind),
            if self.machine.progress.has_next() { cx.now } else { Time::NEVER },
            self.pending.next_deadline(),
            self.versions.next_deadline(),
            self.commit_notices.next_deadline(),
            self.parts.next_deadline(cx),
            self.status.publish_if_changed(cx),
        ];
        debug_assert!(turn.queue.is_empty(), "the next member would get the work that this one has left");
        Some(deadlines.into_iter().fold(Time::NEVER, Time::min))
    }

    /// Returns the condition for a change, and lets all parts run, because any of them may depend on it.
    fn change_condition(&mut self) -> &mut Condition {
        self.parts.mark_all();
        &mut self.condition
    }

    fn run_parts(&mut self, turn: &mut Turn) {
        self.parts.mark_repairs_while_fetching();
        for number in 0..parts::COUNT {
            if self.stopped.is_none() && self.parts.is_due(number) {
                let lent = Lent {
                    status: &mut self.status,
                    log_time: &self.log_time,
                    own_speed: &self.speed,
                    queue: &self.links.handles.queue,
                    outbound: &*self.links.streams.outbound,
                    leader_has: self.leader_has,
                    first_leader: self.first_leader,
                    apply: &self.machine.progress,
                };
                self.parts.run(number, context!(self, turn), lent);
                self.work(turn);
            }
        }
        if self.condition.stop.is_shutting_down() {
            let is_answered =
                self.parts.forwarding().is_empty() && self.parts.rehearsals().is_empty() && self.pending.is_empty();
            let has_stored_state = self.parts.builds().may_stop();
            self.parts.shutdown().stop_if_complete(context!(self, turn), &self.log_time, is_answered, has_stored_state);
            self.work(turn);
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
