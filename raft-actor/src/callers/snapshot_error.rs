//! The errors of requested snapshots.

use std::sync::Arc;

use super::StopReason;
use crate::machine_errors::snapshot::SnapshotError;

/// The reason why [`snapshot`](crate::RaftAdmin::snapshot) failed. The log stays as it is, so nothing is lost. It is safe to ask
/// again.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum TakeSnapshotError {
    /// The snapshot could not be written. The disk is full or failing, or the saved state cannot be deserialized. The node keeps
    /// serving.
    #[error("the snapshot could not be taken: {0}")]
    Failed(Arc<SnapshotError>),
    /// The deadline passed. The node may still finish the snapshot, so look at `snapshot_index` in the status.
    #[error("no snapshot before the deadline; it may still become one: look at snapshot_index in the status")]
    #[non_exhaustive]
    TimedOut {},
    /// The node has stopped. Use another node.
    #[error("this node stopped: {}", reason.for_callers())]
    #[non_exhaustive]
    NodeStopped {
        /// The reason why it stopped.
        reason: StopReason,
    },
}
