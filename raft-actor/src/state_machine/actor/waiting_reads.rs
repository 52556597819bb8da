//! Takes waiting reads from the node, and checks them in the background.

use std::cell::RefCell;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use actix::prelude::Handler;
use futures_util::future::select;
use raft_actor_core::Time;
use tokio::sync::Notify;

use super::machine_actor::{MachineSlot, StateMachineActor};
use crate::clock::Clock;
use crate::state_machine::parts::waiters::WaitingReadsNotice;

impl Handler<WaitingReadsNotice> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, order: WaitingReadsNotice, _: &mut Self::Context) {
        let mut slot = self.owned.borrow_mut();
        let Some(machine) = slot.as_mut().filter(|machine| machine.service_state().serves()) else { return };
        let WaitingReadsNotice::Add(added) = order else { return machine.waiters().interrupt() };
        added.into_iter().for_each(|waiter| machine.waiters().add(waiter));
        if !std::mem::replace(&mut self.has_waiter_task, true) {
            let wake = machine.waiters().task_waker();
            actix_rt::spawn(check_in_background(Rc::downgrade(&self.owned), wake, self.clock.clone()));
        }
        let next = machine.check_waiters();
        machine.waiters().schedule_check(next);
    }
}

/// Continues the checks for which the handlers of the actor had no time. It is not one of the actor's futures, because
/// these would keep the actor alive.
async fn check_in_background(slot: Weak<RefCell<MachineSlot>>, wake: Arc<Notify>, clock: Clock) {
    let check = |slot: Rc<RefCell<MachineSlot>>| {
        let mut slot = slot.borrow_mut();
        let Some(machine) = slot.as_mut() else { return Time::NEVER };
        let next = machine.check_waiters();
        machine.waiters().note_task_wakes_at(next);
        next
    };
    while let Some(next) = slot.upgrade().map(check) {
        if next <= clock.now() {
            tokio::task::yield_now().await;
        } else if next == Time::NEVER {
            wake.notified().await;
        } else {
            select(pin!(clock.sleep_until(next)), pin!(wake.notified())).await;
        }
    }
}
