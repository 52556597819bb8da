//! Passes waiting reads to the state machine's actor, and interrupts them when its state may not change any more.
//!
//! To a waiter, a node that is cut off or stuck looks like one whose group is idle. So waiters stay only while the node is
//! in contact with a leader, and applies the entries that it knows of. Otherwise their callers read linearizably, which
//! gets the present state or fails at their timeout. So an interruption without need costs only that read.
//!
//! The second condition does not ask why the node is stuck: its disk may be full or hang, its state machine may hang, it
//! may wait for a snapshot, or its leader may commit nothing. An idle node has applied all entries, and keeps its waiters.

use std::time::Duration;

use actix::Recipient;
use bytes::Bytes;
use raft_actor_core::{LogIndex, Time};

use crate::callers::observation;
use crate::envelope::ForwardError;
use crate::handle::{ClientQueue, StopReason};
use crate::node::MemberSetup;
use crate::node::commit_notices::NoticeRequests;
use crate::node::context::PartContext;
use crate::node::parts::Part;
use crate::state_machine::waiters::{HOLD_MAX, RemoteWaiter, Waiter, WaiterLimit, WaiterReply, WaitingReadsNotice};
use crate::transport::ClientRequest;

/// A node counts as stuck if it lacks entries and applies none for this long, or for two election timeouts if that is longer.
const STUCK_AFTER_MIN: Duration = Duration::from_secs(1);

/// How often the waiters of a standby ask the leader, and how much each of them adds to that, so that many do not flood it.
const POLL_EVERY: Duration = Duration::from_millis(50);
const POLL_DELAY_PER_WAITER: Duration = Duration::from_micros(200);
/// Further waiters add nothing, so that all ask within about a second.
const DELAYING_WAITERS_MAX: usize = 5_000;

/// What a node knows of its waiting reads. The state machine's actor keeps them.
pub(crate) struct WaitingReads {
    machine: Recipient<WaitingReadsNotice>,
    limit: WaiterLimit,
    /// Whether the actor has got a waiter since the last interruption.
    has_passed_any: bool,
    /// How often waiters have arrived.
    arrived: u64,
    notice_requests: NoticeRequests,
    /// The last applied entry, and when the node counts as stuck unless it applies another one.
    progress: (LogIndex, Time),
    /// The last applied entry when the node last warned that it is stuck.
    warned_at: Option<LogIndex>,
    /// The waiters of a standby, and when they are dropped, which makes their callers ask the leader.
    polling: (Vec<Waiter>, Time),
}

impl Part for WaitingReads {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            machine: setup.machine.actor.clone().recipient(),
            limit: setup.waiter_limit.clone(),
            has_passed_any: false,
            arrived: 0,
            notice_requests: NoticeRequests::default(),
            progress: (LogIndex::ZERO, Time::NEVER),
            warned_at: None,
            polling: (Vec::new(), Time::NEVER),
        }
    }

    /// The loss of the leader needs no deadline, because the core has one for its election timeout.
    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.progress.1.min(self.polling.1)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.has_passed_any
    }

    fn on_stop(&mut self, _: &StopReason) {
        self.limit.interruption.notify_waiters();
    }
}

impl WaitingReads {
    fn has_waiters(&self) -> bool {
        self.has_passed_any && self.limit.count() > 0
    }

    /// Follows the node's progress. Returns whether the node has lacked entries and applied none for too long.
    fn is_stuck(&mut self, cx: &PartContext<'_>, leader_has: LogIndex) -> bool {
        let applied = cx.raft.applied();
        let now = cx.now;
        let known = leader_has.max(cx.raft.log().last().index);
        if applied >= known {
            self.progress = (applied, Time::NEVER);
        } else if applied > self.progress.0 || self.progress.1 == Time::NEVER {
            let patience = STUCK_AFTER_MIN.max(cx.raft.settings().election_timeout_min() * 2);
            self.progress = (applied, now.after(patience));
        }
        let is_stuck = now >= self.progress.1;
        if is_stuck && self.has_waiters() && self.warned_at.replace(applied) != Some(applied) {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), %applied, %known,
            "this node applies no entries, although there are further ones. Its waiting reads fail if they miss a \
             commit. Check its disk and its state machine, and that the leader commits");
        }
        is_stuck
    }

    pub(in crate::node) fn add(&mut self, waiters: Vec<Waiter>) {
        self.has_passed_any = true;
        self.arrived += 1;
        self.machine.do_send(WaitingReadsNotice::Add(waiters));
    }

    /// A standby has no state that could change, so its waiters poll.
    pub(in crate::node) fn poll_later(&mut self, cx: &PartContext<'_>, waiter: Waiter) {
        let (waiters, until) = &mut self.polling;
        if waiters.is_empty() {
            *until = cx.now.after(POLL_EVERY);
        } else if waiters.len() < DELAYING_WAITERS_MAX {
            *until = until.after(POLL_DELAY_PER_WAITER);
        }
        waiters.push(waiter);
    }

    /// Accepts a remote client's message with waiting reads. Those that are malformed or too many are refused.
    pub(in crate::node) fn add_remote(
        &mut self,
        cx: &PartContext<'_>,
        queue: &ClientQueue,
        ClientRequest { forward, replies, .. }: ClientRequest,
    ) {
        let until = cx.now.after(HOLD_MAX);
        let accept = |(position, request): (u32, &Bytes)| {
            let replies = replies.clone();
            let outcome = Err(ForwardError::BadRequest);
            let mut remote = RemoteWaiter { replies, request: (forward.id, position), until, outcome, _permit: None };
            let (seen, query) = observation::decode_wait(request).filter(|(_, query)| queue.may_answer(query))?;
            remote.outcome = Err(ForwardError::Overloaded);
            remote._permit = Some(self.limit.admit(query).ok()?);
            remote.outcome = Err(ForwardError::Unknown);
            // Copy the query, so that it does not keep the whole message in memory.
            Some(Waiter { query: Bytes::copy_from_slice(query), seen, caller: WaiterReply::Remote(remote) })
        };
        let waiters: Vec<Waiter> = (0..).zip(&forward.requests).filter_map(accept).collect();
        if !waiters.is_empty() {
            self.add(waiters);
        }
    }

    /// `leader_has`: the highest index that the leader is known to have.
    pub(in crate::node) fn run(&mut self, cx: &PartContext<'_>, leader_has: LogIndex) {
        if cx.now >= self.polling.1 {
            self.polling = (Vec::new(), Time::NEVER);
        }
        if self.has_waiters() {
            self.notice_requests.ask_if_due(cx, self.arrived);
        }
        let will_learn_of_commits = cx.has_contact_with_leader() && !cx.condition.stop.is_shutting_down();
        if self.has_passed_any && (!will_learn_of_commits || self.is_stuck(cx, leader_has)) {
            self.has_passed_any = false;
            self.progress.1 = Time::NEVER;
            self.limit.interruption.notify_waiters();
            self.machine.do_send(WaitingReadsNotice::Interrupt);
        }
    }
}
