//! Lets the groups of a host move their states one at a time, for a trial or in a pause.
//!
//! Both are timed. If all groups of a host began together, each would measure the work of all, and none would pass. So a member first
//! waits for its host's permit, and its clock starts only then. No holder waits for another permit, so the wait always ends.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::Time;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::node::context::PartContext;
use crate::state_machine::DutyNotice;

/// A member keeps the permit for at most this many of its longest pauses, so that a trial which never ends holds up no other group.
const PAUSES_HELD_MAX: u32 = 4;

pub(super) struct MovePermit {
    of_host: Arc<Semaphore>,
    hold_max: Duration,
    state: State,
    /// Whether the member has asked in this run of its part.
    is_asked_for: bool,
}

enum State {
    Unneeded,
    Awaited(oneshot::Receiver<OwnedSemaphorePermit>),
    Held {
        _permit: OwnedSemaphorePermit,
        until: Time,
    },
    /// The member goes on without the permit.
    Expired,
}

impl MovePermit {
    pub(super) fn new(of_host: Arc<Semaphore>, pause_max: Duration) -> Self {
        let hold_max = pause_max.saturating_mul(PAUSES_HELD_MAX);
        Self { of_host, hold_max, state: State::Unneeded, is_asked_for: false }
    }

    /// Returns whether the member may move its state. Otherwise its part runs again when it may. Call this in each run until the move ends.
    pub(super) fn ask(&mut self, cx: &PartContext<'_>) -> bool {
        self.is_asked_for = true;
        let hold = |permit| State::Held { _permit: permit, until: cx.now.after(self.hold_max) };
        match &mut self.state {
            State::Unneeded => {
                self.state = match Arc::clone(&self.of_host).try_acquire_owned() {
                    Ok(permit) => hold(permit),
                    Err(_) => State::Awaited(join_queue(cx, Arc::clone(&self.of_host))),
                }
            }
            State::Awaited(granted) => {
                if let Ok(permit) = granted.try_recv() {
                    self.state = hold(permit);
                }
            }
            State::Held { until, .. } if *until <= cx.now => self.state = State::Expired,
            State::Held { .. } | State::Expired => {}
        }
        !matches!(self.state, State::Awaited(_))
    }

    /// Gives up the permit, or the place in the queue, unless the member has asked since the last call.
    pub(super) fn release_unless_asked_for(&mut self) {
        if !std::mem::take(&mut self.is_asked_for) {
            self.state = State::Unneeded;
        }
    }
}

/// The members get the permit in the order in which they have asked.
fn join_queue(cx: &PartContext<'_>, of_host: Arc<Semaphore>) -> oneshot::Receiver<OwnedSemaphorePermit> {
    let (mut grant, granted) = oneshot::channel();
    let member = cx.address().clone();
    actix_rt::spawn(async move {
        let permit = tokio::select! {
            biased;
            () = grant.closed() => return,
            permit = of_host.acquire_owned() => permit.expect("the semaphore is never closed"),
        };
        if grant.send(permit).is_ok() {
            member.do_send(DutyNotice::MayMoveState);
        }
    });
    granted
}
