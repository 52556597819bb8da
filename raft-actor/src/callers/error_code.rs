//! The codes by which HTTP responses tell programs what has failed.

use serde::{Serialize, Serializer};

/// Defines the enum and both conversions from one list, so that they cannot differ.
macro_rules! error_codes {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// The field `error` of an HTTP response. Nodes write these codes, and `raftctl` acts on them.
        ///
        /// A code is serialized as its [name](Self::name), which never changes. An application or another release may send other
        /// names, so a client reads the field as text:
        ///
        /// ```
        /// use raft_actor::internal::ErrorCode;
        ///
        /// assert_eq!(ErrorCode::from_name("no_leader"), Some(ErrorCode::NoLeader));
        /// assert_eq!(ErrorCode::from_name("sold_out"), None);
        /// ```
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $($(#[$doc])* $variant,)*
        }

        impl ErrorCode {
            /// Returns the text that stands for this code in JSON.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the code with this name, or `None` if this release does not know it.
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

error_codes! {
    /// A later backup or restore has begun.
    BackupSuperseded = "backup_superseded",
    /// The order to stop, pause or isolate a node is malformed.
    BadAct = "bad_act",
    /// The body of a restore is damaged, incomplete, or not a backup of entities.
    BadBackup = "bad_backup",
    /// The connection broke while the body was being read.
    BadBody = "bad_body",
    /// The JSON of the body is malformed.
    BadJson = "bad_json",
    /// The log level is malformed.
    BadLogLevel = "bad_log_level",
    /// The requested members are not possible.
    BadMembership = "bad_membership",
    /// A parameter of the request is malformed.
    BadParameter = "bad_parameter",
    /// The route does not support a header of the request.
    BadPrecondition = "bad_precondition",
    /// The command, query or key is not valid.
    BadRequest = "bad_request",
    /// The result cannot be used. A write may have been applied.
    BadResponse = "bad_response",
    /// The body did not arrive in time.
    BodyTooSlow = "body_too_slow",
    /// The member that is needed cannot apply the log, or cannot lead for another reason.
    CannotApply = "cannot_apply",
    /// The cluster cannot be founded, usually because it exists.
    CannotFound = "cannot_found",
    /// A host cannot take a shard or its leadership.
    CannotPlace = "cannot_place",
    /// The cluster already has data, or does not match the backup.
    CannotRestore = "cannot_restore",
    /// A replica or the plan of the shards cannot be used for a salvage.
    CannotSalvage = "cannot_salvage",
    /// The shards take no filter for messages, or no further one.
    CannotSetAside = "cannot_set_aside",
    /// The client's certificate is not in the node's list.
    CertificateUnknown = "certificate_unknown",
    /// Another membership change is in progress.
    ChangeInProgress = "change_in_progress",
    /// The node takes no orders to stop, pause or isolate itself.
    ChaosNotAllowed = "chaos_not_allowed",
    /// The host does not reach the other hosts.
    CutOff = "cut_off",
    /// The node's disk does not confirm writes.
    Disk = "disk",
    /// This node, or too many voters, lack space.
    DiskFull = "disk_full",
    /// The node has lost a file that its next start needs.
    FileLost = "file_lost",
    /// The header `Origin` or `Host` is not allowed.
    ForeignPage = "foreign_page",
    /// The host has several groups, and the request names none.
    GroupMissing = "group_missing",
    /// The handler has panicked, and nothing was applied.
    HandlerPanicked = "handler_panicked",
    /// The idempotency key was used for another request.
    KeyReused = "key_reused",
    /// The node's log was damaged, and is being repaired.
    LogDamaged = "log_damaged",
    /// The remaining healthy voters would not be a majority.
    MajorityAtRisk = "majority_at_risk",
    /// A member on this host has failed.
    MemberFailed = "member_failed",
    /// The repair begins only if it is forced.
    NeedsForce = "needs_force",
    /// The state machine gives no digest, so states cannot be compared.
    NoDigest = "no_digest",
    /// No leader was found in time.
    NoLeader = "no_leader",
    /// The host does not run this group.
    NoSuchGroup = "no_such_group",
    /// The node serves nothing at this path.
    NoSuchRoute = "no_such_route",
    /// The node's vote belongs to another disk.
    NoVote = "no_vote",
    /// No other voter can lead.
    NobodyElse = "nobody_else",
    /// The node has stopped, or cannot apply the log.
    NodeStopped = "node_stopped",
    /// No timer fails that could be dropped.
    NotDropped = "not_dropped",
    /// The request makes no sense for a cluster of entities.
    NotForShards = "not_for_shards",
    /// The entity does not exist.
    NotFound = "not_found",
    /// Only the leader may do this, or its term is over.
    NotLeading = "not_leading",
    /// The node is not a member.
    NotMember = "not_member",
    /// Deleted data may be left.
    NotPurged = "not_purged",
    /// The repair has not ended.
    NotRepaired = "not_repaired",
    /// The target of a transfer has no vote.
    NotVoter = "not_voter",
    /// The members are no longer those that the request expects.
    Outdated = "outdated",
    /// The node has too many requests.
    Overloaded = "overloaded",
    /// The state machine has panicked on the query.
    QueryPanicked = "query_panicked",
    /// Too many messages wait for a shard.
    QueueFull = "queue_full",
    /// The host has just started, or does not hold its share of the shards yet.
    Rebuilding = "rebuilding",
    /// A request through a remote client has failed.
    RemoteError = "remote_error",
    /// The node was removed from its cluster.
    Removed = "removed",
    /// The repair has not begun.
    RepairRefused = "repair_refused",
    /// A backup of entities is being restored.
    Restoring = "restoring",
    /// The request was handled before, but its result is no longer kept.
    ResultErased = "result_erased",
    /// The role of the client is too low.
    RoleMissing = "role_missing",
    /// The cluster has forgotten the client's session.
    SessionExpired = "session_expired",
    /// Some shards have no majority.
    ShardsUnavailable = "shards_unavailable",
    /// The node is stopping.
    ShuttingDown = "shutting_down",
    /// The snapshot could not be written.
    SnapshotFailed = "snapshot_failed",
    /// Another change or election has taken precedence.
    Superseded = "superseded",
    /// The request did not finish in time, or the leader changed.
    Timeout = "timeout",
    /// The node asks for a token, and the request has none.
    TokenMissing = "token_missing",
    /// The token is not in the node's list.
    TokenUnknown = "token_unknown",
    /// The removal would leave too few hosts.
    TooFewHosts = "too_few_hosts",
    /// The body or the command exceeds its limit.
    TooLarge = "too_large",
    /// A shard is full of jobs.
    TooManyJobs = "too_many_jobs",
    /// A shard or a group is full of idempotency keys.
    TooManyKeys = "too_many_keys",
    /// The build of this node is not in charge, and a rollout must not go on yet.
    Standby = "standby",
    /// Another transfer of the leadership is in progress.
    TransferInProgress = "transfer_in_progress",
    /// The leader's build does not know this command.
    UnknownToLeader = "unknown_to_leader",
    /// The request was served, but this node cannot read the answer. A command was applied.
    UnreadableAnswer = "unreadable_answer",
    /// The request needs a version that not all members use yet.
    UpgradePending = "upgrade_pending",
    /// The node belongs to another cluster than its peers.
    WrongCluster = "wrong_cluster",
    /// The path does not take this method.
    WrongMethod = "wrong_method",
}

impl Serialize for ErrorCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
