//! The hosts that wait to be added to a group.
//!
//! A member that waits says so again and again, in a message of its group. This host then connects to it in return. So it knows
//! whether the newcomer can be reached at its address, as the group's leader will have to, and it notices when the newcomer's
//! process ends. A host that is refused can say it only in its handshake
//! ([`MembershipClaims::joining`]).
//!
//! A host waits until it has got its place in the group. While it catches up for a vote it is not listed, but it is
//! remembered, because its addition may be called off.
//!
//! A voter whose disk was replaced waits under its old id. It is listed unless the old disk answers: then it is a second process
//! with the same id, started by mistake. An open connection is no answer, because a process that hangs keeps it open.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{GroupId, NodeId, Time};

use super::actor::HostActor;
use super::pulse::NO_GROUP;
use crate::envelope::{Carried, Envelope};
use crate::handle::JoiningNode;
use crate::node::MembersChanged;
use crate::transport::{DirectoryId, Hello, MembershipClaims};

/// Maximum number of waiting hosts to remember.
const JOINS_MAX: usize = 64;

/// How long a host counts as waiting after it has said so. It repeats that much more often, as long as it runs.
const WAITS_FOR_MAX: Duration = Duration::from_secs(10);

/// How long a process may leave pings unanswered before another disk may take its place.
const UNANSWERED_MAX: Duration = Duration::from_secs(2);

/// All known hosts that wait to be added to a group. Any thread may use this.
#[derive(Debug, Default)]
pub(super) struct JoiningHosts(Mutex<JoiningHostsState>);

#[derive(Debug, Default)]
struct JoiningHostsState {
    waiting: LiteMap<NodeId, PendingJoin>,
    /// The hosts that this one is connected to, each with the id of its data directory.
    reached: BTreeMap<NodeId, DirectoryId>,
    /// The hosts that have yet to answer a ping, each with the time of the first.
    pinged: BTreeMap<NodeId, Time>,
    members: LiteMap<GroupId, LiteMap<NodeId, Place>>,
}

/// The place of a member in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// It is being added or removed.
    Changing,
    Learner,
    /// It is a voter, with this recorded disk.
    Voter(Option<DirectoryId>),
}

impl Place {
    fn is_held_by(self, directory: DirectoryId) -> bool {
        self == Self::Learner || self == Self::Voter(Some(directory))
    }
}

#[derive(Debug)]
struct PendingJoin {
    directory: DirectoryId,
    address: String,
    /// The groups to which this host wants to be added, and until when each request counts.
    groups: LiteMap<GroupId, Time>,
    /// Whether it was refused, because it has the id of a member and another disk.
    is_refused: bool,
}

impl JoiningHostsState {
    fn place(&self, group: GroupId, node: NodeId) -> Option<Place> {
        self.members.get(&group)?.get(&node).copied()
    }

    fn record_answer(&mut self, peer: NodeId, directory: DirectoryId) {
        self.reached.insert(peer, directory);
        self.pinged.remove(&peer);
    }

    /// Returns the record of a waiting disk, or `None` if too many hosts wait.
    fn pending(&mut self, node: NodeId, directory: DirectoryId, address: &str, now: Time) -> Option<&mut PendingJoin> {
        if self.waiting.get(&node).is_none_or(|known| known.directory != directory) {
            self.waiting.retain(|other, known| *other != node && known.groups.values().any(|until| now < *until));
            if self.waiting.len() < JOINS_MAX {
                let address = address.to_owned();
                let groups = LiteMap::new();
                self.waiting.insert(node, PendingJoin { directory, address, groups, is_refused: false });
            }
        }
        self.waiting.get_mut(&node)
    }

    /// Records that an admitted host waits for a group. Returns whether it is no member of that group.
    fn add(
        &mut self,
        (node, directory, address): (NodeId, DirectoryId, &str),
        group: GroupId,
        now: Time,
        until: Time,
    ) -> bool {
        let place = self.place(group, node);
        if place.is_some_and(|place| place.is_held_by(directory)) {
            return false;
        }
        let Some(pending) = self.pending(node, directory, address, now) else { return false };
        pending.groups.insert(group, until);
        place.is_none()
    }
}

impl JoiningHosts {
    fn state(&self) -> MutexGuard<'_, JoiningHostsState> {
        // Every change is a single insertion, removal or assignment, so continue with a poisoned mutex.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a member has said that it waits. Returns the message that makes this host connect to it, if that is due.
    pub(super) fn record_waiting(
        &self,
        peer: NodeId,
        directory: DirectoryId,
        address: &str,
        group: GroupId,
        now: Time,
    ) -> Option<ConnectToJoiner> {
        let mut state = self.state();
        let is_outside = state.members.contains_key(&group)
            && state.add((peer, directory, address), group, now, now.after(WAITS_FOR_MAX));
        (is_outside && state.reached.get(&peer) != Some(&directory))
            .then(|| ConnectToJoiner { peer, address: address.to_owned() })
    }

    /// Like [`record_waiting`](Self::record_waiting), for the groups in the handshake of an admitted host.
    pub(super) fn record_admitted(
        &self,
        hello: &Hello,
        claims: &MembershipClaims,
        now: Time,
    ) -> Option<ConnectToJoiner> {
        let mut state = self.state();
        let Hello { node, directory, address, .. } = hello;
        let until = now.after(WAITS_FOR_MAX);
        let is_same =
            |known: &PendingJoin| (&known.directory, &known.address) == (directory, address) && !known.is_refused;
        if claims.joining.is_empty() || !state.waiting.get(node).is_some_and(is_same) {
            state.waiting.remove(node);
        }
        let outside =
            claims.joining.iter().filter(|group| state.add((*node, *directory, address), **group, now, until));
        (outside.count() > 0).then(|| ConnectToJoiner { peer: *node, address: address.clone() })
    }

    /// Records a host that was refused, because it has the id of a member and another disk. This host does not connect to the
    /// address that it names, because the connection to the member could be lost to it.
    pub(super) fn record_refused(&self, hello: &Hello, claims: &MembershipClaims, now: Time) {
        if !claims.joining.is_empty()
            && let Some(pending) = self.state().pending(hello.node, hello.directory, &hello.address, now)
        {
            pending.groups = claims.joining.iter().map(|group| (*group, now.after(WAITS_FOR_MAX))).collect();
            pending.address = hello.address.clone();
            pending.is_refused = true;
        }
    }

    /// Returns whether to ping a node for which this disk waits, because another disk has answered last, or a ping is still open.
    /// If that other disk has left the pings unanswered for too long, it no longer counts as reached.
    pub(super) fn doubt_member(&self, node: NodeId, waiting: DirectoryId, now: Time) -> bool {
        let mut state = self.state();
        if state.reached.get(&node).is_some_and(|disk| *disk != waiting)
            && now.since(*state.pinged.entry(node).or_insert(now)) >= UNANSWERED_MAX
        {
            state.reached.remove(&node);
        }
        state.pinged.contains_key(&node)
    }

    /// Records that this host has connected to another one.
    pub(super) fn record_connected(&self, by: &Hello) {
        self.state().record_answer(by.node, by.directory);
    }

    /// Records that a host has answered a ping from the disk `sender`. This host has last admitted it with the disk `admitted`.
    ///
    /// The pong of a displaced process counts while a ping is open, because it shows that the old disk still runs. Otherwise it is
    /// late: the connection may lead to the new disk by now, and no further ping would correct the record.
    pub(super) fn record_pong(&self, peer: NodeId, sender: DirectoryId, admitted: DirectoryId) {
        let mut state = self.state();
        if sender == admitted || state.pinged.contains_key(&peer) {
            state.record_answer(peer, sender);
        }
    }

    /// Returns the hosts that answer this one at present, with their directories.
    pub(super) fn reached(&self) -> BTreeMap<NodeId, DirectoryId> {
        self.state().reached.clone()
    }

    /// Returns the directory with which another host answers this one at present.
    pub(super) fn connected_directory_of(&self, peer: NodeId) -> Option<DirectoryId> {
        self.state().reached.get(&peer).copied()
    }

    /// Records that the connection of this host to another one has ended.
    pub(super) fn record_disconnected(&self, peer: NodeId) {
        self.state().reached.remove(&peer);
    }

    /// Records that the process of another host has ended. Returns whether that host was admitted and waited to be
    /// added to a group.
    pub(super) fn on_peer_exit(&self, peer: NodeId) -> bool {
        let mut state = self.state();
        state.reached.remove(&peer);
        state.pinged.remove(&peer);
        let is_newcomer = state.waiting.get(&peer).is_some_and(|newcomer| !newcomer.is_refused);
        is_newcomer && state.waiting.remove(&peer).is_some()
    }

    /// The members of a group have changed. Newcomers that have got their places no longer wait.
    pub(super) fn on_members_changed(&self, changed: &MembersChanged) {
        let MembersChanged { group, members, voters, placed, directories, .. } = changed;
        let place = |node: &NodeId| match (voters.contains(node), placed.contains(node)) {
            (true, _) => Place::Voter(directories.get(node).copied()),
            (false, true) => Place::Learner,
            (false, false) => Place::Changing,
        };
        let mut state = self.state();
        state.members.insert(*group, members.iter().map(|member| (*member, place(member))).collect());
        for (node, newcomer) in state.waiting.iter_mut() {
            if !newcomer.is_refused && place(node).is_held_by(newcomer.directory) {
                newcomer.groups.remove(group);
            }
        }
        state.waiting.retain(|_, newcomer| !newcomer.groups.is_empty());
    }

    /// Forgets a group that was destroyed on this host.
    pub(super) fn forget_group(&self, group: GroupId) {
        let mut state = self.state();
        state.members.remove(&group);
        state.waiting.iter_mut().for_each(|(_, newcomer)| _ = newcomer.groups.remove(&group));
    }

    /// Returns the hosts that wait to be added to this group.
    pub(super) fn of(&self, group: GroupId, now: Time) -> Vec<JoiningNode> {
        let state = self.state();
        let joining = |(node, newcomer): (&NodeId, &PendingJoin)| {
            let reached = state.reached.get(node);
            let place = state.place(group, *node);
            let is_reached = reached == Some(&newcomer.directory);
            let has_other_disk = newcomer.is_refused || matches!(place, Some(Place::Voter(_)));
            let counts = if has_other_disk { is_reached || reached.is_none() } else { place.is_none() };
            (counts && now < *newcomer.groups.get(&group)?)
                .then(|| JoiningNode::new(*node, &newcomer.address, is_reached, has_other_disk))
        };
        state.waiting.iter().filter_map(joining).collect()
    }
}

/// Send a message that concerns no group to another host.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct SendToHost {
    pub(super) to: NodeId,
    pub(super) group: Option<GroupId>,
    pub(super) message: Carried,
}

impl Handler<SendToHost> for HostActor {
    type Result = ();

    fn handle(&mut self, SendToHost { to, group, message }: SendToHost, _: &mut Context<Self>) {
        if let Some(outbound) = &self.outbound {
            outbound.send_urgent(Envelope {
                from: self.resources.node,
                to,
                group: group.unwrap_or(NO_GROUP),
                body: message.encode(),
            });
        }
    }
}

/// Connect to a host that waits to be added to a group.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct ConnectToJoiner {
    peer: NodeId,
    address: String,
}

/// Close the connections with a host that has waited to be added, and do not connect to it again.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct ForgetJoiner(pub(super) NodeId);

impl Handler<ConnectToJoiner> for HostActor {
    type Result = ();

    fn handle(&mut self, ConnectToJoiner { peer, address }: ConnectToJoiner, _: &mut Context<Self>) {
        if !address.is_empty()
            && let Some(outbound) = &self.outbound
        {
            outbound.set_address(peer, &address);
        }
    }
}

impl Handler<ForgetJoiner> for HostActor {
    type Result = ();

    fn handle(&mut self, ForgetJoiner(peer): ForgetJoiner, _: &mut Context<Self>) {
        // Keep the connection if the waiting host has become a member meanwhile.
        if let Some(outbound) = &self.outbound
            && !self.inbound.gate.others().contains(&peer)
        {
            self.inbound.forget_peer(peer, &**outbound);
        }
    }
}

#[cfg(test)]
mod tests;
