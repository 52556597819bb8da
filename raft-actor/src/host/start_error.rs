//! The reasons why a host cannot start.

use std::io;

use raft_actor_core::{LogIndex, LogPosition, NodeId};

use crate::log_storage::LogError;
use crate::remedy::Remedy;
use crate::state_machine::{MachineError, SnapshotError};

/// Why a host, or a group on it, cannot start. The message says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// An option is missing or invalid.
    #[error("{what}")]
    Settings {
        /// What is wrong, and how to correct it.
        what: String,
    },
    /// The node is not among the first members.
    #[error(
        "node {node} is not among the first members {peers:?}; let it join if the cluster runs already, or add it to the list on all nodes"
    )]
    NotAPeer {
        /// The node that cannot start.
        node: NodeId,
        /// The ids of the first members.
        peers: Vec<u64>,
    },
    /// The host was told to [found](crate::HostBuilder::found) a cluster, but its data shows that the cluster is founded.
    #[error(
        "node {node} was told to found a cluster, but its cluster is founded already. Start it without that order, which would \
         found a second cluster if its data were lost or not mounted"
    )]
    #[non_exhaustive]
    AlreadyFounded {
        /// The node that cannot start.
        node: NodeId,
    },
    /// The data directory or its log cannot be used.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The newest snapshot cannot be read, or the state machine cannot load it.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// A state machine that keeps its state on disk cannot be used.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The entries between the end of the snapshot and the beginning of the log are lost.
    #[error(
        "the log in {path} begins after {log_base}, but the snapshot covers only {}; put the snapshot back, or remove \
         node {node} from the cluster, let it join with an empty directory and add it again; if it is the only \
         voter, restore a backup (raftctl restore)",
        if snapshot.get() == 0 { "nothing".to_owned() } else { format!("everything through {snapshot}") }
    )]
    SnapshotMissing {
        /// Path of the data directory in which the entries are missing.
        path: std::path::PathBuf,
        /// The node that owns the directory.
        node: NodeId,
        /// The last entry that was removed from the log.
        log_base: LogIndex,
        /// The last entry that the snapshot covers. Zero if there is no snapshot.
        snapshot: LogIndex,
    },
    /// The log is gone, but the directory shows that the node has used it. Without the log, the node would have
    /// forgotten its votes and the entries that it has acknowledged.
    #[error(
        "the log in {path} is gone although node {node} has used it; put the log back, or remove the node from the \
         cluster, let it join with an empty directory and add it again"
    )]
    LogMissing {
        /// Path of the data directory whose log is gone.
        path: std::path::PathBuf,
        /// The node that owns the directory.
        node: NodeId,
    },
    /// The log is damaged, and no other voter can send the lost entries.
    #[error(
        "the log in {path} has lost something, and node {node} is the only voter: nobody can repair it; restore a \
         backup (raftctl restore), or keep what is left (raftctl recover)"
    )]
    NobodyToRepair {
        /// Path of the data directory with the damaged log.
        path: std::path::PathBuf,
        /// The node that owns the directory.
        node: NodeId,
    },
    /// The first members, or the lease reads, are not those of the node's first start. They cannot change before all
    /// first members have met.
    #[error(
        "node {node} was first started with other members than {peers:?} or with other lease reads, and its cluster has \
         not begun yet; start it as it was started first, or with an empty directory if that was wrong"
    )]
    OtherFounders {
        /// The node that cannot start.
        node: NodeId,
        /// The ids of the first members in the present list.
        peers: Vec<u64>,
    },
    /// The node has stopped for good on this directory; see [`StopReason::SecondFounding`](crate::StopReason).
    #[error("{path} is not served any more: {}", crate::callers::second_founding_message(*member))]
    SecondFounding {
        /// Path of the data directory.
        path: std::path::PathBuf,
        /// A member of the existing cluster.
        member: NodeId,
    },
    /// A state machine on disk has applied entries that the log does not contain, or lacks entries that were compacted.
    #[error(
        "the state machine has durably applied everything through {applied}, but the log begins after {log_base} and \
         ends at {log_last}; one of them was lost or replaced: restore it, or remove the node from the cluster, let it \
         join with both empty and add it again"
    )]
    MachineMismatch {
        /// The last entry that the state machine has applied.
        applied: LogIndex,
        /// The last entry that was removed from the log.
        log_base: LogIndex,
        /// The last entry of the log.
        log_last: LogIndex,
    },
    /// A state machine on disk has applied another entry than the log contains, so they have different histories.
    #[error(
        "the state machine has applied entry {applied}, but the log holds {in_log} there; one of them belongs to \
         another cluster or was restored from another time: give the node the right one, or remove it from the \
         cluster, let it join with both empty and add it again"
    )]
    MachineDiverges {
        /// The last entry that the state machine has applied.
        applied: LogPosition,
        /// The entry that the log contains at that index.
        in_log: LogPosition,
    },
    /// The node has given evidence for the recovery of another member.
    #[error(
        "{path} is this node's evidence for dropping a fatal entry, and the node must not run while it may be used. With \
         one group: once another member is recovered, let this node join with an empty directory. With several groups or \
         entities: run the same raftctl recover command here as on the other members. If the entry is dropped on no member, delete \
         this file and all its copies"
    )]
    #[non_exhaustive]
    EvidenceGiven {
        /// Path of the file with the evidence.
        path: std::path::PathBuf,
    },
    /// Another executable has used the data directory, and no [build is in charge](crate::HostBuilder::one_build_at_a_time) yet.
    #[error(
        "build {earlier} has run the commands in this data directory, and no build is in charge yet, so a changed rule would split the \
         state. Start build {earlier} again without allowing mixed builds, and replace it when raftctl status names a build in charge; see \
         docs/operate/DEPLOYING.md#if-no-build-is-in-charge. If this executable changes no rule without a version, you can instead start \
         it once with the option allow_mixed_builds, which is also the way to leave a build that has that call"
    )]
    #[non_exhaustive]
    SecondExecutable {
        /// The name of that executable.
        earlier: String,
    },
    /// The transport cannot listen.
    #[error("cannot listen on {address}: {source}")]
    Transport {
        /// The address on which the transport tried to listen.
        address: String,
        /// The error that the operating system reported when the transport tried to listen.
        #[source]
        source: io::Error,
    },
    /// The operating system cannot start another thread.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] io::Error),
    /// A thread of the host ended while the host was starting.
    #[error("a thread of the node ended while it started; the log of the process says why")]
    Crashed,
}

impl StartError {
    /// Returns what the text advises, if a program may have an option for that.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<Remedy> {
        match self {
            Self::Log(error) => error.remedy(),
            Self::AlreadyFounded { .. } => Some(Remedy::DoNotFound),
            Self::SecondExecutable { .. } => Some(Remedy::AllowMixedBuilds),
            Self::Snapshot(SnapshotError::Damaged { .. })
            | Self::NotAPeer { .. }
            | Self::SnapshotMissing { .. }
            | Self::LogMissing { .. }
            | Self::SecondFounding { .. }
            | Self::MachineMismatch { .. }
            | Self::MachineDiverges { .. }
            | Self::EvidenceGiven { .. } => Some(Remedy::Join),
            _ => None,
        }
    }
}
