//! One request to one host, and its outcome.

use std::time::Duration;

use bytes::Bytes;
use raft_actor::envelope::{ForwardError, ForwardKind};
use raft_actor::{GroupId, NodeId};
use tokio::sync::oneshot;

/// Why a host has not served a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AttemptError {
    Member(ForwardError),
    DiskFull,
    /// Its member cannot apply the log, and knows no leader.
    CannotApply,
    /// A build is in charge of its member, and cannot read all of the request.
    UnknownToBuild,
}

pub(crate) type Outcome = Result<Bytes, AttemptError>;

/// One request to one host.
pub(crate) struct Attempt {
    pub(crate) host: NodeId,
    pub(crate) group: GroupId,
    pub(crate) kind: ForwardKind,
    pub(crate) request: Bytes,
    pub(crate) timeout: Duration,
    /// Dropped if the connection is lost.
    pub(crate) outcome: oneshot::Sender<Outcome>,
}
