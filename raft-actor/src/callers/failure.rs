//! The reasons why a caller gets no answer, as the node and its actors use them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{LogIndex, NodeId, Term};

use super::{Refusal, StopReason};
use crate::envelope::ForwardError;

/// The reason why a request was not answered. For the caller it becomes a [`WriteError`](super::WriteError) or a
/// [`ReadError`](super::ReadError), and for another node a [`ForwardError`].
#[derive(Debug, Clone)]
pub(crate) enum Failure {
    /// There is no leader, or it cannot be reached. Nothing was appended.
    NoLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// A member leads, but no voter runs the build in charge and serves. Nothing was appended.
    NoServingVoter {
        leader: Option<NodeId>,
        /// What has happened, and what to do.
        reason: Arc<str>,
    },
    /// This node is no longer a member, so it knows no leader or may not answer itself. Nothing was appended.
    NotMember,
    /// The command was only to be written if this node leads in this term. Nothing was appended.
    NotLeading {
        /// The term that the caller has named.
        term: Term,
    },
    /// A queue was full. Nothing was appended.
    Overloaded,
    /// The disk is nearly full. Nothing was appended.
    DiskFull {
        /// The free space of this node's disk in bytes, if it is known.
        free_bytes: Option<u64>,
    },
    /// The deadline passed.
    TimedOut {
        /// Whether the command may have been applied, or may still be applied.
        maybe_applied: bool,
    },
    /// The node is shutting down. Nothing was appended.
    ShuttingDown,
    /// The node stopped.
    NodeStopped {
        /// The reason why it stopped.
        reason: StopReason,
        /// Whether the command may have been applied, or may still be applied.
        maybe_applied: bool,
    },
    /// The request cannot be encoded, or, if another node forwarded it, cannot be decoded. Nothing was appended.
    BadRequest,
    /// The command cannot be encoded and decoded again. Nothing was appended.
    NotEncodable {
        /// What is wrong, without words of the encoder or decoder.
        reason: Arc<str>,
    },
    /// This node could encode and decode the request, but the leader cannot decode it. Nothing was appended.
    UnknownToLeader,
    /// The command is larger than the limit for a single command. Nothing was appended.
    TooLarge {
        /// The size of the encoded command in bytes.
        bytes: u64,
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// This node serves nothing; see [`Fault`](super::Fault).
    CannotApply { index: LogIndex, reason: std::sync::Arc<str>, maybe_applied: bool },
    /// The state machine's `query` panicked on this query.
    QueryPanicked,
    /// The cluster no longer remembers the session or the answer. So the command was not applied now, but it may have
    /// been applied before.
    SessionExpired,
    /// The command was not applied now, although it is in the log.
    Refused(Refusal),
    /// The request was served, but its answer cannot be given to the caller.
    Unreadable {
        /// What is wrong with the answer, and what to do.
        reason: Arc<str>,
    },
    /// The outcome is unknown, because the leader changed while the request was in progress. The command may be
    /// applied.
    Unknown,
}

impl Failure {
    /// Returns the failure for callers that were waiting for `part` of the node when that part ended without giving a
    /// reason.
    pub(crate) const fn lost(part: &'static str, maybe_applied: bool) -> Self {
        Self::NodeStopped { reason: StopReason::Lost { part }, maybe_applied }
    }

    /// Converts this failure to the error that is sent to the node that forwarded the request.
    pub(crate) fn to_wire(&self) -> ForwardError {
        match self {
            Self::NoLeader { leader } | Self::NoServingVoter { leader, .. } => {
                ForwardError::NotLeader { leader: *leader }
            }
            Self::NotMember | Self::NotLeading { .. } => ForwardError::NotLeader { leader: None },
            Self::Overloaded | Self::DiskFull { .. } | Self::TooLarge { .. } => ForwardError::Overloaded,
            Self::TimedOut { maybe_applied: true } | Self::NodeStopped { maybe_applied: true, .. } => {
                ForwardError::Unknown
            }
            // The request was certainly not applied. So the node that forwarded it may send it to the next leader,
            // until the deadline.
            Self::TimedOut { maybe_applied: false } | Self::NodeStopped { maybe_applied: false, .. } => {
                ForwardError::ShuttingDown
            }
            Self::ShuttingDown => ForwardError::ShuttingDown,
            Self::BadRequest | Self::NotEncodable { .. } | Self::UnknownToLeader => ForwardError::BadRequest,
            Self::SessionExpired => ForwardError::SessionExpired,
            Self::CannotApply { maybe_applied: false, .. } => ForwardError::NotLeader { leader: None },
            Self::CannotApply { .. }
            | Self::Unreadable { .. }
            | Self::QueryPanicked
            | Self::Refused(_)
            | Self::Unknown => ForwardError::Unknown,
        }
    }

    /// Returns the outcome for a caller at another node, whose command has reached the state machine.
    pub(super) fn to_remote_outcome(&self) -> Result<Bytes, ForwardError> {
        match self {
            Self::Refused(refusal) => Ok(refusal.encode()),
            Self::Unreadable { .. } => Ok(super::UNSENDABLE_ANSWER),
            other => Err(other.to_wire()),
        }
    }

    /// Returns the failure that a leader at another node reported. `None` means that it certainly did not append the
    /// request, so the request can be sent again until its deadline.
    pub(crate) fn from_wire(error: ForwardError) -> Option<Self> {
        match error {
            ForwardError::NotLeader { .. } | ForwardError::ShuttingDown => None,
            ForwardError::Overloaded => Some(Self::Overloaded),
            ForwardError::BadRequest => Some(Self::UnknownToLeader),
            ForwardError::SessionExpired => Some(Self::SessionExpired),
            ForwardError::Unknown | ForwardError::Forgotten => Some(Self::Unknown),
        }
    }
}

/// How long a caller waits for an answer, unless it sets another timeout.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);
