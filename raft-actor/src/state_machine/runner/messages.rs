//! The batch that the node sends to its state machine, and the reports that it gets back.

use std::sync::Arc;

use actix::prelude::Message;
use raft_actor_core::{Entries, LogIndex, LogPosition, SnapshotMeta};

use crate::builds::{Charge, StandbyProgress};
use crate::callers::{Fault, StopReason};
use crate::member_recipient::MemberRecipient;
use crate::state_machine::api::needs::Needs;
use crate::state_machine::formats::snapshots::SnapshotError;
use crate::state_machine::formats::versions::Versions;
use crate::state_machine::parts::replies::BatchCallers;

/// Applies committed entries and answers the callers that wait for them.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Apply {
    /// Consecutive entries that continue the previous `Apply`.
    pub(crate) entries: Entries,
    /// The callers that wait for some of these entries, in ascending order of index. Each item holds the index of an
    /// entry, and the callers that wait for that entry and for those directly after it.
    pub(crate) answers: BatchCallers,
}

/// Tells the node, once for each [`Apply`], that all entries through an index are applied and their callers answered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub(crate) struct Applied {
    /// The last applied entry.
    pub(crate) through: LogIndex,
    /// The log time at that entry, in milliseconds: the time that leaders stamp on commands.
    pub(crate) time_ms: u64,
    /// The version of commands and the revision that the group uses after that entry.
    pub(crate) version: Versions,
    /// What the collections and the sessions have asked for.
    pub(crate) needs: Needs,
    /// Whether a command came before an entry with a version.
    pub(crate) had_commands_at_raise: bool,
    /// Whether a [preamble](crate::state_machine::PreambleOutcome::ends_replay) among these entries asks for a snapshot.
    pub(crate) ends_replay: bool,
    /// Whether the state has changed since the last check.
    pub(crate) is_unchecked: bool,
    /// The deadline of the state machine's alarm after that entry, in milliseconds of log time.
    pub(crate) alarm_ms: Option<u64>,
    /// The date that its next timer waits for, in milliseconds since 1970.
    pub(crate) awaited_date_ms: Option<u64>,
}

/// Tells the node that the state machine has stopped applying entries.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) enum StateMachineStopped {
    /// The state machine has failed, or its thread has ended. This node has to stop the group.
    Failed(StopReason),
    /// The state machine cannot go past an entry. The node continues to replicate and vote, but its `applied` index does not
    /// advance any more.
    Halted(Fault),
}

/// Tells the node the outcome, once for each `TakeSnapshot` and each `RestoreSnapshot`. If a `RestoreSnapshot` fails, the node gets
/// [`StateMachineStopped`] instead.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) enum SnapshotDone {
    /// The snapshot is durable.
    Taken(Box<SnapshotMeta>),
    /// No snapshot could be taken. The state machine continues.
    Failed(Arc<SnapshotError>),
    /// The received snapshot is durable and loaded. The entries that it covers will not be applied any more.
    Restored(LogPosition),
    /// The state could not be saved or read back for a streamed backup, with this error. The core has not ordered that snapshot.
    BackupFailed(String),
}

/// Tells the node how the state machine stands to [the build in charge](crate::builds).
pub(crate) enum DutyNotice {
    /// It has met a switch, in the log or in a snapshot.
    Charge(Charge),
    /// It is a standby, and has come this far.
    StandsBy(StandbyProgress),
    /// No other build is in charge of its state. `Resumed` follows, or the news that it has loaded a snapshot.
    IsInCharge,
    /// It has taken charge, and needs the entries after this one.
    Resumed(LogPosition),
    /// The same, in reply to a snapshot that it no longer needs.
    RefusedSnapshot(LogPosition),
    /// The switch at this index tells it to replay the commands of another build.
    MustReplay(LogIndex),
    /// It has given reads back, because it is a standby.
    ReturnedReads,
    /// The host lets this member move its state now.
    MayMoveState,
}

/// Where the actor sends its reports. After the actor has ended, at most one last `StateMachineStopped` is sent.
#[derive(Clone)]
pub(crate) struct MachineReportRecipients {
    pub(crate) applied: MemberRecipient<Applied>,
    pub(crate) stopped: MemberRecipient<StateMachineStopped>,
    pub(crate) snapshots: MemberRecipient<SnapshotDone>,
    pub(crate) duty: MemberRecipient<DutyNotice>,
}

impl MachineReportRecipients {
    pub(crate) fn restored(&self, position: LogPosition) {
        crate::log::info!(%position, "a snapshot was loaded");
        self.snapshots.do_send(SnapshotDone::Restored(position));
    }

    pub(crate) fn report_snapshot_outcome(&self, outcome: Result<SnapshotMeta, SnapshotError>) {
        let news = match outcome {
            Ok(meta) => {
                crate::log::debug!(position = %meta.position, "a snapshot was taken");
                SnapshotDone::Taken(Box::new(meta))
            }
            Err(error) => {
                crate::log::error!(%error, "no snapshot could be taken; the log grows until one can");
                SnapshotDone::Failed(Arc::new(error))
            }
        };
        self.snapshots.do_send(news);
    }
}
