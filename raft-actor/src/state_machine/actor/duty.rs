//! Handles the node's one order about [the build in charge](crate::builds).

use actix::prelude::{Context, Handler, Message};
use raft_actor_core::LogIndex;

use super::machine_actor::StateMachineActor;

/// Lets a standby run the commands of another build, because the operator has accepted that.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct ReplayOtherBuild {
    /// The index of the switch that has named this member.
    pub(crate) through: LogIndex,
}

impl Handler<ReplayOtherBuild> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, ReplayOtherBuild { through }: ReplayOtherBuild, _: &mut Context<Self>) {
        if self.is_node_running()
            && let Some(machine) = self.owned.borrow_mut().as_mut()
        {
            machine.replay_other_build(through);
        }
    }
}
