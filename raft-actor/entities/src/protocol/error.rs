//! The errors of callers and of operators.

use raft_actor::client::RequestError;
use raft_actor::internal::ErrorCode;
use raft_actor::{MembershipError, NodeId, ReadError, WriteError};
use raft_transport::client::RemoteError;

use super::refusal::{Obstacle, Refusal};

/// Why a call or a query to an entity has no result. [`maybe_applied`](Self::maybe_applied) says whether a call may have happened.
///
/// If it returns false, a retry is safe. Otherwise repeat the call only under its [idempotency key](crate::EntityRef::once).
/// [`http_status_and_name`](Self::http_status_and_name) turns the error into an HTTP response for any web framework.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum EntityError {
    /// The entity's shard has not answered before the deadline.
    #[error(
        "shard {shard} has not answered in time; check with raftctl groups that it has a leader. {}",
        advice(*maybe_applied)
    )]
    #[non_exhaustive]
    TimedOut {
        /// The entity's shard.
        shard: u32,
        /// Whether the call may have been applied, or may still be.
        maybe_applied: bool,
    },
    /// The deadline has passed, while members of the entity's shard could not apply its log, and no other member led. Run
    /// `raftctl groups`, which says why, before you retry.
    #[error(
        "no member that can apply the log of shard {shard} leads; raftctl groups says why, and what to do. {}",
        advice(*maybe_applied)
    )]
    #[non_exhaustive]
    CannotApply {
        /// The entity's shard.
        shard: u32,
        /// Whether the call may have been applied, or may still be.
        maybe_applied: bool,
    },
    /// The shards do not exist yet, or this host has not learned where they are. Retry when the bootstrap has ended.
    #[error(
        "no shards are known yet. Found a new cluster (for a service: raftctl init), or add this host (raftctl add)"
    )]
    #[non_exhaustive]
    NoShards {},
    /// The handler has sent a message to a shard for which too many wait. All that it had done was undone. Retry after a pause.
    #[error(
        "too many messages wait for shard {shard}, which is down or slow; raftctl messages lists them. Nothing was applied: try again later"
    )]
    #[non_exhaustive]
    QueueFull {
        /// The shard of the message's receiver.
        shard: u32,
    },
    /// The handler has started a job, and its shard has too many of that type. All that it had done was undone. Retry after a
    /// pause.
    #[error("too many jobs wait; check that their workers run and succeed. Nothing was applied: try again later")]
    #[non_exhaustive]
    TooManyJobs {},
    /// The entity knows the [idempotency key](crate::EntityRef::once) from another message. Give each call a key of its own.
    #[error(
        "the idempotency key was used for another request. Nothing was applied: give each request a key of its own"
    )]
    #[non_exhaustive]
    KeyReused {},
    /// A call was handled before under this idempotency key, and a purge or a full table has erased its result. Do not retry; ask
    /// the entity instead.
    #[error(
        "a request with this idempotency key was handled before, and may have been refused. Its result was erased; do not repeat it"
    )]
    #[non_exhaustive]
    ResultErased {},
    /// The idempotency key is empty, too long, or no text.
    #[error("an idempotency key is a text of 1 to 255 bytes")]
    #[non_exhaustive]
    BadKey {},
    /// The idempotency keys of the entity's shard fill [their memory](raft_actor::HostBuilder::key_bytes_max). Retry after a
    /// pause.
    #[error(
        "the shard takes no new idempotency keys until older ones have expired. Nothing was applied: try again later"
    )]
    #[non_exhaustive]
    TooManyKeys {},
    /// A host runs a build without idempotency keys, or limits the version of commands. Retry when the upgrade has ended.
    #[error(
        "idempotency keys work once all hosts are upgraded, and do not limit the version of commands. Nothing was applied"
    )]
    #[non_exhaustive]
    KeysNeedUpgrade {},
    /// The call was [only for an entity that exists](crate::EntityRef::if_exists). There is no such entity.
    #[error("there is no such entity. Nothing was applied")]
    #[non_exhaustive]
    NotFound {},
    /// The request needs a later [revision](raft_actor::revision) than the cluster uses. Retry when the upgrade has ended.
    #[error("this works once all hosts are upgraded, and do not limit the version of commands. Nothing was applied")]
    #[non_exhaustive]
    NeedsUpgrade {},
    /// The [cursor](crate::ScanCursor) is malformed, or belongs to another cluster or to the time before a restore. Begin the
    /// scan again.
    #[error("this cluster has not given that cursor; begin the scan again without one")]
    #[non_exhaustive]
    BadCursor {},
    /// A remote client has tried to run a worker or another task that runs only on the hosts of the cluster.
    #[error("workers and the tasks of shards run only on the hosts of the cluster")]
    #[non_exhaustive]
    NotAHost {},
    /// Too many requests are in progress, or too many reads wait. Retry after a pause.
    #[error("too many requests are in progress. Nothing was applied: slow down and try again")]
    #[non_exhaustive]
    Overloaded {},
    /// The disks of the shard's hosts are nearly full. Retry when they have space again.
    #[error("the disks of shard {shard} are nearly full. Nothing was applied: delete data, or add space or hosts")]
    #[non_exhaustive]
    DiskFull {
        /// The entity's shard.
        shard: u32,
    },
    /// A restore has begun and is not complete, or the cluster [awaits one](crate::EntityOptions::await_restore). Retry when the
    /// restore has ended.
    #[error("a backup is being restored. Wait for that, or run the restore if it has failed or not begun")]
    #[non_exhaustive]
    Restoring {},
    /// The build in charge of the shard does not know the handler, or a field of the request. Nothing was applied. During a rollout,
    /// retry after the shard's switch.
    #[error(
        "the build in charge of the shard does not know this request, or one of its fields, so nothing was applied. During a rollout, \
         retry when raftctl groups shows the new build"
    )]
    #[non_exhaustive]
    UnknownToLeader {},
    /// The request cannot be encoded, or the shard mixes builds, and that of its leader does not know the request. Correct the request.
    #[error(
        "the request cannot be encoded or decoded; check its serde attributes, and that all hosts run a build that knows it"
    )]
    #[non_exhaustive]
    BadRequest {},
    /// The message has a field that is [read but never written](raft_actor::StateMachine#fields-that-are-never-written). Correct its
    /// serde attributes.
    #[error("the message was not sent: {reason}")]
    #[non_exhaustive]
    UnwrittenField {
        /// Names the field, and says what to do.
        reason: std::sync::Arc<str>,
    },
    /// The encoded request is too large. Split it.
    #[error("the request takes {bytes} bytes of at most {bytes_max}; split it")]
    #[non_exhaustive]
    TooLarge {
        /// The size of the request.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The handler of the call has panicked in a [supervised](crate::EntityOptions::supervised) program. Nothing was applied.
    /// Correct the handler.
    #[error("the handler of this call has panicked; see the log of the shard's leader. Nothing was applied")]
    #[non_exhaustive]
    Panicked {},
    /// The handler of the query has panicked, or its answer cannot be encoded. Correct the handler or its answer.
    #[error("the query has panicked, or its answer cannot be encoded; see the log of the shard's leader")]
    #[non_exhaustive]
    QueryFailed {},
    /// The result cannot be encoded or decoded, is too large, or was lost. Correct the handler or its result.
    #[error(
        "the result cannot be encoded or decoded, is too large, or was lost; check its serde attributes and its size, \
         and that all hosts run compatible builds. {}",
        advice(*maybe_applied)
    )]
    #[non_exhaustive]
    BadResponse {
        /// Whether the call may have been applied.
        maybe_applied: bool,
    },
    /// This host has stopped. Use another host.
    #[error("this host has stopped; use another one. {}", advice(*maybe_applied))]
    #[non_exhaustive]
    HostStopped {
        /// Whether the call may have been applied, or may still be.
        maybe_applied: bool,
    },
    /// The request of a remote client has failed.
    #[error(transparent)]
    Remote(#[from] RemoteError),
}

fn advice(maybe_applied: bool) -> &'static str {
    if maybe_applied {
        "The call may have been applied, or may still be: repeat it only under the same idempotency key"
    } else {
        "Nothing was applied"
    }
}

impl EntityError {
    /// Returns whether the same request may succeed later, for example after an election.
    pub fn is_temporary(&self) -> bool {
        RequestError::is_temporary(self)
    }

    /// Returns the HTTP status for this error, and a name for it that programs can rely on.
    pub fn http_status_and_name(&self) -> (u16, &'static str) {
        let (status, code) = match self {
            Self::TimedOut { .. } => (503, ErrorCode::Timeout),
            Self::CannotApply { .. } => (503, ErrorCode::CannotApply),
            Self::NoShards {} => (503, ErrorCode::NoLeader),
            Self::QueueFull { .. } => (503, ErrorCode::QueueFull),
            Self::TooManyJobs {} => (503, ErrorCode::TooManyJobs),
            Self::TooManyKeys {} => (503, ErrorCode::TooManyKeys),
            Self::NotFound {} => (404, ErrorCode::NotFound),
            Self::NeedsUpgrade {} | Self::KeysNeedUpgrade {} => (503, ErrorCode::UpgradePending),
            Self::Overloaded {} => (503, ErrorCode::Overloaded),
            Self::DiskFull { .. } => (503, ErrorCode::DiskFull),
            Self::Restoring {} => (503, ErrorCode::Restoring),
            Self::HostStopped { .. } => (503, ErrorCode::NodeStopped),
            Self::UnknownToLeader {} => (503, ErrorCode::UnknownToLeader),
            Self::Remote(_) => (503, ErrorCode::RemoteError),
            Self::BadRequest {} | Self::UnwrittenField { .. } | Self::BadCursor {} | Self::BadKey {} => {
                (400, ErrorCode::BadRequest)
            }
            Self::TooLarge { .. } => (413, ErrorCode::TooLarge),
            Self::KeyReused {} => (422, ErrorCode::KeyReused),
            Self::ResultErased {} => (410, ErrorCode::ResultErased),
            Self::Panicked {} => (500, ErrorCode::HandlerPanicked),
            Self::QueryFailed {} | Self::BadResponse { .. } | Self::NotAHost {} => (500, ErrorCode::BadResponse),
        };
        (status, code.name())
    }

    /// Returns whether the call may have been applied, or may still be. Always `false` for queries.
    pub fn maybe_applied(&self) -> bool {
        match self {
            Self::TimedOut { maybe_applied, .. }
            | Self::CannotApply { maybe_applied, .. }
            | Self::BadResponse { maybe_applied }
            | Self::HostStopped { maybe_applied } => *maybe_applied,
            Self::Remote(error) => error.maybe_applied(),
            Self::ResultErased {} => true,
            Self::NoShards {}
            | Self::QueueFull { .. }
            | Self::TooManyJobs {}
            | Self::KeyReused {}
            | Self::BadKey {}
            | Self::TooManyKeys {}
            | Self::KeysNeedUpgrade {}
            | Self::NotAHost {}
            | Self::Overloaded {}
            | Self::DiskFull { .. }
            | Self::Restoring {}
            | Self::UnknownToLeader {}
            | Self::BadRequest {}
            | Self::UnwrittenField { .. }
            | Self::TooLarge { .. }
            | Self::Panicked {}
            | Self::NotFound {}
            | Self::NeedsUpgrade {}
            | Self::BadCursor {}
            | Self::QueryFailed {} => false,
        }
    }
}

impl RequestError for EntityError {
    fn maybe_applied(&self) -> bool {
        Self::maybe_applied(self)
    }

    fn is_temporary(&self) -> bool {
        match self {
            Self::Remote(error) => error.is_temporary(),
            // Only another host can serve the request.
            Self::HostStopped { .. } => false,
            other => other.http_status_and_name().0 == 503,
        }
    }

    fn malformed(maybe_applied: bool) -> Self {
        if maybe_applied { Self::BadResponse { maybe_applied } } else { Self::BadRequest {} }
    }
}

#[doc(hidden)]
impl From<Refusal> for EntityError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Full(Obstacle::Jobs(_)) => Self::TooManyJobs {},
            Refusal::KeyReused => Self::KeyReused {},
            Refusal::NotFound => Self::NotFound {},
            Refusal::ResultErased => Self::ResultErased {},
            Refusal::TooManyKeys => Self::TooManyKeys {},
            Refusal::Full(Obstacle::Queue(shard)) => Self::QueueFull { shard },
            Refusal::Restoring | Refusal::NotYet => Self::Restoring {},
            Refusal::BadResult => Self::BadResponse { maybe_applied: true },
            Refusal::QueryFailed => Self::QueryFailed {},
            Refusal::Panicked => Self::Panicked {},
            Refusal::OtherBuild => Self::UnknownToLeader {},
            Refusal::Malformed | Refusal::NotEmpty | Refusal::Superseded | Refusal::TooManyHolds => Self::BadRequest {},
        }
    }
}

/// Why a request of an operator has failed. Each of them can be repeated.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// A shard has not answered.
    #[error("{}", without_advice_for_calls(.0))]
    Shard(#[from] EntityError),
    /// The directory of the shards cannot be read.
    #[error("the directory of the shards cannot be read: {0}")]
    DirectoryRead(#[from] ReadError),
    /// The directory of the shards cannot be changed.
    #[error("the directory of the shards cannot be changed: {0}")]
    DirectoryWrite(#[from] WriteError),
    /// The host was not added.
    #[error(transparent)]
    Membership(#[from] MembershipError),
    /// The host is the last one that is not being removed.
    #[error("host {0} is the last one that can hold shards; add another host first")]
    LastHost(NodeId),
    /// The deadline has passed. The shards go on moving.
    #[error(
        "the shards have not finished moving yet, and go on; raftctl groups shows what moves, and which shard has no leader"
    )]
    #[non_exhaustive]
    StillMoving {},
    /// The deadline has passed, and messages between entities are still on their way.
    #[error("messages between entities are still on their way")]
    #[non_exhaustive]
    StillDelivering {},
    /// A host of a [`LocalEntityCluster`](crate::LocalEntityCluster) cannot start.
    #[error(transparent)]
    Start(#[from] raft_actor::StartError),
    /// A later backup or restore has taken the place of this one.
    #[error(
        "a later backup or restore has begun, or this one has stood still for ten minutes; run only one at a time, and try again"
    )]
    #[non_exhaustive]
    Superseded {},
    /// A backup can be restored only into a cluster that has handled no call.
    #[error(
        "this cluster has data already. Nothing was changed. Found a new one with empty directories, and with raftctl init --for-restore"
    )]
    #[non_exhaustive]
    NotEmpty {
        /// Whether an earlier restore of the same backup was completed. Calls may have changed the entities since then.
        has_this_backup: bool,
    },
    /// The backup has another number of shards than the cluster.
    #[error("the backup has {backup} shards, and this cluster {cluster}; found a new cluster with {backup} shards")]
    #[non_exhaustive]
    OtherShardCount {
        /// The number in the backup.
        backup: u32,
        /// The number in the cluster.
        cluster: u32,
    },
    /// The hosts cannot read the entities in the backup.
    #[error(
        "the backup is of another program or of a later build; run the build that has written it on all hosts, with no limit on the version of commands"
    )]
    #[non_exhaustive]
    OtherBuild {},
    /// The bytes are no complete backup of entities.
    #[error("the backup cannot be used: {what} (at byte {offset})")]
    #[non_exhaustive]
    BadBackup {
        /// What is wrong.
        what: &'static str,
        /// Where the faulty record begins.
        offset: u64,
    },
    /// The program's types do not fit an entity that [`read_backup`](crate::read_backup) has met.
    #[error("this build cannot load the entity {entity_type} {key:?}: {why}")]
    #[non_exhaustive]
    Unloadable {
        /// The stored name of the entity's type.
        entity_type: String,
        /// The entity's key.
        key: String,
        /// What does not fit, and how to correct that.
        why: String,
    },
    /// The shards still follow the rules of version 0.1.2, which cannot list messages or set them aside.
    #[error(
        "this needs revision 2 of the library's rules. Upgrade and start all hosts, with no limit on the version of commands"
    )]
    #[non_exhaustive]
    OldRevision {},
    /// A shard sets messages aside by 256 filters already.
    #[error("a shard sets messages aside by 256 filters already; deliver some, or use a wider filter")]
    #[non_exhaustive]
    TooManyHolds {},
    /// A filter names a type or a command that this build does not have.
    #[error("{what}")]
    #[non_exhaustive]
    UnknownName {
        /// Which name is wrong.
        what: String,
    },
    /// The directory needs the host that was to be stopped, or cannot say.
    #[error(transparent)]
    CanStop(#[from] raft_actor::handle::CanStopError),
    /// Shards need the host that was to be stopped, or cannot say.
    #[error("do not stop node {host} now: {reason}")]
    #[non_exhaustive]
    HostIsNeeded {
        /// The host that was to be stopped.
        host: NodeId,
        /// Which shards need it, and why.
        reason: String,
    },
    /// Shards have no majority or have stopped, so they can neither move nor be rebuilt.
    #[error(
        "no leader answers for {}, so nothing can move there or be rebuilt. raftctl groups says why, and what to do",
        named("shard", shards)
    )]
    #[non_exhaustive]
    ShardsUnavailable {
        /// The numbers of the shards.
        shards: Vec<u32>,
    },
    /// A removal would leave fewer hosts than a shard should have members.
    #[error(
        "only {remaining} working hosts would remain, and each shard should have {replicas} members. Add a host first"
    )]
    #[non_exhaustive]
    TooFewHosts {
        /// The number of hosts that would remain.
        remaining: usize,
        /// See [`replicas`](crate::EntityOptions::replicas).
        replicas: usize,
    },
    /// A shard or its leader cannot go to a host.
    #[error("{reason}")]
    #[non_exhaustive]
    CannotPlace {
        /// What is in the way.
        reason: String,
    },
    /// A host that is needed has stopped answering.
    #[error("host {host} has not answered in time. Check that it runs, and repeat this, perhaps with a longer timeout")]
    #[non_exhaustive]
    HostIsSilent {
        /// The id of the host.
        host: NodeId,
    },
    /// A host that is needed does not know the request.
    #[error("host {host} runs a build that cannot do this; upgrade it first")]
    #[non_exhaustive]
    OlderBuild {
        /// The id of the host.
        host: NodeId,
    },
    /// This host has missed changes of the directory, and cannot reach a host that knows them.
    #[error("this host knows only an old plan of the shards, and would miss replicas. Send the request to host {host}")]
    #[non_exhaustive]
    OutdatedPlan {
        /// The host that knows a later plan.
        host: NodeId,
    },
    /// A salvage cannot read a replica.
    #[error("the replica of shard {shard} on host {host} cannot be used: {reason}")]
    #[non_exhaustive]
    UnusableReplica {
        /// The number of the shard.
        shard: u32,
        /// The host that has the replica.
        host: NodeId,
        /// What is wrong with it.
        reason: String,
        /// Whether its data is intact, and only needs the build that is in charge of it.
        needs_other_build: bool,
    },
    /// A file or a stream has failed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Returns a text such as `shard 3` or `shards 3, 4, 9`. It shortens a long list.
pub(crate) fn named<N: ToString>(noun: &str, numbers: impl IntoIterator<Item = N>) -> String {
    const LISTED_MAX: usize = 16;
    let numbers: Vec<String> = numbers.into_iter().map(|number| number.to_string()).collect();
    let (listed, rest) = numbers.split_at(numbers.len().min(LISTED_MAX));
    let rest = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    format!("{noun}{} {}{rest}", if listed.len() == 1 { "" } else { "s" }, listed.join(", "))
}

fn without_advice_for_calls(error: &EntityError) -> String {
    let cause = match error {
        EntityError::TimedOut { shard, .. } => {
            &format!("shard {shard} has not answered in time; check with raftctl groups that it has a leader")
        }
        EntityError::CannotApply { shard, .. } => {
            &format!("no leader can apply the log of shard {shard}; raftctl groups says why")
        }
        EntityError::DiskFull { shard } => &format!("the disks of shard {shard} are nearly full; add space or hosts"),
        EntityError::Overloaded {} => "too many requests are in progress",
        EntityError::BadResponse { .. } => "an answer cannot be decoded or was lost; check the builds of all hosts",
        EntityError::HostStopped { .. } => "this host has stopped; use another one",
        _ => return error.to_string(),
    };
    format!("{cause}. The request can be repeated")
}

#[doc(hidden)]
impl From<Refusal> for AdminError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotEmpty => Self::NotEmpty { has_this_backup: false },
            Refusal::Superseded => Self::Superseded {},
            Refusal::OtherBuild => Self::OtherBuild {},
            Refusal::TooManyHolds => Self::TooManyHolds {},
            Refusal::Full(_)
            | Refusal::NotYet
            | Refusal::BadResult
            | Refusal::KeyReused
            | Refusal::ResultErased
            | Refusal::TooManyKeys
            | Refusal::Restoring
            | Refusal::QueryFailed
            | Refusal::Panicked
            | Refusal::NotFound
            | Refusal::Malformed => Self::Shard(refusal.into()),
        }
    }
}

/// Why clients should use another host; see [`EntityAdmin::check_ready`](crate::EntityAdmin::check_ready).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
#[non_exhaustive]
pub struct NotReady {
    /// `not_member`, `cut_off`, `disk`, `disk_full`, `member_failed`, `rebuilding` or `shutting_down`.
    pub error: &'static str,
    /// What is wrong.
    pub detail: String,
}
