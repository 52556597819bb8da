//! The messages that ask a node to take a snapshot, and for its file.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::LogIndex;
use tokio::sync::oneshot;

use crate::callers::TakeSnapshotError;
use crate::state_machine::StreamedSnapshot;
use crate::state_machine::snapshots::{SnapshotError, SnapshotFile};

/// Asks the node to take a snapshot of everything that has been applied, and to answer with the last index that it
/// covers.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct RequestSnapshot {
    pub(crate) timeout: Duration,
    pub(crate) answer: oneshot::Sender<Result<LogIndex, TakeSnapshotError>>,
}

/// Asks the node to read its newest snapshot to the end, and to answer with the file. If the snapshot cannot be read,
/// the node takes another one in its place, and answers with the error.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct RequestSnapshotFile {
    /// Whether to write a new snapshot into memory instead, because the disk has no space for one.
    pub(crate) in_memory: bool,
    pub(crate) answer: oneshot::Sender<Result<SnapshotFile, Arc<SnapshotError>>>,
}

/// Asks the node for the present state as a stream. `guard` is dropped when the state is no longer needed for it.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct RequestSnapshotStream {
    pub(crate) guard: Box<dyn Send>,
    pub(crate) answer: oneshot::Sender<Result<StreamedSnapshot, SnapshotError>>,
}
