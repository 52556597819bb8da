//! Callers without a query, which only wait until this node is up to date.

use std::collections::VecDeque;

use actix::dev::OneshotSender;
use raft_actor_core::Time;

use super::error::ReadError;
use super::permits::Permit;
use super::request::Request;
use super::segment::{Callers, Segment};
use super::slots::{Page, Waiter};
use super::waiting::Waiting;

/// A read barrier: confirmed like a linearizable read, but it runs no query. It is answered when the state machine has
/// applied all entries that such a read would have to see.
pub(crate) enum Barrier {}

impl Request for Barrier {
    type Input = ();
    type Output = ();
    type Error = ReadError;
}

impl Barrier {
    /// Wraps the caller that waits for `answer` in a `Waiting`, the type in which the node holds all callers.
    pub(crate) fn waiting(answer: OneshotSender<Result<(), ReadError>>, deadline: Time, permit: Permit) -> Waiting {
        let page = Page::<Self>::new(1, None);
        page.fill(0, deadline, (), Waiter::Sender(answer), 0);
        let segment = Segment { callers: Callers::Local(page), start: 0, end: 1, earliest: deadline, latest: deadline };
        Waiting::new(VecDeque::from([segment]), permit)
    }
}
