//! Shuts a node down in order, within one election timeout.
//!
//! 1. The node refuses new requests, so that their callers try another node at once.
//! 2. A leader transfers its leadership (dissertation 3.10), so that the others need not notice its absence first.
//! 3. The node answers the waiting callers: commands in its log once they are applied, and forwarded requests once the
//!    leader has answered.
//! 4. A former leader runs for one more heartbeat interval, because its last answers are still in flight to other
//!    nodes.

use actix::prelude::*;
use raft_actor_core::{Input, ProposalId, Role, Time};

use super::parts::Part;
use super::time::log_time;
use super::{NodeSetup, RaftNode, StopNode};
use crate::callers::Failure;
use crate::handle::StopReason;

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
}

impl Part for Shutdown {
    fn from_setup(_: &NodeSetup) -> Self {
        Self::default()
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.0.as_ref().map_or(Time::NEVER, |shutdown| shutdown.check_at)
    }

    /// Stops the node if its shutdown is complete or has timed out.
    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        let awaits_record = log_time::awaits_record(node, now);
        let Some(shutdown) = &mut node.parts.shutdown.0 else { return };
        let heartbeat = node.raft.settings().heartbeat();
        let is_answered = node.parts.forwarding.is_empty() && node.parts.pending.is_empty();
        if is_answered && shutdown.transfer.is_none() && !awaits_record {
            shutdown.done_at.get_or_insert(if shutdown.has_led { now.after(heartbeat) } else { now });
        } else {
            shutdown.done_at = None;
        }
        let stop_at = shutdown.done_at.unwrap_or(Time::NEVER).min(shutdown.until);
        if now >= stop_at {
            shutdown.check_at = Time::NEVER;
            return node.stop(StopReason::ShutDown, ctx);
        }
        // The state machine does not report the reads that it answers, so check again after a heartbeat interval.
        shutdown.check_at = stop_at.min(now.after(heartbeat));
    }
}

/// Begins to shut down. The node stops by itself when all callers are answered, or when the time for that is over.
fn begin(node: &mut RaftNode, ctx: &mut Context<RaftNode>) {
    if node.parts.shutdown.has_begun() || node.stopped.is_some() {
        return;
    }
    node.client_side.queue.close(Failure::ShuttingDown);
    let until = node.clock.now().after(node.raft.settings().election_timeout_min());
    let has_led = node.raft.role() == Role::Leader;
    let id = ProposalId(node.ids.next_id());
    let transfer = has_led.then_some(id);
    node.parts.shutdown.0 = Some(ShutdownProgress { until, transfer, has_led, done_at: None, check_at: Time::NEVER });
    log_time::record_before_shutdown(node, node.clock.now(), ctx);
    if has_led {
        node.step(Input::TransferLeadership { id, to: None }, ctx);
    }
    node.run_timers(ctx);
}

impl Handler<StopNode> for RaftNode {
    type Result = ();

    fn handle(&mut self, StopNode { reason }: StopNode, ctx: &mut Context<Self>) {
        match reason {
            StopReason::ShutDown => begin(self, ctx),
            // The last handle was dropped while the node shuts down in order. Let the shutdown finish, because nothing
            // waits for the node to stop at once.
            StopReason::Dropped if self.parts.shutdown.has_begun() => {}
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
