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

use super::RaftNode;
use crate::callers::Failure;
use crate::handle::StopReason;

/// The state of a shutdown.
pub(super) struct Shutdown {
    /// The time at which the node stops even if callers still wait.
    until: Time,
    /// The leadership transfer that the node has requested, until the core has answered.
    transfer: Option<ProposalId>,
    /// Whether the node led when the shutdown began, so that other nodes may wait for its answers.
    has_led: bool,
    /// The time at which the node stops, if all callers have been answered.
    done_at: Option<Time>,
}

impl RaftNode {
    /// Begins to shut down. The node stops by itself when all callers are answered, or when the time for that is over.
    pub(super) fn begin_shutdown(&mut self, ctx: &mut Context<Self>) {
        if self.shutdown.is_some() || self.stopped.is_some() {
            return;
        }
        self.front.queue.close(Failure::ShuttingDown);
        let until = self.clock.now().after(self.raft.settings().election_timeout_min());
        let has_led = self.raft.role() == Role::Leader;
        let id = ProposalId(self.requests.next_id());
        self.shutdown = Some(Shutdown { until, transfer: has_led.then_some(id), has_led, done_at: None });
        if has_led {
            self.record_time(self.clock.now(), ctx);
            self.step(Input::TransferLeadership { id, to: None }, ctx);
        }
        self.run_timers(ctx);
    }

    /// A leadership transfer has ended, possibly the one that this shutdown has requested.
    pub(super) fn transfer_ended(&mut self, id: ProposalId) {
        if let Some(shutdown) = &mut self.shutdown {
            shutdown.transfer.take_if(|own| *own == id);
        }
    }

    /// Stops the node if its shutdown is complete or has timed out. Otherwise returns when to check again.
    pub(super) fn continue_shutdown(&mut self, now: Time, ctx: &mut Context<Self>) -> Time {
        let heartbeat = self.raft.settings().heartbeat();
        let is_done = self.to_leader.is_empty() && self.requests.is_empty();
        let Some(shutdown) = &mut self.shutdown else { return Time::NEVER };
        if !is_done || shutdown.transfer.is_some() {
            shutdown.done_at = None;
        } else {
            let done_at = if shutdown.has_led { now.after(heartbeat) } else { now };
            shutdown.done_at.get_or_insert(done_at);
        }
        let stop_at = shutdown.done_at.unwrap_or(Time::NEVER).min(shutdown.until);
        if now >= stop_at {
            self.stop(StopReason::ShutDown, ctx);
            return Time::NEVER;
        }
        // The state machine does not report the reads that it answers, so check again after a heartbeat interval.
        stop_at.min(now.after(heartbeat))
    }
}
