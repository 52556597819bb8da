//! Sends requests to a host itself, and not to one of its members.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft_actor::NodeId;
use raft_actor::envelope::{ForwardError, ForwardKind};
use raft_actor::internal::HostExtension;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use super::Router;
use super::exchange::{AttemptError, Outcome};
use super::links::Way;
use crate::protocol::{HostRequest, decode, encode};

/// Why a host has given no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoAnswer {
    Silent,
    /// It runs, but does not know the request.
    OlderBuild,
}

/// Returns whether an outcome comes from a host that does not know the request. To version 0.1.2, the host is a group that it lacks.
pub(super) fn is_of_older_build(outcome: &Outcome) -> bool {
    matches!(outcome, Err(AttemptError::Member(ForwardError::ShuttingDown | ForwardError::BadRequest)))
}

impl Router {
    /// Sends a request once, over this host's own link.
    pub(crate) fn tell_host(
        &self,
        host: NodeId,
        request: HostRequest,
        timeout: Duration,
    ) -> oneshot::Receiver<Outcome> {
        let deadline = self.now().after(timeout);
        self.attempt_directly(host, HostExtension::HOST, ForwardKind::ReadLocal, encode(request), deadline)
    }

    /// Repeats a request, also around a cut link, until the host answers. Gives up early if no host can connect to it.
    pub(crate) async fn ask_host<A: DeserializeOwned + Send>(
        &self,
        host: NodeId,
        request: HostRequest,
        timeout: Duration,
    ) -> Result<A, NoAnswer> {
        let answer = self.within(timeout, self.repeat_to_host(host, encode(request), timeout)).await;
        decode(&answer.unwrap_or(Err(NoAnswer::Silent))?).map_err(|_| NoAnswer::OlderBuild)
    }

    async fn repeat_to_host(&self, host: NodeId, request: Bytes, timeout: Duration) -> Result<Bytes, NoAnswer> {
        let deadline = self.now().after(timeout);
        let mut patience = self.election_timeout() / 2;
        let mut attempts = FuturesUnordered::new();
        while !self.has_stopped() {
            attempts.push(self.attempt(host, HostExtension::HOST, ForwardKind::ReadLocal, request.clone(), deadline));
            match self.within(patience, attempts.next()).await.flatten() {
                Some(Ok(Ok(answer))) => return Ok(answer),
                Some(Ok(outcome)) if is_of_older_build(&outcome) => return Err(NoAnswer::OlderBuild),
                Some(_lost) if self.links.check(host).await == Way::None => break,
                Some(_lost) => {}
                None => {
                    self.links.doubt(host);
                    patience += self.election_timeout() / 4;
                }
            }
        }
        Err(NoAnswer::Silent)
    }
}
