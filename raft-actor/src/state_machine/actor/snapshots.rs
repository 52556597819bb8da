//! Handles the node's orders to take and to load snapshots.

use std::pin::pin;
use std::sync::Arc;

use actix::prelude::*;
use futures_util::future::{Either, select};
use raft_actor_core::SnapshotMeta;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::machine_actor::StateMachineActor;
use crate::clock::SimulatedWork;
use crate::state_machine::formats::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotStore};
use crate::state_machine::parts::background::{HostBudget, Priority};
use crate::state_machine::parts::streaming::StreamedSnapshot;
use crate::tasks::start_blocking;

/// Takes a snapshot of the current state, after every `Apply` that was sent before. Applying continues while the
/// snapshot is written.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum TakeSnapshot {
    /// The snapshot replaces the group's newest one. The node gets `SnapshotDone`.
    ForLog,
    /// The same at the normal priority, and with a permit of their own, because writes or a stop wait for it.
    Urgent,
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

impl StateMachineActor {
    fn save_within_budget(&mut self, priority: Priority, ctx: &mut Context<Self>) {
        let permits = match priority {
            Priority::Low => Arc::clone(&self.budget.snapshots),
            Priority::Normal => Arc::clone(&self.budget.stops),
        };
        if let Ok(permit) = Arc::clone(&permits).try_acquire_owned() {
            return self.save_for_log(Some(permit), priority, ctx);
        }
        let permit = permits.acquire_owned().into_actor(self);
        self.waiting_snapshot = Some(ctx.spawn(permit.map(move |permit, actor, ctx| {
            if actor.waiting_snapshot.take().is_some() && actor.is_node_running() {
                actor.save_for_log(permit.ok(), priority, ctx);
            }
        })));
    }

    fn save_for_log(&mut self, permit: Option<OwnedSemaphorePermit>, priority: Priority, ctx: &mut Context<Self>) {
        let mut saving = match self.owned.borrow_mut().as_mut().map(|owned| owned.begin_snapshot(None, priority)) {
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
                self.save_within_budget(Priority::Low, ctx);
            }
            TakeSnapshot::Urgent => {
                drop(place);
                self.save_within_budget(Priority::Normal, ctx);
            }
            // The caller may have given up. Ignore the error.
            TakeSnapshot::Stream(guard, answer) => drop(answer.send(owned.stream_snapshot(guard))),
            TakeSnapshot::InMemory(store, answer) => {
                let saving = owned.begin_snapshot(Some(store), Priority::Low);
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
            self.save_for_log(None, Priority::Low, ctx);
        }
        self.simulate_delay(SimulatedWork::Load, ctx);
        let Some(mut owned) = self.owned.take() else { return };
        if !owned.service_state().may_load_snapshot() || owned.refuses_snapshot(&snapshot) {
            self.owned.replace(Some(owned));
            return;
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
