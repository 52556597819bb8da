//! Connects to forgotten peers again while a member waits to be added to a group.
//!
//! A host forgets a peer that has left all its groups. But a waiting member does not know its group's members, so the group
//! may run on just that peer, which may have forgotten this host as well. The group would then never hear of the member.
//! So while a member waits, the host connects to all configured peers, as it does at its start. A member that waits for
//! the other founders of its group has no configuration either, so the host also keeps their addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use actix::prelude::*;
use raft_actor_core::{GroupId, NodeId};

use super::actor::HostActor;
use super::inbound::HostInbound;
use crate::transport::Outbound;

/// The configured peers that the transport was told to forget. Any thread may use this.
pub(super) struct ForgottenPeers {
    /// The peers on which a waiting member looks for its group.
    configured: BTreeSet<NodeId>,
    states: Mutex<BTreeMap<NodeId, PeerState>>,
    /// The founders of the groups that may not have begun yet, with their addresses.
    founders: Mutex<BTreeMap<GroupId, BTreeMap<NodeId, String>>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PeerState {
    Forgotten,
    /// The transport has got the peer's address again, because a member waits.
    Recalled,
}

impl PeerState {
    fn wanted(is_member_waiting: bool) -> Self {
        if is_member_waiting { Self::Recalled } else { Self::Forgotten }
    }
}

impl ForgottenPeers {
    pub(super) fn new(configured: BTreeSet<NodeId>) -> Self {
        Self { configured, states: Mutex::default(), founders: Mutex::default() }
    }

    fn states(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerState>> {
        // No panic can leave the map half changed, so continue with a poisoned mutex.
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn founders(&self) -> MutexGuard<'_, BTreeMap<GroupId, BTreeMap<NodeId, String>>> {
        self.founders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the founders of a group whose member starts with a blank log.
    pub(super) fn record_founders(&self, group: GroupId, founders: BTreeMap<NodeId, String>) {
        self.founders().insert(group, founders);
    }

    /// Returns the groups that list a host as a founder, each with the host's address.
    fn foundings_with(&self, peer: NodeId) -> Vec<(GroupId, String)> {
        self.founders().iter().filter_map(|(group, founders)| Some((*group, founders.get(&peer)?.clone()))).collect()
    }

    /// Records that the transport was told to forget a host.
    fn record(&self, peer: NodeId) {
        if self.configured.contains(&peer) {
            self.states().insert(peer, PeerState::Forgotten);
        }
    }

    /// Returns whether the host may have to recall a peer for a member that waits, or to forget one after its wait.
    fn needs_update(&self, is_member_waiting: bool) -> bool {
        self.states().values().any(|state| *state != PeerState::wanted(is_member_waiting))
    }

    /// Gives all peers the wanted state, and returns those that had another one. Drops the peers that are members again,
    /// because their groups keep the connections to them.
    fn change_to(&self, wanted: PeerState, members: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let mut states = self.states();
        states.retain(|peer, _| !members.contains(peer));
        let changed = states.iter().filter(|(_, state)| **state != wanted).map(|(peer, _)| *peer).collect();
        states.values_mut().for_each(|state| *state = wanted);
        changed
    }
}

impl HostInbound {
    /// Closes the connections with a host that is no member. Connects again if a group waits for it as a founder.
    pub(super) fn forget_peer(&self, peer: NodeId, outbound: &dyn Outbound) {
        outbound.forget(peer);
        self.joining_hosts.record_disconnected(peer);
        self.forgotten_peers.record(peer);
        for (group, address) in self.forgotten_peers.foundings_with(peer) {
            if self.gate.waits_for(group) {
                outbound.set_address(peer, &address);
            }
        }
    }

    /// Lets the host recall its forgotten peers for a member that waits, or forget them again after the last wait.
    pub(super) fn update_forgotten_peers(&self, group: GroupId, is_member_waiting: bool) {
        if !is_member_waiting {
            self.forgotten_peers.founders().remove(&group);
        }
        if self.forgotten_peers.needs_update(is_member_waiting) {
            self.send_to_host(UpdateForgottenPeers);
        }
    }
}

/// A member waits to be added, or no longer does.
#[derive(Debug, Message)]
#[rtype(result = "()")]
struct UpdateForgottenPeers;

impl Handler<UpdateForgottenPeers> for HostActor {
    type Result = ();

    fn handle(&mut self, _: UpdateForgottenPeers, _: &mut Context<Self>) {
        let Some(outbound) = &self.outbound else { return };
        let gate = &self.inbound.gate;
        let wanted = PeerState::wanted(gate.waits_for_any_group());
        for peer in self.inbound.forgotten_peers.change_to(wanted, &gate.others()) {
            match wanted {
                PeerState::Recalled => outbound.set_address(peer, &self.resources.peers[&peer]),
                PeerState::Forgotten => self.inbound.forget_peer(peer, &**outbound),
            }
        }
    }
}
