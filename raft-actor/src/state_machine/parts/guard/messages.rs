//! What the guard and the node tell each other.

use actix::prelude::Message;
use raft_actor_core::{LogIndex, LogPosition, NodeId, SnapshotMeta};

use super::replay_refusal::RefusedReplay;
use crate::callers::Fault;
use crate::envelope::Standing;
use crate::executable::Executable;

/// What the guard tells the node.
pub(crate) enum GuardNotice {
    /// The state machine has reached the entry of a check.
    CheckReached(LogIndex),
    /// The state machine goes on applying, but must not serve.
    Diverged(Fault),
    /// It may serve again.
    Agrees,
    /// The state of its last stop has become its newest snapshot, because the log before it gives another state.
    AdoptedStopState(Box<SnapshotMeta>),
    /// It is about to halt, because another build has applied the log differently.
    RefusedReplay(Box<RefusedReplay>),
    /// It is about to halt at the end of its replay, because it has lost values that the `earlier` build has stored.
    RefusedLoss { earlier: Executable },
    /// It is about to halt at this entry, and continues from any member's snapshot that covers it.
    NeedsSnapshot(LogIndex),
    /// It is about to stop at the entry of a repair from this member.
    AwaitsStateOf(NodeId),
    /// It has stopped waiting for a repair, and continues after this entry.
    Resumed(LogPosition),
    /// It has refused a migration for this reason. `None` ends an earlier refusal.
    RefusedMigration(Option<Box<str>>),
    /// It has rolled back a command whose handler has panicked.
    UndonePanic,
}

/// What the node tells the guard.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum GuardOrder {
    /// The check at this index has a result for this member.
    Judged(LogIndex, Verdict),
    /// A check has found that all members have one state.
    AllAgree,
    /// The member has met a leader or has become one, and not all leaders had its build.
    MetLeader,
    /// Serve again with the present state, because the operator has chosen it. Has the index at which the member has stopped serving.
    Resume(LogIndex),
    /// The member has stopped cleanly.
    SaveAtStop,
}

/// What a check says of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// More than half of all voters have this member's state, which has this standing.
    Agreed(Standing),
    /// All members have this member's state, which none of them has confirmed. A learner that has never voted may be down.
    Unanimous,
    /// More than half of all voters have one other, confirmed state, with the same build. The text is for the operator.
    Outvoted(String),
    /// Another state has answered the commands that this member has applied by another rule. The text is for the operator.
    Refuted(String),
    /// The member lacks a majority only because of other builds, and has answered writes from a confirmed state.
    Acknowledged,
    /// The member differs from others, and no state is known to be better.
    Disputed,
}
