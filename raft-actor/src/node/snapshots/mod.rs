//! Takes, installs and drops snapshots as the core orders, and answers callers that requested one.

pub(super) mod disk_space;
pub(super) mod transfers;

use std::sync::Arc;

use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{Input, InstallSnapshot, LogIndex, LogPosition, Message as RaftMessage, Time};
use tokio::sync::oneshot;

use crate::handle::{AskForSnapshot, AskForSnapshotFile, StopReason, TakeSnapshotError};
use crate::node::RaftNode;
use crate::node::snapshots::disk_space::DiskUsage;
use crate::replication::{SnapshotReceived, run_blocking};
use crate::state_machine::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotFile, SnapshotId, SnapshotStore};
use crate::state_machine::{Restore, SnapshotNews, TakeSnapshot};
use crate::tasks::blocking;

type FileAnswer = oneshot::Sender<Result<SnapshotFile, Arc<SnapshotError>>>;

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
#[derive(Default)]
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
    pub(crate) space: DiskUsage,
}

impl Snapshots {
    pub(crate) fn new(expansion: u32) -> Self {
        Self { expansion, ..Self::default() }
    }

    /// Returns the earliest deadline of a caller.
    pub(crate) fn earliest_deadline(&self) -> Time {
        self.callers.iter().map(|caller| caller.deadline).min().unwrap_or(Time::NEVER)
    }

    /// Fails the callers whose deadlines have passed.
    pub(crate) fn expire(&mut self, now: Time) {
        for caller in self.callers.extract_if(.., |caller| caller.deadline <= now) {
            caller.answer(Err(TakeSnapshotError::TimedOut {}));
        }
    }

    /// Fails all callers, because the node stops.
    pub(crate) fn fail_all(&mut self, reason: &StopReason) {
        for caller in self.callers.drain(..) {
            caller.answer(Err(TakeSnapshotError::NodeStopped { reason: reason.clone() }));
        }
    }
}

impl RaftNode {
    /// Tells the core how large the log may grow after the newest snapshot. The core does not know the sizes of files.
    pub(crate) fn report_snapshot_size(&mut self) {
        let bytes = self.context.snapshots.newest().map_or(0, |newest| newest.id().size_bytes);
        self.snapshots.space.set_snapshot_bytes(bytes);
        self.raft.postpone_snapshots(bytes.saturating_mul(self.snapshots.expansion.into()));
    }

    /// Asks the state machine for a snapshot. The state machine first applies the entries that it has been given.
    pub(crate) fn take_snapshot(&mut self) {
        self.snapshots.is_taking = true;
        self.machine.take_snapshot.do_send(TakeSnapshot::ForLog);
    }

    /// Asks the state machine for a snapshot in memory, which purges no log. There is one at a time, even if its caller
    /// has given up.
    fn copy_into_memory(&mut self, answer: FileAnswer, ctx: &mut Context<Self>) {
        if std::mem::replace(&mut self.snapshots.is_copying, true) {
            let busy = SnapshotError::Over { reason: "an earlier copy is still being written" };
            return drop(answer.send(Err(Arc::new(busy))));
        }
        let (store, (saved, outcome)) = (SnapshotStore::in_memory(self.group), oneshot::channel());
        self.machine.take_snapshot.do_send(TakeSnapshot::InMemory(store.clone(), saved));
        ctx.spawn(outcome.into_actor(self).map(move |outcome, node, _| {
            node.snapshots.is_copying = false;
            let outcome = outcome.unwrap_or(Err(SnapshotError::Over { reason: "the state machine has stopped" }));
            let file = outcome.map(|_| store.newest().expect("it was just written"));
            // The receiver may have been dropped. Ignore the error.
            drop(answer.send(file.map_err(Arc::new)));
        }));
    }

    /// Handles a damaged snapshot on this member's disk. The state machine is intact, so it takes another snapshot,
    /// which replaces the damaged one and can be sent to peers.
    pub(crate) fn snapshot_lost(&mut self, id: SnapshotId, error: &SnapshotError, ctx: &mut Context<Self>) {
        if self.context.snapshots.newest().is_some_and(|newest| newest.id() == id) {
            tracing::error!(node = %self.context.node, group = %self.group, %error,
                "a snapshot cannot be read any more; another one is taken in its place");
            self.step(Input::SnapshotLost, ctx);
        }
        self.run_timers(ctx);
    }

    /// Asks the state machine to load a snapshot from the leader (Figure 13, rule 8).
    pub(crate) fn install_snapshot(&mut self, position: LogPosition, ctx: &mut Context<Self>) {
        let Some(snapshot) = self.snapshots.received.remove(&position) else {
            let violation = format!("the snapshot of {position} that is to be installed has not been received");
            return self.stop(StopReason::Broken { violation: violation.into() }, ctx);
        };
        // Give the state machine no entries until the snapshot is loaded. The snapshot covers the next ones, which may
        // be gone from the log by then.
        self.feed.hold();
        self.machine.restore.do_send(Restore { snapshot });
    }

    /// Drops a received snapshot that the core does not need.
    pub(crate) fn drop_snapshot(&mut self, position: LogPosition) {
        let unwanted = self.snapshots.received.remove(&position);
        self.discard(unwanted);
    }

    /// Deletes a received snapshot, on another thread because deleting a large file takes long.
    fn discard(&self, unwanted: Option<ReceivedSnapshot>) {
        if let Some(unwanted) = unwanted.filter(|_| !self.context.reader_is_fast) {
            drop(blocking(move || drop(unwanted)));
        }
    }

    fn snapshot_restored(&mut self, position: LogPosition, ctx: &mut Context<Self>) {
        self.feed.installed(position.index);
        let (time_ms, version) = self.new_sessions.time_and_version();
        self.log_time.installed(position.index, time_ms, self.clock.now());
        self.version_applied(version);
        self.front.cannot_apply = None;
        // It is unknown whether the snapshot contains the commands of the callers that still wait.
        self.requests.skipped(position.index);
        self.step(Input::SnapshotInstalled(position), ctx);
        self.order_snapshot(ctx);
        self.announce_leadership(position.index);
        self.feed_machine(ctx);
    }

    /// Answers the callers when a snapshot was taken or has failed. Requests another snapshot for callers whose entries
    /// this one does not cover.
    fn snapshot_ended(&mut self, outcome: Result<LogIndex, TakeSnapshotError>, ctx: &mut Context<Self>) {
        self.end_freeing_log(outcome.is_err());
        let callers = std::mem::take(&mut self.snapshots.callers);
        if !callers.is_empty() {
            // Publish the status before answering, so that the caller finds the snapshot in it.
            self.publish_status_now();
        }
        for caller in callers {
            match &outcome {
                Ok(through) if *through < caller.through => self.snapshots.callers.push(caller),
                outcome => caller.answer(outcome.clone()),
            }
        }
        self.order_snapshot(ctx);
    }

    /// Requests a snapshot for the waiting callers, as soon as the entries that it must cover are applied. Call this
    /// whenever entries were applied.
    pub(crate) fn order_snapshot(&mut self, ctx: &mut Context<Self>) {
        self.report_log_size();
        let applied = self.raft.applied();
        let is_ready = |caller: &SnapshotCaller| caller.through <= applied;
        // If a snapshot from the leader is being installed, wait for it: it covers more than the state machine has
        // applied.
        if self.snapshots.is_taking || self.raft.installing().is_some() || !self.snapshots.callers.iter().any(is_ready)
        {
            return;
        }
        self.step(Input::TakeSnapshot, ctx);
        if !self.snapshots.is_taking && self.stopped.is_none() {
            // The core has ordered no snapshot, because no entry was applied since the last one.
            let through = self.raft.status().snapshot.index;
            for caller in self.snapshots.callers.extract_if(.., |caller| is_ready(caller)) {
                caller.answer(Ok(through));
            }
        }
    }
}

impl Handler<SnapshotNews> for RaftNode {
    type Result = ();

    fn handle(&mut self, news: SnapshotNews, ctx: &mut Context<Self>) {
        self.report_snapshot_size();
        match news {
            SnapshotNews::Taken(meta) => {
                let through = meta.position.index;
                self.snapshots.is_taking = false;
                self.step(Input::SnapshotTaken(*meta), ctx);
                self.snapshot_ended(Ok(through), ctx);
            }
            SnapshotNews::Failed(error) => {
                self.snapshots.is_taking = false;
                self.step(Input::SnapshotFailed, ctx);
                self.snapshot_ended(Err(TakeSnapshotError::Failed(Arc::clone(&error))), ctx);
            }
            SnapshotNews::Restored(position) => self.snapshot_restored(position, ctx),
        }
        self.status_is_stale = true;
        self.run_timers(ctx);
    }
}

/// Lets the core decide on a complete snapshot from the leader.
impl Handler<SnapshotReceived> for RaftNode {
    type Result = ();

    fn handle(&mut self, received: SnapshotReceived, ctx: &mut Context<Self>) {
        let SnapshotReceived { from, term, round, snapshot } = received;
        let meta = snapshot.meta().clone();
        let replaced = self.snapshots.received.insert(meta.position, snapshot);
        self.discard(replaced);
        let message = RaftMessage::InstallSnapshot(InstallSnapshot { term, round, snapshot: meta });
        self.step(Input::Received { from, message }, ctx);
        self.status_is_stale = true;
        self.run_timers(ctx);
    }
}

impl Handler<AskForSnapshot> for RaftNode {
    type Result = ();

    fn handle(&mut self, AskForSnapshot { timeout, answer }: AskForSnapshot, ctx: &mut Context<Self>) {
        // The state machine may have applied entries and answered their callers before the core learns of it. The
        // snapshot must contain what these callers know. So it has to cover all entries that the state machine has been
        // given.
        let through = if self.feed.is_halted() { self.raft.applied() } else { self.feed.sent() };
        let deadline = self.clock.now().after(timeout);
        self.snapshots.callers.push(SnapshotCaller { through, deadline, answer });
        self.order_snapshot(ctx);
        self.status_is_stale = true;
        self.run_timers(ctx);
    }
}

impl Handler<AskForSnapshotFile> for RaftNode {
    type Result = ();

    fn handle(&mut self, AskForSnapshotFile { in_memory, answer }: AskForSnapshotFile, ctx: &mut Context<Self>) {
        if in_memory {
            return self.copy_into_memory(answer, ctx);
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
                    node.snapshot_lost(file.id(), &error, ctx);
                    Err(Arc::new(error))
                }
                None => Err(Arc::new(SnapshotError::Over { reason: "the host stops" })),
            };
            // The receiver may have been dropped. Ignore the error.
            drop(answer.send(outcome));
        }));
    }
}
