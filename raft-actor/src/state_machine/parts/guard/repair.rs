//! The entry of a repair, at which all members take the state of one, the *source*.
//!
//! The source applies the entry like a no-op, and then takes a snapshot. Every other member stops before the entry, in each run, until
//! it has loaded a snapshot that covers it. So **only the source's state ever passes the entry**, and any snapshot that covers it is
//! right, whichever member has it. The protocol has no other state, so it survives crashes, elections and absent members.
//!
//! If the source is lost before any member has its snapshot, the operator lets another member pass the entry.

use raft_actor_core::{LogIndex, NodeId};

use super::messages::GuardNotice;
use super::setup::GuardSetup;
use crate::callers::{Fault, FaultCause};

/// Decides whether this member passes the entry of a repair.
#[derive(Default)]
pub(super) struct RepairGate {
    /// The entry of a repair that does not stop this member.
    passes_repair: LogIndex,
    /// Whether the log up to the present state has to be replaced by a snapshot, because a replay would give another state.
    wants_snapshot: bool,
}

impl RepairGate {
    /// Passes the entry of a repair, or returns why this member has to wait. A recovery has no other member, so it passes.
    pub(super) fn pass(&mut self, setup: &GuardSetup, index: LogIndex, source: NodeId) -> Result<(), Fault> {
        let is_source = setup.node.is_none() || setup.node == Some(source);
        if !is_source && self.passes_repair != index {
            let reason = format!(
                "this node waits for the state of node {source}, which a repair gives to all members at entry {index}. If that \
                 node is lost, choose another one with raftctl repair --from ID --force"
            );
            setup.notify(GuardNotice::AwaitsStateOf(source));
            return Err(Fault::new(FaultCause::AwaitsRepair, index, reason));
        }
        self.wants_snapshot = true;
        Ok(())
    }

    /// The operator lets this member pass this entry, although it is not the source.
    pub(super) fn allow(&mut self, index: LogIndex) {
        self.passes_repair = index;
    }

    pub(super) fn take_wish_for_snapshot(&mut self) -> bool {
        std::mem::take(&mut self.wants_snapshot)
    }
}
