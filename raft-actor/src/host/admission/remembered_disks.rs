//! When a host begins to remember the disk of another one, and when it forgets it.
//!
//! A disk is remembered only while its node is a member. It gives no vote. It serves as evidence of the
//! cluster's founding, and tells a new disk that it replaces another.

use raft_actor_core::{DirectoryId, GroupId, NodeId};

use super::{AdmissionGate, AdmissionState};
use crate::log_storage::Identity;

impl AdmissionState {
    /// Returns whether a node is a member of any group on this host.
    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.groups.values().any(|members| members.all.contains(&node))
    }

    /// Sets the directory with which this host knows another one, unless a group still needs the one that it has known first.
    pub(super) fn set_peer_directory(&mut self, node: NodeId, directory: DirectoryId) {
        if self.identity.peers.get(&node).is_none_or(|known| *known != directory && !self.disks().may_lack_record(node))
        {
            self.identity.peers.insert(node, directory);
        }
    }

    /// Records that this node has had another disk. Returns whether that is news.
    pub(super) fn note_earlier_disk(&mut self) -> bool {
        let is_news = !std::mem::replace(&mut self.origin.replaces_disk, true);
        if is_news {
            self.store_members();
        }
        is_news
    }

    /// Records the disks of the members that were admitted while this host belonged to no founding.
    pub(super) fn record_admitted_members(&mut self) {
        let members = self
            .admitted
            .iter()
            .filter(|(node, peer)| self.is_member(**node) && self.may_share_founding(**node, &peer.history));
        for (node, directory) in members.map(|(node, peer)| (*node, peer.history.directory)).collect::<Vec<_>>() {
            self.set_peer_directory(node, directory);
        }
    }

    /// Forgets what a group has bound for nodes that are no longer among its members. Returns whether there were any.
    pub(super) fn forget_former_members(&mut self, group: GroupId) -> bool {
        let Some(members) = self.groups.get(&group).filter(|members| !members.is_damaged) else { return false };
        let bound = self.origin.bound.get_mut(&group);
        bound.is_some_and(|bound| bound.extract_if(.., |node, _| !members.all.contains(node)).count() > 0)
    }

    /// Stores the identity after a change that holds in memory in any case. A restart reads the members from the log
    /// again, and the next write that succeeds includes the change.
    pub(super) fn store_members(&mut self) {
        if !self.closed {
            self.store_or_log("record the members on its disk");
        }
    }
}

impl AdmissionGate {
    /// Returns whether the disk of a node counts although no group names the node. Founders notice each other's new
    /// disks until all of them have met or a member was removed. A log that damage has emptied may have named any node.
    pub(super) fn may_be_unnamed_member(&self, state: &AdmissionState, node: NodeId) -> bool {
        let Identity { confirmed, configured, .. } = &state.identity;
        let is_founding = !confirmed && configured.is_empty() && self.founders.contains(&node);
        is_founding || state.groups.values().any(|members| members.is_damaged && members.all.is_empty())
    }

    /// Forgets the disks of all nodes that are no members. Returns whether there were any.
    ///
    /// That waits while a log is damaged, or while this host waits to be added to a group. Such a log may lack members,
    /// whose disks are evidence of the founding that this host belongs to. They keep no other disk out meanwhile.
    pub(super) fn forget_non_members(&self, state: &mut AdmissionState) -> bool {
        let is_outside = |node: &NodeId| !state.is_member(*node) && !self.may_be_unnamed_member(state, *node);
        let outside: Vec<NodeId> = state.identity.peers.keys().copied().filter(is_outside).collect();
        let may_lack_members =
            || !state.origin.waiting.is_empty() || state.groups.values().any(|members| members.is_damaged);
        if outside.is_empty() || may_lack_members() {
            return false;
        }
        state.identity.peers.retain(|node, _| !outside.contains(node));
        true
    }
}
