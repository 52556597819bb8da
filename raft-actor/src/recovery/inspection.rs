//! The report on the contents of a data directory, for people and programs to read.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use raft_actor_core::{GroupId, LogIndex, NodeId, Term};
use serde::{Serialize, Serializer};

use crate::transport::{ClusterIncarnationId, DirectoryId};

/// What the data directory of a node holds; see [`inspect`](crate::internal::recovery::inspect).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Inspection {
    /// Path of the inspected data directory.
    pub path: PathBuf,
    /// Whether a process uses the directory. Only the identity is shown then, because everything else changes while it
    /// is read.
    pub in_use: bool,
    /// The node and cluster that the directory belongs to. `None` if the identity file is missing or damaged.
    pub identity: Option<InspectedIdentity>,
    /// The groups in the log.
    pub groups: Vec<InspectedGroup>,
    /// The files of the log, oldest first.
    pub segments: Vec<InspectedSegment>,
    /// Everything that cannot be read although it was durable. At most a thousand damaged places of the log are listed.
    pub damage: Vec<InspectedDamage>,
    /// Whether the log ends in the middle of its work. A crash under load leaves it so, and nothing that was
    /// acknowledged is missing then. But the loss of its last sectors looks the same.
    pub ends_abruptly: bool,
}

/// The node and cluster that a data directory belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InspectedIdentity {
    /// The id of the node.
    pub node_id: NodeId,
    /// The name of the node's cluster.
    pub cluster: String,
    /// Distinguishes clusters with the same name. Zero if the node has not heard a leader yet.
    #[serde(serialize_with = "incarnation")]
    pub incarnation: ClusterIncarnationId,
    /// The random id of the data directory.
    #[serde(serialize_with = "directory")]
    pub directory_id: DirectoryId,
}

/// A group in the log of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InspectedGroup {
    /// The id of the group. The only group of a host has the id 1.
    pub group: GroupId,
    /// Whether the group was destroyed on this host.
    pub is_destroyed: bool,
    /// The last term that the node was in.
    pub term: Term,
    /// The candidate that the node voted for in its last term.
    pub vote: Option<NodeId>,
    /// The voters of the latest configuration that can be read.
    pub voters: BTreeSet<NodeId>,
    /// The voters before the membership change that was in progress. Empty if there was none.
    pub voters_outgoing: BTreeSet<NodeId>,
    /// The learners of the latest configuration.
    pub learners: BTreeSet<NodeId>,
    /// The index of the first entry in the log.
    pub first_log_index: LogIndex,
    /// The index of the last entry that the node has without a gap, from the newest snapshot on. A recovery
    /// keeps the log up to this entry.
    pub last_log_index: LogIndex,
    /// The term of the entry at `last_log_index`.
    pub last_log_term: Term,
    /// The snapshots, newest first. Only the newest is needed.
    pub snapshots: Vec<InspectedSnapshot>,
    /// The entries that the node had and that cannot be read, or are not known to follow those before them, in ranges
    /// from the first to the last index.
    pub lost: Vec<(LogIndex, LogIndex)>,
    /// Whether records are lost of which nothing is known. They may have held further entries, or entries that had
    /// replaced the last readable ones, and other members than those that are listed here.
    pub may_have_lost_more: bool,
    /// Whether the node waits for its peers to repair the log after an earlier damage.
    pub awaits_repair: bool,
    /// The entry that the member was applying when it last failed, aborted, hung or was killed, if it has noted that.
    pub unfinished_entry: Option<LogIndex>,
}

/// A snapshot in a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InspectedSnapshot {
    /// Path of the snapshot file.
    pub file: PathBuf,
    /// Size of the file in bytes.
    pub bytes: u64,
    /// The index of the last entry that the snapshot covers.
    pub last_index: LogIndex,
    /// The term of the last entry that the snapshot covers.
    pub last_term: Term,
    /// Whether the whole snapshot can be read.
    pub is_intact: bool,
}

/// A file of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InspectedSegment {
    /// Path of the log file.
    pub file: PathBuf,
    /// Size of the file in bytes.
    pub bytes: u64,
    /// Offset after the last record. The rest of the file was prepared for later records, or has no meaning any more.
    pub used_bytes: u64,
    /// The lowest and the highest index of the entries of each group in this file.
    pub entries: BTreeMap<GroupId, (LogIndex, LogIndex)>,
}

/// A damaged part of a file: it cannot be read although it was durable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InspectedDamage {
    /// Path of the damaged file.
    pub file: PathBuf,
    /// Position of the damage, in bytes from the start of the file.
    pub byte: u64,
    /// A description of the damage.
    pub what: String,
}

/// Writes the number in hexadecimal, because many readers of JSON cannot represent large numbers.
fn incarnation<S: Serializer>(incarnation: &ClusterIncarnationId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{:016x}", incarnation.0))
}

fn directory<S: Serializer>(directory: &DirectoryId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(directory)
}
