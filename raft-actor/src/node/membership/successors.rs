//! Finds out which voters could lead in place of one that is to be stopped.
//!
//! A voter whose state machine cannot apply the log still acknowledges entries, so its leader does not notice that. The
//! leader therefore asks all voters whenever it has to say whether a member can be stopped.

use litemap::LiteMap;
use raft_actor_core::NodeId;

use crate::envelope::{Carried, PeerQuestion};
use crate::node::context::PartContext;

/// The latest question of this leader, and the answers so far.
#[derive(Default)]
pub(crate) struct Successors {
    asked: Option<u64>,
    can_apply: LiteMap<NodeId, bool>,
}

impl Successors {
    /// Asks the other voters whether they apply the log. Earlier answers no longer count.
    pub(super) fn ask_voters(&mut self, cx: &mut PartContext<'_>) {
        let (question, timeout) = (PeerQuestion::CanApply, cx.raft.settings().election_timeout_min());
        let id = question.id(cx.next_id());
        *self = Self { asked: Some(id), can_apply: LiteMap::new() };
        for &voter in cx.raft.log().configuration().voters.iter().filter(|voter| **voter != cx.node()) {
            cx.send(voter, Carried::Question { id, question, timeout });
        }
    }

    /// Returns whether a voter applies the log. `None` if it has not answered the latest question.
    pub(super) fn can_apply(&self, cx: &PartContext<'_>, voter: NodeId) -> Option<bool> {
        if voter == cx.node() { Some(cx.raft.can_apply()) } else { self.can_apply.get(&voter).copied() }
    }

    pub(in crate::node) fn on_answer(&mut self, from: NodeId, id: u64, can_apply: bool) {
        if self.asked == Some(id) {
            self.can_apply.insert(from, can_apply);
        }
    }
}
