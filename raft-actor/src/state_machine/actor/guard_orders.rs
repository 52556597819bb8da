//! Handles what the node tells the guard.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use actix::prelude::{AsyncContext, Context, Handler, WrapFuture};
use futures_util::future::{Either, select};
use tokio::sync::oneshot;

use super::machine_actor::StateMachineActor;
use crate::state_machine::parts::guard::{GuardOrder, STOP_WAIT_MAX, warn_of_large_state, warn_of_unsaved_state};
use crate::tasks::spawn_detached;

impl Handler<GuardOrder> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, order: GuardOrder, ctx: &mut Context<Self>) {
        let mut slot = self.owned.borrow_mut();
        let Some(machine) = slot.as_mut() else { return };
        match order {
            GuardOrder::SaveAtStop => {
                drop(slot);
                self.save_at_stop(ctx);
            }
            GuardOrder::RecordState(_) | GuardOrder::ReadDigest(_) | GuardOrder::Resume(_)
                if !self.is_node_running() => {}
            GuardOrder::RecordState(check) => machine.record_state(check),
            GuardOrder::ReadDigest(check) => machine.on_digest(check),
            GuardOrder::AllAgree => machine.on_all_agreed(),
            GuardOrder::Resume(index) => machine.resume(index),
        }
    }
}

impl StateMachineActor {
    /// Keeps this actor, and so the host, until the state is stored or the time for that is over.
    fn save_at_stop(&mut self, ctx: &mut Context<Self>) {
        let slot = Rc::clone(&self.owned);
        let freeze = move || slot.borrow_mut().as_mut()?.freeze_at_stop();
        if self.saves_here {
            return freeze().into_iter().for_each(|save| save());
        }
        let budget = Arc::clone(&self.budget.stops);
        let clock = self.clock.clone();
        let saved = async move {
            let _permit = budget.acquire().await;
            let Some(save) = freeze() else { return };
            let (done, is_done) = oneshot::channel::<()>();
            let work = move || {
                save();
                drop(done);
            };
            // The runtime would wait for a thread of its own pool, however long `save` takes.
            let spawned = spawn_detached("raft-stop", Box::new(work));
            spawned.unwrap_or_else(|error| warn_of_unsaved_state(&error));
            drop(is_done.await);
        };
        let bounded = async move {
            if let Either::Right(_) = select(pin!(clock.sleep(STOP_WAIT_MAX)), pin!(saved)).await {
                return;
            }
            warn_of_large_state();
        };
        ctx.wait(bounded.into_actor(self));
    }
}
