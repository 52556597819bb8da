//! What the guard and the node tell each other.

use actix::prelude::Message;
use raft_actor_core::{LogIndex, LogPosition, NodeId, SnapshotMeta};

use crate::callers::Fault;

/// What the guard tells the node.
pub(crate) enum GuardNotice {
    /// The state machine has reached the entry of a check.
    CheckReached(LogIndex),
    /// The digest of the check at this index is ready, and a verdict waits for it.
    AwaitedDigestReady(LogIndex),
    /// It has stopped for lack of a digest, so only a further check can let it serve.
    NeedsCheck,
    /// Its state must outlast a crash, because the operator may choose it.
    MustSaveState,
    /// The state machine goes on applying, but must not serve.
    Diverged(Fault),
    /// It may serve again.
    Agrees,
    /// The state of its last stop has become its newest snapshot, because the log before it gives another state.
    AdoptedStopState(Box<SnapshotMeta>),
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
    /// Most voters had this member's state at the check with this index, or it has led then. So no replay may give another one.
    RecordState(LogIndex),
    /// The answer to [`GuardNotice::AwaitedDigestReady`].
    ReadDigest(LogIndex),
    /// A check has found that all members have one state.
    AllAgree,
    /// Serve again with the present state, because the operator has chosen it. Has the index at which the member has stopped serving.
    Resume(LogIndex),
    /// The member has stopped cleanly.
    SaveAtStop,
}
