//! Handles the leader's requests for rehearsals.

use std::sync::Arc;

use actix::prelude::{Context, Handler};

use super::machine_actor::StateMachineActor;
use crate::callers::StopReason;
use crate::clock::SimulatedWork;
use crate::state_machine::parts::supervision::Rehearse;

impl Handler<Rehearse> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, request: Rehearse, ctx: &mut Context<Self>) {
        self.simulate_delay(SimulatedWork::Apply { entries: request.commands.len() }, ctx);
        let mut slot = self.owned.borrow_mut();
        let Some(real) = slot.as_deref_mut() else { return };
        match self.panic_log.record(|| self.rehearser.rehearse(real, &request, &self.budget, &self.clock)) {
            Ok(rehearsed) => request.reply_to.do_send(rehearsed),
            Err(error) => real.stop_group(StopReason::Machine(Arc::new(error))),
        }
    }
}
