//! Erases deleted data from the files of all hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use raft_actor_core::{LogIndex, LogPosition, NodeId, Term};
use tokio::sync::oneshot;

use super::RaftAdmin;
use crate::state_machine::snapshots::SnapshotStore;

/// What a successful [purge](RaftAdmin::purge) has covered.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Purged {
    /// The hosts whose files hold no deleted data any more.
    pub hosts: BTreeSet<NodeId>,
    /// The number of groups on these hosts.
    pub groups: usize,
}

/// Why deleted data may be left on any host. It is safe to purge again.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum PurgeError {
    /// Some hosts do not answer, cannot erase their data, or have not finished in time. Remove the causes, and purge again.
    #[error("deleted data may be left on any node. Correct the following, and purge again. {}", list(problems))]
    #[non_exhaustive]
    Incomplete {
        /// These hosts, each with a reason for the operator.
        problems: BTreeMap<NodeId, String>,
    },
    /// This host has stopped.
    #[error("this node has stopped, so deleted data may be left on any node; purge again when all nodes run")]
    #[non_exhaustive]
    HostStopped {},
}

fn list(problems: &BTreeMap<NodeId, String>) -> String {
    Vec::from_iter(problems.iter().map(|(host, problem)| format!("Node {host}: {problem}"))).join(". ")
}

pub(crate) type PurgeCaller = oneshot::Sender<Result<Purged, PurgeError>>;

/// What a host asks of one of its members during a purge. A member that cannot do it drops the sender.
pub(crate) enum MemberPurgeRequest {
    Describe(oneshot::Sender<MemberForPurge>),
    /// Propose a purge entry with this index, and answer with its position.
    Propose(LogIndex, oneshot::Sender<LogPosition>),
    /// Replace the log through this entry by a snapshot.
    Compact(LogIndex),
    /// See [`OnDisk::erase_deleted`](crate::OnDisk::erase_deleted).
    EraseMachine(oneshot::Sender<io::Result<()>>),
}

pub(crate) struct MemberForPurge {
    pub(crate) term: Term,
    pub(crate) commit: LogIndex,
    pub(crate) applied: LogIndex,
    /// The last entry that has left the log.
    pub(crate) base: LogIndex,
    /// Whether the operator keeps the log readable for older builds.
    pub(crate) is_held_back: bool,
    pub(crate) snapshots: SnapshotStore,
}

impl RaftAdmin {
    /// [Erases](crate::manual::operate::security#erasing-deleted-data) what was deleted before this call from the files of all
    /// hosts, in **all groups** of the cluster. That takes two seconds, plus the time for a snapshot of each group.
    ///
    /// A deleted value otherwise stays in the log, in snapshots, in the state of the last stop, in free pages, and in the history that the
    /// state keeps. A purge also covers learners, and shards that move meanwhile. A follower that lags may need the leader's snapshot.
    ///
    /// | a purge also erases | with this effect |
    /// |---|---|
    /// | the responses that sessions and idempotency keys keep | A retry of an earlier request is never applied again. It gets `result_erased` if it has a key. Otherwise it gets `session_expired`, or with entities `bad_response` |
    /// | the history of `raft-kv`, the changes of entities, deleted entities, and the events of an actor's feeds, unless they are `#[unmanaged]` or a `replicated_actor!` does not list them | A consumer that is away, or more than two seconds behind, gets `Compacted` |
    /// | the copies for a backup of entities | A backup that is running fails |
    /// | SQLite's free pages and log, deleted words in its full-text indexes, and the samples in `sqlite_stat4` | Writes and linearizable reads wait while each member rebuilds those indexes and copies its database. That needs [free space](crate::manual::reference::sqlite#disk-space) |
    ///
    /// # What a purge leaves
    /// - **Live data**, even of a deleted entity: pending jobs, also in outboxes, and messages between entities that are set aside (dead
    ///   letters) or not acknowledged.
    /// - **A command that a client sends again** more than two seconds after the purge has begun. It is not applied twice, but the log
    ///   stores it again.
    /// - **History in your own state.** To have it erased, keep it in a feed of a `#[replicated]` actor, list that feed under `feeds` in
    ///   `replicated_actor!`, or implement `StateMachine::erase_history`.
    /// - **In SQLite**, the scripts of migrations stay, an R-tree may keep old coordinates, and a full-text index without its own content
    ///   is only merged.
    /// - **The data that recognizes a retry:** the names of clients, idempotency keys, and hashes of their messages and entities.
    /// - **Other places:** backups, a node's output, the database of a destroyed group, and blocks that the file system has freed.
    /// - **Hosts that the purge cannot find**, such as a removed node. It reaches the hosts that share a group with this one, the hosts that
    ///   share a group with those, and so on.
    ///
    /// # Errors
    /// The error names the node and the reason. Data may then be left on any node, and it is safe to purge again. A purge fails if:
    ///
    /// - a host has not confirmed it within `timeout`;
    /// - a node does not answer for ten seconds, has an older build, or runs with `--commands-version`;
    /// - a data directory has a copy from a recovery or a repair;
    /// - a group does not run or has no leader, or a disk is nearly full;
    /// - your own state machine on disk lacks `OnDisk::erase_deleted`, or your own log lacks `LogStorage::erase_removed`.
    pub fn purge(&self, timeout: Duration) -> impl Future<Output = Result<Purged, PurgeError>> + Send + use<> {
        let (caller, outcome) = oneshot::channel();
        self.node.host.purge(timeout, caller);
        async move { outcome.await.unwrap_or(Err(PurgeError::HostStopped {})) }
    }
}
