//! Ends the wait for a snapshot if no member can give one, because all have
//! [halted](crate::internal::Nesting::halt_until_snapshot) at the same command.
//!
//! That happens if the last member of an earlier build is upgraded before it has applied the command, or if all are rolled back before that.
//!
//! **Safety.** A member asks for the state after an entry only while it has halted there. If all members do, none has a state with the
//! command's effect, so their builds now decide it, as they decide any other command. A majority would not do, because an
//! absent member may have applied the command and answered its caller.

use raft_actor_core::{LogIndex, NodeId};

use super::SnapshotFetch;
use crate::handle::FaultCause;
use crate::node::apply::ApplyProgress;
use crate::node::context::PartContext;
use crate::state_machine::guard::GuardOrder;

impl SnapshotFetch {
    /// Notes that `member` waits at the entry `index`. Lets the state machine decide that entry if all members wait there.
    pub(in crate::node) fn resume_if_all_wait(
        &mut self,
        cx: &PartContext<'_>,
        apply: &mut ApplyProgress,
        member: NodeId,
        index: LogIndex,
    ) {
        if cx.service().fault_of(FaultCause::AwaitsSnapshot).is_none() {
            return;
        }
        let Some(awaited) = &mut self.awaited else { return };
        awaited.also_waiting.retain(|known| *known != member);
        if index != awaited.index {
            return;
        }
        awaited.also_waiting.push(member);
        let waits = |id: NodeId| id == cx.node() || awaited.also_waiting.contains(&id);
        let all_wait = cx.raft.log().configuration().members().into_iter().all(waits);
        let is_loading = self.loading.is_some() || cx.raft.installing().is_some();
        if all_wait && !is_loading {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), %index,
                "no member has passed entry {index}, so this build decides its command, and this node serves again");
            self.awaited = None;
            apply.pause_for_snapshot();
            self.machine.do_send(GuardOrder::Resume(index));
        }
    }
}
