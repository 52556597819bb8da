//! Keeps local reads from going back in time when a standby begins to serve.
//!
//! The leader answers a standby's queries from its own state, and the standby then takes charge with an older snapshot. So the member
//! treats local reads as lease reads until it has passed a read barrier that began after the leader's last answer. A barrier is
//! linearizable, so the member's state then has all that those answers have shown.

use raft_actor_core::Time;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::leader_request::LeaderRequest;
use crate::callers::DEFAULT_TIMEOUT;
use crate::handle::{ClientQueue, ReadError};
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;

/// How far a member's own state is behind the answers that its leader has given for it.
pub(crate) struct LocalReads {
    lag: Lag,
    /// When to look at the barrier, or to begin another one.
    check_at: Time,
}

enum Lag {
    None,
    NeedsBarrier,
    AwaitsBarrier(oneshot::Receiver<Result<(), ReadError>>),
}

impl LocalReads {
    /// Call this before a caller gets the answer, because its thread may read from a view at once.
    pub(in crate::node) fn before_answer_of_leader(&mut self, queue: &ClientQueue) {
        queue.set_state_behind_answers(true);
        // A barrier that has begun before this answer proves nothing.
        self.lag = Lag::NeedsBarrier;
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, queue: &ClientQueue) {
        if matches!(self.lag, Lag::None) {
            return;
        }
        if !cx.service().serves() {
            self.lag = Lag::NeedsBarrier;
            self.check_at = Time::NEVER;
            return;
        }
        let is_due = self.check_at == Time::NEVER || self.check_at <= cx.now;
        if is_due {
            self.check_at = cx.now.after(cx.raft.settings().heartbeat());
        }
        if let Lag::AwaitsBarrier(answered) = &mut self.lag {
            match answered.try_recv() {
                Ok(Ok(())) => self.end(queue),
                Ok(Err(_)) | Err(TryRecvError::Closed) => self.lag = Lag::NeedsBarrier,
                Err(TryRecvError::Empty) => {}
            }
        } else if is_due {
            self.begin_barrier(cx, queue);
        }
    }

    fn begin_barrier(&mut self, cx: &mut PartContext<'_>, queue: &ClientQueue) {
        let (answer, answered) = oneshot::channel();
        self.lag = Lag::AwaitsBarrier(answered);
        if let Some(waiting) = queue.accept_barrier(DEFAULT_TIMEOUT, answer) {
            cx.order(Order::Dispatch(LeaderRequest::Read { waiting, by_lease: false }));
        }
    }

    fn end(&mut self, queue: &ClientQueue) {
        self.lag = Lag::None;
        self.check_at = Time::NEVER;
        queue.set_state_behind_answers(false);
    }
}

impl Part for LocalReads {
    fn from_setup(_: &MemberSetup) -> Self {
        Self { lag: Lag::None, check_at: Time::NEVER }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.check_at
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        !matches!(self.lag, Lag::None)
    }
}
