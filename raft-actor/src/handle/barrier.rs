//! The message that asks a node to answer when it is up to date.

use std::time::Duration;

use actix::dev::OneshotSender;
use actix::prelude::*;

use crate::callers::ReadError;

/// Asks the node to answer as soon as it has applied all entries that were committed when this message was sent.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct AwaitBarrier {
    pub(crate) timeout: Duration,
    pub(crate) answer: OneshotSender<Result<(), ReadError>>,
}
