//! Requests that reach the node through its mailbox, because the client queue has no lane for them.

use std::sync::Arc;
use std::time::Duration;

use actix::dev::OneshotSender;
use actix::prelude::*;
use raft_actor_core::{LogIndex, NodeId, Term};

use super::{StateCheck, StateCheckError, Status, TakeSnapshotError, WriteBatch};
use crate::callers::{ReadError, WaitingCallers};
use crate::events::Events;
use crate::state_machine::StreamedSnapshot;
use crate::state_machine::snapshots::{SnapshotError, SnapshotFile};
use crate::state_machine::waiters::Waiter;

/// The limits of the queue and of waiting reads also limit the number of reads and writes among these messages.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum DirectRequest {
    /// Answer as soon as all entries are applied that were committed when this message was sent.
    Barrier {
        timeout: Duration,
        answer: OneshotSender<Result<(), ReadError>>,
    },
    /// A linearizable read.
    Read(WaitingCallers),
    Wait(Waiter),
    ChangeMembership(Box<super::ChangeMembership>),
    TransferLeadership(super::TransferLeadership),
    /// Take a snapshot of everything that has been applied, within this time. Answer with the last index that it covers.
    Snapshot(Duration, OneshotSender<Result<LogIndex, TakeSnapshotError>>),
    /// Read the newest snapshot to the end, and answer with the file. If the snapshot cannot be read, take another one in
    /// its place, and answer with the error.
    SnapshotFile(OneshotSender<Result<SnapshotFile, Arc<SnapshotError>>>),
    /// Write a new snapshot into memory, because the disk has no space for one.
    SnapshotInMemory(OneshotSender<Result<SnapshotFile, Arc<SnapshotError>>>),
    /// Answer with the present state as a stream. The guard is dropped when the state is no longer needed for it.
    SnapshotStream(Box<dyn Send>, OneshotSender<Result<StreamedSnapshot, SnapshotError>>),
    /// Answer with the status and all events after it.
    StatusAndEvents(OneshotSender<(Arc<Status>, Events)>),
    Purge(super::MemberPurgeRequest),
    Repair(super::RepairCall),
    /// Drop the timer that fails, within this time.
    DropTimer(Duration, OneshotSender<Result<String, super::DropTimerError>>),
    /// Write the command only if this node leads in this term.
    WriteAsLeader(Term, WriteBatch),
    /// Compare the states of all members.
    CheckState {
        timeout: Duration,
        answer: OneshotSender<Result<StateCheck, StateCheckError>>,
    },
    /// Ask this member whether it has lost a file that its next start needs. Drop the sender unless it says so in time.
    AskLostFile {
        node: NodeId,
        timeout: Duration,
        loss: OneshotSender<String>,
    },
    /// The member will shut down when the workers have finished.
    AnnounceStop,
    /// Ask all members why these jobs have failed at their workers, within this time.
    JobFailures(Vec<String>, Duration, OneshotSender<Vec<crate::envelope::JobFailure>>),
    /// A test may have skipped time. Answer with whether this member leads, has recorded that time, and has fired the timers that are due.
    FollowSkippedTime(OneshotSender<bool>),
    /// Answer with the present log time.
    LogTime(OneshotSender<Duration>),
    /// See [`HostExtension::pass_on_versions`](crate::host::HostExtension::pass_on_versions).
    FollowVersions(crate::state_machine::Versions),
    /// See [`HostExtension::settle_revision`](crate::host::HostExtension::settle_revision).
    SettleRevision(OneshotSender<bool>),
    /// See [`HostExtension::stored_bytes`](crate::host::HostExtension::stored_bytes).
    StoredBytes(OneshotSender<u64>),
}
