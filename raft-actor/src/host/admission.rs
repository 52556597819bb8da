//! Decides which other hosts may connect, and whether this host may vote. Stores what these decisions rely on.
//!
//! Two rules decide: [`founding`] keeps the hosts of other foundings out, and [`other_disks`] a second process of a
//! member. This file applies them to hosts that connect and to members that change. [`founding_progress`]
//! applies them to this host itself, until it belongs to a founding. [`remembered_disks`] says how long a disk is known.

#[cfg(feature = "explore")]
pub(crate) mod explored;
mod founding;
mod founding_progress;
mod other_disks;
mod remembered_disks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use litemap::LiteMap;
use raft_actor_core::{GroupId, LeaseReadSettings, LogIndex, NodeId};

use crate::log_storage::directory::DiskOrigin;
use crate::log_storage::lost_files::ProgramFile;
use crate::log_storage::{DataDirectory, Identity, LogError};
use crate::node::{MembersChanged, PeerIntroduced};
use crate::transport::{
    ClusterIncarnationId, DirectoryId, Founding, FoundingWithPeers, Hello, MembershipClaims, Refusal,
};
use founding::{ClaimedLogHistory, UNKNOWN};
use other_disks::{GroupMembers, KnownDisks, PresentedDisk};

pub(super) use founding_progress::SenderRole;

/// Maximum number of other hosts whose directories are remembered.
const PEERS_MAX: usize = 1024;

/// Admits other hosts, and maintains the identity file.
pub(crate) struct AdmissionGate {
    hello: Hello,
    founders: BTreeSet<NodeId>,
    /// Whether the host can run several groups. It then has a use for a disk that none of its present groups counts.
    pub(super) has_many_groups: bool,
    state: Mutex<AdmissionState>,
    /// Whether a message may come from a host of another founding; see [`AdmissionState::must_check_senders`].
    must_check_senders: AtomicBool,
}

/// What the host has to do after a decision of its gate.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct GateActions {
    /// Tell the groups again whether they may vote, and which hosts were met.
    pub(crate) update_groups: bool,
    /// Close the connections with these hosts. Connect again to those that have an address here.
    pub(crate) disconnect: BTreeMap<NodeId, Option<String>>,
    /// Stop for good, because this node has shown that this host's cluster goes on without this host's directory.
    pub(crate) stop_for: Option<NodeId>,
}

/// A host that was admitted in this run, as it introduced itself.
#[derive(Clone, Hash)]
struct AdmittedHost {
    address: String,
    history: ClaimedLogHistory,
    configured: BTreeMap<GroupId, LogIndex>,
}

impl AdmittedHost {
    fn disk(&self) -> PresentedDisk<'_> {
        PresentedDisk { directory: self.history.directory, configured: &self.configured }
    }
}

struct AdmissionState {
    identity: Identity,
    origin: DiskOrigin,
    /// The data directory with the identity file. `None` if the identity is only in memory, or after the gate was
    /// closed.
    directory: Option<DataDirectory>,
    /// Whether the data directory was released, so that nothing can be recorded any more.
    closed: bool,
    groups: LiteMap<GroupId, GroupMembers>,
    /// The hosts that were admitted in this run. A host that leaves all groups is removed from here.
    admitted: BTreeMap<NodeId, AdmittedHost>,
    /// Hosts that were admitted and have left all groups since. Their connections may still be open.
    departed: BTreeSet<NodeId>,
    /// The disks that were refused in this run, because their nodes were known with other disks.
    refused: BTreeMap<NodeId, DirectoryId>,
    entry: founding_progress::FoundingProgress,
}

impl AdmissionState {
    fn disks(&self) -> KnownDisks<'_> {
        KnownDisks { groups: &self.groups, identity: &self.identity }
    }

    /// Returns whether this host waits to be added to a group: it has no entries, has not got its place yet, or finds that its
    /// vote may belong to its former disk.
    fn waits_for(&self, group: GroupId) -> bool {
        let Identity { node, directory, .. } = &self.identity;
        let has_former_vote = |members: &GroupMembers| {
            let may_found_again = self.origin.replaces_disk && members.latest <= LogIndex::new(1);
            let is_others = members
                .directories
                .get(node)
                .map_or(self.has_joined(group) || may_found_again, |disk| disk != directory);
            members.voters.contains(node) && is_others
        };
        self.origin.waiting.contains(&group)
            || self.groups.get(&group).is_some_and(|members| members.all.is_empty() || has_former_vote(members))
    }

    /// Returns whether a host is a member of another group than this one.
    fn is_member_of_other_group(&self, group: GroupId, node: NodeId) -> bool {
        self.groups.iter().any(|(other, members)| *other != group && members.all.contains(&node))
    }

    /// Returns the other members of all groups on this host.
    fn others(&self) -> BTreeSet<NodeId> {
        let members = self.groups.values().flat_map(|members| &members.all);
        members.copied().filter(|node| *node != self.identity.node).collect()
    }

    /// Returns the directories of all known hosts. If a host was admitted in this run, the directory that it had then
    /// takes precedence over the one in the identity file.
    fn peer_directories(&self) -> BTreeMap<NodeId, DirectoryId> {
        let mut known = self.identity.peers.clone();
        known.extend(self.admitted.iter().map(|(peer, admitted)| (*peer, admitted.history.directory)));
        known
    }

    /// Returns whether another host may belong to the same founding as this one.
    fn may_share_founding(&self, node: NodeId, theirs: &ClaimedLogHistory) -> bool {
        let mut peers = self.identity.peers.clone();
        if self.groups.values().any(|members| members.directories.get(&node) == Some(&theirs.directory)) {
            peers.insert(node, theirs.directory);
        }
        let ancestry = FoundingWithPeers { founding: self.origin.founding.clone(), peers };
        let ours =
            ClaimedLogHistory { directory: self.identity.directory, incarnation: self.identity.incarnation, ancestry };
        founding::may_be_same_founding(&self.identity.cluster, &ours, node, theirs)
    }

    /// Makes a change durable. Undoes it if that fails, and logs that this host therefore `cannot` do something.
    fn store_change(&mut self, cannot: &str, change: impl FnOnce(&mut Self)) -> bool {
        let before = (self.identity.clone(), self.origin.clone());
        change(self);
        if (&self.identity, &self.origin) == (&before.0, &before.1) {
            return true;
        }
        let is_stored = !self.closed && self.store_or_log(cannot);
        if !is_stored {
            (self.identity, self.origin) = before;
        }
        is_stored
    }

    /// Stores the identity. If that fails, logs that this host `cannot` do something, and returns false.
    fn store_or_log(&mut self, cannot: &str) -> bool {
        let Self { identity, origin, directory, .. } = self;
        let stored: Result<(), LogError> =
            directory.as_mut().map_or(Ok(()), |file| file.store_with_origin(identity, origin));
        let node = identity.node;
        stored.inspect_err(|error| crate::log::error!(%error, %node, "this node cannot {cannot}")).is_ok()
    }
}

impl AdmissionGate {
    pub(crate) fn new(
        hello: Hello,
        founders: BTreeSet<NodeId>,
        (identity, origin): (Identity, DiskOrigin),
        directory: Option<DataDirectory>,
    ) -> Self {
        let state = AdmissionState {
            identity,
            origin,
            directory,
            closed: false,
            groups: LiteMap::new(),
            admitted: BTreeMap::new(),
            departed: BTreeSet::new(),
            refused: BTreeMap::new(),
            entry: founding_progress::FoundingProgress::default(),
        };
        Self {
            hello,
            founders,
            has_many_groups: false,
            must_check_senders: AtomicBool::new(state.must_check_senders()),
            state: Mutex::new(state),
        }
    }

    pub(crate) fn hello(&self) -> &Hello {
        &self.hello
    }

    fn state(&self) -> MutexGuard<'_, AdmissionState> {
        // No panic can leave a change half made, so continue with a poisoned mutex.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Decides whether another host may connect. On `Ok`, its directory is recorded on disk if it is a member.
    /// `answers` is the directory with which that node answers this host at present.
    pub(crate) fn admit(
        &self,
        other: &Hello,
        credentials: &MembershipClaims,
        answers: Option<DirectoryId>,
    ) -> (Result<(), Refusal>, GateActions) {
        let mut orders = GateActions::default();
        if other.cluster != self.hello.cluster {
            return (Err(Refusal::Cluster { ours: self.hello.cluster.clone() }), orders);
        }
        // A host that is too old sends no introductions, so its messages would silently not count.
        let Some(history) = ClaimedLogHistory::of(other, credentials) else {
            return (Err(Refusal::TooOld), orders);
        };
        let mut state = self.state();
        let verdict = if !state.may_share_founding(other.node, &history) {
            orders = state.on_membership_claim(
                other.node,
                founding::size_of_foreign_cluster_with_member(self.hello.node, &history),
            );
            Err(Refusal::Incarnation)
        } else if other.node == self.hello.node {
            Err(Refusal::Identity { node: other.node })
        } else if state.is_outdated_directory_copy(credentials) {
            orders = state.stop_permanently(other.node);
            Err(Refusal::Incarnation)
        } else {
            let configured = credentials.configured.clone();
            let admitted = AdmittedHost { address: other.address.clone(), history, configured };
            self.admit_disk(&mut state, other.node, admitted, answers)
        };
        if verdict.is_ok() {
            orders = self.allow_voting_if_founders_met(&mut state);
            let known_as = credentials.ancestry.as_ref().and_then(|theirs| theirs.peers.get(&self.hello.node));
            orders.update_groups |=
                known_as.is_some_and(|disk| *disk != self.hello.directory) && state.note_earlier_disk();
        }
        self.must_check_senders.store(state.must_check_senders(), Ordering::Release);
        (verdict, orders)
    }

    /// Admits a host that may belong to this host's founding, unless it has the wrong disk.
    fn admit_disk(
        &self,
        state: &mut AdmissionState,
        node: NodeId,
        admitted: AdmittedHost,
        answers: Option<DirectoryId>,
    ) -> Result<(), Refusal> {
        let directory = admitted.history.directory;
        let expected = self.conflicting_disk(state, node, admitted.disk(), answers);
        if let Some(known) = expected
            && !self.takes_uncounted_disk(state, node, admitted.disk(), answers)
        {
            state.refused.insert(node, directory);
            return Err(Refusal::Wiped { node, known });
        }
        let is_known = state.identity.peers.contains_key(&node);
        if !is_known && (state.closed || state.peer_directories().len() >= PEERS_MAX) {
            return Err(Refusal::Busy);
        }
        // Only the directories of members are remembered, because no other votes count. So a node with a wiped disk is
        // admitted once it was removed.
        let is_member = state.is_member(node) || self.may_be_unnamed_member(state, node);
        let is_recorded = is_member && expected.is_none() && self.may_record_directory(state, &admitted.history);
        let is_binding = is_recorded && !state.identity.confirmed;
        let record = |state: &mut AdmissionState| {
            if is_recorded {
                state.set_peer_directory(node, directory);
            }
            // This host has lost the record of its founding, because it has run a release without such records in between.
            if state.origin.founding == Founding::Unrecorded && *admitted.history.founding() != Founding::Pending {
                state.origin.founding = admitted.history.founding().clone();
            }
        };
        if !state.store_change("record a peer on its disk", record) {
            if is_binding || state.closed {
                return Err(Refusal::Busy);
            }
            // No vote depends on this record, so a full disk keeps no new member out.
            record(state);
        }
        state.admitted.insert(node, admitted);
        state.entry.record_admitted(node);
        state.departed.remove(&node);
        state.refused.retain(|peer, refused| (*peer, *refused) != (node, directory));
        Ok(())
    }

    /// Returns whether a disk that no group counts may connect all the same, so that each group can add it or be founded with it.
    fn takes_uncounted_disk(
        &self,
        state: &AdmissionState,
        node: NodeId,
        theirs: PresentedDisk<'_>,
        answers: Option<DirectoryId>,
    ) -> bool {
        let displaces = answers.is_some_and(|disk| disk != theirs.directory);
        self.has_many_groups && state.identity.confirmed && !displaces && !state.disks().is_retired(node, theirs)
    }

    /// Returns the disk that the groups of `node` expect, unless one of them takes `theirs`.
    fn conflicting_disk(
        &self,
        state: &AdmissionState,
        node: NodeId,
        theirs: PresentedDisk<'_>,
        answers: Option<DirectoryId>,
    ) -> Option<DirectoryId> {
        state.disks().conflicting_disk(node, theirs, answers, || self.may_be_unnamed_member(state, node))
    }

    /// Returns the index of the last committed configuration of a group that this host has processed, in this run or an
    /// earlier one. The index may be too low if no member has left since then, which does no harm.
    pub(crate) fn configuration_index(&self, group: GroupId) -> LogIndex {
        self.state().identity.configured.get(&group).copied().unwrap_or(LogIndex::ZERO)
    }

    /// Processes the members of all groups in this host's log, when the host starts.
    pub(crate) fn load_groups(&self, groups: &[MembersChanged]) {
        // Whether a node is a member depends on all groups, so enter them before any disk is forgotten.
        self.state().groups.extend(groups.iter().map(|changed| (changed.group, GroupMembers::of(changed))));
        for changed in groups {
            self.on_members_changed(changed);
        }
        let mut state = self.state();
        if self.forget_non_members(&mut state) {
            state.store_members();
        }
    }

    /// Processes a change of a group's members. Forgets the hosts that have left, unless they are members of another
    /// group, and records the directories of new members.
    ///
    /// Returns the hosts that must introduce themselves again: those whose disk would now be judged differently, and
    /// those that have left and returned, because they may still use their old connection.
    pub(crate) fn on_members_changed(&self, changed: &MembersChanged) -> BTreeSet<NodeId> {
        let MembersChanged { group, committed, left, members, placed, directories, .. } = changed;
        let own = self.hello.node;
        let mut state = self.state();
        let before = state.identity.peers.clone();
        for node in members {
            // A disk that was not forgotten yet does not count again when its node becomes a member.
            if !state.is_member(*node) && !self.may_be_unnamed_member(&state, *node) {
                state.identity.peers.remove(node);
            }
        }
        state.groups.insert(*group, GroupMembers::of(changed));
        let gone: BTreeSet<NodeId> =
            left.iter().copied().filter(|node| !state.is_member_of_other_group(*group, *node)).collect();
        for node in &gone {
            state.identity.peers.remove(node);
            state.refused.remove(node);
            if state.admitted.remove(node).is_some() {
                state.departed.insert(*node);
            }
        }
        if !gone.is_empty() || state.identity.configured.contains_key(group) {
            let configured = state.identity.configured.entry(*group).or_default();
            *configured = (*committed).max(*configured);
        }
        let mut to_introduce: BTreeSet<NodeId> = state.departed.extract_if(.., |peer| members.contains(peer)).collect();
        for member in members.iter().copied().filter(|member| *member != own) {
            let admitted = state.admitted.get(&member);
            let uncounted = admitted.filter(|peer| self.conflicting_disk(&state, member, peer.disk(), None).is_some());
            let is_wrong = uncounted.is_some_and(|peer| !self.takes_uncounted_disk(&state, member, peer.disk(), None));
            let met = admitted.filter(|peer| uncounted.is_none() && self.may_record_directory(&state, &peer.history));
            match (met.map(|peer| peer.history.directory), directories.get(&member).copied()) {
                (Some(met), Some(recorded)) if met == recorded => state.set_peer_directory(member, met),
                (Some(disk), _) | (None, Some(disk)) => _ = state.identity.peers.entry(member).or_insert(disk),
                (None, None) => {}
            }
            if is_wrong {
                state.refused.remove(&member);
                to_introduce.insert(member);
            }
        }
        to_introduce.extend(self.take_disks_no_longer_refused(&mut state));
        if let Some(directory) =
            directories.get(&own).filter(|disk| changed.voters.contains(&own) && **disk != self.hello.directory)
        {
            state.note_earlier_disk();
            crate::log::warn!(node = %own, %group, %directory, ours = %self.hello.directory,
                "this node once got its vote with another directory, which was wiped or replaced. If it was removed \
                 from the cluster and added again since, it gets its vote back when it has caught up; if not, do so \
                 now: until then it neither votes nor counts");
        }
        let is_ours = !changed.voters.contains(&own) || directories.get(&own) == Some(&self.hello.directory);
        let has_got_place = placed.contains(&own) && is_ours && state.origin.waiting.remove(group);
        let has_forgotten = state.forget_former_members(*group) | self.forget_non_members(&mut state);
        if state.identity.peers != before || has_got_place || has_forgotten || !gone.is_empty() {
            state.store_members();
        }
        self.must_check_senders.store(state.must_check_senders(), Ordering::Release);
        to_introduce
    }

    /// Returns the nodes whose disks were refused, and would be admitted now. They have to introduce themselves again.
    fn take_disks_no_longer_refused(&self, state: &mut AdmissionState) -> BTreeSet<NodeId> {
        let configured = &BTreeMap::new();
        let is_right = |&(node, &directory): &(&NodeId, &DirectoryId)| {
            self.conflicting_disk(state, *node, PresentedDisk { directory, configured }, None).is_none()
        };
        let right: BTreeSet<NodeId> = state.refused.iter().filter(is_right).map(|(node, _)| *node).collect();
        state.refused.retain(|node, _| !right.contains(node));
        right
    }

    /// Returns what this host says about its founding and its groups when it connects, without its labels.
    pub(crate) fn credentials(&self) -> MembershipClaims {
        let Hello { node, directory, .. } = &self.hello;
        let state = self.state();
        let names_us = |members: &GroupMembers| members.directories.get(node) == Some(directory);
        let waiting = state.groups.keys().copied().filter(|group| state.waits_for(*group));
        let joining = waiting.take(MembershipClaims::GROUPS_MAX).collect();
        let named = state.groups.iter().filter(|(_, members)| names_us(members));
        let configured =
            named.map(|(group, members)| (*group, members.latest)).take(MembershipClaims::GROUPS_MAX).collect();
        // This host's `Hello` message only has the incarnation that it knew at its start. So send one that it has
        // learned since.
        let has_learned = self.hello.incarnation != state.identity.incarnation;
        let incarnation = if has_learned { state.identity.incarnation } else { UNKNOWN };
        let founding = match &state.origin.founding {
            Founding::Directories(all) => {
                Founding::Directories(all.iter().copied().take(FoundingWithPeers::DIRECTORIES_MAX).collect())
            }
            other @ (Founding::Pending | Founding::Unrecorded) => other.clone(),
        };
        let peers = state
            .identity
            .peers
            .iter()
            .map(|(peer, disk)| (*peer, *disk))
            .take(FoundingWithPeers::DIRECTORIES_MAX)
            .collect();
        let ancestry = Some(FoundingWithPeers { founding, peers });
        MembershipClaims { configured, incarnation, joining, ancestry, carrier: true, ..MembershipClaims::default() }
    }

    /// Returns what a group has to know of a host, if that is admitted.
    pub(crate) fn peer_info(&self, group: GroupId, peer: NodeId) -> Option<PeerIntroduced> {
        let state = self.state();
        let directory = state.admitted.get(&peer)?.history.directory;
        let bound = state.origin.bound.get(&group).and_then(|bound| bound.get(&peer)).copied();
        Some(PeerIntroduced { peer, directory, bound })
    }

    /// Returns the directories of all hosts that this one has met.
    pub(crate) fn known_directories(&self) -> BTreeMap<NodeId, DirectoryId> {
        self.state().peer_directories()
    }

    /// Returns the directory and the address with which a host was last admitted.
    pub(crate) fn admitted_host(&self, node: NodeId) -> Option<(DirectoryId, String)> {
        self.state().admitted.get(&node).map(|peer| (peer.history.directory, peer.address.clone()))
    }

    /// Returns whether this host waits to be added to a group.
    pub(crate) fn waits_for(&self, group: GroupId) -> bool {
        self.state().waits_for(group)
    }

    /// Returns whether this host waits to be added to any of its groups.
    pub(crate) fn waits_for_any_group(&self) -> bool {
        let state = self.state();
        state.groups.keys().any(|group| state.waits_for(*group))
    }

    /// Forgets a group that was destroyed on this host, and the disks of the nodes that were members of no other.
    /// Returns the hosts that must introduce themselves again.
    pub(crate) fn forget_group(&self, group: GroupId) -> BTreeSet<NodeId> {
        let mut state = self.state();
        let has_others = |members: GroupMembers| members.all.iter().any(|node| *node != self.hello.node);
        state.origin.has_shared_group |= state.groups.remove(&group).is_some_and(has_others);
        // This change need not be written to the disk now. An outdated record does no harm while the group is destroyed.
        state.origin.has_shared_group |= state.identity.configured.remove(&group).is_some();
        state.origin.joined.remove(&group);
        state.origin.waiting.remove(&group);
        state.origin.bound.remove(&group);
        if self.forget_non_members(&mut state) {
            state.store_members();
        }
        self.must_check_senders.store(state.must_check_senders(), Ordering::Release);
        self.take_disks_no_longer_refused(&mut state)
    }

    /// Like [`forget_group`](Self::forget_group), for a group that is about to return. The identity file may still have
    /// the records of the old member, and a restart may have read them.
    pub(crate) fn forget_group_durably(&self, group: GroupId) -> BTreeSet<NodeId> {
        let to_introduce = self.forget_group(group);
        self.state().store_members();
        to_introduce
    }

    /// Returns the other members of all groups on this host.
    pub(crate) fn others(&self) -> BTreeSet<NodeId> {
        self.state().others()
    }

    /// Returns those of these hosts that are other members of any group on this host.
    pub(crate) fn others_among(&self, hosts: impl Iterator<Item = NodeId>) -> BTreeSet<NodeId> {
        let state = self.state();
        hosts.filter(|host| *host != self.hello.node && state.is_member(*host)).collect()
    }

    /// Returns whether a host is a member of another group than this one.
    pub(crate) fn is_member_of_other_group(&self, group: GroupId, node: NodeId) -> bool {
        self.state().is_member_of_other_group(group, node)
    }

    /// See [`DataDirectory::restore_lost_files`]. Does nothing once the directory is released.
    pub(super) fn restore_lost_files(&self, of_program: &[ProgramFile]) -> Result<(), LogError> {
        self.state().directory.as_mut().map_or(Ok(()), |directory| directory.restore_lost_files(of_program))
    }

    /// Releases the data directory, so that another host can open it.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.closed = true;
        state.directory = None;
    }
}

/// Returns the incarnation of a cluster that is founded with this name and this first configuration.
pub(super) fn incarnation(
    cluster: &str,
    founders: &BTreeSet<NodeId>,
    lease_reads: Option<LeaseReadSettings>,
) -> ClusterIncarnationId {
    let mut members: Vec<u8> = founders.iter().flat_map(|founder| founder.get().to_le_bytes()).collect();
    if let Some(LeaseReadSettings { election_timeout_ms_min, drift_percent_max }) = lease_reads {
        members.extend(election_timeout_ms_min.to_le_bytes());
        members.push(drift_percent_max);
    }
    crate::recovery::identity::founding(cluster, &members)
}

#[cfg(test)]
mod tests;
