//! Changes of the members that this node makes without an operator while it leads. The core decides about them.

use std::collections::BTreeSet;
use std::rc::Rc;

use raft_actor_core::{
    Autopilot, ChangeOrigin, Configuration, DesiredMembership, MovedServer, NodeId, Raft, Time, WaitingServer,
};

use super::changes::Change;
use crate::handle::{ChangePurpose, JoiningNode, Responder};
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;

/// The core's rules for automatic changes, and the hosts that they may add.
pub(crate) struct AutopilotDriver {
    upkeep: Autopilot,
    /// Returns the nodes that wait to be added to the group.
    joining: Rc<dyn Fn() -> Vec<JoiningNode>>,
}

impl AutopilotDriver {
    pub(in crate::node) fn peer_moved(&mut self, server: MovedServer) {
        self.upkeep.record_moved_server(server);
    }

    /// Records that a peer has this many bytes of a snapshot, and so is catching up.
    pub(in crate::node) fn record_snapshot_progress(&mut self, peer: NodeId, bytes: u64) {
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

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>) {
        if let Some(wanted) = self.next_change(cx.raft, cx.now) {
            cx.order(Order::ChangeAutomatically(Box::new(wanted)));
        }
    }
}

impl Part for AutopilotDriver {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self { upkeep: Autopilot::new(setup.upkeep), joining: Rc::clone(&setup.joining) }
    }

    fn next_deadline(&self, cx: &PartContext<'_>) -> Time {
        self.upkeep.next_deadline(cx.raft)
    }

    fn watches(&self, cx: &PartContext<'_>) -> bool {
        cx.raft.commit() < cx.raft.log().configured_at().index
    }

    fn on_peer_lost(&mut self, peer: NodeId) {
        self.upkeep.lost(peer);
    }
}

/// Returns the request for an automatic change. No caller waits for the outcome. If it is refused or lost, a later check repeats it.
pub(in crate::node) fn automatic_change(cx: &PartContext<'_>, wanted: DesiredMembership) -> Box<Change> {
    let latest = cx.raft.log().configuration();
    if wanted.voters == *latest.next_voters() && wanted.learners.is_subset(&latest.learners) {
        crate::log::info!(node = %cx.node(), group = %cx.group(), addresses = ?wanted.addresses,
            "records the new addresses of members that have moved");
    } else {
        let voters = numbers(&wanted.voters);
        let learners = numbers(&wanted.learners);
        crate::log::info!(node = %cx.node(), group = %cx.group(), ?voters, ?learners,
            "changes the members without an operator");
    }
    let instead_of = Some(next_membership(latest));
    let purpose = ChangePurpose::Change(ChangeOrigin::Automatic);
    let deadline = cx.now.after(cx.raft.settings().election_timeout_min() * 2);
    Box::new(Change { wanted, instead_of, purpose, deadline, responder: Responder::local().0 })
}

/// Returns the members that the group has once the change in progress, if any, is complete.
fn next_membership(latest: &Configuration) -> DesiredMembership {
    let learners = latest.wish.as_ref().map_or(&latest.learners, |wish| &wish.learners);
    DesiredMembership::of_voters(latest.next_voters().iter().copied()).learners(learners.iter().copied())
}

fn numbers(ids: &BTreeSet<NodeId>) -> Vec<u64> {
    ids.iter().map(|id| id.get()).collect()
}
