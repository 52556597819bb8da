//! Takes, installs and drops snapshots as the core orders, and answers callers that requested one.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::Recipient;
use litemap::LiteMap;
use raft_actor_core::{DiskInput, Input, LogIndex, LogPosition, SnapshotInput, SnapshotMeta, Time};
use tokio::sync::oneshot;

use super::MemberSetup;
use super::apply::ApplyProgress;
use super::context::{Order, PartContext};
use super::parts::{Part, RoleChange};
use super::status::StatusPublisher;
use crate::handle::{StopReason, TakeSnapshotError};
use crate::log_storage::{DiskSpaceNotice, GroupSpaceUsage};
use crate::replication::run_blocking;
use crate::state_machine::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotFile, SnapshotId, SnapshotStore};
use crate::state_machine::{Applied, RestoreSnapshot, SharedSessions, StreamedSnapshot, TakeSnapshot};
use crate::tasks::start_blocking;

pub(super) mod disk_space;
pub(super) mod new_members;
pub(super) mod quiet;
pub(super) mod transfers;
mod turns;

use disk_space::SpaceRecovery;
use turns::SnapshotTurns;

/// The entries and bytes after the newest snapshot from which a member without a policy for snapshots warns.
const LONG_LOG: (u64, u64) = (100_000, 1 << 30);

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
    /// That snapshot covers at least this entry.
    taking_through: LogIndex,
    /// Whether that snapshot waits until the replay of the log is proven right, because it would replace the log.
    awaits_proof: bool,
    /// How many times as long as [`LONG_LOG`] the log may be without a further warning.
    long_log_factor: u64,
    /// Whether the state machine is writing a snapshot into memory, for a backup.
    is_copying: bool,
    callers: Vec<SnapshotCaller>,
    /// The last applied entry when the core was last asked for a snapshot, on behalf of callers.
    requested_through: LogIndex,
    /// Snapshots that have arrived and that the core has not decided on yet.
    received: LiteMap<LogPosition, ReceivedSnapshot>,
    /// Where the log time and the version of commands are found after a snapshot was loaded.
    sessions: SharedSessions,
    pub(super) turns: SnapshotTurns,
    space: SpaceRecovery,
    /// The entry through which the log has to be compacted, and when to try that next.
    wanted_compaction: Option<(LogIndex, Time)>,
    /// See [`StateAtStart::inherited_through`](crate::state_machine::guard::StateAtStart::inherited_through).
    inherited_through: LogIndex,
    store: SnapshotStore,
    /// Whether the log and the snapshots are read without accessing a disk.
    reader_is_fast: bool,
    restore: Recipient<RestoreSnapshot>,
}

/// The state machine has written a snapshot into memory, or has failed to.
pub(crate) struct SnapshotCopied {
    file: Result<SnapshotFile, SnapshotError>,
    caller: SnapshotFileReplySender,
}

/// A snapshot on this member's disk cannot be read.
pub(crate) struct SnapshotDamaged {
    pub(super) id: SnapshotId,
    pub(super) error: Arc<SnapshotError>,
    /// The caller that has asked for the file, if there is one.
    pub(super) caller: Option<SnapshotFileReplySender>,
}

impl SnapshotDamaged {
    /// Tells the core, unless the snapshot was replaced already, and returns whether it did. The state machine is intact,
    /// so the core orders another snapshot, which can be sent to peers.
    pub(super) fn report(self, cx: &mut PartContext<'_>, store: &SnapshotStore) -> bool {
        store.forget_unverified(self.id);
        let is_newest = store.newest().is_some_and(|newest| newest.id() == self.id);
        if is_newest {
            crate::log::error!(node = %cx.node(), group = %cx.group(), error = %self.error,
                "a snapshot cannot be read any more; another one is taken in its place");
            cx.input(Input::Snapshot(SnapshotInput::Lost));
        }
        if let Some(caller) = self.caller {
            drop(caller.send(Err(self.error)));
        }
        is_newest
    }
}

impl Part for Snapshots {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            expansion: setup.snapshot_expansion,
            is_taking: false,
            taking_through: LogIndex::ZERO,
            awaits_proof: false,
            long_log_factor: 1,
            is_copying: false,
            callers: Vec::new(),
            requested_through: LogIndex::ZERO,
            received: LiteMap::new(),
            sessions: setup.sessions.clone(),
            turns: SnapshotTurns::new(setup.machine.actor.clone().recipient(), setup.staggers_snapshots_from_bytes),
            space: SpaceRecovery::default(),
            wanted_compaction: None,
            inherited_through: setup.start.state.inherited_through,
            store: setup.links.streams.snapshots.clone(),
            reader_is_fast: setup.links.streams.reader_is_fast,
            restore: setup.machine.actor.clone().recipient(),
        }
    }

    fn next_deadline(&self, cx: &PartContext<'_>) -> Time {
        let compact_at = if cx.raft.is_taking_snapshot() { None } else { self.wanted_compaction.map(|(_, at)| at) };
        let callers = self.callers.iter().map(|caller| caller.deadline).chain(compact_at);
        callers.fold(self.turns.next_deadline().min(self.space.next_deadline(cx)), Time::min)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        !self.callers.is_empty() || self.turns.is_waiting() || self.awaits_proof || self.wanted_compaction.is_some()
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        self.turns.on_role_change();
        self.space.forget_last_transfer();
    }

    fn on_stop(&mut self, reason: &StopReason) {
        for caller in self.callers.drain(..) {
            caller.answer(Err(TakeSnapshotError::NodeStopped { reason: reason.clone() }));
        }
    }
}

/// Snapshots that this member takes.
impl Snapshots {
    /// Tells the core how large the log may grow after the newest snapshot. The core does not know the sizes of files.
    pub(super) fn report_size(&self, cx: &mut PartContext<'_>, usage: &GroupSpaceUsage) {
        let bytes = self.store.newest().map_or(0, |newest| newest.id().size_bytes);
        usage.snapshot_bytes.store(bytes, Ordering::Relaxed);
        cx.input(Input::Snapshot(SnapshotInput::Size(bytes)));
        cx.input(Input::Snapshot(SnapshotInput::Postpone(bytes.saturating_mul(self.expansion.into()))));
    }

    /// Asks the state machine for a snapshot, when it is this member's turn. The state machine first applies the entries
    /// that it has been given.
    pub(super) fn take(&mut self, cx: &mut PartContext<'_>, apply: &ApplyProgress) {
        self.is_taking = true;
        self.taking_through = end_of_state(cx, apply);
        self.awaits_proof = apply.awaited_proof().is_some();
        if !self.awaits_proof {
            self.turns.take_in_turn(cx, &self.store);
        }
    }

    /// Warns each time that the log has doubled, if no setting ever shortens it. Returns after which entry to look again.
    pub(super) fn warn_of_long_log(&mut self, cx: &PartContext<'_>, applied: LogIndex) -> LogIndex {
        let settings = cx.raft.settings();
        if settings.snapshot_entries > 0 || settings.snapshot_bytes > 0 {
            return LogIndex::new(u64::MAX);
        }
        let entries = applied.since(cx.raft.log().base().index);
        let bytes = cx.raft.applied_log_bytes();
        if entries / self.long_log_factor >= LONG_LOG.0 || bytes / self.long_log_factor >= LONG_LOG.1 {
            self.long_log_factor *= 2;
            crate::log::warn!(node = %cx.node(), group = %cx.group(), entries, bytes,
                "the log is long, because this node takes no snapshots by itself. It fills the disk, and each start replays it. \
                 Set snapshot_every; see docs/guide/STATE_MACHINES.md#snapshots");
        }
        applied.plus(100)
    }

    pub(super) fn end_taking(&mut self) {
        self.is_taking = false;
        self.turns.end();
    }

    pub(super) fn add_caller(
        &mut self,
        cx: &PartContext<'_>,
        apply: &ApplyProgress,
        timeout: Duration,
        answer: oneshot::Sender<Result<LogIndex, TakeSnapshotError>>,
    ) {
        // The snapshot must contain what the callers of commands know.
        let through = end_of_state(cx, apply);
        self.callers.push(SnapshotCaller { through, deadline: cx.now.after(timeout), answer });
    }

    /// Requests a snapshot for the waiting callers, as soon as the entries that it must cover are applied.
    fn request_for_callers(&mut self, cx: &mut PartContext<'_>) {
        let is_ready = |caller: &SnapshotCaller| caller.through <= cx.raft.applied();
        // If a snapshot from the leader is being installed, wait for it: it covers more than the state machine has
        // applied.
        if !self.is_taking && cx.raft.installing().is_none() && self.callers.iter().any(is_ready) {
            self.requested_through = cx.raft.applied();
            cx.input(Input::Snapshot(SnapshotInput::Requested));
            cx.order(Order::SnapshotRequested);
        }
    }

    /// Replaces the log through this entry by a snapshot. So no later build applies these entries, here or on a new member.
    pub(super) fn compact_through(&mut self, index: LogIndex) {
        self.wanted_compaction = Some((index, Time::ZERO));
    }

    /// The state machine has made the state of its last stop the newest snapshot. A further snapshot would hold what this build makes of
    /// later commands, which a rollback could then not apply again.
    pub(super) fn on_stop_state_adopted(&mut self, cx: &mut PartContext<'_>, meta: SnapshotMeta) {
        let index = meta.position.index;
        let is_busy = cx.raft.is_taking_snapshot() || cx.raft.installing().is_some();
        if is_busy || !cx.raft.log().contains(meta.position) {
            return self.compact_through(index);
        }
        cx.input(Input::Snapshot(SnapshotInput::Taken(meta)));
        cx.order(Order::CompactThrough(index));
    }

    /// Like [`compact_through`](Self::compact_through), but also if a snapshot covers the entry already. The caller repeats this until
    /// the entry has left the log.
    pub(super) fn compact_with_tail(&mut self, cx: &mut PartContext<'_>, index: LogIndex) {
        if self.wanted_compaction.is_some() || self.space.is_freeing() || cx.raft.log().base().index >= index {
            return;
        }
        if cx.raft.snapshot().is_some_and(|snapshot| snapshot.position.index >= index) {
            cx.input(Input::Disk(DiskInput::LogTailLimit(Some(0))));
            cx.input(Input::Snapshot(SnapshotInput::Requested));
            cx.input(Input::Disk(DiskInput::LogTailLimit(None)));
        } else {
            self.compact_through(index);
        }
    }

    /// A new build checks no entry that its snapshot or its database covers. So another member must get a snapshot, and not apply them
    /// by new rules.
    pub(super) fn drop_inherited_tail(&mut self, cx: &mut PartContext<'_>) {
        self.compact_with_tail(cx, self.inherited_through);
    }

    fn compact_if_wanted(&mut self, cx: &mut PartContext<'_>) {
        let Some((through, at)) = self.wanted_compaction else { return };
        if cx.raft.snapshot().is_some_and(|snapshot| snapshot.position.index >= through) {
            self.wanted_compaction = None;
            if !self.space.is_freeing() {
                cx.input(Input::Disk(DiskInput::LogTailLimit(None)));
            }
        } else if cx.now >= at && !cx.raft.is_taking_snapshot() {
            // A snapshot that has already begun may end before the entry, and the core would ignore a request for another one.
            self.wanted_compaction = Some((through, cx.now.after(10 * cx.raft.settings().election_timeout_min())));
            cx.input(Input::Disk(DiskInput::LogTailLimit(Some(0))));
            cx.input(Input::Snapshot(SnapshotInput::Requested));
        }
    }

    /// Answers the callers if no snapshot was begun for them. Either no entry was applied since the last one, or the member has become a
    /// standby while they waited.
    pub(super) fn answer_covered_callers(&mut self, cx: &PartContext<'_>) {
        if !self.is_taking {
            let through = cx.raft.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.position.index);
            for caller in self.callers.extract_if(.., |caller| caller.through <= self.requested_through) {
                let error = SnapshotError::Over { reason: "this member has stopped taking snapshots of its own" };
                let is_covered = caller.through <= through;
                caller.answer(if is_covered { Ok(through) } else { Err(TakeSnapshotError::Failed(Arc::new(error))) });
            }
        }
    }

    /// Answers the callers when a snapshot was taken or has failed. Those whose entries it does not cover get the next one, also after a
    /// failure, because the next build may load a snapshot that this one cannot read back.
    pub(super) fn answer_callers(
        &mut self,
        cx: &mut PartContext<'_>,
        usage: &GroupSpaceUsage,
        status: &mut StatusPublisher,
        outcome: &Result<LogIndex, TakeSnapshotError>,
    ) {
        self.space.end_freeing(cx, usage, outcome.is_err());
        if !self.callers.is_empty() {
            // Publish the status before answering, so that the caller finds the snapshot in it.
            status.publish(cx);
        }
        let covered = match outcome {
            Ok(through) => *through,
            // The next one would fail too, and a backup needs its time for a copy in memory.
            Err(TakeSnapshotError::Failed(error)) if error.is_out_of_space() => LogIndex::new(u64::MAX),
            Err(_) => self.taking_through,
        };
        let is_answered = |caller: &mut SnapshotCaller| caller.through <= covered;
        self.callers.extract_if(.., is_answered).for_each(|caller| caller.answer(outcome.clone()));
    }

    pub(super) fn on_disk_space_notice(
        &mut self,
        cx: &mut PartContext<'_>,
        usage: &mut Arc<GroupSpaceUsage>,
        status: &mut StatusPublisher,
        notice: DiskSpaceNotice,
    ) {
        match notice {
            DiskSpaceNotice::Watched(watched) => {
                *usage = watched;
                self.report_size(cx, usage);
                disk_space::report_log_size(cx, usage);
                if let Some(space) = self.store.machine_space() {
                    usage.machine.get_or_init(|| Arc::clone(space));
                }
            }
            DiskSpaceNotice::Allowance(bytes) => cx.input(Input::Disk(DiskInput::FullDiskAllowance(bytes))),
            DiskSpaceNotice::Changed(space) => {
                cx.input(Input::Disk(DiskInput::Space(space)));
                status.mark_urgent();
                self.space.forget_last_transfer();
            }
            DiskSpaceNotice::FreeLog { tail_bytes_max } => self.space.begin_freeing(cx, tail_bytes_max),
        }
    }

    /// Answers the log's actor at once if the core has freed the log without a snapshot, or cannot take one.
    pub(super) fn end_freeing_unless_taking(&mut self, cx: &mut PartContext<'_>, usage: &GroupSpaceUsage) {
        if !cx.raft.is_taking_snapshot() {
            self.space.end_freeing(cx, usage, cx.raft.installing().is_some());
        }
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, apply: &ApplyProgress) {
        if self.awaits_proof {
            self.take(cx, apply);
        }
        for caller in self.callers.extract_if(.., |caller| caller.deadline <= cx.now) {
            caller.answer(Err(TakeSnapshotError::TimedOut {}));
        }
        if !cx.service().applies_entries() {
            // The state machine has halted before some entries that it was given.
            self.callers.iter_mut().for_each(|caller| caller.through = caller.through.min(cx.raft.applied()));
        }
        self.turns.is_urgent &= !self.callers.is_empty();
        self.request_for_callers(cx);
        self.compact_if_wanted(cx);
        self.turns.run(cx, !self.callers.is_empty() || self.space.is_freeing());
        self.space.transfer_if_due(cx);
    }
}

/// Snapshots for backups.
impl Snapshots {
    /// Gives a caller the newest snapshot once its checksum is verified.
    pub(super) fn provide_file(&mut self, cx: &PartContext<'_>, answer: SnapshotFileReplySender) {
        let Some(file) = self.store.newest() else {
            return drop(answer.send(Err(Arc::new(SnapshotError::Over { reason: "this node has no snapshot" }))));
        };
        let verified = run_blocking(self.reader_is_fast, move || (file.verify(), file));
        let member = cx.address().clone();
        actix_rt::spawn(async move {
            match verified.await {
                Some((Ok(()), file)) => drop(answer.send(Ok(file))),
                Some((Err(error), file)) => {
                    member.do_send(SnapshotDamaged { id: file.id(), error: Arc::new(error), caller: Some(answer) });
                }
                None => drop(answer.send(Err(Arc::new(SnapshotError::Over { reason: "the host stops" })))),
            }
        });
    }

    /// Asks the state machine for a snapshot in memory, which compacts no log. There is one at a time, even if its caller
    /// has given up.
    pub(super) fn copy_into_memory(&mut self, cx: &PartContext<'_>, caller: SnapshotFileReplySender) {
        if std::mem::replace(&mut self.is_copying, true) {
            let busy = SnapshotError::Over { reason: "an earlier copy is still being written" };
            return drop(caller.send(Err(Arc::new(busy))));
        }
        let store = SnapshotStore::in_memory(cx.group());
        let (saved, outcome) = oneshot::channel();
        self.turns.machine.do_send(TakeSnapshot::InMemory(store.clone(), saved));
        let member = cx.address().clone();
        actix_rt::spawn(async move {
            let outcome = outcome.await.unwrap_or(Err(SnapshotError::Over { reason: "the state machine has stopped" }));
            member.do_send(SnapshotCopied {
                file: outcome.map(|_| store.newest().expect("it was just written")),
                caller,
            });
        });
    }

    pub(super) fn provide_stream(
        &self,
        guard: Box<dyn Send>,
        answer: oneshot::Sender<Result<StreamedSnapshot, SnapshotError>>,
    ) {
        self.turns.machine.do_send(TakeSnapshot::Stream(guard, answer));
    }

    pub(super) fn on_copied(&mut self, SnapshotCopied { file, caller }: SnapshotCopied) {
        self.is_copying = false;
        // The receiver may have been dropped. Ignore the error.
        drop(caller.send(file.map_err(Arc::new)));
    }
}

/// Snapshots from the leader.
impl Snapshots {
    /// Keeps a complete snapshot, until the core orders to install or to drop it.
    pub(super) fn hold_received(&mut self, snapshot: ReceivedSnapshot) {
        discard(self.reader_is_fast, self.received.insert(snapshot.meta().position, snapshot));
    }

    /// Asks the state machine to load a snapshot (Figure 13, rule 8).
    pub(super) fn install(&mut self, cx: &mut PartContext<'_>, apply: &mut ApplyProgress, position: LogPosition) {
        let Some(snapshot) = self.received.remove(&position) else {
            let violation = format!("the snapshot of {position} that is to be installed has not been received");
            return cx.stop(StopReason::Broken { violation: violation.into() });
        };
        // Give the state machine no entries until the snapshot is loaded. The snapshot covers the next ones, which may
        // be gone from the log by then.
        apply.pause_for_snapshot();
        // The state machine gets orders in the sequence in which the core has given them.
        self.turns.begin();
        self.restore.do_send(RestoreSnapshot { snapshot });
    }

    /// Drops a snapshot that the core does not need.
    pub(super) fn drop_received(&mut self, position: LogPosition) {
        discard(self.reader_is_fast, self.received.remove(&position));
    }

    /// Returns what the state machine would report if it had applied the entries of the snapshot that it has loaded.
    pub(super) fn report_of_installed(&self, position: LogPosition) -> Applied {
        let (time_ms, version) = self.sessions.time_and_version();
        // Only a leader needs the alarm, and it learns of that with its no-op.
        Applied { through: position.index, time_ms, version, ..Applied::default() }
    }
}

/// Returns the last entry that the state machine has been given. It may have applied that entry, and answered its caller, before the
/// core learns of it.
fn end_of_state(cx: &PartContext<'_>, apply: &ApplyProgress) -> LogIndex {
    if cx.service().applies_entries() { apply.sent() } else { cx.raft.applied() }
}

/// Deletes a received snapshot, on another thread because deleting a large file takes long.
fn discard(reader_is_fast: bool, unwanted: Option<ReceivedSnapshot>) {
    if !reader_is_fast && let Some(unwanted) = unwanted {
        drop(start_blocking(move || drop(unwanted)));
    }
}
