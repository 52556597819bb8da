//! The errors of a remote client.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::client::RequestError;
use raft_actor::transport::Refusal;

use crate::dial::DialError;
use crate::tcp::handshake::HandshakeError;
use crate::tcp::peer_link;
#[cfg(feature = "tls")]
use crate::tls::TlsProblem;

/// Why a request was not answered. Check [`maybe_applied`](RemoteError::maybe_applied) before you retry. If it returns false, a
/// retry is safe. Otherwise read the state first.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RemoteError {
    /// The deadline has passed.
    #[error("no answer before the deadline: {trouble}; {}", retry_advice(*maybe_applied))]
    #[non_exhaustive]
    TimedOut {
        /// What the request was waiting for when the deadline passed.
        trouble: WaitingFor,
        /// Whether the request may have been applied, or may still be applied.
        maybe_applied: bool,
    },
    /// Too many requests of this client are in progress. Nothing was applied. Retry after a pause.
    #[error("too many requests of this client are in progress; slow down and try again, or raise its limits")]
    #[non_exhaustive]
    Overloaded {},
    /// The command or query cannot be encoded here, or cannot be decoded by the leader. Nothing was applied. Correct the request.
    #[error("the request cannot be encoded and decoded again; check its serde attributes and the members' builds")]
    #[non_exhaustive]
    BadRequest {},
    /// The [role](crate::Role) of this client's certificate allows no writes. Nothing was applied.
    #[error("the certificate of this client may only read; give it one with the role write")]
    #[non_exhaustive]
    RoleTooLow {},
    /// The command has a field that is [read but never written](raft_actor::StateMachine#fields-that-are-never-written). Nothing was
    /// applied. Correct its serde attributes.
    #[error("the command was not sent: {reason}")]
    #[non_exhaustive]
    UnwrittenField {
        /// Names the field, and says what to do.
        reason: std::sync::Arc<str>,
    },
    /// The [build in charge](raft_actor::HostBuilder::one_build_at_a_time) cannot read all of the request. Nothing was applied.
    /// Try again after the rollout.
    #[error(
        "the build in charge does not know this request, or one of its fields; try again when the rollout has ended"
    )]
    #[non_exhaustive]
    UnknownToLeader {},
    /// The request is larger than a message may be. Nothing was applied. Nothing was applied. Split the request.
    #[error("the request takes {bytes} bytes of at most {bytes_max}; split it")]
    #[non_exhaustive]
    TooLarge {
        /// The encoded size of the request in bytes.
        bytes: u64,
        /// The maximum size in bytes.
        bytes_max: u64,
    },
    /// The session was forgotten, because it was not used for longer than its lifetime or the cluster has too many
    /// sessions. Later commands use a new session.
    #[error("the session is forgotten; {}", retry_advice(*maybe_applied))]
    #[non_exhaustive]
    SessionExpired {
        /// Whether the command may have been applied before. That is possible if it was sent more than once.
        maybe_applied: bool,
    },
    /// The leader was lost while a command without a session was in progress, a request made leaders fail
    /// repeatedly, or the next leader cannot decode the retry.
    #[error("the leader was lost before it answered; if it is a command, it may have been applied, or may still be")]
    #[non_exhaustive]
    Unknown {
        /// Whether the request may have been applied, or may still be applied.
        maybe_applied: bool,
    },
    /// The request was answered, but this client cannot decode the answer, because its build does not match that of the members,
    /// or because the node cannot send it. Do not retry.
    #[error(
        "the answer cannot be decoded; check that this client and the members run compatible builds, and that the answer fits into a message{}",
        if *maybe_applied { ". The command was applied, so do not repeat it" } else { "" }
    )]
    #[non_exhaustive]
    BadAnswer {
        /// Whether the request was a command. If so, the command was applied.
        maybe_applied: bool,
    },
    /// The handler of the command has panicked in a [supervised](raft_actor::HostBuilder::supervised) program. Nothing was
    /// applied. Correct the handler. The log of the leader names the place of the panic.
    #[error("the handler of this command has panicked; see the log of the leader. Nothing was applied")]
    #[non_exhaustive]
    Panicked {},
    /// The group knows the [idempotency key](super::RemoteClient::once) from another command. Nothing was applied. Give each
    /// command a key of its own.
    #[error(
        "the idempotency key was used for another request. Nothing was applied: give each request a key of its own"
    )]
    #[non_exhaustive]
    KeyReused {},
    /// The idempotency key is empty, too long, or no text. Nothing was applied. A key is a text of 1 to 255 bytes.
    #[error("an idempotency key is a text of 1 to 255 bytes")]
    #[non_exhaustive]
    BadKey {},
    /// The group's table of idempotency keys is full. Nothing was applied. Try again when older keys have expired.
    #[error(
        "the group takes no new idempotency keys until older ones have expired. Nothing was applied: try again later"
    )]
    #[non_exhaustive]
    TooManyKeys {},
    /// A member is down, has a build without idempotency keys, or limits the version of commands. Nothing was applied. Start and
    /// upgrade all members, without such a limit.
    #[error(
        "idempotency keys work once all members are upgraded, and do not limit the version of commands. Nothing was applied"
    )]
    #[non_exhaustive]
    KeysNeedUpgrade {},
    /// The command was handled before under its idempotency key, and its response is no longer kept. Do not retry; read the state
    /// instead.
    #[error(
        "a request with this idempotency key was handled before, and may have been refused. Its result is no longer kept; do not repeat it"
    )]
    #[non_exhaustive]
    ResultErased {},
    /// The runtime of this client has ended.
    #[error("the runtime of this client has ended; connect again; {}", retry_advice(*maybe_applied))]
    #[non_exhaustive]
    Closed {
        /// Whether the request may have been applied, or may still be applied.
        maybe_applied: bool,
    },
    /// This client or its node has too many waiting reads. Retry after a pause.
    #[error("too many reads are waiting; end some, or raise waiters_max of the nodes and requests_max of this client")]
    #[non_exhaustive]
    TooManyWaiters {},
    /// Some hosts have destroyed the group, and all other hosts never had it. Stop using the group. This error is final, so it
    /// also ends the delivery of a worker.
    ///
    /// The client reports it only when every host has answered. While one is unreachable, the client reports
    /// [`TimedOut`](Self::TimedOut), because the group may have moved to that host: a move also destroys the members on the old
    /// hosts.
    #[error("the group was destroyed, and no host has it any more; stop using it")]
    #[non_exhaustive]
    GroupDestroyed {
        /// Whether the command may have been applied before the group was destroyed.
        maybe_applied: bool,
    },
}

impl RequestError for RemoteError {
    fn maybe_applied(&self) -> bool {
        Self::maybe_applied(self)
    }

    fn is_temporary(&self) -> bool {
        match self {
            Self::TimedOut { .. }
            | Self::Overloaded {}
            | Self::SessionExpired { .. }
            | Self::Unknown { .. }
            | Self::TooManyKeys {}
            | Self::KeysNeedUpgrade {}
            | Self::UnknownToLeader {}
            | Self::TooManyWaiters {} => true,
            Self::BadRequest {}
            | Self::RoleTooLow {}
            | Self::UnwrittenField { .. }
            | Self::TooLarge { .. }
            | Self::BadAnswer { .. }
            | Self::Panicked {}
            | Self::Closed { .. }
            | Self::KeyReused {}
            | Self::BadKey {}
            | Self::ResultErased {}
            | Self::GroupDestroyed { .. } => false,
        }
    }

    fn malformed(maybe_applied: bool) -> Self {
        if maybe_applied { Self::BadAnswer { maybe_applied } } else { Self::BadRequest {} }
    }

    fn unreadable_answer(_: &str) -> Self {
        Self::BadAnswer { maybe_applied: false }
    }
}

impl RemoteError {
    /// Returns whether the command may have been applied, or may still be. If not, a retry cannot apply it twice.
    /// Always `false` for reads.
    pub fn maybe_applied(&self) -> bool {
        match self {
            Self::TimedOut { maybe_applied, .. }
            | Self::SessionExpired { maybe_applied }
            | Self::Unknown { maybe_applied }
            | Self::BadAnswer { maybe_applied }
            | Self::GroupDestroyed { maybe_applied }
            | Self::Closed { maybe_applied } => *maybe_applied,
            Self::Overloaded {}
            | Self::BadRequest {}
            | Self::RoleTooLow {}
            | Self::UnwrittenField { .. }
            | Self::TooLarge { .. }
            | Self::TooManyWaiters {}
            | Self::KeyReused {}
            | Self::BadKey {}
            | Self::TooManyKeys {}
            | Self::KeysNeedUpgrade {}
            | Self::UnknownToLeader {}
            | Self::Panicked {} => false,
            Self::ResultErased {} => true,
        }
    }
}

fn retry_advice(maybe_applied: bool) -> &'static str {
    if maybe_applied {
        "it may have been or may yet be applied: read before you try again"
    } else {
        "nothing was applied: try again"
    }
}

/// What a request was waiting for when its deadline passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WaitingFor {
    /// No node could be reached. Check that the nodes run, and that their addresses are right.
    #[error("no node could be reached; check that they run and that the addresses are right")]
    Unconnected,
    /// There was no leader, or it could not be reached. Check that a majority of the voters is running.
    #[error(
        "no leader could be reached; check that a majority of the members runs (at the first start of a cluster, all \
         of them)"
    )]
    NoLeader,
    /// The leader was overloaded. Send fewer requests, and retry.
    ///
    /// With one build at a time, a leader also puts off a request that it cannot read, until it knows whether the next build takes over.
    #[error("the leader was overloaded")]
    Overloaded,
    /// The leader did not answer. Check that a majority of the voters is running.
    #[error("the leader did not answer")]
    Unanswered,
    /// The nodes that were asked do not run the group, or are shutting down. Check the id of the group, and that the hosts have
    /// opened it.
    #[error(
        "no node that was asked serves the group; check its id, and that the nodes have started it and keep running"
    )]
    NoSuchGroup,
    /// The leader refused the command, because its disk or those of too many followers are nearly full. Delete data, or add
    /// space.
    #[error("the disks of the members are nearly full; delete data, or give them more space")]
    DiskFull,
    /// The node that was asked last cannot apply the log, and knows no leader that can. The status and the log of each node say
    /// why.
    #[error("no member that can apply the log leads; the status and the log of each node say why, and what to do")]
    CannotApply,
}

/// Why a client could not connect: the result of the last attempt at each address. It is safe to try again.
/// [`attempts`](Self::attempts) says what failed at each address.
#[derive(Debug, Clone)]
pub struct ConnectError {
    pub(super) attempts: Vec<(String, AttemptError)>,
}

impl ConnectError {
    /// Returns the addresses that were tried, with the error of each.
    pub fn attempts(&self) -> &[(String, AttemptError)] {
        &self.attempts
    }
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no node of the cluster could be reached")?;
        if self.attempts.is_empty() {
            write!(f, ": no address was given or tried")?;
        }
        for (address, error) in &self.attempts {
            write!(f, "; {address}: {error}")?;
        }
        Ok(())
    }
}

impl std::error::Error for ConnectError {}

/// Why one attempt to connect to a node failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum AttemptError {
    /// The connection did not open in time.
    #[error("no connection within {0:?}")]
    TimedOut(Duration),
    /// The connection could not be opened, or broke.
    #[error("no connection: {0}")]
    Io(Arc<io::Error>),
    /// The connection was opened, but no answer came.
    #[error("no answer within {0:?}")]
    Unanswered(Duration),
    /// The node does not accept this client.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// The connection could not be encrypted, or one side does not accept the certificate of the other (feature `tls`).
    #[cfg(feature = "tls")]
    #[error(transparent)]
    Tls(#[from] TlsProblem),
    /// The other end is not a node, or its build has no protocol version in common with this one.
    #[error("the other end is not a node, or has no protocol version in common with this client")]
    NotANode,
}

impl AttemptError {
    /// Returns whether another attempt would fail in the same way.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Self::Refused(Refusal::Cluster { .. }))
    }
}

impl From<DialError> for AttemptError {
    fn from(error: DialError) -> Self {
        match error {
            DialError::TimedOut(limit) => Self::TimedOut(limit),
            DialError::NameTimedOut(_) => {
                Self::Io(Arc::new(io::Error::new(io::ErrorKind::TimedOut, error.to_string())))
            }
            DialError::Io(error) => Self::Io(Arc::new(error)),
        }
    }
}

impl From<peer_link::ConnectError> for AttemptError {
    fn from(error: peer_link::ConnectError) -> Self {
        match error {
            peer_link::ConnectError::Dial(error) => error.into(),
            peer_link::ConnectError::Unanswered(limit) => Self::Unanswered(limit),
            #[cfg(feature = "tls")]
            peer_link::ConnectError::Tls(problem) => Self::Tls(problem),
            peer_link::ConnectError::Handshake(error) => error.into(),
        }
    }
}

impl From<HandshakeError> for AttemptError {
    fn from(error: HandshakeError) -> Self {
        match error {
            // A node checks the client's certificate only after the client has finished its TLS handshake, so a refused
            // certificate appears as an I/O error.
            HandshakeError::Io(error) => Self::Io(Arc::new(error)),
            HandshakeError::Refused(refusal) => Self::Refused(refusal),
            HandshakeError::TooLong { .. }
            | HandshakeError::Tls
            | HandshakeError::Frame(_)
            | HandshakeError::Kind { .. }
            | HandshakeError::Header(_)
            | HandshakeError::Magic
            | HandshakeError::Version
            | HandshakeError::WrongNode { .. }
            | HandshakeError::RefusedInWords(_) => Self::NotANode,
        }
    }
}
