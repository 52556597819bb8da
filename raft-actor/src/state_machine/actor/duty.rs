//! Handles the node's orders about [the build in charge](crate::builds).

use std::sync::Arc;

use actix::prelude::{Context, Handler, Message};
use raft_actor_core::LogIndex;

use super::machine_actor::StateMachineActor;
use crate::callers::StopReason;
use crate::state_machine::parts::disk_commits;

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

/// Makes the commits of a database durable, because the next build continues with it, and could not repeat a lost one.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SyncDatabase;

impl Handler<SyncDatabase> for StateMachineActor {
    type Result = ();

    /// The node may have stopped already.
    fn handle(&mut self, _: SyncDatabase, _: &mut Context<Self>) {
        if let Some(machine) = self.owned.borrow_mut().as_mut()
            && machine.service_state().may_sync()
            && let Some(Err(error)) = machine.on_disk().map(disk_commits::sync)
        {
            crate::log::error!(%error, "the state machine cannot go on; this group stops");
            machine.stop_group(StopReason::Machine(Arc::new(error)));
        }
    }
}
