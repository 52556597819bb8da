//! Leaves one debug event for each call of a handler. The caller's own future logs it, so it lies in the caller's span.

use std::any::type_name;

use actix::Message;
use futures_core::future::BoxFuture;
use raft_actor_core::{LogIndex, Time};

use super::RequestError;
use crate::clock::Clock;
use crate::messages::{HandlesCommand, HandlesQuery};

/// A call in progress. It has a clock only if its event is wanted.
pub(super) struct LoggedCall(Option<Box<(Clock, Time)>>);

impl LoggedCall {
    pub(super) fn begin() -> Self {
        Self(tracing::enabled!(tracing::Level::DEBUG).then(|| {
            let clock = Clock::start();
            let began = clock.now();
            Box::new((clock, began))
        }))
    }

    /// Logs the end of a command, and passes its outcome on.
    pub(super) fn end_command<S: HandlesCommand<M>, M: Message, E: RequestError>(
        self,
        outcome: Result<S::Response, E>,
    ) -> Result<S::Response, E> {
        if self.0.is_some() {
            let index = outcome.as_ref().ok().and_then(S::index_of);
            self.end(type_name::<S>(), S::command_name(), index, outcome.as_ref().err().map(|error| error as _));
        }
        outcome
    }

    /// Logs the end of a query, and passes its outcome on.
    pub(super) fn end_query<S: HandlesQuery<Q>, Q: Message, T, E: RequestError>(
        self,
        outcome: Result<T, E>,
    ) -> Result<T, E> {
        if self.0.is_some() {
            self.end(type_name::<S>(), S::query_name(), None, outcome.as_ref().err().map(|error| error as _));
        }
        outcome
    }

    fn end(self, actor: &str, handler: &str, index: Option<LogIndex>, error: Option<&dyn std::fmt::Display>) {
        let Some((clock, began)) = self.0.as_deref() else { return };
        let took = clock.now().since(*began);
        let handler = handler.trim_start_matches("r#");
        match error {
            None => crate::log::debug!(actor, handler, ?took, index = index.map(LogIndex::get), "a call has ended"),
            Some(error) => crate::log::debug!(actor, handler, ?took, %error, "a call has failed"),
        }
    }
}

/// Waits for the response to a typed command, and returns its result.
pub(crate) fn result_of_command<S: HandlesCommand<M>, M: Message, E: RequestError>(
    write: impl FnOnce() -> BoxFuture<'static, Result<S::Response, E>>,
) -> BoxFuture<'static, Result<M::Result, E>> {
    let call = LoggedCall::begin();
    let response = write();
    Box::pin(async {
        let response = call.end_command::<S, M, _>(response.await)?;
        S::unwrap_response(response).ok_or_else(|| E::malformed(true))
    })
}

/// Waits for the answer to a typed query, and returns its result.
pub(super) fn result_of_query<S: HandlesQuery<Q>, Q: Message, E: RequestError>(
    read: impl FnOnce() -> BoxFuture<'static, Result<S::Answer, E>>,
) -> BoxFuture<'static, Result<Q::Result, E>> {
    let call = LoggedCall::begin();
    let answer = read();
    Box::pin(async {
        let answer = call.end_query::<S, Q, _, _>(answer.await)?;
        S::unwrap_answer(answer).ok_or_else(|| E::malformed(false))
    })
}
