//! The remote client as a [`RaftClient`].

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::envelope::ForwardKind;
use raft_actor::internal::remote;
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::{RaftClient, StateMachine};

use super::{RemoteAnswer, RemoteClient, RemoteError};

/// How long a waiting read pauses after a node has refused to hold it, for example because its build lacks the query. The read that
/// follows may still succeed, so without a pause the two would alternate in a busy loop.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(100);

impl<S: StateMachine> RaftClient<S> for RemoteClient<S> {
    type WriteError = RemoteError;
    type ReadError = RemoteError;

    /// A client [without a session](RemoteClient::without_session) does not repeat the command.
    fn apply_once(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, RemoteError>> {
        Box::pin(Self::write(self, command))
    }

    fn read(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, RemoteError>> {
        Box::pin(Self::read(self, query))
    }

    fn read_lease(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, RemoteError>> {
        Box::pin(Self::read_lease(self, query))
    }

    fn read_local(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, RemoteError>> {
        Box::pin(Self::read_local(self, query))
    }

    fn observe(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, RemoteError>> {
        let client = self.clone();
        Box::pin(async move {
            if let Some(seen) = seen
                && let Some(changed) = client.wait_for_change(remote::encode_observation(&query, Some(seen))).await?
            {
                return Ok(changed);
            }
            client.read_encoded(remote::encode_observation(&query, None)).await
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.core.shared.pool.environment.sleep(duration)
    }
}

impl<S: StateMachine> RemoteClient<S> {
    /// Lets the node hold a request until its answer changes. Returns `None` if the wait was interrupted.
    async fn wait_for_change(&self, request: Bytes) -> Result<Option<ObservedAnswer>, RemoteError> {
        loop {
            let request = self.check_size(request.clone())?;
            let sent =
                self.core.shared.with_requests(|requests| requests.send_waiting_read(request, self.core.shared.now()));
            match RemoteAnswer::<Option<ObservedAnswer>>::new(self.core.clone(), None, false, sent).await {
                Ok(Some(changed)) => return Ok(Some(changed)),
                // The node has held the request for as long as it does.
                Ok(None) => {}
                Err(error @ RemoteError::TooManyWaiters {}) => return Err(error),
                Err(RemoteError::BadRequest {}) => {
                    self.sleep(PAUSE_AFTER_REFUSAL).await;
                    return Ok(None);
                }
                Err(_) => return Ok(None),
            }
        }
    }

    fn read_encoded(&self, request: Bytes) -> RemoteAnswer<ObservedAnswer> {
        self.submit_one(ForwardKind::Read, self.check_size(request))
    }
}
