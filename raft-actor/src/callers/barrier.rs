//! Callers without a query, which only wait until this node is up to date.

use std::collections::VecDeque;

use actix::dev::OneshotSender;
use raft_actor_core::Time;

use super::error::ReadError;
use super::permits::Permit;
use super::request::RequestKind;
use super::slot_range::{SlotOwner, SlotRange};
use super::slots::{SlotPage, Waiter};
use super::waiting::WaitingCallers;

/// A read barrier: confirmed like a linearizable read, but it runs no query. It is answered when the state machine has
/// applied all entries that such a read would have to see.
pub(crate) enum ReadBarrier {}

impl RequestKind for ReadBarrier {
    type Input = ();
    type Output = ();
    type Error = ReadError;
}

impl ReadBarrier {
    /// Wraps the caller that waits for `answer` in a `WaitingCallers`, the type in which the node holds all callers.
    pub(crate) fn waiting(
        answer: OneshotSender<Result<(), ReadError>>,
        deadline: Time,
        permit: Permit,
    ) -> WaitingCallers {
        let page = SlotPage::<Self>::new(1, None);
        page.fill(0, deadline, (), Waiter::Sender(answer), 0);
        let segment =
            SlotRange { callers: SlotOwner::Local(page), start: 0, end: 1, earliest: deadline, latest: deadline };
        WaitingCallers::new(VecDeque::from([segment]), permit)
    }
}
