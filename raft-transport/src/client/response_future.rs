//! The futures that callers of a remote client wait for.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use raft_actor::internal::remote;
use raft_actor::internal::remote::Malformed;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use super::error::RemoteError;
use super::requests::Outcome;
use super::{GroupClient, SessionGuard};

/// The answer to a request in progress. Dropping it does not cancel the request. It works on any runtime.
#[must_use = "the request was sent, but only the future returns its outcome"]
pub struct RemoteAnswer<T> {
    /// Where the outcome arrives, or why the request was not sent.
    pushed: Result<oneshot::Receiver<Outcome>, RemoteError>,
    is_write: bool,
    /// Keeps the client and the session alive while a caller waits.
    _core: Arc<GroupClient>,
    _session: Option<Arc<SessionGuard>>,
    decode: fn(&[u8]) -> Result<T, Malformed>,
}

impl<T: DeserializeOwned + Send> RemoteAnswer<T> {
    pub(super) fn new(
        core: Arc<GroupClient>,
        session: Option<Arc<SessionGuard>>,
        is_write: bool,
        pushed: Result<oneshot::Receiver<Outcome>, RemoteError>,
    ) -> Self {
        Self { pushed, is_write, _core: core, _session: session, decode: remote::decode_answer }
    }
}

impl RemoteAnswer<bytes::Bytes> {
    /// Returns the answer as it has arrived.
    pub(super) fn undecoded(self) -> Self {
        Self { decode: |answer| Ok(bytes::Bytes::copy_from_slice(answer)), ..self }
    }
}

impl<T: DeserializeOwned> Future for RemoteAnswer<T> {
    type Output = Result<T, RemoteError>;

    /// # Panics
    /// If the future is polled again after it has completed.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let maybe_applied = this.is_write;
        let outcome = match &mut this.pushed {
            Ok(receiver) => ready!(Pin::new(receiver).poll(cx)).unwrap_or(Err(RemoteError::Closed { maybe_applied })),
            Err(error) => Err(error.clone()),
        };
        let decode = |answer: bytes::Bytes| {
            let response = remote::response_of(&answer).map_err(super::keyed::convert)?;
            (this.decode)(response).map_err(|_| RemoteError::BadAnswer { maybe_applied })
        };
        Poll::Ready(outcome.and_then(decode))
    }
}

impl<T> fmt::Debug for RemoteAnswer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteAnswer").field("is_write", &self.is_write).finish_non_exhaustive()
    }
}

/// The answers to several requests in progress. Dropping it does not cancel the requests.
#[must_use = "the requests were sent, but only the future returns their outcomes"]
#[derive(Debug)]
pub struct RemoteAnswers<T> {
    /// The futures that have no outcome yet. Requests are answered in order, so the last one is polled first, which
    /// wakes the caller only once for all of them.
    answers: Vec<RemoteAnswer<T>>,
    /// The outcomes of the requests that have completed, with the last request first.
    outcomes: Vec<Result<T, RemoteError>>,
}

impl<T> RemoteAnswers<T> {
    pub(super) fn new(answers: Vec<RemoteAnswer<T>>) -> Self {
        Self { outcomes: Vec::with_capacity(answers.len()), answers }
    }
}

/// The future may be moved after it was polled, because none of its fields is pinned.
impl<T> Unpin for RemoteAnswers<T> {}

impl<T: DeserializeOwned> Future for RemoteAnswers<T> {
    type Output = Vec<Result<T, RemoteError>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        while let Some(last) = this.answers.last_mut() {
            this.outcomes.push(ready!(Pin::new(last).poll(cx)));
            this.answers.pop();
        }
        this.outcomes.reverse();
        Poll::Ready(std::mem::take(&mut this.outcomes))
    }
}
