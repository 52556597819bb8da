//! The messages of a repair. They travel in the carrier, so their names never change.

use raft_actor_core::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum RepairMessage {
    /// The member that the operator has asked repeats this until the reply is not [pending](StepOutcome::Pending).
    Request {
        id: u64,
        step: RepairStep,
    },
    Reply {
        id: u64,
        outcome: StepOutcome,
    },
    /// The sender waits at the entry of a repair. It can load a snapshot that ends between these two entries.
    WantsState {
        from: LogIndex,
        through: LogIndex,
        /// The source that the entry names.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        source: Option<NodeId>,
        /// Whether the sender asks for an unverified snapshot, which the receiver has named in its report.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_unverified: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RepairStep {
    Describe,
    /// Write your state into a file, because it will be replaced.
    KeepState,
    /// Serve again with your own state, because it is the one to keep and no other member can lead.
    Resume,
    /// The same, but only if a verdict has stopped you.
    ResumeIfStopped,
    /// The leader appends the entry, and replies when it is committed.
    Propose {
        source: NodeId,
    },
    /// Reply when you have a snapshot that covers the entry.
    Await {
        index: LogIndex,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StepOutcome {
    Pending,
    Done,
    Failed(String),
    Described(MemberForRepair),
    /// The path of the file with the old state.
    Kept(String),
    Committed(LogIndex),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberForRepair {
    /// Whether the operator keeps the log readable for older builds.
    pub(crate) is_held_back: bool,
    /// Whether the member leads, or has a leader that is alive.
    pub(crate) has_leader: bool,
    /// Whether the member waits for an earlier repair.
    pub(crate) awaits_repair: bool,
    /// Whether a verdict has stopped the member.
    pub(crate) is_outvoted: bool,
    /// Why the member applies nothing, if it does not.
    pub(crate) halt: Option<String>,
    /// The followers that cannot catch up, because this member leads with a diverged state, and has their entries only in its snapshot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) stranded: Vec<NodeId>,
}

/// Tells the operator why `follower` does not catch up, and what to do.
pub(crate) fn explain_stranded(follower: NodeId, leader: NodeId) -> String {
    format!(
        "node {follower} lacks committed entries that the leader has only in its snapshot. That leader, node {leader}, has diverged, so it \
         does not pass its snapshot on. Start the members that are down, and let a voter with these entries serve again. If there is none, \
         see docs/operate/RECOVERY.md#entries-that-only-a-diverged-member-has"
    )
}
