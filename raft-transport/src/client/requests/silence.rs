//! Notices that a node has stopped answering.
//!
//! A node that hangs keeps its connections open and says nothing, and so does a connection that has died in a proxy. The
//! silence begins with the first request after the node's last answer, and only an answer ends it. A client without
//! requests sends pings. Otherwise it would miss the changes of its waiting reads, and those of the members.

use std::time::Duration;

use raft_actor::envelope::ForwardKind;
use raft_actor::internal::engine::Repetition;
use raft_actor::internal::remote;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{NextConnectTarget, OutcomeRecipient, PendingRequest, PendingRequests};
use crate::client::deadline_after;

/// Minimum time between two pings of a client that waits for nothing.
const IDLE_PING_INTERVAL: Duration = Duration::from_secs(5);

impl PendingRequests {
    /// Records that the node owes an answer.
    pub(super) fn expect_answer(&mut self, now: Instant) {
        if let Some(line) = self.line.as_mut().filter(|line| line.silent_since.is_none()) {
            line.silent_since = Some(line.connection.begin_wait(now));
            self.wake_at(deadline_after(self.patience, now));
        }
    }

    /// Records that the node has answered.
    pub(super) fn end_silence(&mut self, now: Instant) {
        let Some(line) = &mut self.line else { return };
        line.heard_at = now;
        line.silent_since = None;
        if !self.flights.is_empty() {
            self.expect_answer(now);
        }
        self.schedule_ping();
    }

    /// Returns to the configured patience once the repeated requests are answered. The first answers alone do not show that
    /// the node can do all that work within it.
    pub(super) fn reset_patience(&mut self) {
        if self.flights.first_key_value().is_none_or(|(id, _)| *id > self.last_repeated_flight) {
            self.patience = self.options.patience;
        }
    }

    /// Returns when the client gives up on a node that owes an answer.
    pub(super) fn end_of_patience(&self) -> Option<Instant> {
        let line = self.line.as_ref()?;
        Some(line.connection.end_of_wait(line.silent_since?, self.patience))
    }

    /// Changes the node if it has not answered for a while.
    pub(super) fn switch_node_if_silent(&mut self, now: Instant) {
        let is_due = self.end_of_patience().is_some_and(|end| end <= now);
        if !is_due {
            return;
        }
        let Some(line) = self.line.as_ref() else { return };
        crate::log::info!(node = %line.connection.node, "no answer for a while; asking another node");
        line.connection.close_if_silent(self.options.patience, now);
        // The requests may just take long. But it is of no use to wait for longer than their callers do.
        let requests = self.flights.values().flat_map(|flight| flight.requests.iter().flatten());
        let timeout = requests
            .filter_map(|request| Some(request.deadline - self.epoch.instant(request.attempts.first_sent_at()?)))
            .max();
        self.patience = self.patience.saturating_mul(2).min(timeout.unwrap_or_default()).max(self.options.patience);
        self.destination.get_or_insert(NextConnectTarget::Elsewhere);
        // The node has stopped answering, so do not wait for the requests in progress.
        self.on_disconnected(now);
    }

    /// Asks a node that has had nothing to say for a while whether it is alive and in contact with a leader.
    pub(super) fn ping_if_due(&mut self, now: Instant) {
        if self.next_ping_time().is_some_and(|due| due <= now) {
            let deadline = deadline_after(self.options.patience.saturating_mul(2).max(IDLE_PING_INTERVAL), now);
            let nobody = OutcomeRecipient::Caller(oneshot::channel().0);
            let ping =
                PendingRequest::new(ForwardKind::ReadLocal, Repetition::Read, remote::encode_ping(), deadline, nobody);
            if self.push(ping, None, now).is_err() {
                return;
            }
        }
        self.schedule_ping();
    }

    /// Returns when to send a ping, or `None` while other requests show whether the node answers.
    fn next_ping_time(&self) -> Option<Instant> {
        let line = self.line.as_ref().filter(|line| self.count == 0 && line.silent_since.is_none())?;
        let patience = self.options.patience;
        let interval = if self.waits.is_empty() { patience.max(IDLE_PING_INTERVAL) } else { patience };
        Some(deadline_after(interval, line.heard_at))
    }

    pub(super) fn schedule_ping(&mut self) {
        if let Some(due) = self.next_ping_time() {
            self.wake_at(due);
        }
    }
}
