//! The waiting reads of a client.
//!
//! A node holds such a request until its answer changes. So it is never repeated: whatever happens to it or to its
//! connection ends it, and its caller goes on with a linearizable read. While nothing else is asked, pings show whether
//! the node is alive.

use bytes::Bytes;
use raft_actor::envelope::{ForwardError, ForwardKind, ForwardReply};
use raft_actor::remote;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Outcome, OutcomeRecipient, PendingRequest, PendingRequests};
use crate::client::deadline_after;
use crate::client::error::RemoteError;

/// The outcome of a waiting read that has ended without an answer.
const INTERRUPTED: Outcome = Err(RemoteError::Unknown { maybe_applied: false });

/// A waiting read that a node holds.
pub(super) struct WaitingRead {
    /// When the request counts as lost, because the node would have returned it long before.
    lost_at: Instant,
    caller: oneshot::Sender<Outcome>,
}

impl PendingRequests {
    /// Sends a waiting read to the node that the client is connected to.
    pub(in crate::client) fn send_waiting_read(
        &mut self,
        request: Bytes,
        now: Instant,
    ) -> Result<oneshot::Receiver<Outcome>, RemoteError> {
        if self.waits.len() >= self.options.requests_max {
            return Err(RemoteError::TooManyWaiters {});
        }
        let is_connected = self.line.as_ref().is_some_and(|line| !line.leaving);
        let sent =
            is_connected.then(|| self.send_forward(ForwardKind::ReadLocal, vec![request], remote::HOLD_MAX).ok());
        let id = sent.flatten().ok_or(RemoteError::Unknown { maybe_applied: false })?;
        let (caller, outcome) = oneshot::channel();
        self.waits.insert(id, WaitingRead { lost_at: now + 2 * remote::HOLD_MAX, caller });
        self.schedule_ping();
        Ok(outcome)
    }

    /// Ends the waiting read that this reply answers, if it answers one.
    pub(super) fn on_wait_reply(&mut self, reply: &mut ForwardReply) {
        let Some(WaitingRead { caller, .. }) = self.waits.remove(&reply.id) else { return };
        let outcome = match reply.outcomes.pop() {
            Some(Ok(answer)) => Ok(answer),
            Some(Err(ForwardError::Overloaded)) => Err(RemoteError::TooManyWaiters {}),
            Some(Err(ForwardError::BadRequest)) => Err(RemoteError::BadRequest {}),
            Some(Err(_)) | None => INTERRUPTED,
        };
        self.settled.push((caller, outcome));
    }

    pub(super) fn interrupt_waiting_reads(&mut self) {
        self.settled.extend(std::mem::take(&mut self.waits).into_values().map(|wait| (wait.caller, INTERRUPTED)));
    }

    /// Ends the waiting reads that are lost, and asks a node that has been silent whether it is alive.
    pub(super) fn check_waiting_reads(&mut self, now: Instant) {
        while let Some(oldest) = self.waits.first_entry().filter(|oldest| oldest.get().lost_at <= now) {
            self.settled.push((oldest.remove().caller, INTERRUPTED));
        }
        if self.count == 0 && self.next_ping_time().is_some_and(|due| due <= now) {
            let (deadline, nobody) = (deadline_after(self.patience.saturating_mul(2), now), oneshot::channel().0);
            let ping = PendingRequest::new(
                ForwardKind::ReadLocal,
                remote::encode_ping(),
                deadline,
                OutcomeRecipient::Caller(nobody),
            );
            // Only a closed client refuses it.
            let _ = self.push(ping, None);
        }
        if !self.waits.is_empty() {
            let later = deadline_after(self.options.patience, now);
            self.wake_at(self.next_ping_time().filter(|due| *due > now).unwrap_or(later));
        }
    }

    fn next_ping_time(&self) -> Option<Instant> {
        let line = self.line.as_ref().filter(|_| !self.waits.is_empty())?;
        Some(deadline_after(self.options.patience, line.heard_at))
    }

    fn schedule_ping(&mut self) {
        if let Some(due) = self.next_ping_time() {
            self.wake_at(due);
        }
    }
}
