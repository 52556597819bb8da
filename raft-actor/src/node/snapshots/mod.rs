//! Takes, installs and drops snapshots as the core orders, and answers callers that requested one.

use std::sync::Arc;

use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{Input, LogIndex, LogPosition, Time};
use tokio::sync::oneshot;

use super::parts::Part;
use super::{NodeSetup, RaftNode, status};
use crate::handle::{RequestSnapshot, RequestSnapshotFile, RequestSnapshotStream, StopReason, TakeSnapshotError};
use crate::replication::run_blocking;
use crate::state_machine::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotFile, SnapshotId, SnapshotStore};
use crate::state_machine::{Applied, RestoreSnapshot, SharedSessions, SnapshotDone, TakeSnapshot};
use crate::tasks::start_blocking;

pub(super) mod disk_space;
pub(super) mod transfers;
pub(super) mod turns;

type SnapshotFileReplySender = oneshot::Sender<Result<SnapshotFile, Arc<SnapshotError>>>;

/// A caller that has requested a snapshot.
struct SnapshotCaller {
    /// The snapshot must cover this entry, because the caller may know that it was applied.
    through: LogIndex,
    deadline: Time,
    answer: oneshot::Sender<Result<LogIndex, TakeSnapshotError>>,
}

impl SnapshotCaller {
    fn answer(self, outcome: Result<LogIndex, TakeSnapshotError>) {
        // The receiver may have been dropped. Ignore the error.
        drop(self.answer.send(outcome));
    }
}

/// The snapshots that are being taken or have arrived, and the callers that wait for a snapshot.
pub(crate) struct Snapshots {
    /// See [`HostBuilder::snapshot_expansion`](crate::HostBuilder::snapshot_expansion).
    expansion: u32,
    /// Whether the state machine is taking a snapshot.
    is_taking: bool,
    /// Whether the state machine is writing a snapshot into memory, for a backup.
    is_copying: bool,
    callers: Vec<SnapshotCaller>,
    /// Snapshots that have arrived and that the core has not decided on yet.
    received: LiteMap<LogPosition, ReceivedSnapshot>,
    /// Where the log time and the version of commands are found after a snapshot was loaded.
    sessions: SharedSessions,
}

impl Part for Snapshots {
    fn from_setup(setup: &NodeSetup) -> Self {
        let (expansion, sessions) = (setup.snapshot_expansion, setup.sessions.clone());
        Self { expansion, is_taking: false, is_copying: false, callers: Vec::new(), received: LiteMap::new(), sessions }
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.callers.iter().map(|caller| caller.deadline).min().unwrap_or(Time::NEVER)
    }

    fn expire(node: &mut RaftNode, now: Time) {
        for caller in node.parts.snapshots.callers.extract_if(.., |caller| caller.deadline <= now) {
            caller.answer(Err(TakeSnapshotError::TimedOut {}));
        }
    }

    fn on_stop(&mut self, reason: &StopReason) {
        for caller in self.callers.drain(..) {
            caller.answer(Err(TakeSnapshotError::NodeStopped { reason: reason.clone() }));
        }
    }
}

/// Tells the core how large the log may grow after the newest snapshot. The core does not know the sizes of files.
pub(crate) fn report_snapshot_size(node: &mut RaftNode) {
    let bytes = node.context.snapshots.newest().map_or(0, |newest| newest.id().size_bytes);
    node.parts.disk_space.set_snapshot_bytes(bytes);
    node.raft.postpone_snapshots(bytes.saturating_mul(node.parts.snapshots.expansion.into()));
}

/// Asks the state machine for a snapshot, when it is this member's turn. The state machine first applies the entries
/// that it has been given.
pub(crate) fn take(node: &mut RaftNode) {
    node.parts.snapshots.is_taking = true;
    turns::take_in_turn(node);
}

/// Asks the state machine for a snapshot in memory, which purges no log. There is one at a time, even if its caller
/// has given up.
fn request_in_memory_snapshot(node: &mut RaftNode, answer: SnapshotFileReplySender, ctx: &mut Context<RaftNode>) {
    if std::mem::replace(&mut node.parts.snapshots.is_copying, true) {
        let busy = SnapshotError::Over { reason: "an earlier copy is still being written" };
        return drop(answer.send(Err(Arc::new(busy))));
    }
    let (store, (saved, outcome)) = (SnapshotStore::in_memory(node.group), oneshot::channel());
    node.machine.take_snapshot.do_send(TakeSnapshot::InMemory(store.clone(), saved));
    ctx.spawn(outcome.into_actor(node).map(move |outcome, node, _| {
        node.parts.snapshots.is_copying = false;
        let outcome = outcome.unwrap_or(Err(SnapshotError::Over { reason: "the state machine has stopped" }));
        let file = outcome.map(|_| store.newest().expect("it was just written"));
        // The receiver may have been dropped. Ignore the error.
        drop(answer.send(file.map_err(Arc::new)));
    }));
}

/// Handles a damaged snapshot on this member's disk. The state machine is intact, so it takes another snapshot,
/// which replaces the damaged one and can be sent to peers.
pub(crate) fn replace_damaged(node: &mut RaftNode, id: SnapshotId, error: &SnapshotError, ctx: &mut Context<RaftNode>) {
    if node.context.snapshots.newest().is_some_and(|newest| newest.id() == id) {
        tracing::error!(node = %node.context.node, group = %node.group, %error,
            "a snapshot cannot be read any more; another one is taken in its place");
        node.step(Input::SnapshotLost, ctx);
        turns::begin(node);
    }
    node.run_timers(ctx);
}

/// Keeps a complete snapshot from the leader, until the core orders to install or to drop it.
pub(crate) fn hold_received_snapshot(node: &mut RaftNode, snapshot: ReceivedSnapshot) {
    let replaced = node.parts.snapshots.received.insert(snapshot.meta().position, snapshot);
    discard(node, replaced);
}

/// Asks the state machine to load a snapshot from the leader (Figure 13, rule 8).
pub(crate) fn install(node: &mut RaftNode, position: LogPosition, ctx: &mut Context<RaftNode>) {
    let Some(snapshot) = node.parts.snapshots.received.remove(&position) else {
        let violation = format!("the snapshot of {position} that is to be installed has not been received");
        return node.stop(StopReason::Broken { violation: violation.into() }, ctx);
    };
    // Give the state machine no entries until the snapshot is loaded. The snapshot covers the next ones, which may
    // be gone from the log by then.
    node.parts.feed.pause_for_snapshot();
    // The state machine gets orders in the sequence in which the core has given them.
    turns::begin(node);
    node.machine.restore.do_send(RestoreSnapshot { snapshot });
}

/// Drops a received snapshot that the core does not need.
pub(crate) fn drop_received(node: &mut RaftNode, position: LogPosition) {
    let unwanted = node.parts.snapshots.received.remove(&position);
    discard(node, unwanted);
}

/// Deletes a received snapshot, on another thread because deleting a large file takes long.
fn discard(node: &RaftNode, unwanted: Option<ReceivedSnapshot>) {
    if let Some(unwanted) = unwanted.filter(|_| !node.context.reader_is_fast) {
        drop(start_blocking(move || drop(unwanted)));
    }
}

fn on_installed(node: &mut RaftNode, position: LogPosition, ctx: &mut Context<RaftNode>) {
    let (time_ms, version) = node.parts.snapshots.sessions.time_and_version();
    // Only a leader needs the alarm, and it learns of that with its no-op.
    let applied = Applied { through: position.index, time_ms, version, lacks_revision: false, alarm_ms: None };
    node.parts.on_snapshot_installed(&applied, node.clock.now());
    node.step(Input::SnapshotInstalled(position), ctx);
    node.resume_after_apply(position.index, ctx);
}

/// Answers the callers when a snapshot was taken or has failed. Requests another snapshot for callers whose entries
/// this one does not cover.
fn on_snapshot_ended(node: &mut RaftNode, outcome: Result<LogIndex, TakeSnapshotError>, ctx: &mut Context<RaftNode>) {
    disk_space::report_log_reclaim_outcome(node, outcome.is_err());
    let callers = std::mem::take(&mut node.parts.snapshots.callers);
    if !callers.is_empty() {
        // Publish the status before answering, so that the caller finds the snapshot in it.
        status::publish(node);
    }
    for caller in callers {
        match &outcome {
            Ok(through) if *through < caller.through => node.parts.snapshots.callers.push(caller),
            outcome => caller.answer(outcome.clone()),
        }
    }
    request_snapshot_for_callers(node, ctx);
}

/// Requests a snapshot for the waiting callers, as soon as the entries that it must cover are applied. Call this
/// whenever entries were applied.
pub(crate) fn request_snapshot_for_callers(node: &mut RaftNode, ctx: &mut Context<RaftNode>) {
    disk_space::report_log_size(node);
    let applied = node.raft.applied();
    let is_ready = |caller: &SnapshotCaller| caller.through <= applied;
    // If a snapshot from the leader is being installed, wait for it: it covers more than the state machine has
    // applied.
    let Snapshots { is_taking, callers, .. } = &node.parts.snapshots;
    if *is_taking || node.raft.installing().is_some() || !callers.iter().any(is_ready) {
        return;
    }
    node.step(Input::TakeSnapshot, ctx);
    if !node.parts.snapshots.is_taking && node.stopped.is_none() {
        // The core has ordered no snapshot, because no entry was applied since the last one.
        let through = node.raft.status().snapshot.index;
        for caller in node.parts.snapshots.callers.extract_if(.., |caller| is_ready(caller)) {
            caller.answer(Ok(through));
        }
    }
}

impl Handler<SnapshotDone> for RaftNode {
    type Result = ();

    fn handle(&mut self, news: SnapshotDone, ctx: &mut Context<Self>) {
        report_snapshot_size(self);
        match news {
            SnapshotDone::Taken(meta) => {
                let through = meta.position.index;
                self.parts.snapshots.is_taking = false;
                self.parts.snapshot_turns.end();
                self.step(Input::SnapshotTaken(*meta), ctx);
                on_snapshot_ended(self, Ok(through), ctx);
            }
            SnapshotDone::Failed(error) => {
                self.parts.snapshots.is_taking = false;
                self.parts.snapshot_turns.end();
                self.step(Input::SnapshotFailed, ctx);
                on_snapshot_ended(self, Err(TakeSnapshotError::Failed(Arc::clone(&error))), ctx);
            }
            SnapshotDone::Restored(position) => on_installed(self, position, ctx),
        }
        self.parts.status.mark_stale();
        self.run_timers(ctx);
    }
}

impl Handler<RequestSnapshot> for RaftNode {
    type Result = ();

    fn handle(&mut self, RequestSnapshot { timeout, answer }: RequestSnapshot, ctx: &mut Context<Self>) {
        // The state machine may have applied entries and answered their callers before the core learns of it. The
        // snapshot must contain what these callers know. So it has to cover all entries that the state machine has been
        // given.
        let through = if self.parts.feed.is_halted() { self.raft.applied() } else { self.parts.feed.sent() };
        let deadline = self.clock.now().after(timeout);
        self.parts.snapshots.callers.push(SnapshotCaller { through, deadline, answer });
        request_snapshot_for_callers(self, ctx);
        self.parts.status.mark_stale();
        self.run_timers(ctx);
    }
}

impl Handler<RequestSnapshotStream> for RaftNode {
    type Result = ();

    fn handle(&mut self, RequestSnapshotStream { guard, answer }: RequestSnapshotStream, _: &mut Context<Self>) {
        self.machine.take_snapshot.do_send(TakeSnapshot::Stream(guard, answer));
    }
}

impl Handler<RequestSnapshotFile> for RaftNode {
    type Result = ();

    fn handle(&mut self, RequestSnapshotFile { in_memory, answer }: RequestSnapshotFile, ctx: &mut Context<Self>) {
        if in_memory {
            return request_in_memory_snapshot(self, answer, ctx);
        }
        let Some(file) = self.context.snapshots.newest() else {
            let missing = SnapshotError::Over { reason: "this node has no snapshot" };
            return drop(answer.send(Err(Arc::new(missing))));
        };
        let verified = run_blocking(self.context.reader_is_fast, move || (file.verify(), file));
        ctx.spawn(verified.into_actor(self).map(|verified, node, ctx| {
            let outcome = match verified {
                Some((Ok(()), file)) => Ok(file),
                Some((Err(error), file)) => {
                    replace_damaged(node, file.id(), &error, ctx);
                    Err(Arc::new(error))
                }
                None => Err(Arc::new(SnapshotError::Over { reason: "the host stops" })),
            };
            // The receiver may have been dropped. Ignore the error.
            drop(answer.send(outcome));
        }));
    }
}
