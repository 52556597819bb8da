//! Finds out which voters could lead in place of one that is to be stopped.
//!
//! A voter whose state machine cannot apply the log still acknowledges entries, so its leader does not notice that. The
//! leader therefore asks all voters whenever it has to say whether a member can be stopped.
//!
//! If no voter applies the log, there is no leader to ask, and a correction has to begin with the stop of one of them. That stop costs
//! nothing, because the group serves nothing. So a halted member first asks the voters itself. All of them have to answer,
//! which keeps a second member from stopping before the first one is back.
//!
//! A member whose stop waits for its workers acknowledges entries, too. It announces its stop, and repeats that in place of an answer.
//! It counts as absent until it answers again, which it does after its restart.

use std::collections::BTreeSet;

use litemap::LiteMap;
use raft_actor_core::NodeId;

use crate::envelope::{Carried, PeerQuestion};
use crate::node::context::PartContext;

/// The latest question of this member, and the answers so far.
#[derive(Default)]
pub(crate) struct Successors {
    asked: Option<u64>,
    can_apply: LiteMap<NodeId, bool>,
    /// The members that have announced a stop, and have not answered since.
    stopping: BTreeSet<NodeId>,
}

impl Successors {
    /// Asks the other voters whether they apply the log. Earlier answers no longer count.
    pub(super) fn ask_voters(&mut self, cx: &mut PartContext<'_>) {
        let question = PeerQuestion::CanApply;
        let timeout = cx.raft.settings().election_timeout_min();
        let id = question.id(cx.next_id());
        self.asked = Some(id);
        self.can_apply = LiteMap::new();
        let latest = cx.raft.log().configuration();
        self.stopping.retain(|member| latest.is_member(*member));
        for &voter in latest.voters.union(&self.stopping).filter(|voter| **voter != cx.node()) {
            cx.send(voter, Carried::Question { id, question, timeout });
        }
    }

    /// Returns whether a voter applies the log. `None` if it has not answered the latest question.
    pub(super) fn can_apply(&self, cx: &PartContext<'_>, voter: NodeId) -> Option<bool> {
        if voter == cx.node() { Some(cx.can_serve()) } else { self.can_apply.get(&voter).copied() }
    }

    /// Returns whether all voters have halted, or `None` while that depends on answers that have not arrived.
    pub(super) fn have_all_halted(&self, cx: &PartContext<'_>) -> Option<bool> {
        let latest = cx.raft.log().configuration();
        let answers = || latest.voters.iter().map(|voter| self.can_apply(cx, *voter));
        if latest.is_joint() || answers().any(|can_apply| can_apply == Some(true)) {
            return Some(false);
        }
        answers().all(|can_apply| can_apply.is_some()).then_some(true)
    }

    pub(in crate::node) fn on_answer(&mut self, from: NodeId, id: u64, can_apply: bool) {
        if self.asked == Some(id) {
            self.can_apply.insert(from, can_apply);
            self.stopping.remove(&from);
        }
    }

    pub(in crate::node) fn on_stopping(&mut self, cx: &PartContext<'_>, from: NodeId) {
        if cx.raft.log().configuration().is_member(from) {
            self.stopping.insert(from);
        }
    }

    /// Returns the members whose stops have begun, which may include this one.
    pub(super) fn stopping(&self, cx: &PartContext<'_>) -> impl Iterator<Item = NodeId> {
        self.stopping.iter().copied().chain(cx.condition.stop.is_announced().then(|| cx.node()))
    }
}

/// Tells all other members that this one stops, because any of them may lead next.
pub(in crate::node) fn announce_stop(cx: &PartContext<'_>) {
    for member in cx.raft.log().configuration().members().into_iter().filter(|member| *member != cx.node()) {
        cx.send(member, Carried::Stopping);
    }
}
