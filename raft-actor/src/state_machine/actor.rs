//! The actor that owns the user's state machine.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::{Actor, AsyncContext, Context, Handler, Message, SpawnHandle, WrapFuture};
use raft_actor_core::{Entries, LogIndex, LogPosition, SnapshotMeta, Time};
use smallvec::SmallVec;
use tokio::sync::{oneshot, watch};

use super::guard::{SaveAtStop, StateGuard, Verdict};
use super::on_disk::{StateOwner, StoredRecordTracker};
use super::runner::MachineRunner;
use super::saving::SnapshotFuture;
use super::sessions::SharedSessions;
use super::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotStore};
use super::streaming::StreamedSnapshot;
use super::supervision::{Fork, Rehearser};
use super::waiters::Waiters;
use super::{ApplyLimit, Digest, DueAlarm, HostBudget, NoteWriter, StateMachine, Versions};
use crate::callers::{AnswerSink, Failure, StopReason, UndecodableEntry};
use crate::clock::{Clock, SimulatedWork};
use crate::latency::Histogram;
use crate::member_recipient::MemberRecipient;
use crate::state_machine::views::Views;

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

/// The callers of the entries in an [`Apply`]. They usually wait for consecutive entries, which needs no allocation.
pub(crate) type BatchCallers = SmallVec<[(LogIndex, AnswerSink); 1]>;

/// Answers queries from the current state, after every `Apply` that was sent before.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Query {
    /// The callers that wait for answers, with their queries.
    pub(crate) answers: Vec<AnswerSink>,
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
    pub(crate) needs: super::Needs,
    /// Whether a command came before an entry with a version.
    pub(crate) had_commands_at_raise: bool,
    /// Whether a [preamble](super::PreambleOutcome::ends_replay) among these entries asks for a snapshot.
    pub(crate) ends_replay: bool,
    /// Whether the state has changed since the last check.
    pub(crate) is_unchecked: bool,
    /// The deadline of the state machine's alarm after that entry, in milliseconds of log time.
    pub(crate) alarm_ms: Option<u64>,
}

/// Tells the node, at most once, that no more entries are applied.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) enum StateMachineStopped {
    /// The state machine has failed, or its thread has ended. This node has to stop the group.
    Failed(StopReason),
    /// The state machine cannot go past an entry. The node continues to replicate and vote, but its `applied` index does not
    /// advance any more.
    Poisoned(UndecodableEntry),
}

/// Takes a snapshot of the current state, after every `Apply` that was sent before. Applying continues while the
/// snapshot is written.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum TakeSnapshot {
    /// The snapshot replaces the group's newest one. The node gets [`SnapshotDone`].
    ForLog,
    /// The snapshot goes into this store in memory, for a backup that has no space on the disk. A state that is not in
    /// memory itself is refused, because it may be far too large.
    InMemory(SnapshotStore, oneshot::Sender<Result<SnapshotMeta, SnapshotError>>),
    /// The snapshot goes into a pipe, for a backup. The first value is dropped when the frozen state has been.
    Stream(Box<dyn Send>, oneshot::Sender<Result<StreamedSnapshot, SnapshotError>>),
}

/// Adopts a received snapshot and loads it into the state machine, after every `Apply` that was sent before.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct RestoreSnapshot {
    /// The complete snapshot that was received from the leader.
    pub(crate) snapshot: ReceivedSnapshot,
}

/// Tells the node the outcome, once for each [`TakeSnapshot`] and each [`RestoreSnapshot`]. If a `RestoreSnapshot` fails, the node gets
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
}

/// Where the actor sends its reports. After the actor has ended, at most one last `StateMachineStopped` is sent.
#[derive(Clone)]
pub(crate) struct MachineReportRecipients {
    pub(crate) applied: MemberRecipient<Applied>,
    pub(crate) stopped: MemberRecipient<StateMachineStopped>,
    pub(crate) snapshots: MemberRecipient<SnapshotDone>,
}

/// Everything that the actor needs besides the state machine.
pub(crate) struct MachineActorSetup {
    pub(crate) backlog: Option<Arc<super::SharedBacklog>>,
    pub(crate) owner: StateOwner,
    /// The last entry that the state machine has applied, and the configuration at that entry. A snapshot taken now
    /// covers the log up to there.
    pub(crate) covered: SnapshotMeta,
    /// The answers to the commands of clients up to that entry, in case a client repeats a command.
    pub(crate) sessions: SharedSessions,
    /// The applied entry and the configuration that a state machine on disk has last stored.
    pub(crate) stored: Option<StoredRecordTracker>,
    /// Records how far the member has ever applied its log. `None` if the member keeps no such record.
    pub(crate) limit: Option<Box<ApplyLimit>>,
    /// `None` if the member notes no entries.
    pub(crate) notes: Option<Box<NoteWriter>>,
    /// Whether a panic in `apply` only halts the state machine, and does not stop the group.
    pub(crate) halts_at_panic: bool,
    /// See [`HostBuilder::fail_handler`](crate::HostBuilder::fail_handler).
    pub(crate) failing_handlers: Option<Arc<str>>,
    /// The group's snapshots.
    pub(crate) snapshots: SnapshotStore,
    /// Whether snapshots are written on this actor's thread, because no other thread may be started.
    pub(crate) saves_here: bool,
    pub(crate) budget: Arc<HostBudget>,
    pub(crate) guard: Box<StateGuard>,
    pub(crate) feedback: MachineReportRecipients,
    pub(crate) clock: Clock,
    /// Where the actor records how long the entries of each [`Apply`] take.
    pub(crate) apply_times: Arc<Histogram>,
    /// Signals that the state machine and its views no longer exist: this sender is dropped after them, which closes
    /// its channel.
    pub(crate) exists: watch::Sender<()>,
}

/// Owns the state machine. Applies entries and answers queries in the order of its mailbox. Runs on a thread for state
/// machines, or on the node's thread if the user has declared that `apply` is cheap.
pub(crate) struct StateMachineActor {
    pub(super) owned: Rc<RefCell<MachineSlot>>,
    pub(super) feedback: MachineReportRecipients,
    pub(super) clock: Clock,
    /// Whether snapshots are written and loaded on this thread, because no other thread may be started.
    pub(super) saves_here: bool,
    /// Whether the task runs that checks waiting reads. The first waiter starts it.
    pub(super) has_waiter_task: bool,
    pub(super) budget: Arc<HostBudget>,
    /// The task of a snapshot that waits for its place in the budget.
    pub(super) waiting_snapshot: Option<SpawnHandle>,
    pub(super) rehearser: Rehearser,
    /// The fork has to see all entries, so the node must not bypass this actor.
    takes_only_messages: bool,
}

/// The state machine. `None` while it loads a snapshot on another thread: messages to the actor then wait, and the node
/// sends no entries.
pub(super) type MachineSlot = Option<Box<dyn TypeErasedMachine>>;

/// A state machine of any type, with its sessions, snapshots and views. The compiler generates the code behind this
/// trait again for each type of state machine, and the actor only once.
pub(super) trait TypeErasedMachine: Send {
    /// Applies the entries and answers their callers. Returns how far the state machine has applied the log. Returns
    /// `None` if the state machine has to stop; the node learns that from a message.
    fn apply_and_answer(&mut self, apply: Apply) -> Option<Applied>;

    /// See [`MachineActorSetup::limit`].
    fn apply_limit(&mut self) -> Option<&mut ApplyLimit>;
    /// Returns the notes for a rehearsal, if it gets any.
    fn note_rehearsal(&mut self) -> Option<super::apply_note::HandlerNotes>;

    /// See [`InlineMachine::prefetch`].
    fn prefetch(&self);

    /// See [`InlineMachine::prefetch_indirect`].
    fn prefetch_indirect(&self);

    /// Answers queries from the current state.
    fn answer_queries(&mut self, callers: &mut AnswerSink);

    /// Returns the waiting reads.
    fn waiters(&mut self) -> &mut Waiters;

    /// Checks some waiting reads against the current state. Returns when to continue.
    fn check_waiters(&mut self) -> Time;

    /// Returns the alarm, with the number of its commands that are due at this log time.
    fn due_alarm(&self, time: Duration) -> Option<DueAlarm>;

    /// Publishes a view of the present state that callers can read on their own threads. Does so only if the state
    /// machine supports views and callers use them.
    fn publish_view(&mut self);

    /// Publishes a view of the state if there is none. Call this after queries, because their callers have found no
    /// view to read from.
    fn publish_missing_view(&mut self);

    /// Takes a read-only copy of the current state for a snapshot. Entries that are applied later are not part of it.
    /// The snapshot goes into the group's store, unless one `in_memory` is given.
    fn begin_snapshot(&mut self, in_memory: Option<SnapshotStore>) -> Result<SnapshotFuture, SnapshotError>;

    /// Like [`begin_snapshot`](Self::begin_snapshot), for [`TakeSnapshot::Stream`].
    fn stream_snapshot(&mut self, guard: Box<dyn Send>) -> Result<StreamedSnapshot, SnapshotError>;

    /// Makes a received snapshot the newest one of this member, and loads it into the state machine. This takes longer
    /// for a larger state, but ends early if the group stops.
    fn restore(&mut self, received: ReceivedSnapshot) -> Result<LogPosition, StopReason>;

    /// Handles the outcome of [`restore`](Self::restore): tells the node that the snapshot is loaded, or stops the
    /// state machine.
    fn restored(&mut self, outcome: Result<LogPosition, StopReason>);

    /// See [`OnDisk::erase_deleted`](super::OnDisk::erase_deleted).
    fn erase_deleted(&mut self) -> std::io::Result<()>;

    /// Why the state machine applies nothing any more.
    fn halt_reason(&self) -> Option<&Failure>;

    /// Why the state machine must not serve. Every caller gets this error.
    fn refusal(&self) -> Option<&Failure>;

    /// See [`GuardOrder`](super::guard::GuardOrder) for these three.
    fn on_verdict(&mut self, index: LogIndex, verdict: Verdict);
    fn resume(&mut self, index: LogIndex);
    fn freeze_at_stop(&mut self) -> Option<SaveAtStop>;

    /// See [`Rehearser`] for these three.
    fn fork(&self) -> Option<Box<dyn Fork>>;
    fn digest(&self) -> Digest;
    fn stop_group(&mut self, reason: StopReason);
}

/// A state machine on the node's own thread, if `apply` was declared cheap. The node applies committed entries with a
/// function call, so that no thread has to be woken.
pub(crate) trait InlineMachine {
    /// Handles an [`Apply`] with a function call, before the messages that still wait in the actor's mailbox. Returns
    /// the report for the node. Returns `None` if the state machine has stopped, which the node learns from a
    /// `StateMachineStopped`.
    fn apply_now(&self, apply: Apply) -> Option<Applied>;

    /// Asks the processor for the state machine's memory.
    fn prefetch(&self);

    /// Like [`prefetch`](Self::prefetch), for the sessions and all else that this memory points to.
    fn prefetch_indirect(&self);
}

impl StateMachineActor {
    /// Creates the actor. `views`: where it publishes views of the state for callers on other threads.
    pub(crate) fn new<S: StateMachine>(machine: S, views: Arc<Views<S>>, parts: MachineActorSetup) -> Self {
        let feedback = parts.feedback.clone();
        let clock = parts.clock.clone();
        let saves_here = parts.saves_here;
        let budget = Arc::clone(&parts.budget);
        let takes_only_messages = parts.halts_at_panic;
        let rehearser = Rehearser::new(parts.failing_handlers.clone());
        let mut owned = Box::new(MachineRunner::new(machine, views, parts));
        owned.publish_view();
        Self {
            owned: Rc::new(RefCell::new(Some(owned))),
            feedback,
            clock,
            saves_here,
            has_waiter_task: false,
            budget,
            waiting_snapshot: None,
            rehearser,
            takes_only_messages,
        }
    }

    /// Lets a node on this thread apply entries with a function call. Returns `None` if applying has to take virtual
    /// time in a simulation.
    pub(crate) fn inline_handle(&self) -> Option<Rc<dyn InlineMachine>> {
        (self.clock.takes_no_time() && !self.takes_only_messages)
            .then(|| Rc::clone(&self.owned) as Rc<dyn InlineMachine>)
    }

    /// Returns whether the node still runs. Once it has stopped, messages that still wait here must be ignored: the
    /// group may have been destroyed, or may run again with another state machine on the same data.
    pub(super) fn is_node_running(&self) -> bool {
        self.feedback.applied.is_running()
    }

    /// In a simulation, delays the next message by the virtual time that this work takes.
    pub(super) fn simulate_delay(&self, work: SimulatedWork, ctx: &mut Context<Self>) {
        let duration = self.clock.duration_of(work);
        if !duration.is_zero() {
            let clock = self.clock.clone();
            ctx.wait(async move { clock.sleep(duration).await }.into_actor(self));
        }
    }
}

impl Actor for StateMachineActor {
    type Context = Context<Self>;
}

impl Handler<Apply> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, apply: Apply, ctx: &mut Self::Context) {
        if !self.is_node_running() {
            return;
        }
        self.simulate_delay(SimulatedWork::Apply { entries: apply.entries.len() }, ctx);
        self.rehearser.follow(&apply.entries);
        let applied = self.owned.apply_now(apply);
        if let Some(applied) = applied {
            self.feedback.applied.do_send(applied);
        }
    }
}

impl InlineMachine for RefCell<MachineSlot> {
    fn apply_now(&self, apply: Apply) -> Option<Applied> {
        self.borrow_mut().as_mut()?.apply_and_answer(apply)
    }

    fn prefetch(&self) {
        self.borrow().iter().for_each(|machine| machine.prefetch());
    }

    fn prefetch_indirect(&self) {
        self.borrow().iter().for_each(|machine| machine.prefetch_indirect());
    }
}

impl Handler<Query> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, Query { answers }: Query, _: &mut Self::Context) {
        let mut place = self.owned.borrow_mut();
        let Some(owned) = &mut *place else { return };
        for mut callers in answers {
            match owned.refusal() {
                None => owned.answer_queries(&mut callers),
                Some(failure) => callers.fail(failure),
            }
        }
        owned.publish_missing_view();
    }
}

impl Drop for StateMachineActor {
    fn drop(&mut self) {
        // The state machine is still borrowed if a panic interrupted its use.
        let Ok(place) = self.owned.try_borrow() else { return };
        if place.as_ref().is_none_or(|owned| owned.halt_reason().is_none()) {
            // Tell the node that this actor has ended, whatever the reason. After a clean stop, the node has already
            // gone or ignores this.
            let reason = StopReason::Lost { part: "state machine" };
            self.feedback.stopped.do_send(StateMachineStopped::Failed(reason));
        }
    }
}
