//! How this host enters a founding, by the rules of [`founding`](super::founding), and when it may vote.
//!
//! - A founder neither votes nor campaigns before every other founder has recorded its directory. So all of them notice
//!   if it returns with an empty disk.
//! - A single founder listens for a moment first, because the members of an existing cluster would connect to it.
//! - A host that joins takes over the founding of its first leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use raft_actor_core::{DirectoryId, GroupId, LogIndex, NodeId};

use super::founding::{self, ClaimedLogHistory, UNKNOWN};
use super::{AdmissionGate, AdmissionState, GateActions, PEERS_MAX};
use crate::host::bootstrap::can_elect_without;
use crate::node::VotingPermission;
use crate::transport::{Founding, Hello, MembershipClaims};

/// What this host has learned about its own founding in this run.
#[derive(Clone, Hash, Default)]
pub(super) struct FoundingProgress {
    /// The founders that have recorded this host's directory, each with the id of its own directory at that time.
    confirmed_by: BTreeMap<NodeId, DirectoryId>,
    /// Hosts that were admitted before this host knew that they belong to another founding.
    foreign_hosts: BTreeSet<NodeId>,
    /// The leaders that were asked to introduce themselves again, and whether each has done so.
    asked_again: BTreeMap<NodeId, bool>,
    /// The hosts of other foundings that have this node as a member; see [`founding::claim_on`].
    claims: BTreeMap<NodeId, usize>,
    /// Whether this host, a single founder, still listens for members of an existing cluster.
    is_listening: bool,
}

impl FoundingProgress {
    /// Records that a host was admitted.
    pub(super) fn record_admitted(&mut self, node: NodeId) {
        self.foreign_hosts.remove(&node);
        // Old volumes that return one after another are no majority.
        self.claims.remove(&node);
        self.asked_again.entry(node).and_modify(|has_answered| *has_answered = true);
    }
}

/// The role of a message's sender. It matters to a host that does not know its founding yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SenderRole {
    /// The message is of a kind that only a leader sends.
    Leader,
    /// The message is of a kind that only a candidate sends.
    Candidate,
    Any,
}

impl AdmissionState {
    fn is_pending(&self) -> bool {
        self.origin.founding == Founding::Pending
    }

    /// Returns whether each incoming message must be checked, because its sender may belong to another founding.
    pub(super) fn must_check_senders(&self) -> bool {
        let may_be_foreign =
            self.is_pending() || self.identity.incarnation == UNKNOWN || !self.entry.foreign_hosts.is_empty();
        may_be_foreign || self.admitted.keys().any(|peer| self.may_have_joined_others(*peer))
    }

    /// Returns whether a peer had no founding when it connected, and is no member here. It may have entered another
    /// founding since, without knowing of this host.
    fn may_have_joined_others(&self, peer: NodeId) -> bool {
        let has_none = |admitted: &super::AdmittedHost| *admitted.history.founding() == Founding::Pending;
        self.admitted.get(&peer).is_some_and(has_none) && !self.groups.is_empty() && !self.is_member(peer)
    }

    /// Lets a leader that had no founding when it connected introduce itself again, and accepts nothing from it until then.
    /// If it still has none after that, it leads a group of hosts that have all joined, and have met no other.
    fn ask_for_founding(&mut self, leader: NodeId) -> (bool, GateActions) {
        if let Some(has_answered) = self.entry.asked_again.get(&leader) {
            return (*has_answered, GateActions::default());
        }
        self.entry.asked_again.insert(leader, false);
        let address = self.admitted[&leader].address.clone();
        (false, GateActions { disconnect: [(leader, Some(address))].into(), ..GateActions::default() })
    }

    /// Returns whether this directory is one of those on which the cluster was founded. It then has replaced no other.
    fn is_first_directory(&self) -> bool {
        self.origin.founding_includes(self.identity.directory)
    }

    /// Returns whether this directory has joined a group, and may have replaced the directory of a first member.
    pub(super) fn has_joined(&self, group: GroupId) -> bool {
        self.origin.joined.contains(&group) && !self.is_founder_by_cluster(group)
    }

    /// Returns whether the founders of the cluster have taken this directory for a founder of its first group.
    fn is_founder_by_cluster(&self, group: GroupId) -> bool {
        group == crate::host::GROUP && self.is_first_directory()
    }

    /// Takes over the founding of another host, in memory.
    fn adopt_founding(&mut self, theirs: &ClaimedLogHistory) {
        if self.identity.incarnation == UNKNOWN {
            self.identity.incarnation = theirs.incarnation;
        }
        if self.is_pending() {
            self.origin.founding = theirs.founding().clone();
        }
        if !self.identity.confirmed && theirs.has_begun_without(self.identity.directory) {
            // This host was started as a founder, but it replaces one. So it has to be added like a host that joins.
            self.identity.confirmed = true;
            self.origin.joined.extend(self.groups.keys());
            self.origin.replaces_disk = true;
        }
    }

    /// Returns the orders after this host has entered a founding: it parts from the hosts of all others.
    fn actions_after_founding(&mut self) -> GateActions {
        let foreign_hosts = self.admitted.iter().filter(|(node, peer)| !self.may_share_founding(**node, &peer.history));
        let foreign_hosts: BTreeSet<NodeId> = foreign_hosts.map(|(node, _)| *node).collect();
        self.admitted.retain(|node, _| !foreign_hosts.contains(node));
        let disconnect = foreign_hosts.iter().map(|node| (*node, None)).collect();
        self.entry.foreign_hosts.extend(foreign_hosts);
        GateActions { update_groups: true, disconnect, stop_for: None }
    }

    /// Handles a host of another founding that may `claim` this node as a member. Stops this host, durably, if it has
    /// founded a second cluster.
    pub(super) fn on_membership_claim(&mut self, by: NodeId, claim: Option<usize>) -> GateActions {
        // A member of both clusters may be on an old volume, as after a new installation. So several founders count only
        // hosts that were added to the other cluster.
        let may_be_member = self.groups.is_empty() || self.is_member(by);
        let is_founder = self.origin.founded_alone || (self.is_first_directory() && !may_be_member);
        let may_stop = is_founder && self.origin.stopped_by.is_none() && !self.closed;
        let Some(members) = claim else { return GateActions::default() };
        if !may_stop || self.entry.claims.len() >= PEERS_MAX {
            return GateActions::default();
        }
        self.entry.claims.insert(by, members);
        let to_outnumber = if self.origin.founded_alone { 0 } else { self.others().len() + 1 };
        if !founding::is_second_founding(self.is_alone(), to_outnumber, &self.entry.claims) {
            return GateActions::default();
        }
        self.stop_permanently(by)
    }

    /// Returns whether this host has no other members. A log that was cut because of damage may name none, but the
    /// identity still does.
    fn is_alone(&self) -> bool {
        self.others().is_empty() && self.identity.peers.is_empty()
    }

    /// Returns whether the credentials of a host of the same founding show that this directory is an older copy.
    pub(super) fn is_outdated_directory_copy(&self, theirs: &MembershipClaims) -> bool {
        // A future voter may be named by a configuration that was never committed. It still says that it is joining.
        let mut as_voter = theirs.configured.iter().filter(|(group, _)| !theirs.joining.contains(group));
        as_voter.any(|(group, index)| {
            let Some(members) = self.groups.get(group).filter(|members| !members.voters.is_empty()) else {
                return false;
            };
            let has_had_others =
                self.origin.has_shared_group || !self.identity.configured.is_empty() || self.has_joined(*group);
            // On a host that has begun with others, a later group may only share its id with the group that they name.
            let is_same_group = *group == crate::host::GROUP || self.origin.founded_alone;
            is_same_group
                && founding::is_outdated_directory_copy(!has_had_others && self.is_alone(), members.latest, *index)
        })
    }

    /// Stops this host for good, because a member has shown that the cluster has gone on without this directory.
    pub(super) fn stop_permanently(&mut self, by: NodeId) -> GateActions {
        self.origin.stopped_by = Some(by);
        // Stop despite an error. After a restart, the other host connects again.
        self.store_or_log("record on its disk that it must not serve again");
        GateActions { stop_for: Some(by), ..GateActions::default() }
    }
}

impl AdmissionGate {
    /// Returns whether the directory of an admitted host may be recorded. A recorded directory is evidence of a common
    /// founding, so a host without a founding records only those that may still found the cluster with it.
    pub(super) fn may_record_directory(&self, state: &AdmissionState, theirs: &ClaimedLogHistory) -> bool {
        !state.is_pending() || !theirs.has_begun_without(self.hello.directory)
    }

    /// Processes the message that another host has recorded our directory.
    pub(crate) fn on_admitted_by(&self, by: &Hello) -> GateActions {
        let mut state = self.state();
        if state.identity.confirmed || !self.founders.contains(&by.node) {
            return GateActions::default();
        }
        if state.identity.peers.get(&by.node).is_some_and(|known| *known != by.directory) {
            // That host's disk was wiped since we met it. If that happens again, it forgets the id of our data
            // directory. So do not count its confirmation that it has recorded this id.
            crate::log::warn!(node = %self.hello.node, by = %by.node, "this peer has another data directory than when this node met it, so it does not count as met");
            return GateActions::default();
        }
        let is_news = state.entry.confirmed_by.insert(by.node, by.directory).is_none();
        let orders = self.allow_voting_if_founders_met(&mut state);
        if is_news && !state.identity.confirmed {
            crate::log::info!(node = %self.hello.node, waiting_for = ?self.missing_founders(&state), "a new cluster begins when all its first members have met; waiting for these");
        }
        self.must_check_senders.store(state.must_check_senders(), Ordering::Release);
        orders
    }

    /// Gives this founder its vote if it has admitted all other founders, and all of them have recorded its directory.
    pub(super) fn allow_voting_if_founders_met(&self, state: &mut AdmissionState) -> GateActions {
        if state.identity.confirmed || self.founders.is_empty() || !self.missing_founders(state).is_empty() {
            return GateActions::default();
        }
        let own = self.hello.directory;
        let others = state.entry.confirmed_by.clone();
        let histories: Vec<ClaimedLogHistory> =
            others.keys().map(|founder| state.admitted[founder].history.clone()).collect();
        let begin = |state: &mut AdmissionState| {
            match founding::history_from_founders(own, &histories) {
                Some(begun) => state.adopt_founding(begun),
                None if state.is_pending() => {
                    state.origin.founding = Founding::Directories(others.values().copied().chain([own]).collect());
                }
                None => {}
            }
            state.identity.confirmed = true;
            // Remember the directories of all founders. Every host with a vote then knows them, and can record them in
            // the configuration when the membership changes.
            others.iter().for_each(|(founder, directory)| state.set_peer_directory(*founder, *directory));
        };
        // After an error, the next contact with any founder tries again.
        if !state.store_change("record on its disk that all first members have met, so it has no vote yet", begin) {
            return GateActions::default();
        }
        crate::log::info!(node = %self.hello.node, "all first members have met");
        state.actions_after_founding()
    }

    /// Returns the founders that have not met this host in both directions. If too many were started without the order to found, these
    /// are missing, too. So the status names them, and all founders can still be started with that order.
    fn missing_founders(&self, state: &AdmissionState) -> Vec<u64> {
        let has_met = |founder: &NodeId| {
            let admitted = state.admitted.get(founder).map(|peer| peer.history.directory);
            admitted.is_some() && admitted == state.entry.confirmed_by.get(founder).copied()
        };
        let others = self.founders.iter().filter(|founder| **founder != self.hello.node && !state.identity.confirmed);
        let only_waits = |founder: &NodeId| {
            let is_blank =
                |theirs: &ClaimedLogHistory| theirs.incarnation == UNKNOWN && *theirs.founding() == Founding::Pending;
            state.is_pending() && state.admitted.get(founder).is_some_and(|peer| is_blank(&peer.history))
        };
        let waiting = Vec::from_iter(others.clone().copied().filter(only_waits));
        let needs_waiting = !can_elect_without(&waiting, self.founders.len());
        let is_missing = |founder: &NodeId| !has_met(founder) || (needs_waiting && waiting.contains(founder));
        others.filter(|founder| is_missing(founder)).map(|founder| founder.get()).collect()
    }

    /// Returns the founders that this host still waits for.
    pub(crate) fn waiting_for(&self) -> Vec<u64> {
        self.missing_founders(&self.state())
    }

    /// Like [`waiting_for`](Self::waiting_for), but never blocks. Returns `None` while the disk is being written.
    pub(crate) fn try_missing_founders(&self) -> Option<Vec<u64>> {
        self.state.try_lock().ok().map(|state| self.missing_founders(&state))
    }

    /// Sets whether this host, a single founder, listens for members of an existing cluster. Meanwhile it has no vote.
    pub(crate) fn set_listening_for_cluster(&self, is_listening: bool) {
        self.state().entry.is_listening = is_listening;
    }

    /// Handles the refusal of a host that knows this node with another disk. It shows in this way that it has
    /// this node as a member.
    pub(crate) fn on_refused_as_wiped(&self, by: NodeId) -> GateActions {
        self.state().on_membership_claim(by, Some(usize::MAX))
    }

    /// Records that a group starts with an empty log, so that this directory is not among its founders.
    pub(crate) fn record_group_join(&self, group: GroupId) {
        let mut state = self.state();
        let has_joined = !state.is_founder_by_cluster(group) && state.origin.joined.insert(group);
        if state.origin.waiting.insert(group) || has_joined {
            // Continue despite an error: a disk that cannot take this takes no entries either, so the next start tries again.
            state.store_or_log("record on its disk that it joins a group");
        }
    }

    /// Returns whether the cluster was founded on this directory.
    pub(crate) fn has_founded_cluster(&self) -> bool {
        self.state().is_first_directory()
    }

    /// Returns whether this host has met the other founders of its cluster, or has entered one of its groups.
    pub(crate) fn is_in_cluster(&self) -> bool {
        let state = self.state();
        !state.is_pending()
            || (state.identity.confirmed && self.founders.contains(&self.hello.node))
            || state.groups.values().any(|members| members.latest > LogIndex::ZERO)
    }

    /// Returns whether this host may vote in a group.
    pub(crate) fn voting_permission(&self, group: GroupId) -> VotingPermission {
        let state = self.state();
        let is_granted = state.identity.confirmed && !state.entry.is_listening && state.origin.stopped_by.is_none();
        VotingPermission { is_granted, has_joined: state.has_joined(group), replaces_disk: state.origin.replaces_disk }
    }

    /// Returns whether each incoming message must be checked with [`accepts_message_from`](Self::accepts_message_from). Nearly always
    /// `false`.
    pub(crate) fn must_check_senders(&self) -> bool {
        self.must_check_senders.load(Ordering::Acquire)
    }

    /// Returns whether a message may be processed, although its sender may have been admitted before this host knew its
    /// own founding.
    pub(crate) fn accepts_message_from(&self, peer: NodeId, sender: SenderRole) -> (bool, GateActions) {
        let mut state = self.state();
        let verdict = match state.admitted.get(&peer) {
            Some(_) if state.is_pending() || state.identity.incarnation == UNKNOWN => {
                Self::learn_founding(&mut state, peer, sender)
            }
            Some(_) if sender == SenderRole::Leader && state.may_have_joined_others(peer) => {
                state.ask_for_founding(peer)
            }
            // The sender was admitted in an earlier run, if at all, so nothing is known about its founding.
            None if state.is_pending() => (false, GateActions::default()),
            Some(_) | None => (!state.entry.foreign_hosts.contains(&peer), GateActions::default()),
        };
        self.must_check_senders.store(state.must_check_senders(), Ordering::Release);
        verdict
    }

    /// Takes over the founding of a message's sender, if the message would make this host a part of it.
    fn learn_founding(state: &mut AdmissionState, peer: NodeId, sender: SenderRole) -> (bool, GateActions) {
        let theirs = state.admitted[&peer].history.clone();
        // A host that has joined the cluster may found groups, and then votes in them before it has heard any leader.
        let may_vote = state.identity.confirmed && state.groups.values().any(|members| members.latest > LogIndex::ZERO);
        let nothing = GateActions::default();
        if *theirs.founding() == Founding::Pending && sender == SenderRole::Leader {
            return state.ask_for_founding(peer);
        }
        let is_news =
            if state.is_pending() { *theirs.founding() != Founding::Pending } else { theirs.incarnation != UNKNOWN };
        if !is_news || !(sender == SenderRole::Leader || (may_vote && state.is_pending())) {
            // A candidate of an old cluster could raise this host's term, which disturbs the leader that adds it. No
            // election needs its vote yet.
            return (may_vote || sender != SenderRole::Candidate, nothing);
        }
        let enter = |state: &mut AdmissionState| {
            state.adopt_founding(&theirs);
            state.set_peer_directory(peer, theirs.directory);
            state.record_admitted_members();
        };
        if !state.store_change("record on its disk to which cluster it belongs, so it takes no entries", enter) {
            return (false, nothing);
        }
        (true, state.actions_after_founding())
    }
}
