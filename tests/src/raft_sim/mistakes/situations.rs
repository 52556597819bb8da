//! Counts the rare situations that only the members' statuses show. Each counts whenever the operator looks, so a short one may be missed.

use raft_actor::consensus::{LogIndex, NodeId};
use raft_actor::handle::FaultCause;

use super::Mistake;
use super::observer::observe;
use super::operator::{Operator, word_after};

impl Operator<'_> {
    pub(super) fn count_situations(&self) {
        for node in self.machines.ids() {
            (0..self.plan.tills).for_each(|till| self.count_situations_of(node, till));
        }
    }

    fn count_situations_of(&self, node: NodeId, till: u64) {
        let has_lost_field =
            self.plan.mistake == Mistake::Move && self.cause(node, till) == Some(FaultCause::ReplayDiffers);
        observe(|seen| seen.counts.mistake_field_was_lost += u64::from(has_lost_field));
        let Some((index, source)) = self.awaited_repair(node, till) else { return };
        let Some(its) = self.status(source, till) else { return };
        let is_outvoted = self.cause(source, till) == Some(FaultCause::Diverged);
        let is_behind = its.commit_index < index;
        observe(|seen| seen.counts.repair_source_was_outvoted_and_behind += u64::from(is_outvoted && is_behind));
    }

    /// Returns the entry and the source of the repair for which a member waits.
    fn awaited_repair(&self, node: NodeId, till: u64) -> Option<(LogIndex, NodeId)> {
        let status = self.status(node, till)?;
        let halt = status.cannot_apply.as_ref().filter(|halt| halt.cause == FaultCause::AwaitsRepair)?;
        Some((halt.index, NodeId::new(word_after(&halt.reason, "the state of node ")?.parse().ok()?)))
    }
}
