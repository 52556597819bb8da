//! The reasons why a node has stopped.

use std::sync::Arc;

use raft_actor_core::{LogIndex, NodeId};

use crate::log_storage::LogError;
use crate::machine_errors::on_disk::MachineError;
use crate::machine_errors::snapshot::SnapshotError;
use crate::remedy::Remedy;

/// The way out if the state machine fails at an entry.
const FATAL_ENTRY_ADVICE: &str = "If every member stops there, the entry can be dropped: raftctl recover --fatal-entry";

/// The reason why a node, or one of its groups, has stopped. It is cheap to clone, because every waiting caller gets a
/// copy.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum StopReason {
    /// [`shutdown`](crate::RaftHandle::shutdown) was called.
    #[error("it was shut down")]
    ShutDown,
    /// The last handle was dropped, so the node could no longer be used.
    #[error("its last handle was dropped; keep a RaftHandle for as long as the node is to run")]
    Dropped,
    /// The state machine panicked. The command stays in the log, so the state machine would panic again after a
    /// restart.
    #[error(
        "the state machine panicked while applying entry {index}: {message}. The entry stays in the log, so a restart \
         panics again: the node needs a build whose `apply` takes this command. {FATAL_ENTRY_ADVICE}"
    )]
    ApplyPanicked {
        /// The index of the entry that was being applied.
        index: LogIndex,
        /// The message of the panic.
        message: Arc<str>,
    },
    /// The log failed, because the disk is full or broken, or because the log is damaged.
    #[error("its log failed: {0}")]
    Log(Arc<LogError>),
    /// The node needs a snapshot to continue, but could not store it, or the state machine could not load it.
    #[error("it cannot install a snapshot: {0}")]
    Snapshot(Arc<SnapshotError>),
    /// The state machine keeps its state on a disk of its own, and that disk failed. Commands that it had not committed
    /// there are applied again at the next start.
    #[error(
        "its state machine failed: {0}{advice}",
        advice = if is_at_entry(.0) { format!(". {FATAL_ENTRY_ADVICE}") } else { String::new() }
    )]
    Machine(Arc<MachineError>),
    /// The node found that its own state is inconsistent, and stopped before it could do harm.
    #[error("it found its own state broken: {violation}. Keep a copy of its directory and report this as a bug")]
    Broken {
        /// A description of what was found, with the values.
        violation: Arc<str>,
    },
    /// The node has begun a cluster of its own, on an empty directory or on an older copy of its directory, although it
    /// is a member of an existing one. It does not start on this directory again.
    #[error("{}", second_founding_message(*member))]
    SecondFounding {
        /// A member of the existing cluster.
        member: NodeId,
    },
    /// A part of the node ended without a reason: it panicked, or its thread was ended.
    #[error("its {part} ended unexpectedly; the log of the process says why. Restart the node")]
    Lost {
        /// The name of the part of the node that ended, such as `state machine`.
        part: &'static str,
    },
}

impl StopReason {
    /// Returns the text for callers and health checks. It has no words of a panic, a decoder or a database, which may quote stored data.
    pub(crate) fn for_callers(&self) -> String {
        let what = match self {
            Self::ShutDown | Self::Dropped | Self::SecondFounding { .. } | Self::Lost { .. } => {
                return self.to_string();
            }
            Self::ApplyPanicked { .. } => "its state machine panicked",
            Self::Log(_) => "its log storage failed",
            Self::Snapshot(_) => "it cannot install a snapshot",
            Self::Machine(_) => "its state machine failed",
            Self::Broken { .. } => "it found its own state broken",
        };
        format!("{what}. The log of the process says why, and what to do. Use another node")
    }

    /// Returns what the text advises, if a program may have an option for that.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<Remedy> {
        match self {
            Self::ApplyPanicked { .. } => Some(Remedy::DropFatalEntry),
            Self::Machine(error) => is_at_entry(error).then_some(Remedy::DropFatalEntry),
            Self::Log(error) => error.remedy(),
            Self::Snapshot(error) => matches!(**error, SnapshotError::Damaged { .. }).then_some(Remedy::Join),
            Self::SecondFounding { .. } => Some(Remedy::Join),
            Self::ShutDown | Self::Dropped | Self::Broken { .. } | Self::Lost { .. } => None,
        }
    }
}

/// Returns whether an entry may have caused this failure of the state machine.
fn is_at_entry(error: &MachineError) -> bool {
    matches!(error, MachineError::Apply { .. } | MachineError::Failed { action: "commit", .. })
}

/// Returns the explanation for a node that has founded a second cluster. `member` belongs to the existing one.
pub(crate) fn second_founding_message(member: NodeId) -> String {
    format!(
        "it has founded a new cluster on an empty directory or on an older copy, but it is a member of an existing one, as \
         node {member} is. The existing cluster has nothing that was written here. If the right volume is only missing, \
         bring it back. Otherwise let this node join with an empty directory and the address of node {member}, and \
         add it again (raftctl add). If the new cluster is the right one, stop the members of the old one, and run raftctl \
         recover on this directory"
    )
}
