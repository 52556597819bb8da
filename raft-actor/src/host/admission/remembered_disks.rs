//! When a host begins to remember the disk of another one, and when it forgets it.
//!
//! **A disk is remembered only while its node is a member.** The votes of other nodes count nowhere, so they may connect
//! with any disk. **A new group binds the disks that its members have now.** If a member answers when the group is
//! created, that is the disk with which it answers. Otherwise the member is *unmet* in this group
//! ([`DiskOrigin::unmet`](crate::log_storage::directory::DiskOrigin::unmet)), and the group binds the first disk that this
//! host meets afterwards.
//!
//! # Why this is safe
//!
//! A node that has left all groups gets a vote in two ways. A configuration promotes it, and then records its disk. Or it
//! is a first member of a new group, in which no earlier disk has promised anything to this host: this host has not had
//! the group before, and binds the member's disk before the group gets a message from it.
//!
//! A first member may have lost its disk before this host has met it in the group. The new disk then has to *join* the
//! group, which gives it no vote (`disk_bindings` in the core). If it founds the group again by mistake, only the members
//! that have met the old disk in the group can notice that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use raft_actor_core::{DirectoryId, GroupId, NodeId};

use super::{AdmissionGate, AdmissionState};
use crate::log_storage::Identity;

impl AdmissionState {
    /// Returns whether a node is a member of any group on this host.
    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.groups.values().any(|members| members.all.contains(&node))
    }

    /// Sets the directory with which this host knows another one. The groups keep the one that they have bound.
    pub(super) fn set_peer_directory(&mut self, node: NodeId, directory: DirectoryId) {
        if let Some(before) = self.identity.peers.insert(node, directory).filter(|before| *before != directory) {
            for group in self.bindings().bindings_to_keep(node) {
                self.origin.bound.entry(group).or_default().entry(node).or_insert(before);
            }
        }
    }

    /// Lets the groups in which a node was unmet bind the disk with which it was met, unless this host still knows another.
    /// Returns whether there were any.
    pub(super) fn mark_met(&mut self, node: NodeId, directory: DirectoryId) -> bool {
        self.identity.peers.get(&node).is_none_or(|known| *known == directory)
            && self.origin.unmet.remove(&node).is_some()
    }

    /// Keeps only those nodes as unmet in a group for which `stays` holds. Returns whether there were others.
    pub(super) fn retain_unmet(&mut self, group: GroupId, stays: impl Fn(NodeId) -> bool) -> bool {
        let mut is_changed = false;
        self.origin.unmet.retain(|node, groups| {
            is_changed |= !stays(*node) && groups.remove(&group);
            !groups.is_empty()
        });
        is_changed
    }

    /// Returns whether a group waits for a sign of life from a node that was admitted before the group was created.
    pub(super) fn awaits_admitted_member(&self) -> bool {
        self.origin.unmet.keys().any(|node| self.admitted.contains_key(node))
    }

    /// Records that a node still has the disk with which it was admitted.
    pub(super) fn on_sign_of_life(&mut self, node: NodeId) {
        let directory = self.admitted.get(&node).map(|peer| peer.history.directory);
        if directory.is_some_and(|directory| self.mark_met(node, directory)) {
            self.store_members();
        }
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
        let members = members.all.clone();
        let bound = self.origin.bound.get_mut(&group);
        let bound = bound.map_or(0, |bound| bound.extract_if(.., |node, _| !members.contains(node)).count());
        self.retain_unmet(group, |node| members.contains(&node)) || bound > 0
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

    /// Records that this host is about to create a group with these first members. `answering` has the disks with which
    /// other hosts answer this one at present.
    pub(crate) fn record_group_founding(
        &self,
        group: GroupId,
        members: &BTreeSet<NodeId>,
        answering: &BTreeMap<NodeId, DirectoryId>,
    ) {
        let mut state = self.state();
        let is_met = |node: &NodeId| {
            state.admitted.get(node).is_some_and(|peer| answering.get(node) == Some(&peer.history.directory))
        };
        let unmet: BTreeSet<NodeId> =
            members.iter().copied().filter(|node| *node != self.hello.node && !is_met(node)).collect();
        // An earlier attempt to create the group may have failed.
        let mut is_changed = state.retain_unmet(group, |node| unmet.contains(&node));
        for node in unmet {
            is_changed |= state.origin.unmet.entry(node).or_default().insert(group);
        }
        if is_changed {
            state.store_members();
        }
        self.must_check_senders.store(state.must_check_senders(), Ordering::Release);
    }
}
