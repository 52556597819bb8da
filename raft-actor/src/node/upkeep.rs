//! Changes of the members that this node makes without an operator while it leads. The core decides about them.

use std::collections::BTreeSet;

use actix::prelude::*;
use raft_consensus::{Input, NodeId, ProposalId, Time, WaitingServer};

use super::RaftNode;
use crate::handle::JoiningNode;

impl RaftNode {
    /// Asks the core for the next automatic membership change, if a check is due, and begins it. No caller waits for
    /// the outcome. If the change is refused or lost, a later check repeats it.
    pub(super) fn keep_up(&mut self, now: Time, ctx: &mut Context<Self>) {
        if now < self.upkeep.next_look(&self.raft) {
            return;
        }
        let is_usable = |node: &JoiningNode| node.has_other_disk || (node.is_reached && !node.address.is_empty());
        let waiting = (self.joining)().into_iter().filter(is_usable);
        let waiting: Vec<_> = waiting.map(|node| WaitingServer { id: node.node_id, address: node.address }).collect();
        if let Some(membership) = self.upkeep.look(&self.raft, &waiting, now) {
            let configuration = self.raft.log().configuration();
            let (voters, learners) = (numbers(&membership.voters), numbers(&membership.learners));
            if (&membership.voters, &membership.learners) == (&configuration.voters, &configuration.learners) {
                tracing::info!(node = %self.context.node, group = %self.group, addresses = ?membership.addresses,
                    "records the new addresses of members that have moved");
            } else {
                tracing::info!(node = %self.context.node, group = %self.group, ?voters, ?learners,
                    "changes the members without an operator");
            }
            self.wake_group(ctx);
            self.step(Input::ChangeMembership { id: ProposalId(0), membership }, ctx);
        }
    }
}

fn numbers(ids: &BTreeSet<NodeId>) -> Vec<u64> {
    ids.iter().map(|id| id.get()).collect()
}
