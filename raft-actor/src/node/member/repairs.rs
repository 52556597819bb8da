//! Passes on the messages of repairs and the requests for a snapshot, which share one type on the wire.

use raft_actor_core::NodeId;

use super::Member;
use crate::envelope::repair::RepairMessage;
use crate::node::Turn;

impl Member {
    pub(super) fn on_repair_message(&mut self, from: NodeId, message: RepairMessage, turn: &mut Turn) {
        let cx = context!(self, turn);
        let fetch = self.parts.snapshot_fetch().progress();
        if !cx.raft.log().configuration().is_member(from) {
            return;
        }
        let apply = &mut self.machine.progress;
        match message {
            RepairMessage::Request { id, step } => self.parts.repairs().on_request(cx, apply, fetch, (from, id), step),
            RepairMessage::Reply { id, outcome } => self.parts.repairs().on_reply(id, outcome),
            RepairMessage::WantsState { from: first, through, is_unverified: true, .. } => {
                self.parts.snapshot_fetch().give_unverified(cx, from, first, through)
            }
            RepairMessage::WantsState { from: first, through, source, is_unverified: false } => {
                self.parts.repairs().resume_if_source(cx, source, first);
                self.parts.snapshot_fetch().give(cx, from, first, through);
                self.parts.snapshot_fetch().resume_if_all_wait(cx, apply, from, first);
            }
        }
    }
}
