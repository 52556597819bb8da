//! The two kinds of client requests.

use std::marker::PhantomData;

use crate::callers::{ReadError, RequestKind, WriteError};
use crate::state_machine::api::machine::StateMachine;

/// Commands for the state machine `S`. A command is encoded at once and sent as bytes, so its value need not be kept
/// while the caller waits.
pub(crate) struct WriteRequests<S>(PhantomData<fn(S)>);

/// Queries for the state machine `S`. A query is kept as a value while the caller waits, and encoded only if it is
/// forwarded to another node.
pub(crate) struct ReadRequests<S>(PhantomData<fn(S)>);

impl<S: StateMachine> RequestKind for WriteRequests<S> {
    type Input = ();
    type Output = S::Response;
    type Error = WriteError;
}

impl<S: StateMachine> RequestKind for ReadRequests<S> {
    type Input = S::Query;
    type Output = S::Answer;
    type Error = ReadError;
}
