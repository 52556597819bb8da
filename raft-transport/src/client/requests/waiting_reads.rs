//! The waiting reads of a client.
//!
//! A node holds such a request until its answer changes. So it is never repeated: whatever happens to it or to its
//! connection ends it, and its caller goes on with a linearizable read. While nothing else is asked, pings show whether
//! the node is alive.

use bytes::Bytes;
use raft_actor::envelope::{ForwardError, ForwardKind, ForwardReply};
use raft_actor::internal::remote;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Outcome, PendingRequests};
use crate::client::connection::WaitStart;
use crate::client::error::RemoteError;

/// The outcome of a waiting read that has ended without an answer.
const INTERRUPTED: Outcome = Err(RemoteError::Unknown { maybe_applied: false });

/// A waiting read that a node holds.
pub(super) struct WaitingRead {
    sent: WaitStart,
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
        let line = self.line.as_ref().filter(|line| !line.leaving);
        let sent = line.ok_or(RemoteError::Unknown { maybe_applied: false })?.connection.begin_wait(now);
        let id = self.send_forward(ForwardKind::ReadLocal, vec![request], remote::HOLD_MAX);
        let id = id.map_err(|_| RemoteError::Unknown { maybe_applied: false })?;
        let (caller, outcome) = oneshot::channel();
        self.waits.insert(id, WaitingRead { sent, caller });
        self.wake_at(now + 2 * remote::HOLD_MAX);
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

    /// Ends the waiting reads that are lost, because the node would have returned them long ago.
    pub(super) fn end_lost_waiting_reads(&mut self, now: Instant) {
        while let (Some(line), Some(oldest)) = (&self.line, self.waits.first_entry()) {
            let lost_at = line.connection.end_of_wait(oldest.get().sent, 2 * remote::HOLD_MAX);
            if lost_at > now {
                return self.wake_at(lost_at);
            }
            self.settled.push((oldest.remove().caller, INTERRUPTED));
        }
    }
}
