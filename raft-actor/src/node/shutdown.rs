//! Shuts a node down in order, within one election timeout.
//!
//! 1. The node refuses new requests, so that their callers try another node at once.
//! 2. A leader transfers its leadership (dissertation 3.10), so that the others need not notice its absence first.
//! 3. The node answers the waiting callers: commands in its log once they are applied, and forwarded requests once the
//!    leader has answered.
//! 4. A follower applies all entries that it has acknowledged, because their callers may have been answered. A changed
//!    build would otherwise apply them first.
//! 5. A former leader runs for one more heartbeat interval, because its last answers are still in flight to other
//!    nodes.
//!
//! While one build is in charge, the node also waits until it has [stored its state](super::builds), which may take longer.

use raft_actor_core::{ProposalId, Time};

use super::MemberSetup;
use super::context::{Order, PartContext};
use super::parts::Part;
use super::time::log_time::LogTime;
use crate::callers::Failure;
use crate::handle::{ClientQueue, StopReason};

/// For how many heartbeat intervals a follower waits to learn that its last entries are committed.
const APPLY_HEARTBEATS: u32 = 3;

/// The shutdown of a node, once it has begun.
#[derive(Default)]
pub(super) struct Shutdown(Option<ShutdownProgress>);

struct ShutdownProgress {
    /// The time at which the node stops even if callers still wait.
    until: Time,
    /// The leadership transfer that the node has requested, until the core has answered.
    transfer: Option<ProposalId>,
    /// Whether the node led when the shutdown began, so that other nodes may wait for its answers.
    has_led: bool,
    /// The time at which the node stops, if all callers have been answered.
    done_at: Option<Time>,
    /// When to check again whether the shutdown is complete.
    check_at: Time,
    /// How long the node waits to apply its whole log.
    apply_until: Time,
}

impl Shutdown {
    pub(super) fn has_begun(&self) -> bool {
        self.0.is_some()
    }

    /// A leadership transfer has ended, possibly the one that this shutdown has requested.
    pub(super) fn transfer_ended(&mut self, id: ProposalId) {
        if let Some(shutdown) = &mut self.0 {
            shutdown.transfer.take_if(|own| *own == id);
        }
    }

    /// Handles the host's or a handle's request to stop.
    pub(super) fn on_stop_request(
        &mut self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        log_time: &mut LogTime,
        reason: StopReason,
    ) {
        match reason {
            StopReason::ShutDown if self.0.is_none() => self.begin(cx, queue, log_time),
            // The last handle may be dropped while the node shuts down in order. Let the shutdown finish, because nothing
            // waits for the node to stop at once.
            StopReason::ShutDown | StopReason::Dropped if self.0.is_some() => {}
            reason => cx.stop(reason),
        }
    }

    /// Begins to shut down. The node stops by itself when all callers are answered, or when the time for that is over.
    fn begin(&mut self, cx: &mut PartContext<'_>, queue: &ClientQueue, log_time: &mut LogTime) {
        queue.close(Failure::ShuttingDown);
        let until = cx.now.after(cx.raft.settings().election_timeout_min());
        let has_led = cx.is_leader();
        let transfer = has_led.then(|| ProposalId(cx.next_id()));
        let apply_until = cx.now.after(cx.raft.settings().heartbeat() * APPLY_HEARTBEATS);
        self.0 = Some(ShutdownProgress { until, transfer, has_led, done_at: None, check_at: Time::NEVER, apply_until });
        log_time.record_before_shutdown(cx);
        // The time has to be in the log first, because a leader appends nothing while it hands over.
        if let Some(id) = transfer {
            cx.order(Order::HandOver(id, None));
        }
    }

    /// Stops the node if its shutdown is complete or has timed out. `is_answered`: whether no caller waits any more.
    pub(super) fn stop_if_complete(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &LogTime,
        is_answered: bool,
        has_stored_state: bool,
    ) {
        let Some(shutdown) = &mut self.0 else { return };
        let now = cx.now;
        let heartbeat = cx.raft.settings().heartbeat();
        let last = cx.raft.log().last().index;
        let apply_until = shutdown.apply_until;
        let will_apply = cx.raft.applied() < last && now < apply_until && cx.service().applies_entries();
        if is_answered && !will_apply && shutdown.transfer.is_none() && !log_time.awaits_record(cx) {
            shutdown.done_at.get_or_insert(if shutdown.has_led { now.after(heartbeat) } else { now });
        } else {
            shutdown.done_at = None;
        }
        let stop_at = shutdown.done_at.unwrap_or(Time::NEVER).min(shutdown.until);
        if !has_stored_state {
            shutdown.check_at = now.after(heartbeat);
            return;
        }
        if now >= stop_at {
            return cx.stop(StopReason::ShutDown);
        }
        // The state machine does not report the reads that it answers, so check again after a heartbeat interval.
        shutdown.check_at = stop_at.min(now.after(heartbeat));
    }
}

impl Part for Shutdown {
    fn from_setup(_: &MemberSetup) -> Self {
        Self::default()
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.0.as_ref().map_or(Time::NEVER, |shutdown| shutdown.check_at)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.0.is_some()
    }
}
