//! The messages with which one host leads the others through a purge. Each may be lost, or arrive twice or late.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{GroupId, LogIndex, LogPosition, NodeId, Term};
use serde::{Deserialize, Serialize};

pub(crate) type GroupIndexes = BTreeMap<GroupId, LogIndex>;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum PurgeMessage {
    /// The receiver passes the step on along `onward`. The last host takes it.
    Request {
        id: u64,
        onward: Vec<NodeId>,
        step: PurgeStep,
    },
    Reply {
        id: u64,
        report: PurgeReport,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum PurgeStep {
    /// Change nothing, and say what would prevent a purge.
    Survey,
    /// In each of these groups that you lead, propose a purge entry with this index.
    Propose(GroupIndexes),
    /// Erase the entries through these indexes from your files, and all older states. `purge` is the same in each repeat.
    Clean { purge: u64, through: GroupIndexes, timeout_ms: u32 },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct PurgeReport {
    /// The other members of all groups of the host.
    pub(crate) peers: BTreeSet<NodeId>,
    /// The term and the commit index of each member that runs.
    pub(crate) groups: BTreeMap<GroupId, (Term, LogIndex)>,
    pub(crate) proposed: BTreeMap<GroupId, LogPosition>,
    pub(crate) progress: PurgeProgress,
}

/// How far a host is with a step. The texts are for the operator.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum PurgeProgress {
    /// The number changes whenever the host or one of its members starts.
    Done(u64),
    Waiting(String),
    Failed(String),
}
