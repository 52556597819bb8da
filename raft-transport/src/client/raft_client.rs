//! The remote client as a [`RaftClient`].

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::envelope::ForwardKind;
use raft_actor::remote::{self, LastSeenAnswer, ObservedAnswer};
use raft_actor::{RaftClient, StateMachine};
use serde::de::DeserializeOwned;

use super::{RemoteAnswer, RemoteClient, RemoteError};

/// How often a waiting read asks a node whose build cannot hold it.
const OLD_NODE_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl<S: StateMachine> RaftClient<S> for RemoteClient<S> {
    type WriteError = RemoteError;
    type ReadError = RemoteError;

    /// A client [without a session](RemoteClient::without_session) does not repeat the command.
    fn write(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, RemoteError>> {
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
            match client.read_encoded(remote::encode_observation(&query, None)).await {
                // The node's build only knows plain reads. They are linearizable, so they never go back either.
                Err(RemoteError::BadRequest {}) => {
                    let answer = client.read_encoded::<Bytes>(query).undecoded().await?;
                    Ok(ObservedAnswer::unstamped(answer))
                }
                outcome => outcome,
            }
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
                    self.sleep(OLD_NODE_POLL_INTERVAL).await;
                    return Ok(None);
                }
                Err(_) => return Ok(None),
            }
        }
    }

    fn read_encoded<A: DeserializeOwned + Send>(&self, request: Bytes) -> RemoteAnswer<A> {
        self.submit_one(ForwardKind::Read, self.check_size(request))
    }
}
