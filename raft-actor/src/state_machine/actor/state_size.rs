//! Measures how large a snapshot of the present state would be, without writing one.

use std::io::{self, Write};

use actix::prelude::{Context, Handler, Message};
use tokio::sync::oneshot;

use super::machine_actor::StateMachineActor;
use crate::contained_panics::contain_panic;
use crate::state_machine::parts::background::start_in_background;

/// Asks for the bytes of the state and its sessions. A state machine that does not serve gives no answer.
///
/// A state that cannot be saved counts as far as it was written, so that the snapshot reports the error.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct MeasureState(pub(crate) oneshot::Sender<u64>);

/// Never fails, because the user's `save` may not expect that.
struct ByteCount(u64);

impl Write for ByteCount {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Handler<MeasureState> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, MeasureState(answer): MeasureState, _: &mut Context<Self>) {
        let place = self.owned.borrow();
        let Some(owned) = &*place else { return };
        if !self.is_node_running() || !owned.service_state().serves() {
            return;
        }
        let frozen = owned.freeze_state();
        let measure = move || {
            let mut count = ByteCount(0);
            if let Ok(write) = frozen {
                drop(contain_panic(|| write(&mut count)));
            }
            // The node may have stopped. Ignore the error.
            let _ = answer.send(count.0);
        };
        if self.saves_here { measure() } else { start_in_background(Box::new(measure)) }
    }
}
