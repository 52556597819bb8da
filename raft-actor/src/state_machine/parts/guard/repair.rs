//! The entry of a repair, at which all members take the state of one, the *source*.
//!
//! The source applies the entry like a no-op, and then takes a snapshot. Every other member stops before the entry, in each run, until
//! it has loaded a snapshot that covers it. So **only the source's state ever passes the entry**, and any snapshot that covers it is
//! right, whichever member has it. The protocol has no other state, so it survives crashes, elections and absent members.
//!
//! If the source is lost before any member has its snapshot, the operator lets another member pass the entry.

use raft_actor_core::{LogIndex, NodeId};

use super::{GuardNotice, StateGuard};
use crate::callers::{CannotApplyCause, UndecodableEntry};

impl StateGuard {
    /// Passes the entry of a repair, or returns why this member has to wait. A recovery has no other member, so it passes.
    pub(crate) fn apply_repair(&mut self, index: LogIndex, source: NodeId) -> Result<(), UndecodableEntry> {
        if self.setup.node.is_some_and(|own| own != source) && self.passes_repair != index {
            let reason = format!(
                "this node waits for the state of node {source}, which a repair gives to all members at entry {index}. If that \
                 node is lost, choose another one with raftctl repair --from ID --force"
            );
            self.notify(GuardNotice::AwaitsStateOf(source));
            return Err(UndecodableEntry::new(CannotApplyCause::AwaitsRepair, index, reason));
        }
        self.on_state_chosen(index);
        self.ends_replay = true;
        Ok(())
    }

    pub(crate) fn pass_repair(&mut self, index: LogIndex) {
        self.passes_repair = index;
    }
}
