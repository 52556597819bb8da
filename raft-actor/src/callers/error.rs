//! The errors of writes and reads.

use std::sync::Arc;

use raft_actor_core::{LogIndex, NodeId, Term};

use super::{ErrorCode, Failure, Refusal, StopReason};

/// The reason why a write has no response. Check [`maybe_applied`](WriteError::maybe_applied) before you write the
/// command again.
///
/// - If it returns false, the command was not applied and never will be, so a retry is safe.
/// - If it returns true, the command may have been applied. It may also be applied later, even after a read has shown no effect.
///   Retry only if the command is idempotent. Writes in a [`Session`](crate::Session) rarely end this way, because the session
///   retries them safely.
/// - After [`BadResponse`](Self::BadResponse), [`UnreadableResponse`](Self::UnreadableResponse) and
///   [`ResultErased`](Self::ResultErased), it returns true because the command was certainly applied. Do not retry.
///
/// You can pass the text of this error, and of a [`ReadError`], on to your clients. It has no words of a panic or a decoder, which
/// may quote stored data. The node's log has those, and the error's fields and its `Debug` form may have them too.
///
/// ```
/// use raft_actor::{RaftHandle, StateMachine, WriteError};
///
/// /// For commands that may be applied more than once.
/// async fn write_until_answered<S: StateMachine>(raft: &RaftHandle<S>, command: S::Command) -> S::Response
/// where
///     S::Command: Clone,
/// {
///     loop {
///         match raft.write(command.clone()).await {
///             Ok(response) => return response,
///             Err(error) => eprintln!("{error}"), // says what to do
///         }
///     }
/// }
///
/// /// For all other commands.
/// fn may_try_again(error: &WriteError) -> bool {
///     !error.maybe_applied()
/// }
/// ```
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// No leader could be found or reached before the deadline. Nothing was applied. Check that a majority of the voters is
    /// running, and that the cluster was bootstrapped.
    #[error("{}", not_served(stalled_switch.is_some(), no_leader(leader, *is_member, "try again")))]
    #[non_exhaustive]
    NoLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
        /// Whether this node is a member. A node that was removed no longer hears of leaders, so use another one.
        is_member: bool,
        /// Why no voter serves and what to do, if the group waits for a [build](crate::HostBuilder::one_build_at_a_time).
        stalled_switch: Option<Arc<str>>,
    },
    /// Too many requests are in progress (backpressure), or calls like this one keep panicking in a
    /// [supervised](crate::HostBuilder::supervised) program. Nothing was applied. Retry after a pause, or raise the [queue's
    /// limits](crate::HostBuilder::queue_limits).
    #[error("too many requests are under way; send fewer at the same time, and try again")]
    #[non_exhaustive]
    Overloaded {},
    /// The disk of the leader is nearly full and no other voter has more space, or too many followers have full disks. Reads
    /// work. Nothing was applied. [Free some space](crate::manual::operate::operating#a-full-disk) on the disks of the voters.
    #[error("{}", disk_full(*free_bytes))]
    #[non_exhaustive]
    DiskFull {
        /// The free space of this node's disk in bytes, if it is known.
        free_bytes: Option<u64>,
    },
    /// The deadline passed. [`with_timeout`](crate::RaftHandle::with_timeout) allows more time.
    #[error(
        "no answer before the deadline; {}",
        if *maybe_applied { "it may have been or may yet be applied: read before you try again" }
        else { "it was not applied: try again" }
    )]
    #[non_exhaustive]
    TimedOut {
        /// Whether the command may have been applied, or may still be applied.
        maybe_applied: bool,
    },
    /// The node is shutting down. Nothing was applied. Use another node.
    #[error("this node is shutting down and did not apply it; use another one")]
    #[non_exhaustive]
    ShuttingDown {},
    /// The node has stopped. Use another node.
    #[error("this node stopped: {}", reason.for_callers())]
    #[non_exhaustive]
    NodeStopped {
        /// The reason why it stopped.
        reason: StopReason,
        /// Whether other members may have applied the command, or may still apply it.
        maybe_applied: bool,
    },
    /// The command cannot be encoded and decoded again, or the client's name or numbers are not valid. Nothing was applied. Check
    /// the serde attributes of the command, and with `write_once` also the client's name and the sequence number.
    #[error("{}", refused(reason.as_deref()))]
    #[non_exhaustive]
    BadRequest {
        /// What is wrong, if this node found the problem. Only its log has the error of the encoder or decoder.
        reason: Option<Arc<str>>,
    },
    /// The leader's build does not know the command or one of its fields, or the command waits for the version or the migration
    /// in its `since`. Nothing was applied. Upgrade all members.
    #[error(
        "the leader's build does not know this command, and did not take it; try again when all members run a build \
         that knows it"
    )]
    #[non_exhaustive]
    UnknownToLeader {},
    /// The command is larger than the [queue's limits](crate::HostBuilder::queue_limits) allow. Nothing was applied. Split the
    /// command, or raise `command_bytes_max`. For binary data, use [`Bytes`](crate::Bytes) instead of `Vec<u8>`.
    #[error(
        "the command takes {bytes} bytes of at most {bytes_max}; split it, or raise the queue's limit. In Rust, binary data takes up to \
         twice its size as a Vec<u8>, so use raft_actor::Bytes"
    )]
    #[non_exhaustive]
    TooLarge {
        /// The size of the encoded command in bytes.
        bytes: u64,
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// This node [cannot apply the log](crate::Status::cannot_apply), so it does not know the response. Other members may have
    /// applied the command. Use another node.
    #[error("{}{}", if *maybe_applied { "" } else { "no member that can apply the log leads, and " }, cannot_apply(index))]
    #[non_exhaustive]
    CannotApply {
        /// The index of the entry at which this node has stopped serving.
        index: LogIndex,
        /// What has happened, and what to do.
        reason: Arc<str>,
        /// False if the command has waited for a leader in vain.
        maybe_applied: bool,
    },
    /// The cluster no longer remembers the session, or the answer to this command. The session was idle for longer than its
    /// lifetime, or had too many commands in progress. The command was not applied now, but it may have been applied before. Read
    /// the state, and continue in a new session.
    #[error(
        "the session of this client is not remembered any more, and the command may have been applied before: read \
         whether it was, then go on in a new session"
    )]
    #[non_exhaustive]
    SessionExpired {},
    /// The leader changed while the command was in progress, or did not answer in time. The command may have been
    /// applied, or may still be applied.
    ///
    /// A [`Session`](crate::Session) retries such a command. It returns this error only if 16 attempts had unknown outcomes, if a
    /// retry was refused (for example with `NoLeader` or `Overloaded`), or if the response could not be stored.
    #[error(
        "the leader changed or gave no answer in time; it may have been or may yet be applied: read before you try again"
    )]
    #[non_exhaustive]
    Unknown {},
    /// The command was [only to be written](crate::RaftHandle::write_as_leader) if this node leads in this term. Nothing was
    /// applied. Stop the work that only the leader may do.
    #[error("this node does not lead in term {term}, and did not write the command; stop the work of that term")]
    #[non_exhaustive]
    NotLeading {
        /// The term that the caller has named.
        term: Term,
    },
    /// The command was applied, but its response is not the result of the [message](crate::messages) that was sent. Correct your
    /// implementation of `HandlesCommand`.
    #[error("the command was applied, but its response belongs to another message; check the impl of HandlesCommand")]
    #[non_exhaustive]
    BadResponse {},
    /// An HTTP request has `Raft-Client-Id` or `Raft-Sequence`, and its route has written without
    /// [`write_once`](crate::RaftHandle::write_once). Nothing was applied. In a web server of your own,
    /// `web::support::require_write_once` turns this check on for a request.
    #[error(
        "this route does not support Raft-Client-Id and Raft-Sequence, and would apply a retry twice; leave them out"
    )]
    #[non_exhaustive]
    UnsafeRetry {},
    /// The [idempotency key](crate::RaftHandle::once) belongs to another command. Nothing was applied. Give each command a key of
    /// its own.
    #[error(
        "the idempotency key was used for another request. Nothing was applied: give each request a key of its own"
    )]
    #[non_exhaustive]
    KeyReused {},
    /// The idempotency key is empty, too long, or no text. Nothing was applied. A key is a text of 1 to 255 bytes.
    #[error("an idempotency key is a text of 1 to 255 bytes")]
    #[non_exhaustive]
    BadKey {},
    /// The idempotency keys fill [their memory](crate::HostBuilder::key_bytes_max). Nothing was applied. Try again when older
    /// keys have expired.
    #[error(
        "the group takes no new idempotency keys until older ones have expired. Nothing was applied: try again later"
    )]
    #[non_exhaustive]
    TooManyKeys {},
    /// The group does not use the [revision with keys](crate::revision::IDEMPOTENCY_KEYS) yet, and a member is down, has an
    /// earlier build, or limits the version of commands. Nothing was applied. Start and upgrade all members, without a [limit on
    /// that version](crate::HostBuilder::commands_version_max).
    #[error(
        "idempotency keys begin to work once all members run, are upgraded, and have no limit on the version of commands. Nothing was applied"
    )]
    #[non_exhaustive]
    KeysNeedUpgrade {},
    /// The command was applied before under its idempotency key. Its response was erased, or this build cannot decode it. Do not
    /// retry; read the state instead.
    #[error(
        "a request with this idempotency key was handled before, and may have been refused. Its result is no longer kept; do not repeat it"
    )]
    #[non_exhaustive]
    ResultErased {},
    /// The handler of the command has panicked in a [supervised](crate::HostBuilder::supervised) program. Nothing was applied.
    /// Correct the handler. The log of the leader names the place of the panic.
    #[error("the handler of this command has panicked; see the log of the leader. Nothing was applied")]
    #[non_exhaustive]
    Panicked {},
    /// The command was applied, but this node cannot decode its response, or the leader cannot send it. Do not retry. Usually another
    /// build has [changed the response](crate::manual::guide::compatibility#changing-commands-and-responses).
    #[error("the command was applied, so do not repeat it. But this node cannot read its response; its log says why")]
    #[non_exhaustive]
    UnreadableResponse {
        /// What is wrong with the response, and what to do.
        reason: Arc<str>,
    },
}

impl WriteError {
    /// Returns whether the command may have been applied, or may still be applied. If not, writing it again cannot
    /// apply it twice.
    pub fn maybe_applied(&self) -> bool {
        match self {
            Self::TimedOut { maybe_applied }
            | Self::NodeStopped { maybe_applied, .. }
            | Self::CannotApply { maybe_applied, .. } => *maybe_applied,
            Self::SessionExpired {}
            | Self::Unknown {}
            | Self::BadResponse {}
            | Self::UnreadableResponse { .. }
            | Self::ResultErased {} => true,
            Self::NoLeader { .. }
            | Self::NotLeading { .. }
            | Self::Overloaded {}
            | Self::DiskFull { .. }
            | Self::ShuttingDown {}
            | Self::BadRequest { .. }
            | Self::UnknownToLeader {}
            | Self::UnsafeRetry {}
            | Self::KeyReused {}
            | Self::BadKey {}
            | Self::TooManyKeys {}
            | Self::KeysNeedUpgrade {}
            | Self::Panicked {}
            | Self::TooLarge { .. } => false,
        }
    }

    /// Returns the HTTP status for this error, and a name for it that programs can rely on.
    pub fn http_status_and_name(&self) -> (u16, &'static str) {
        let (status, code) = self.http_status_and_code();
        (status, code.name())
    }

    pub(crate) fn http_status_and_code(&self) -> (u16, ErrorCode) {
        match self {
            Self::NoLeader { .. } => (503, ErrorCode::NoLeader),
            Self::Overloaded {} => (503, ErrorCode::Overloaded),
            Self::DiskFull { .. } => (503, ErrorCode::DiskFull),
            Self::TimedOut { .. } | Self::Unknown {} => (503, ErrorCode::Timeout),
            Self::ShuttingDown {} => (503, ErrorCode::ShuttingDown),
            Self::NodeStopped { .. } | Self::CannotApply { .. } => (503, ErrorCode::NodeStopped),
            Self::UnknownToLeader {} => (503, ErrorCode::UnknownToLeader),
            Self::TooManyKeys {} => (503, ErrorCode::TooManyKeys),
            Self::KeysNeedUpgrade {} => (503, ErrorCode::UpgradePending),
            Self::BadRequest { .. } | Self::BadKey {} => (400, ErrorCode::BadRequest),
            Self::UnsafeRetry {} => (400, ErrorCode::BadPrecondition),
            Self::SessionExpired {} => (409, ErrorCode::SessionExpired),
            Self::NotLeading { .. } => (409, ErrorCode::NotLeading),
            Self::ResultErased {} => (410, ErrorCode::ResultErased),
            Self::TooLarge { .. } => (413, ErrorCode::TooLarge),
            Self::KeyReused {} => (422, ErrorCode::KeyReused),
            Self::BadResponse {} => (500, ErrorCode::BadResponse),
            Self::UnreadableResponse { .. } => (500, ErrorCode::UnreadableAnswer),
            Self::Panicked {} => (500, ErrorCode::HandlerPanicked),
        }
    }

    /// Adjusts this error for a command that was a retry, because an earlier attempt may have been applied.
    pub(crate) fn adjusted_for_retry(self) -> Self {
        match self {
            Self::TimedOut { maybe_applied: _ } => Self::TimedOut { maybe_applied: true },
            Self::NodeStopped { reason, maybe_applied: _ } => Self::NodeStopped { reason, maybe_applied: true },
            Self::CannotApply { index, reason, .. } => Self::CannotApply { index, reason, maybe_applied: true },
            known @ (Self::SessionExpired {}
            | Self::Unknown {}
            | Self::BadResponse {}
            | Self::UnreadableResponse { .. }
            | Self::KeyReused {}
            | Self::ResultErased {}) => known,
            Self::NoLeader { .. }
            | Self::NotLeading { .. }
            | Self::Overloaded {}
            | Self::DiskFull { .. }
            | Self::ShuttingDown {}
            | Self::BadRequest { .. }
            | Self::UnknownToLeader {}
            | Self::UnsafeRetry {}
            | Self::BadKey {}
            | Self::TooManyKeys {}
            | Self::KeysNeedUpgrade {}
            | Self::Panicked {}
            | Self::TooLarge { .. } => Self::Unknown {},
        }
    }

    /// Returns the leader, if this error names one.
    pub fn leader(&self) -> Option<NodeId> {
        match self {
            Self::NoLeader { leader, .. } => *leader,
            Self::Overloaded {}
            | Self::DiskFull { .. }
            | Self::TimedOut { .. }
            | Self::ShuttingDown {}
            | Self::NodeStopped { .. }
            | Self::BadRequest { .. }
            | Self::UnknownToLeader {}
            | Self::TooLarge { .. }
            | Self::CannotApply { .. }
            | Self::SessionExpired {}
            | Self::NotLeading { .. }
            | Self::BadResponse {}
            | Self::UnreadableResponse { .. }
            | Self::UnsafeRetry {}
            | Self::KeyReused {}
            | Self::BadKey {}
            | Self::TooManyKeys {}
            | Self::KeysNeedUpgrade {}
            | Self::Panicked {}
            | Self::ResultErased {}
            | Self::Unknown {} => None,
        }
    }
}

/// The reason why a read has no answer. A read changes nothing, so it can always be tried again.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// No leader could be found or reached before the deadline. [`read_local`](crate::RaftHandle::read_local) needs no
    /// leader once the node has caught up after its start, but its answer may be stale.
    #[error("{}", not_served(stalled_switch.is_some(), no_leader(leader, *is_member, "try again. A stale read needs no leader once the node has caught up after its start")))]
    #[non_exhaustive]
    NoLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
        /// Whether this node is a member. A node that was removed cannot answer such reads, so use another one.
        is_member: bool,
        /// Why no voter serves and what to do, if the group waits for a [build](crate::HostBuilder::one_build_at_a_time).
        stalled_switch: Option<Arc<str>>,
    },
    /// Too many requests are in progress: more than the [queue's limits](crate::HostBuilder::queue_limits) allow. Retry after a
    /// pause.
    #[error("too many requests are under way; send fewer at the same time, and try again")]
    #[non_exhaustive]
    Overloaded {},
    /// The deadline passed, or the leader changed before the read was answered. Retry, or accept stale data from
    /// [`read_local`](crate::RaftHandle::read_local).
    #[error("no answer before the deadline; try again")]
    #[non_exhaustive]
    TimedOut {},
    /// The node is shutting down. Read at another node.
    #[error("this node is shutting down; use another one")]
    #[non_exhaustive]
    ShuttingDown {},
    /// The node has stopped. Read at another node.
    #[error("this node stopped: {}", reason.for_callers())]
    #[non_exhaustive]
    NodeStopped {
        /// The reason why it stopped.
        reason: StopReason,
    },
    /// The query or its answer cannot be encoded and decoded again, at this node or at the leader. Check their serde attributes.
    #[error("the query cannot be encoded and decoded again; check its serde attributes and the members' builds")]
    #[non_exhaustive]
    BadRequest {},
    /// This node is a [standby](crate::handle::BuildStatus::is_standby), and the build in charge cannot read all of the query.
    /// Try again after the rollout.
    #[error("the build in charge does not know this query, or one of its fields; try again when the rollout has ended")]
    #[non_exhaustive]
    UnknownToLeader {},
    /// This node is a [standby](crate::handle::BuildStatus::is_standby), and cannot pass this request on. It has no state of its
    /// own, so ask the leader.
    #[error("this node is a standby, so it has no state of its own to show; ask the leader")]
    #[non_exhaustive]
    Standby {},
    /// This node [cannot apply the log](crate::Status::cannot_apply), so its state is out of date or wrong. Read at another node.
    #[error("{}", cannot_apply(index))]
    #[non_exhaustive]
    CannotApply {
        /// The index of the entry at which this node has stopped serving.
        index: LogIndex,
        /// What has happened, and what to do.
        reason: Arc<str>,
    },
    /// The state machine's `query` panicked on this query. The state is not affected. Correct the query or the state machine.
    #[error("the state machine panicked on this query; see the log")]
    #[non_exhaustive]
    QueryPanicked {},
    /// This node has as many waiting reads as its [limit](crate::HostBuilder::waiters_max) allows. End some of them, or raise the
    /// limit.
    #[error(
        "this node allows {max} waiting reads, and a query counts once for each KiB; end some, or raise waiters_max"
    )]
    #[non_exhaustive]
    TooManyWaiters {
        /// The limit.
        max: u32,
    },
    /// The query was answered, but this node cannot decode the answer, or the leader cannot send it. A retry at this node fails too.
    /// Usually this node is a [standby](crate::handle::BuildStatus::is_standby), whose queries the leader answers.
    #[error("the query was answered, but this node cannot read the answer; its log says why")]
    #[non_exhaustive]
    UnreadableAnswer {
        /// What is wrong with the answer, and what to do.
        reason: Arc<str>,
    },
}

impl ReadError {
    /// Returns the leader, if this error names one.
    pub fn leader(&self) -> Option<NodeId> {
        match self {
            Self::NoLeader { leader, .. } => *leader,
            Self::Overloaded {}
            | Self::TimedOut {}
            | Self::ShuttingDown {}
            | Self::NodeStopped { .. }
            | Self::BadRequest {}
            | Self::CannotApply { .. }
            | Self::TooManyWaiters { .. }
            | Self::UnknownToLeader {}
            | Self::Standby {}
            | Self::UnreadableAnswer { .. }
            | Self::QueryPanicked {} => None,
        }
    }

    /// Always returns `false`, because a read changes nothing. It exists so that code can handle both errors alike.
    pub const fn maybe_applied(&self) -> bool {
        false
    }
}

fn refused(reason: Option<&str>) -> String {
    match reason {
        Some(reason) => format!("the command cannot be encoded and decoded again, so it was not written: {reason}"),
        None => "the command cannot be encoded and decoded again (check its serde attributes, and that all members \
                 run builds that know it), or the client's name is empty or too long, or its numbers are wrong: \
                 commands are counted from 1, and what is acknowledged is below the command's own"
            .to_owned(),
    }
}

fn disk_full(free_bytes: Option<u64>) -> String {
    let free = free_bytes.map_or_else(String::new, |bytes| format!(" ({} MiB are free here)", bytes >> 20));
    format!(
        "the disks of too many voters are nearly full{free}: no command is taken until there is space, and reads work. \
         The nodes free their logs by themselves. If this lasts, free some space or enlarge the disks, or delete data and \
         take a snapshot. Only a command that is marked with frees_space, or a plain deletion, is taken for that"
    )
}

fn not_served(has_stalled_switch: bool, otherwise: String) -> String {
    if !has_stalled_switch {
        return otherwise;
    }
    "the group cannot serve this request at the moment, because it waits for a build; raftctl status says why, and what to do"
        .to_owned()
}

fn cannot_apply(index: &LogIndex) -> String {
    format!(
        "this node serves nothing from entry {index} on; its log and raftctl status say why, and what to do. Use another node"
    )
}

/// Returns the message for a missing leader, with advice.
pub(super) fn no_leader(leader: &Option<NodeId>, is_member: bool, then: &str) -> String {
    if !is_member {
        return "this node is no member of the group any more; ask another node".to_owned();
    }
    let known = leader.map_or_else(String::new, |leader| format!(" (as far as this node knows, node {leader} leads)"));
    format!(
        "no leader could be reached{known}; check that a majority of the voters runs (at the first start of a cluster, \
         all of them), unless the status names a slow disk, and {then}"
    )
}

impl From<Failure> for WriteError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } => Self::NoLeader { leader, is_member: true, stalled_switch: None },
            Failure::NoServingVoter { leader, reason } => {
                Self::NoLeader { leader, is_member: true, stalled_switch: Some(reason) }
            }
            Failure::NotMember => Self::NoLeader { leader: None, is_member: false, stalled_switch: None },
            Failure::NotLeading { term } => Self::NotLeading { term },
            Failure::Overloaded => Self::Overloaded {},
            Failure::DiskFull { free_bytes } => Self::DiskFull { free_bytes },
            Failure::TimedOut { maybe_applied } => Self::TimedOut { maybe_applied },
            Failure::ShuttingDown => Self::ShuttingDown {},
            Failure::NodeStopped { reason, maybe_applied } => Self::NodeStopped { reason, maybe_applied },
            Failure::BadRequest => Self::BadRequest { reason: None },
            Failure::NotEncodable { reason } => Self::BadRequest { reason: Some(reason) },
            Failure::UnknownToLeader => Self::UnknownToLeader {},
            Failure::TooLarge { bytes, bytes_max } => Self::TooLarge { bytes, bytes_max },
            Failure::CannotApply { index, reason, maybe_applied } => Self::CannotApply { index, reason, maybe_applied },
            Failure::SessionExpired => Self::SessionExpired {},
            Failure::Unreadable { reason } => Self::UnreadableResponse { reason },
            Failure::Refused(Refusal::Panicked) => Self::Panicked {},
            Failure::Refused(Refusal::KeyReused) => Self::KeyReused {},
            Failure::Refused(Refusal::TooManyKeys) => Self::TooManyKeys {},
            Failure::Refused(Refusal::ResultErased) => Self::ResultErased {},
            // `query` only answers reads, so a write cannot get `QueryPanicked`. If it did, its outcome would be
            // unknown.
            Failure::QueryPanicked | Failure::Unknown => Self::Unknown {},
        }
    }
}

impl From<Failure> for ReadError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } => Self::NoLeader { leader, is_member: true, stalled_switch: None },
            Failure::NoServingVoter { leader, reason } => {
                Self::NoLeader { leader, is_member: true, stalled_switch: Some(reason) }
            }
            Failure::NotMember => Self::NoLeader { leader: None, is_member: false, stalled_switch: None },
            Failure::NotLeading { .. } => Self::NoLeader { leader: None, is_member: true, stalled_switch: None },
            // Reads have no limit in bytes, so they do not get `TooLarge`. They need no space on the disk either.
            Failure::Overloaded | Failure::DiskFull { .. } | Failure::TooLarge { .. } => Self::Overloaded {},
            Failure::TimedOut { .. } | Failure::SessionExpired | Failure::Refused(_) | Failure::Unknown => {
                Self::TimedOut {}
            }
            Failure::UnknownToLeader => Self::UnknownToLeader {},
            Failure::ShuttingDown => Self::ShuttingDown {},
            Failure::NodeStopped { reason, .. } => Self::NodeStopped { reason },
            Failure::BadRequest | Failure::NotEncodable { .. } => Self::BadRequest {},
            Failure::CannotApply { index, reason, .. } => Self::CannotApply { index, reason },
            Failure::QueryPanicked => Self::QueryPanicked {},
            Failure::Unreadable { reason } => Self::UnreadableAnswer { reason },
        }
    }
}
