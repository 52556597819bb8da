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
    /// # Errors
    /// If a host has not confirmed it within `timeout`.
    pub fn purge(&self, timeout: Duration) -> impl Future<Output = Result<Purged, PurgeError>> + Send + use<> {
        let (caller, outcome) = oneshot::channel();
        self.node.host.purge(timeout, caller);
        async move { outcome.await.unwrap_or(Err(PurgeError::HostStopped {})) }
    }
}
