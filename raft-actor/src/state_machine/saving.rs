//! Takes snapshots of the state machine, and loads them.

use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;

use actix::prelude::*;
use futures_util::future::{Either, select};
use raft_actor_core::{LogPosition, SnapshotMeta};
use tokio::sync::OwnedSemaphorePermit;

use super::actor::{MachineReportRecipients, RestoreSnapshot, SnapshotDone, StateMachineActor, TakeSnapshot};
use super::background::{HostBudget, run_at_low_priority};
use super::guard::skipped_fields::while_loading;
use super::on_disk::{self, MachineError};
use super::panic_message;
use super::runner::MachineRunner;
use super::sessions::Sessions;
use super::snapshots::{LoadedState, ReceivedSnapshot, SnapshotError, SnapshotStore};
use super::variants::{ProbeDecoder, Tally, TallyingReader, UnknownCommand};
use super::{Snapshot, StateMachine};
use crate::callers::{Failure, StopReason};
use crate::clock::{Clock, SimulatedWork};
use crate::tasks::start_blocking;

/// A future that writes a snapshot. Resolves to what the snapshot covers, or to the error.
pub(super) type SnapshotFuture = Pin<Box<dyn Future<Output = Result<SnapshotMeta, SnapshotError>>>>;

impl<S: StateMachine> MachineRunner<S> {
    /// Takes a read-only copy of the current state for a snapshot. Entries that are applied later are not part of it.
    pub(super) fn start_saving(&mut self, in_memory: Option<SnapshotStore>) -> Result<SnapshotFuture, SnapshotError> {
        if in_memory.is_some() && (self.machine.on_disk().is_some() || self.machine.durable_through().is_some()) {
            return Err(SnapshotError::Over { reason: "a state on disk is not copied into memory" });
        }
        // A member that waits for one repair may be the only one with the state of an earlier repair.
        let awaits_repair = |runner: &Self| {
            runner.has_halted_for_repair
                && matches!(runner.halted, Some(Failure::CannotApply { .. }))
                && in_memory.is_none()
        };
        // Once the snapshot is written, the log is compacted up to it. But after a restart, a state machine on disk
        // continues from its own state and needs all later entries. So its state has to be durable first.
        if (self.halted.is_none() || awaits_repair(self))
            && let Some(Err(error)) = self.machine.on_disk().map(on_disk::sync)
        {
            self.fail(error);
        }
        let is_sound = awaits_repair(self) && !self.is_unproven();
        let frozen = if is_sound { freeze(&self.machine) } else { self.freeze_unless_halted() }?;
        let snapshots = in_memory.unwrap_or_else(|| self.snapshots.clone());
        let meta = self.covered.clone();
        let sessions = self.sessions.frozen();
        let save = Box::new(move || save::<S>(&snapshots, meta, &sessions, frozen));
        Ok(if self.saves_here { save_inline(save, self.clock.clone()) } else { save_in_background(save) })
    }

    pub(super) fn freeze_unless_halted(&self) -> Result<S::Frozen, SnapshotError> {
        if self.halted.is_some() {
            return Err(SnapshotError::Over { reason: "the state machine applies nothing any more" });
        }
        if self.is_unproven() {
            return Err(SnapshotError::Over { reason: "the replay of the log has not been checked yet" });
        }
        freeze(&self.machine)
    }

    /// Makes a received snapshot the newest one of this member, and loads it into the state machine. This takes longer
    /// for a larger state, but ends early if the group stops.
    pub(super) fn adopt(&mut self, mut received: ReceivedSnapshot) -> Result<LogPosition, StopReason> {
        let unusable = |error| StopReason::Snapshot(Arc::new(error));
        let known = self.machine.version();
        let preloaded = received.take_preloaded().and_then(|state| state.downcast().ok());
        let (file, sessions) = if let Some(error) = self.undecodable.clone() {
            // The snapshot may not list the command at which this member has stopped. So adopt the file only if this
            // build may pass that command, because the next start would not know of it.
            let file = self.snapshots.open_received(&received).map_err(unusable)?;
            let sessions = load_past(&mut self.machine, known, &mut self.snapshots.body(&file), Some(error), preloaded);
            drop(file);
            let sessions = sessions.map_err(unusable)?;
            (self.snapshots.adopt(received).map_err(unusable)?, sessions)
        } else {
            // Adopt the file before loading it. If the process crashes in between, the next start loads it.
            let file = self.snapshots.adopt(received).map_err(unusable)?;
            let sessions = load_past(&mut self.machine, known, &mut self.snapshots.body(&file), None, preloaded);
            (file, sessions.map_err(unusable)?)
        };
        self.sessions.replace(sessions);
        self.covered = file.meta().clone();
        self.commit_loaded_state().map_err(|error| StopReason::Machine(Arc::new(error)))?;
        Ok(self.covered.position)
    }

    /// If the state machine is on disk, commits the state that it has loaded, and makes it durable.
    fn commit_loaded_state(&mut self) -> Result<(), MachineError> {
        // The state machine may have replaced its files, and its records with them.
        self.stored = None;
        self.commit()?;
        // Without this sync, a crash could bring back an older state, while the entries after it may already be compacted
        // from the log.
        self.machine.on_disk().map_or(Ok(()), on_disk::sync)
    }
}

type SaveJob = Box<dyn FnOnce() -> Result<SnapshotMeta, SnapshotError> + Send>;

fn save_inline(save: SaveJob, clock: Clock) -> SnapshotFuture {
    let duration = clock.duration_of(SimulatedWork::Save);
    Box::pin(async move {
        if !duration.is_zero() {
            clock.sleep(duration).await;
        }
        save()
    })
}

fn save_in_background(save: SaveJob) -> SnapshotFuture {
    let saved = start_blocking(move || run_at_low_priority(save));
    Box::pin(async move { saved.await.unwrap_or(Err(SnapshotError::Over { reason: "its thread has ended" })) })
}

/// Calls the user's `freeze`, which returns a read-only copy of the state. Turns a panic in it into an error.
pub(crate) fn freeze<S: Snapshot>(machine: &S) -> Result<S::Frozen, SnapshotError> {
    // `freeze` borrows the state machine immutably, so a panic in it cannot have changed the state.
    catch_unwind(AssertUnwindSafe(|| machine.freeze())).map_err(|panic| panicked("freeze", &*panic))
}

/// Writes a frozen state and reads it back, because the log will be compacted through it. Turns a panic in the user's code
/// into an error.
pub(crate) fn save<S: StateMachine>(
    snapshots: &SnapshotStore,
    meta: SnapshotMeta,
    sessions: &Sessions,
    frozen: S::Frozen,
) -> Result<SnapshotMeta, SnapshotError> {
    let written = AssertUnwindSafe(|| {
        let fill = |out: &mut dyn io::Write| {
            sessions.save(out)?;
            S::save(frozen, out)
        };
        snapshots.write_checked(&meta, sessions.snapshot_format(), fill, check::<S>)
    });
    catch_unwind(written).unwrap_or_else(|panic| Err(panicked("save", &*panic)))?;
    Ok(meta)
}

/// Verifies what [`save`] wrote by reading it back. Does not use the running state machine.
pub(super) fn check<S: StateMachine>(saved: &mut dyn io::Read) -> Result<(), SnapshotError> {
    if !S::checks_snapshots() {
        return Ok(());
    }
    let action = "read back";
    let checked = AssertUnwindSafe(|| Sessions::load(saved).and_then(|_| S::check_saved(saved)));
    match catch_unwind(checked) {
        Ok(checked) => checked.map_err(|source| SnapshotError::Machine { action, source }),
        Err(panic) => Err(panicked(action, &*panic)),
    }
}

/// Loads a state, and returns the sessions that were saved with it. Turns a panic in the user's code into an error.
///
/// # Errors
/// If the snapshot cannot be loaded, if the group uses a later version of commands than `known`, the newest that the
/// state machine understands, or if the state has applied a [command that this build must not pass](super::variants).
/// The state machine must not be used after an error.
pub(crate) fn load<S: StateMachine>(
    machine: &mut S,
    known: u32,
    body: &mut dyn io::Read,
) -> Result<Sessions, SnapshotError> {
    load_past(machine, known, body, None, None)
}

/// Loads the state of a snapshot into a new state machine, without any of the checks of [`load`].
pub(super) fn preload<S: StateMachine>(body: &mut dyn io::Read) -> io::Result<LoadedState> {
    let load = S::loader_of_new_state().ok_or(io::ErrorKind::Unsupported)?;
    Sessions::load(body)?;
    Ok(Box::new(while_loading(|| load(body))?))
}

/// Like [`load`]. `undecodable`: why the state machine has stopped at a command that the snapshot covers, if it has.
/// `preloaded`: what [`preload`] has made of the same snapshot.
fn load_past<S: StateMachine>(
    machine: &mut S,
    known: u32,
    body: &mut dyn io::Read,
    undecodable: Option<String>,
    preloaded: Option<Box<S>>,
) -> Result<Sessions, SnapshotError> {
    let unusable = |source| SnapshotError::Machine { action: "load", source };
    let mut sessions = Sessions::load(body).map_err(unusable)?;
    sessions.versions().check(known).map_err(|why| unusable(io::Error::other(why)))?;
    let version = sessions.variants.latest_version().max(sessions.version());
    let unknown = sessions.variants.remove_unknown(&ProbeDecoder::of((const { S::HOOKS.command_decoder })(machine)));
    let unknown = unknown.or(undecodable.map(|error| UnknownCommand { error, version }));
    let loaded = catch_unwind(AssertUnwindSafe(|| match unknown.filter(|unknown| unknown.version >= known) {
        None => preloaded.map(|state| *machine = *state).map_or_else(|| while_loading(|| machine.load(body)), Ok),
        // A state machine on disk shows a loaded state only after its commit, which cannot be taken back.
        Some(unknown) if unknown.version > known || machine.on_disk().is_some() => Err(unknown.refusal()),
        Some(unknown) if machine.durable_through().is_some() => Err(unknown.refusal()),
        Some(unknown) => load_without_loss(machine, body)?.then_some(()).ok_or_else(|| unknown.refusal()),
    }));
    match loaded {
        Ok(loaded) => loaded.map(|()| sessions).map_err(unusable),
        Err(panic) => Err(panicked("load", &*panic)),
    }
}

/// Loads a state, and returns whether the state machine saves the same again.
fn load_without_loss<S: Snapshot>(machine: &mut S, body: &mut dyn io::Read) -> io::Result<bool> {
    let mut read = TallyingReader(body, Tally::default());
    let mut written = Tally::default();
    machine.load(&mut read)?;
    io::copy(&mut read, &mut io::sink())?;
    S::save(machine.freeze(), &mut written)?;
    Ok(read.1 == written)
}

/// Fails if a state machine on disk holds a state that this build must not continue with. Its database keeps what this
/// build does not read, so an unknown command only counts if a build with a later version has applied it.
pub(crate) fn check_stored<S: StateMachine>(machine: &S, sessions: &mut Sessions) -> io::Result<()> {
    let known = machine.version();
    sessions.versions().check(known).map_err(|why| io::Error::other(why + ": use a newer build"))?;
    let unknown = sessions.variants.remove_unknown(&ProbeDecoder::of((const { S::HOOKS.command_decoder })(machine)));
    unknown.filter(|unknown| unknown.version > known).map_or(Ok(()), |unknown| Err(unknown.refusal()))
}

pub(super) fn panicked(action: &'static str, panic: &(dyn Any + Send)) -> SnapshotError {
    let source = io::Error::other(format!("it panicked: {}", panic_message(panic)));
    SnapshotError::Machine { action, source }
}

impl MachineReportRecipients {
    pub(super) fn restored(&self, position: LogPosition) {
        tracing::info!(%position, "a snapshot was loaded");
        self.snapshots.do_send(SnapshotDone::Restored(position));
    }

    fn report_snapshot_outcome(&self, outcome: Result<SnapshotMeta, SnapshotError>) {
        let news = match outcome {
            Ok(meta) => {
                tracing::debug!(position = %meta.position, "a snapshot was taken");
                SnapshotDone::Taken(Box::new(meta))
            }
            Err(error) => {
                tracing::error!(%error, "no snapshot could be taken; the log grows until one can");
                SnapshotDone::Failed(Arc::new(error))
            }
        };
        self.snapshots.do_send(news);
    }
}

impl StateMachineActor {
    fn save_within_budget(&mut self, ctx: &mut Context<Self>) {
        if let Ok(permit) = Arc::clone(&self.budget.snapshots).try_acquire_owned() {
            return self.save_for_log(Some(permit), ctx);
        }
        let permit = Arc::clone(&self.budget.snapshots).acquire_owned().into_actor(self);
        self.waiting_snapshot = Some(ctx.spawn(permit.map(|permit, actor, ctx| {
            if actor.waiting_snapshot.take().is_some() && actor.is_node_running() {
                actor.save_for_log(permit.ok(), ctx);
            }
        })));
    }

    fn save_for_log(&mut self, permit: Option<OwnedSemaphorePermit>, ctx: &mut Context<Self>) {
        let mut saving = match self.owned.borrow_mut().as_mut().map(|owned| owned.begin_snapshot(None)) {
            Some(Ok(saving)) => saving,
            Some(Err(error)) => return self.feedback.report_snapshot_outcome(Err(error)),
            None => return,
        };
        let clock = self.clock.clone();
        let saved = async move {
            if let Either::Left((outcome, _)) = select(&mut saving, pin!(clock.sleep(HostBudget::HOLD_MAX))).await {
                return outcome;
            }
            drop(permit);
            saving.await
        };
        ctx.spawn(saved.into_actor(self).map(|outcome, actor, _| actor.feedback.report_snapshot_outcome(outcome)));
    }
}

impl Handler<TakeSnapshot> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, order: TakeSnapshot, ctx: &mut Self::Context) {
        if !self.is_node_running() {
            return;
        }
        let mut place = self.owned.borrow_mut();
        let Some(owned) = &mut *place else { return };
        match order {
            TakeSnapshot::ForLog => {
                drop(place);
                self.save_within_budget(ctx);
            }
            // The caller may have given up. Ignore the error.
            TakeSnapshot::Stream(guard, answer) => drop(answer.send(owned.stream_snapshot(guard))),
            TakeSnapshot::InMemory(store, answer) => {
                let saving = owned.begin_snapshot(Some(store));
                let saved = async move { saving?.await }.into_actor(self);
                // The node may have stopped. Ignore the error.
                ctx.spawn(saved.map(|outcome, _, _| drop(answer.send(outcome))));
            }
        }
    }
}

impl Handler<RestoreSnapshot> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, RestoreSnapshot { snapshot }: RestoreSnapshot, ctx: &mut Self::Context) {
        if !self.is_node_running() {
            return;
        }
        // The core has ordered that snapshot first.
        if let Some(waiting) = self.waiting_snapshot.take() {
            ctx.cancel_future(waiting);
            self.save_for_log(None, ctx);
        }
        self.simulate_delay(SimulatedWork::Load, ctx);
        let Some(mut owned) = self.owned.take() else { return };
        match owned.halt_reason() {
            // If the state machine stopped at an entry that this build cannot decode, loading the snapshot shows whether
            // it may continue.
            None | Some(Failure::CannotApply { .. }) => {}
            // The state machine has failed, so the group is stopping anyway. Do not load the snapshot.
            Some(_) => {
                self.owned.replace(Some(owned));
                return;
            }
        }
        if self.saves_here {
            let outcome = owned.restore(snapshot);
            self.owned.borrow_mut().insert(owned).restored(outcome);
            return;
        }
        // Load on another thread, because the node or the machines of other groups may run on this one.
        let restoring = start_blocking(move || {
            let outcome = owned.restore(snapshot);
            (owned, outcome)
        });
        ctx.wait(restoring.into_actor(self).map(|restored, actor, ctx| match restored {
            Some((owned, outcome)) => actor.owned.borrow_mut().insert(owned).restored(outcome),
            // The thread panicked outside of the user's code, where panics are caught. The state machine is lost.
            None => ctx.stop(),
        }));
    }
}
