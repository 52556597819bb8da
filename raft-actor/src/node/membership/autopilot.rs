//! Changes of the members that this node makes without an operator while it leads. The core decides about them.

use std::collections::BTreeSet;
use std::rc::Rc;

use actix::Context;
use raft_actor_core::{
    Autopilot, ChangeOrigin, Configuration, DesiredMembership, MovedServer, NodeId, Raft, Time, WaitingServer,
};

use super::changes;
use super::changes::Change;
use crate::handle::{ChangePurpose, JoiningNode, Responder};
use crate::node::parts::Part;
use crate::node::{NodeSetup, RaftNode};

/// The core's rules for automatic changes, and the hosts that they may add.
pub(crate) struct AutopilotDriver {
    upkeep: Autopilot,
    /// Returns the nodes that wait to be added to the group.
    joining: Rc<dyn Fn() -> Vec<JoiningNode>>,
}

impl AutopilotDriver {
    pub(crate) fn peer_moved(&mut self, server: MovedServer) {
        self.upkeep.record_moved_server(server);
    }

    /// Records that a peer has this many bytes of a snapshot, and so is catching up.
    pub(crate) fn record_snapshot_progress(&mut self, peer: NodeId, bytes: u64) {
        self.upkeep.snapshot_received(peer, bytes);
    }

    /// Returns the membership to change to, if a check is due and finds something to change.
    fn next_change(&mut self, raft: &Raft, now: Time) -> Option<DesiredMembership> {
        self.upkeep.follow(raft);
        if now < self.upkeep.next_deadline(raft) {
            return None;
        }
        let is_usable = |node: &JoiningNode| match node.has_other_disk {
            true => raft.log().configuration().voters.contains(&node.node_id),
            false => node.is_reached && !node.address.is_empty(),
        };
        let waiting = (self.joining)().into_iter().filter(is_usable);
        let waiting: Vec<_> = waiting.map(|node| WaitingServer { id: node.node_id, address: node.address }).collect();
        self.upkeep.poll(raft, &waiting, now)
    }
}

impl Part for AutopilotDriver {
    fn from_setup(setup: &NodeSetup) -> Self {
        Self { upkeep: Autopilot::new(setup.upkeep), joining: Rc::clone(&setup.joining) }
    }

    fn next_deadline(&self, node: &RaftNode) -> Time {
        self.upkeep.next_deadline(&node.raft)
    }

    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        if let Some(wanted) = node.parts.autopilot.next_change(&node.raft, now)
            && !node.parts.changes.is_checking_automatic_change()
        {
            begin(node, wanted, now, ctx);
        }
    }

    fn on_peer_lost(&mut self, peer: NodeId) {
        self.upkeep.lost(peer);
    }
}

/// Begins an automatic change. No caller waits for the outcome. If it is refused or lost, a later check repeats it.
fn begin(node: &mut RaftNode, wanted: DesiredMembership, now: Time, ctx: &mut Context<RaftNode>) {
    let latest = node.raft.log().configuration();
    if wanted.voters == *latest.next_voters() && wanted.learners.is_subset(&latest.learners) {
        tracing::info!(node = %node.context.node, group = %node.group, addresses = ?wanted.addresses,
            "records the new addresses of members that have moved");
    } else {
        let (voters, learners) = (numbers(&wanted.voters), numbers(&wanted.learners));
        tracing::info!(node = %node.context.node, group = %node.group, ?voters, ?learners,
            "changes the members without an operator");
    }
    let (instead_of, purpose) = (Some(next_membership(latest)), ChangePurpose::Change(ChangeOrigin::Automatic));
    let deadline = now.after(node.raft.settings().election_timeout_min() * 2);
    let change = Change { wanted, instead_of, purpose, deadline, responder: Responder::local().0 };
    node.wake_group(ctx);
    changes::begin(node, Box::new(change), ctx);
}

/// Returns the members that the group has once the change in progress, if any, is complete.
fn next_membership(latest: &Configuration) -> DesiredMembership {
    let learners = latest.wish.as_ref().map_or(&latest.learners, |wish| &wish.learners);
    DesiredMembership::of_voters(latest.next_voters().iter().copied()).learners(learners.iter().copied())
}

fn numbers(ids: &BTreeSet<NodeId>) -> Vec<u64> {
    ids.iter().map(|id| id.get()).collect()
}
