//! Keeps local reads from a state that is behind what this member has shown, or should know. It treats them as lease reads meanwhile, so
//! they wait for a leader within their timeout.
//!
//! After its start, a member first has to [catch up](crate::catch_up).
//!
//! The leader answers a standby's queries from its own state, and the standby then takes charge with an older snapshot. So its state
//! is behind until it has passed a read barrier that began after the leader's last answer. A barrier is
//! linearizable, so the member's state then has all that those answers have shown.

use raft_actor_core::{LogIndex, Time};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::leader_request::LeaderRequest;
use crate::callers::DEFAULT_TIMEOUT;
use crate::catch_up::{CatchUp, LeaderProgress};
use crate::handle::{ClientQueue, ReadError};
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;

/// Whether a member's own state is too far behind for local reads.
pub(crate) struct LocalReads {
    /// `None` once the member knows a state.
    catch_up: Option<CatchUp>,
    /// How far that state is behind the answers that the leader has given for this member.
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
        queue.set_state_behind(true);
        // A barrier that has begun before this answer proves nothing.
        self.lag = Lag::NeedsBarrier;
    }

    /// `first_leader`: the first other leader that this member has heard in this run.
    pub(in crate::node) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        first_leader: Option<LeaderProgress>,
    ) {
        if let Some(catch_up) = self.catch_up {
            let own = cx.is_leader().then(|| LeaderProgress { term: cx.raft.term(), commit: LogIndex::ZERO });
            if cx.service().serves() && catch_up.is_complete(cx.raft, first_leader.or(own)) {
                self.catch_up = None;
                queue.set_state_behind(!matches!(self.lag, Lag::None));
            }
        }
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
        self.catch_up = None;
        self.lag = Lag::None;
        self.check_at = Time::NEVER;
        queue.set_state_behind(false);
    }
}

impl Part for LocalReads {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self { catch_up: setup.catch_up, lag: Lag::None, check_at: Time::NEVER }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.check_at
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.catch_up.is_some() || !matches!(self.lag, Lag::None)
    }
}
