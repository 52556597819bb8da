//! Requests that reach the node through its mailbox, because the client queue has no lane for them.

use std::time::Duration;

use actix::dev::OneshotSender;
use actix::prelude::*;
use raft_actor_core::Term;

use super::{StateCheck, StateCheckError, WriteBatch};
use crate::callers::{ReadError, WaitingCallers};
use crate::state_machine::waiters::Waiter;

/// The limits of the queue and of waiting reads also limit the number of these messages.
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
    /// The member will shut down when the workers have finished.
    AnnounceStop,
    /// Answer with the present log time.
    LogTime(OneshotSender<Duration>),
    /// See [`HostExtension::pass_on_versions`](crate::host::HostExtension::pass_on_versions).
    FollowVersions(crate::state_machine::Versions),
    /// See [`HostExtension::settle_revision`](crate::host::HostExtension::settle_revision).
    SettleRevision(OneshotSender<bool>),
    /// See [`HostExtension::stored_bytes`](crate::host::HostExtension::stored_bytes).
    StoredBytes(OneshotSender<u64>),
}
