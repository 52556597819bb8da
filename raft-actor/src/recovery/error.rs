//! Why a data directory cannot be read or recovered.

use std::path::PathBuf;

use raft_actor_core::{GroupId, LogIndex, NodeId};

use crate::log_storage::LogError;
use crate::state_machine::SnapshotError;

/// Why a data directory cannot be inspected or recovered. The message says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// There is no data directory of a node at this path.
    #[error(
        "{path} is no data directory of a node: it is missing, or holds neither an identity nor a log; check the path"
    )]
    NoData {
        /// The path that was given as the data directory.
        path: PathBuf,
    },
    /// The node's identity file or its log cannot be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The snapshots cannot be read or written.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The node never got any data, so there is nothing that it could serve.
    #[error(
        "node {node} has no data of its cluster: it was never added, or never heard a leader; recover another node that \
         is left"
    )]
    Empty {
        /// The id of the node that has no data.
        node: NodeId,
    },
    /// The damage has taken the first entry of every group, and there is no snapshot.
    #[error(
        "the log of node {node} is damaged at its very beginning, and there is no snapshot, so nothing can be kept; \
         recover another node that is left, or restore a backup"
    )]
    NothingLeft {
        /// The id of the node whose data is lost.
        node: NodeId,
    },
    /// The snapshot on which the log relies is lost.
    #[error(
        "the log of group {group} begins after entry {log_base}, and there is no readable snapshot of what came before; \
         recover another node that is left, or restore a backup"
    )]
    StateLost {
        /// The group whose snapshot is lost.
        group: GroupId,
        /// The last entry that was purged from the log.
        log_base: LogIndex,
    },
}
