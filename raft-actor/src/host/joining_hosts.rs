//! The hosts that wait to be added to a group.
//!
//! A host that joins a group says so when it connects ([`MembershipClaims::joining`](crate::transport::MembershipClaims)). This host
//! then connects to it in return. So it knows whether the newcomer can be reached at its address, as the group's leader
//! will have to, and it notices when the newcomer's process ends.
//!
//! A host waits until it has got its place in the group. While it catches up for a vote it is not listed, but it is
//! remembered, because its addition may be called off.
//!
//! A voter whose disk was replaced joins under its old id. It is refused, because the member with that id had another
//! disk. It counts as waiting all the same, unless the old disk answers: then it is a second process with the same id,
//! started by mistake. For the same reason this host does not connect to the address that such a process names. The
//! connection to the member with the old disk could be lost to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{GroupId, NodeId, Time};

use super::actor::HostActor;
use crate::handle::JoiningNode;
use crate::transport::{DirectoryId, Hello};

/// Maximum number of waiting hosts to remember.
const JOINS_MAX: usize = 64;
/// How long a refused host counts as waiting. It tries again much more often, as long as it runs.
const REFUSED_FOR_MAX: Duration = Duration::from_secs(10);

/// All known hosts that wait to be added to a group. Any thread may use this.
#[derive(Debug, Default)]
pub(super) struct JoiningHosts(Mutex<JoiningHostsState>);

#[derive(Debug, Default)]
struct JoiningHostsState {
    waiting: LiteMap<NodeId, PendingJoin>,
    /// The hosts that this one is connected to, each with the id of its data directory.
    reached: BTreeMap<NodeId, DirectoryId>,
    /// Those of the reached hosts to which this one has closed its connection. The transport no longer reports their end.
    forgotten: BTreeSet<NodeId>,
    /// The members of each group, each with whether it has got its place.
    members: LiteMap<GroupId, BTreeMap<NodeId, bool>>,
}

impl JoiningHostsState {
    /// Returns whether a host has got its place in a group, or `None` if it is no member.
    fn has_joined(&self, group: GroupId, node: NodeId) -> Option<bool> {
        self.members.get(&group)?.get(&node).copied()
    }
}

#[derive(Debug)]
struct PendingJoin {
    directory: DirectoryId,
    address: String,
    /// The groups to which this waiting host wants to be added. Never empty.
    groups: BTreeSet<GroupId>,
    /// When the waiting host was last refused, because it has the id of a member and another disk. `None` if it was
    /// admitted.
    refused_at: Option<Time>,
}

impl JoiningHosts {
    fn state(&self) -> MutexGuard<'_, JoiningHostsState> {
        // Every change is a single insertion, removal or assignment, so continue with a poisoned mutex.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an admitted host, and the groups that it says it is `joining`. If it is no member of one of them, returns
    /// the message that makes this host connect to it.
    pub(super) fn record_admitted(&self, hello: &Hello, mut joining: BTreeSet<GroupId>) -> Option<ConnectToJoiner> {
        let state = self.state();
        joining.retain(|group| state.has_joined(*group, hello.node) != Some(true));
        let is_outside = joining.iter().any(|group| state.has_joined(*group, hello.node).is_none());
        drop(state);
        let is_known = self.record_introduction(hello, joining, None) && is_outside;
        is_known.then(|| ConnectToJoiner { peer: hello.node, address: hello.address.clone() })
    }

    /// Handles the introduction of a host that was refused at `now`, because it has the id of a member and another disk.
    pub(super) fn refused(&self, hello: &Hello, joining: BTreeSet<GroupId>, now: Time) {
        self.record_introduction(hello, joining, Some(now));
    }

    fn record_introduction(&self, hello: &Hello, groups: BTreeSet<GroupId>, refused_at: Option<Time>) -> bool {
        let mut state = self.state();
        state.waiting.remove(&hello.node);
        let is_waiting = !groups.is_empty() && state.waiting.len() < JOINS_MAX;
        if is_waiting {
            let (directory, address) = (hello.directory, hello.address.clone());
            state.waiting.insert(hello.node, PendingJoin { directory, address, groups, refused_at });
        }
        is_waiting
    }

    /// Records that this host has connected to another one.
    pub(super) fn record_connected(&self, by: &Hello) {
        let mut state = self.state();
        state.reached.insert(by.node, by.directory);
        state.forgotten.remove(&by.node);
    }

    /// Records that this host has closed its connection to another one.
    pub(super) fn record_forgotten(&self, peer: NodeId) {
        let mut state = self.state();
        if state.reached.contains_key(&peer) {
            state.forgotten.insert(peer);
        }
    }

    /// Returns the hosts to which this one has an open connection, with their directories.
    pub(super) fn answering(&self) -> BTreeMap<NodeId, DirectoryId> {
        let state = self.state();
        state
            .reached
            .iter()
            .filter(|(peer, _)| !state.forgotten.contains(peer))
            .map(|(peer, disk)| (*peer, *disk))
            .collect()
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
        let is_newcomer = state.waiting.get(&peer).is_some_and(|newcomer| newcomer.refused_at.is_none());
        is_newcomer && state.waiting.remove(&peer).is_some()
    }

    /// The members of a group have changed. Newcomers that have got their places no longer wait.
    pub(super) fn on_members_changed(&self, group: GroupId, members: &BTreeSet<NodeId>, placed: &BTreeSet<NodeId>) {
        let mut state = self.state();
        state.members.insert(group, members.iter().map(|member| (*member, placed.contains(member))).collect());
        let waiting = &mut state.waiting;
        for (node, newcomer) in waiting.iter_mut() {
            if newcomer.refused_at.is_none() && placed.contains(node) {
                newcomer.groups.remove(&group);
            }
        }
        waiting.retain(|_, newcomer| !newcomer.groups.is_empty());
    }

    /// Returns the hosts that wait to be added to this group.
    pub(super) fn of(&self, group: GroupId, now: Time) -> Vec<JoiningNode> {
        let state = self.state();
        let joining = |(node, newcomer): (&NodeId, &PendingJoin)| {
            let reached = state.reached.get(node);
            let is_reached = reached == Some(&newcomer.directory);
            let counts = match newcomer.refused_at {
                None => state.has_joined(group, *node).is_none(),
                Some(at) => now.since(at) < REFUSED_FOR_MAX && (is_reached || reached.is_none()),
            };
            let has_other_disk = newcomer.refused_at.is_some();
            (counts && newcomer.groups.contains(&group))
                .then(|| JoiningNode::new(*node, &newcomer.address, is_reached, has_other_disk))
        };
        state.waiting.iter().filter_map(joining).collect()
    }
}

/// Connect to a host that waits to be added to a group.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct ConnectToJoiner {
    peer: NodeId,
    address: String,
}

/// Do not connect to this host again, because its process has ended while it waited to be added to a group.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct ForgetJoiner(pub(super) NodeId);

impl Handler<ConnectToJoiner> for HostActor {
    type Result = ();

    fn handle(&mut self, ConnectToJoiner { peer, address }: ConnectToJoiner, _: &mut Context<Self>) {
        if let Some(outbound) = self.outbound.as_ref().filter(|_| !address.is_empty()) {
            outbound.set_address(peer, &address);
        }
    }
}

impl Handler<ForgetJoiner> for HostActor {
    type Result = ();

    fn handle(&mut self, ForgetJoiner(peer): ForgetJoiner, _: &mut Context<Self>) {
        // Keep the connection if the waiting host has become a member meanwhile.
        if let Some(outbound) = self.outbound.as_ref().filter(|_| !self.inbound.gate.others().contains(&peer)) {
            outbound.forget(peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::ClusterIncarnationId;

    const GROUP: GroupId = GroupId::new(1);

    fn hello(node: u64, directory: u64) -> Hello {
        Hello {
            node: node.into(),
            cluster: "c".to_owned(),
            incarnation: ClusterIncarnationId::default(),
            directory: DirectoryId(directory),
            address: format!("local:{node}"),
        }
    }

    /// Returns the nodes that wait to be added to the group, and whether this host is connected to each of them.
    fn waiting(joining_hosts: &JoiningHosts) -> Vec<(u64, bool)> {
        joining_hosts.of(GROUP, Time::ZERO).iter().map(|node| (node.node_id.get(), node.is_reached)).collect()
    }

    #[test]
    fn join_is_pending_until_host_is_member_or_gone() {
        let joining_hosts = JoiningHosts::default();
        assert!(joining_hosts.record_admitted(&hello(3, 33), BTreeSet::new()).is_none(), "it waits for nothing");
        for node in [4, 5] {
            joining_hosts.record_admitted(&hello(node, node), [GROUP].into()).expect("it is to be met");
        }
        assert_eq!(waiting(&joining_hosts), [(4, false), (5, false)]);
        joining_hosts.record_connected(&hello(4, 4));
        joining_hosts.record_connected(&hello(5, 55));
        assert_eq!(waiting(&joining_hosts), [(4, true), (5, false)], "another process answers as node 5");
        let (without, with) = ([1.into()].into(), [1.into(), 4.into()].into());
        joining_hosts.on_members_changed(GROUP, &with, &without);
        assert_eq!(waiting(&joining_hosts), [(5, false)], "node 4 catches up");
        joining_hosts.on_members_changed(GROUP, &without, &without);
        assert_eq!(waiting(&joining_hosts), [(4, true), (5, false)], "its addition was called off");
        joining_hosts.on_members_changed(GROUP, &with, &with);
        joining_hosts.on_members_changed(GROUP, &without, &without);
        assert_eq!(waiting(&joining_hosts), [(5, false)]);
        assert!(joining_hosts.on_peer_exit(5.into()) && !joining_hosts.on_peer_exit(5.into()));
        assert_eq!(waiting(&joining_hosts), []);
    }

    #[test]
    fn pending_join_shows_lost_connection() {
        let joining_hosts = JoiningHosts::default();
        joining_hosts.record_admitted(&hello(4, 4), [GROUP].into());
        joining_hosts.record_connected(&hello(4, 4));
        joining_hosts.record_admitted(&hello(4, 4), [GROUP].into());
        assert_eq!(waiting(&joining_hosts), [(4, true)], "it has connected again, and our connection is still there");
        joining_hosts.record_disconnected(4.into());
        assert_eq!(waiting(&joining_hosts), [(4, false)]);
        joining_hosts.record_connected(&hello(4, 4));
        joining_hosts.record_admitted(&hello(4, 44), [GROUP].into());
        assert_eq!(waiting(&joining_hosts), [(4, false)], "it has another disk");
    }

    #[test]
    fn new_disk_is_pending_only_while_old_one_is_silent() {
        let joining_hosts = JoiningHosts::default();
        let waits_at = |seconds: u64| {
            let nodes = joining_hosts.of(GROUP, Time::from_millis(seconds * 1_000));
            nodes.first().map(|node| node.has_other_disk)
        };
        joining_hosts.record_connected(&hello(3, 33));
        joining_hosts.refused(&hello(3, 34), [GROUP].into(), Time::ZERO);
        assert_eq!(waits_at(1), None, "the old disk answers");
        let members = [1.into(), 3.into()].into();
        joining_hosts.on_members_changed(GROUP, &members, &members);
        joining_hosts.record_disconnected(3.into());
        assert_eq!(waits_at(1), Some(true));
        assert_eq!(waits_at(11), None, "its process has probably ended");
        joining_hosts.refused(&hello(3, 34), [GROUP].into(), Time::from_millis(11_000));
        joining_hosts.record_connected(&hello(3, 34));
        assert_eq!(waits_at(11), Some(true), "it answers at the member's address");
        joining_hosts.record_admitted(&hello(3, 33), BTreeSet::new());
        assert_eq!(waits_at(11), None, "the old disk is back");
    }

    #[test]
    fn pending_joins_are_bounded() {
        let joining_hosts = JoiningHosts::default();
        for node in 1..=2 * JOINS_MAX as u64 {
            joining_hosts.record_admitted(&hello(node, node), [GROUP].into());
        }
        assert_eq!(waiting(&joining_hosts).len(), JOINS_MAX);
    }
}
