//! Changes of the members that this node makes without an operator while it leads. The core decides about them.

use std::collections::BTreeSet;

use actix::prelude::*;
use raft_actor_core::{ChangeOrigin, Membership, NodeId, Time, WaitingServer};

use crate::handle::{Asker, JoiningNode, Purpose};
use crate::node::RaftNode;
use crate::node::membership::changes::Change;

impl RaftNode {
    /// Continues the requests that wait for the members' answers. Then asks the core for the next automatic membership
    /// change, if a check is due, and begins it. No caller waits for the outcome. If the change is refused or lost, a later check repeats it.
    pub(crate) fn run_autopilot(&mut self, now: Time, ctx: &mut Context<Self>) {
        self.resolve_checks(now, ctx);
        self.upkeep.follow(&self.raft);
        if now < self.upkeep.next_look(&self.raft) {
            return;
        }
        let is_usable = |node: &JoiningNode| match node.has_other_disk {
            true => self.raft.log().configuration().voters.contains(&node.node_id),
            false => node.is_reached && !node.address.is_empty(),
        };
        let waiting = (self.joining)().into_iter().filter(is_usable);
        let waiting: Vec<_> = waiting.map(|node| WaitingServer { id: node.node_id, address: node.address }).collect();
        if let Some(membership) = self.upkeep.look(&self.raft, &waiting, now).filter(|_| !self.is_checking_own_change())
        {
            let configuration = self.raft.log().configuration();
            let (voters, learners) = (numbers(&membership.voters), numbers(&membership.learners));
            if membership.voters == *configuration.next_voters()
                && membership.learners.is_subset(&configuration.learners)
            {
                tracing::info!(node = %self.context.node, group = %self.group, addresses = ?membership.addresses,
                    "records the new addresses of members that have moved");
            } else {
                tracing::info!(node = %self.context.node, group = %self.group, ?voters, ?learners,
                    "changes the members without an operator");
            }
            let (instead_of, purpose) = (Some(self.next_membership()), Purpose::Change(ChangeOrigin::Automatic));
            let deadline = now.after(self.raft.settings().election_timeout_min() * 2);
            let change = Change { wanted: membership, instead_of, purpose, deadline, asker: Asker::here().0 };
            self.wake_group(ctx);
            self.begin_change(Box::new(change), ctx);
        }
    }

    /// Returns the members that the group has once the change in progress, if any, is complete.
    fn next_membership(&self) -> Membership {
        let latest = self.raft.log().configuration();
        let learners = latest.wish.as_ref().map_or(&latest.learners, |wish| &wish.learners);
        Membership::of_voters(latest.next_voters().iter().copied()).learners(learners.iter().copied())
    }
}

fn numbers(ids: &BTreeSet<NodeId>) -> Vec<u64> {
    ids.iter().map(|id| id.get()).collect()
}
