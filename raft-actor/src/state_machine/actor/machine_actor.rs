//! The actor that owns the user's state machine.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::{Actor, AsyncContext, Context, Handler, Message, SpawnHandle, WrapFuture};
use raft_actor_core::LogPosition;
use tokio::sync::oneshot;

use crate::callers::{AnswerSink, StopReason};
use crate::clock::{Clock, SimulatedWork};
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::parts::alarm::DueAlarm;
use crate::state_machine::parts::background::HostBudget;
use crate::state_machine::parts::supervision::{PanicLog, PanicOutput, Rehearser};
use crate::state_machine::parts::views::Views;
use crate::state_machine::runner::erased::TypeErasedMachine;
use crate::state_machine::runner::machine_runner::MachineRunner;
use crate::state_machine::runner::messages::{Applied, Apply, MachineReportRecipients, StateMachineStopped};
use crate::state_machine::runner::setup::MachineActorSetup;

/// Answers queries from the current state, after every `Apply` that was sent before.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Query {
    /// The callers that wait for answers, with their queries.
    pub(crate) answers: Vec<AnswerSink>,
}

/// Asks for the command of the alarm that is due at this log time. Each `Applied` only names the deadline, so that no
/// command is encoded in vain.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct GetDueAlarm {
    pub(crate) time: Duration,
    /// The leader's clock, if it has reached the date of a timer.
    pub(crate) unix_ms: Option<u64>,
    /// Dropped without an answer if the state machine has no alarm, or one that cannot be written.
    pub(crate) answer: oneshot::Sender<DueAlarm>,
}

/// Asks the state machine to store its limit, because the member stops or has no leader. Has the end of the log.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct RecordApplyLimit(pub(crate) LogPosition);

/// Lets a state machine on disk clean its files. One that has stopped drops the sender.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct EraseDeleted(pub(crate) oneshot::Sender<io::Result<()>>);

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
    pub(super) panic_log: PanicLog,
    /// The fork has to see all entries, and the panic log all panics, so the node must not bypass this actor.
    takes_only_messages: bool,
}

/// The state machine. `None` while it loads a snapshot on another thread: messages to the actor then wait, and the node
/// sends no entries.
pub(super) type MachineSlot = Option<Box<dyn TypeErasedMachine>>;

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
        let takes_only_messages = parts.halts_at_panic || parts.panic_output != PanicOutput::Hook;
        let panic_log = PanicLog {
            output: parts.panic_output,
            budget: Arc::clone(&budget),
            may_start_threads: !saves_here,
            exists: parts.exists.clone(),
        };
        let rehearser = Rehearser::new(parts.failing_handlers.clone(), panic_log.clone());
        let mut owned = Box::new(MachineRunner::new(machine, views, parts));
        owned.publish_state();
        Self {
            owned: Rc::new(RefCell::new(Some(owned))),
            feedback,
            clock,
            saves_here,
            has_waiter_task: false,
            budget,
            waiting_snapshot: None,
            rehearser,
            panic_log,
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
        let applied = self.panic_log.record(|| {
            self.rehearser.follow(&apply.entries, &self.clock);
            self.owned.apply_now(apply)
        });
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
        if owned.service_state().is_standby() {
            answers.into_iter().for_each(AnswerSink::give_back);
            return owned.announce_returned_reads();
        }
        for mut callers in answers {
            match owned.service_state().refusal() {
                None => owned.answer_queries(&mut callers),
                Some(failure) => callers.fail(&failure),
            }
        }
        owned.publish_missing_view();
    }
}

impl Handler<GetDueAlarm> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, GetDueAlarm { time, unix_ms, answer }: GetDueAlarm, _: &mut Self::Context) {
        let slot = self.owned.borrow();
        let serving = slot.as_ref().filter(|machine| machine.service_state().serves());
        if let Some(due) = serving.and_then(|machine| machine.due_alarm(time, unix_ms)) {
            // The node may have stopped. Ignore the error.
            let _ = answer.send(due);
        }
    }
}

impl Handler<RecordApplyLimit> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, RecordApplyLimit(log_end): RecordApplyLimit, _: &mut Self::Context) {
        if let Some(limit) = self.owned.borrow_mut().as_mut().and_then(|machine| machine.apply_limit()) {
            limit.record_below(log_end);
        }
    }
}

impl Handler<EraseDeleted> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, EraseDeleted(answer): EraseDeleted, _: &mut Context<Self>) {
        let is_wanted = self.is_node_running() && !answer.is_closed();
        if is_wanted
            && let Some(machine) = self.owned.borrow_mut().as_mut()
            && machine.service_state().may_erase_deleted()
        {
            drop(answer.send(machine.erase_deleted()));
        }
    }
}

impl Drop for StateMachineActor {
    fn drop(&mut self) {
        // The state machine is still borrowed if a panic interrupted its use.
        let Ok(place) = self.owned.try_borrow() else { return };
        if place.as_ref().is_none_or(|owned| owned.service_state().applies_entries()) {
            // Tell the node that this actor has ended, whatever the reason. After a clean stop, the node has already
            // gone or ignores this.
            let reason = StopReason::Lost { part: "state machine" };
            self.feedback.stopped.do_send(StateMachineStopped::Failed(reason));
        }
    }
}
