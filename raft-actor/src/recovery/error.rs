//! Why a data directory cannot be read or recovered.

use std::collections::BTreeSet;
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
        /// The last entry that was removed from the log.
        log_base: LogIndex,
    },
    /// It is not certain that a fatal entry can be dropped without a loss.
    #[error(transparent)]
    Cut(#[from] CutRefusal),
    /// The data directory has no log of this group.
    #[error("{path} has no group {group}; {}", list_groups(groups))]
    #[non_exhaustive]
    NoGroup {
        /// Path of the data directory.
        path: PathBuf,
        /// The group that was asked for.
        group: GroupId,
        /// The groups that the directory has.
        groups: BTreeSet<GroupId>,
    },
    /// A [`StoredLog`](super::StoredLog) has skipped damaged entries.
    #[error("the entries {first} to {last} are damaged; read them from the log of another member")]
    #[non_exhaustive]
    EntriesUnreadable {
        /// The first entry that cannot be read.
        first: LogIndex,
        /// The last entry that cannot be read.
        last: LogIndex,
    },
    /// The running node has removed entries before a [`StoredLog`](super::StoredLog) got to them.
    #[error("the node has replaced the entries {first} to {last} by a snapshot while its log was read")]
    #[non_exhaustive]
    EntriesCompacted {
        /// The first entry that was skipped.
        first: LogIndex,
        /// The last entry that was skipped.
        last: LogIndex,
    },
    /// A [`StoredLog`](super::StoredLog) has ended, but a part of the log was too damaged to tell what it held.
    #[error(
        "a part of the log is damaged, so entries may be missing or outdated; read the log of another member. raftctl \
         inspect shows the damage"
    )]
    #[non_exhaustive]
    LogHasHoles {},
}

fn list_groups(groups: &BTreeSet<GroupId>) -> String {
    if groups.is_empty() {
        return "this node is a member of no group yet".to_owned();
    }
    format!("choose one of its groups: {}", Vec::from_iter(groups.iter().map(ToString::to_string)).join(", "))
}

/// The advice for a fatal entry that cannot be dropped.
const OTHER_WAYS: &str = "Start all members with a build that can apply the entry, or restore a backup";

/// Why a log is not cut at a fatal entry. Nothing was changed. The message says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CutRefusal {
    /// The evidence of other members is needed; see `raftctl recover --fatal-entry`.
    #[error(
        "entry {index} can be dropped only if no member has applied it, and the evidence of these nodes is missing: {}",
        nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    #[non_exhaustive]
    EvidenceMissing {
        /// The entry that the evidence has to be about.
        index: LogIndex,
        /// The members without evidence.
        nodes: BTreeSet<NodeId>,
    },
    /// The node has no record of a failure of its state machine.
    #[error(
        "node {node} has no record that it has stopped at an entry. Recover a member that has, or start the members \
         again until this one stops there. A process that is aborted or hangs in an entry leaves no record, so that \
         entry can be dropped only without a proof"
    )]
    #[non_exhaustive]
    NotStopped {
        /// The node that was to be recovered.
        node: NodeId,
    },
    /// A member has applied the entry, now or with an earlier build.
    #[error(
        "node {node} has applied entry {index}, so later writes may have been acknowledged. Start all members with the \
         build that has applied it. If node {node} has stopped at a later entry, recover that node instead"
    )]
    #[non_exhaustive]
    Applied {
        /// The member that has applied the entry.
        node: NodeId,
        /// The index of the entry.
        index: LogIndex,
    },
    /// A member has had the entry in a run that has left no record of how far it got.
    #[error(
        "node {node} may have applied entry {index}, so later writes may have been acknowledged: it has had the entry in \
         a run that has left no record of a stop in front of it. {OTHER_WAYS}"
    )]
    #[non_exhaustive]
    MayHaveApplied {
        /// The member that may have applied the entry.
        node: NodeId,
        /// The index of the entry.
        index: LogIndex,
    },
    /// The evidence of a member comes from another data directory than the one with which it was a member.
    #[error(
        "the evidence of node {node} is not from the data directory with which it was a member, and only that directory \
         shows what it has acknowledged. Write the evidence there"
    )]
    #[non_exhaustive]
    OtherDirectory {
        /// The member whose directory is not shown.
        node: NodeId,
    },
    /// A file has the evidence of another cluster.
    #[error(
        "the evidence of node {node} is from another cluster, or from before a recovery or a restore; write it again"
    )]
    #[non_exhaustive]
    OtherCluster {
        /// The node that has written the evidence.
        node: NodeId,
    },
    /// A file has evidence about an entry that the recovered node has applied.
    #[error(
        "the evidence of node {node} is about entry {index}, which the cluster has passed or which is another one; write it again"
    )]
    #[non_exhaustive]
    Outdated {
        /// The node that has written the evidence.
        node: NodeId,
        /// The entry that the evidence is about.
        index: LogIndex,
    },
    /// A file has no evidence.
    #[error("{path} is missing, is damaged, or is no file with evidence; copy it again")]
    #[non_exhaustive]
    Unreadable {
        /// Path of the file.
        path: PathBuf,
    },
    /// The log of a member has lost something, so it does not show what the member has had.
    #[error(
        "the log or the snapshot of node {node} is damaged, so it does not show what this node has acknowledged. \
         {OTHER_WAYS}"
    )]
    #[non_exhaustive]
    Damaged {
        /// The member with the damaged data.
        node: NodeId,
    },
    /// The log does not reach back far enough to show all members that may have answered the entry.
    #[error(
        "the log of node {node} does not show whether a voter was removed just before the entry; recover another member"
    )]
    #[non_exhaustive]
    MembersUnknown {
        /// The node that was to be recovered.
        node: NodeId,
    },
    /// The host has several groups. A recovery acts on all of them, and the others would lose writes.
    #[error(
        "a host has several groups, and a recovery would lose writes of those that still work. Such a host can drop an \
         entry only without a proof. {OTHER_WAYS} otherwise"
    )]
    SeveralGroups,
    /// The log has no command that could be dropped at this index.
    #[error(
        "the log of node {node} has no command at entry {index}; check the index, or recover a member that has the entry"
    )]
    #[non_exhaustive]
    NoCommand {
        /// The node that was to be recovered.
        node: NodeId,
        /// The index that the operator has named.
        index: LogIndex,
    },
    /// The host has no member of the entry's group.
    #[error(
        "node {node} has no member of group {group}, so it has nothing to drop; delete its own evidence file, and start it"
    )]
    #[non_exhaustive]
    NotMember {
        /// The node on which the entry was to be dropped.
        node: NodeId,
        /// The group of the entry.
        group: GroupId,
    },
    /// Another member may have acknowledged entries before the fatal one that this node lacks.
    #[error("the log of node {node} may lack acknowledged entries before the fatal one; recover node {ahead} instead")]
    #[non_exhaustive]
    Behind {
        /// The node that was to be recovered.
        node: NodeId,
        /// The member with the most recent log.
        ahead: NodeId,
    },
    /// A member has not finished an entry before the one that the operator has named.
    #[error("node {node} has not finished the earlier entry {index}, which would stay in the log; name that one")]
    #[non_exhaustive]
    EarlierEntry {
        /// The member that has begun the entry.
        node: NodeId,
        /// The index of that entry.
        index: LogIndex,
    },
    /// On a host with several groups, a change of the group's members follows the entry.
    #[error("the members of the group have changed after entry {index}, and a drop would undo that. {OTHER_WAYS}")]
    #[non_exhaustive]
    MembersChanged {
        /// The index that the operator has named.
        index: LogIndex,
    },
    /// The members that give evidence are no majority of the voters.
    #[error(
        "a majority of the voters has to give evidence, so that the others cannot go on with the entry. {OTHER_WAYS}"
    )]
    #[non_exhaustive]
    NoMajority {},
    /// On a host with several groups, no group or more than one has left this entry unfinished.
    #[error("{}", if groups.is_empty() {
        format!(
            "no member shows that it has begun to apply entry {index}. Start the hosts again, until one of them names \
             its entry"
        )
    } else {
        format!("several groups have not finished their entry {index}; {}", list_groups(groups))
    })]
    #[non_exhaustive]
    GroupUnknown {
        /// The index that the operator has named.
        index: LogIndex,
        /// The groups that have not finished an entry with this index.
        groups: BTreeSet<GroupId>,
    },
}
