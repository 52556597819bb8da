//! Requests to a host itself, and not to one of its members. The names of variants and fields are on the wire.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft_actor::envelope::{ForwardError, ForwardKind};
use raft_actor::host::HostExtension;
use raft_actor::{GroupId, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::exchange::{AttemptError, Outcome};
use super::links::Way;
use super::{Router, decode, encode};
use crate::backup::replica::ReplicaRequest;

/// Each may arrive twice, or late.
#[derive(Serialize, Deserialize)]
pub(crate) enum HostRequest {
    Ping,
    /// Succeeds if that host answers the receiver.
    PingOther(NodeId),
    /// Passes a request on, and returns its outcome. The receiver uses only its own link, so no request goes in a circle.
    Relay {
        to: NodeId,
        group: GroupId,
        kind: ForwardKind,
        request: Bytes,
    },
    /// Returns a [`HostReport`](crate::health::report::HostReport).
    Report(ReportRequest),
    /// For how long the directory's leader has missed these hosts, so that its successor need not count from zero.
    Absences(BTreeMap<NodeId, Duration>),
    Salvage(ReplicaRequest),
    /// Returns the present log time of a group, or `None` if the host runs no member of it.
    LogTime(GroupId),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ReportRequest {
    pub(crate) asker: NodeId,
    /// The revision of the asker's copy of the directory.
    pub(crate) revision: u64,
    /// Whether the disk has to confirm a write first.
    pub(crate) checks_disk: bool,
}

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
        let (deadline, mut patience) = (self.now().after(timeout), self.election_timeout() / 2);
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
