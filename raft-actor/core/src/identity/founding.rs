//! The two ways in which a group is founded and gets its name.
//!
//! # All founders agree
//!
//! 1. Each founder begins with a blank log, and says with which voters it is ready to found the group.
//! 2. When the founder with the lowest id has heard that from all others, it writes the first entry. This entry records all
//!    their disks, and the hash of these disks is the name. The others copy the entry if it records their own disk.
//! 3. A founder campaigns only when each other node has stored that entry durably, or has answered with another disk.
//!
//! A disk stores one first entry for a group id, ever. So while one of these nodes keeps its disk, only the founding on that
//! disk passes step 3. A new disk that tries again stays blank, and waits to be added. No voter is ever without a record.
//!
//! # A founder is left out
//!
//! No timeout may end step 3, because the silent node may be the one that has kept its disk, and hold another founding. But the
//! operator may shorten the list of founders. Step 3 then waits only for the nodes on the list, and the entry stays as it is.
//!
//! - Each listed node has still stored the entry, or has another disk. So there is one founding while a node that is on all
//!   lists keeps its disk, as if the group had been created with the short list. A list with a node that the entry lacks
//!   could not promise that, so it changes nothing.
//! - Nothing assumes that the absent node is dead, or knows this rule. It stays a voter, so all majorities intersect. With its
//!   disk, it votes once it has an entry. With a new disk, it has no vote, and its own list makes it wait for the others.
//! - Blank disks cannot tell that their list is only a minority. If they have founded the group, the others do not pass step 3.
//!
//! # A majority agrees
//!
//! Each founder's host writes a first entry without disks. The first leader writes a configuration in place of its no-op,
//! and the disks that have elected it are the name. If that entry is lost, the next first leader's majority shares a disk with
//! it. Two foundings share none, because a disk founds a group id only once.
//!
//! No node may do this again on a new disk. For the group that is founded with its cluster, the host ensures that. For others,
//! nothing can: with a member that has missed the first election, the new disk is a majority like any other. So a disk that is
//! known to replace another at least waits for the answers of all voters.
//!
//! A first voter that the group has removed may never answer. So the voters of a later configuration may answer instead, again
//! all of them. A configuration lacks a former voter only after a joint one was committed. That entry records each founder that
//! its leader knew, so the member that names the later voters has these records. Any leader that is elected after the change is
//! one of these voters.
//!
//! The wait is no proof, because a leader counts a founder before it has recorded it. If that leader restarts or leaves in between,
//! and the founder has reached no other voter, no answer names the founder's disk.

use std::collections::BTreeSet;

use rand::Rng;

use super::introduction::has_only_first_entry;
use super::{FoundingMatch, Identities, KnownPeer, LogOrigin};
use crate::configuration::FoundingNotes;
use crate::{Configuration, DirectoryId, Log, NodeId, SeededRng, Term};

impl Identities {
    /// Returns the configuration with which this member is ready to found the group. A member with the term of an election has
    /// heard of an existing group. One with term 1 has only crashed while it stored a first entry, which it had not announced yet.
    pub(super) fn proposed_founding(&self, term: Term) -> Option<&Configuration> {
        let may_found = self.origin == LogOrigin::Blank && term < super::FIRST_ELECTION;
        if may_found { self.founds.as_deref() } else { None }
    }

    /// Returns whether this blank member may follow `leader`. One that knows the founders does not follow a leftover of an earlier
    /// group with other founders, unless one of its own founders belongs to that group.
    pub(super) fn may_join(&self, leader: NodeId) -> bool {
        let name_at = |id| match &self.peer(id)?.introduction.as_ref()?.origin {
            LogOrigin::Named(name, _) => Some(name),
            LogOrigin::Blank | LogOrigin::Initial | LogOrigin::Unnamed => None,
        };
        let shares_group =
            |id| id == leader || name_at(id).zip(name_at(leader)).is_some_and(|(a, b)| !a.is_disjoint(b));
        self.expected_founders.is_empty()
            || self.expected_founders.iter().copied().any(shares_group)
            || self.has_expected_group(leader) == Some(true)
    }

    /// Returns whether `id` has campaigned in a group that this blank member does not enter.
    pub(crate) fn leads_unexpected_group(&self, id: NodeId) -> bool {
        let Some(theirs) = self.peer(id).and_then(|peer| peer.introduction.as_ref()) else { return false };
        self.may_enter_any_founding()
            && theirs.origin.has_founding()
            && theirs.campaigned_in.is_some()
            && !self.may_join(id)
    }

    /// Returns whether the expected founders, or some of them, may have founded the group of `id`. Returns `None` before its
    /// introduction.
    pub(crate) fn has_expected_group(&self, id: NodeId) -> Option<bool> {
        Some(match self.peer(id)?.introduction.as_ref()?.origin {
            LogOrigin::Named(_, notes) => {
                notes.first_voters.is_some_and(|hash| is_hash_of_subset(hash, &self.expected_founders))
            }
            LogOrigin::Unnamed => true,
            LogOrigin::Blank | LogOrigin::Initial => false,
        })
    }

    /// Returns whether one of the voters of `first` has shown that it has the group, and that its founding is over.
    fn is_founded(&self, first: &Configuration) -> bool {
        let mut introductions = first.voters.iter().filter_map(|id| self.peer(*id)?.introduction.as_ref());
        introductions.any(|theirs| theirs.origin.has_founding() && theirs.first_entry.is_none())
    }

    /// Forgets that a server which may be down was ready to found the group. After step 2, the group would have to wait for it.
    pub(crate) fn forget_readiness(&mut self, id: NodeId) {
        let theirs = self.peer(id).and_then(|peer| peer.introduction.as_ref());
        if self.origin == LogOrigin::Blank && theirs.is_some_and(|theirs| theirs.origin == LogOrigin::Blank) {
            self.peer_mut(id).forget_introduction();
        }
    }

    /// Returns the first entry that this member should write now, if any (step 2).
    pub(crate) fn first_entry(&self, term: Term) -> Option<Configuration> {
        let is_unused = term == Term::ZERO || self.proposed_founding(term).is_some();
        if !self.uses_introductions || self.origin != LogOrigin::Blank || !is_unused {
            return None;
        }
        // The entry of a founder that was left out would compete with the one that the listed founders write.
        let is_listed = |peer: &&KnownPeer| self.founds.as_ref().is_none_or(|own| own.voters.contains(&peer.id));
        let mut offered =
            self.peers.iter().filter(is_listed).filter_map(|peer| peer.introduction.as_ref()?.first_entry.as_ref());
        if let Some(first) = offered.find(|first| first.directories.get(&self.id) == self.disk.as_ref()) {
            return Some(first.clone()).filter(|first| first.is_settled() && first.voters.contains(&self.id));
        }
        let mut first = self.proposed_founding(term).filter(|first| first.voters.first() == Some(&self.id))?.clone();
        if !self.voters_without(&first.voters, |peer| is_ready_to_found(peer, &first)).is_empty() {
            return None;
        }
        let mut introductions = first.voters.iter().filter_map(|id| self.peer(*id)?.introduction.as_ref());
        if self.searches_group && introductions.all(|theirs| theirs.searches_group) {
            return None;
        }
        first.directories.extend(first.voters.iter().filter_map(|id| Some((*id, self.present_disk(*id)?))));
        let hash = hash_of(first.directories.values().map(|disk| disk.0));
        name_first_configuration(&mut first, vec![DirectoryId(hash)]);
        Some(first)
    }

    /// Returns whether this member is between steps 2 and 3. A later term shows that a founder has passed step 3.
    pub(super) fn awaits_first_election(&self, log: &Log, term: Term) -> bool {
        term == Term::new(1) && self.has_only_named_first_entry(log)
    }

    pub(super) fn has_only_named_first_entry(&self, log: &Log) -> bool {
        has_only_first_entry(log) && matches!(self.origin, LogOrigin::Named(..))
    }

    /// Returns the voters of the first entry that step 3 waits for. A list without a majority of them could elect no leader.
    fn required_founders<'a>(&'a self, first: &'a Configuration) -> &'a BTreeSet<NodeId> {
        let listed = &self.expected_founders;
        if listed.is_subset(&first.voters) && 2 * listed.len() > first.voters.len() { listed } else { &first.voters }
    }

    /// Returns the nodes whose answers this member needs before it may campaign for the first time.
    pub(crate) fn awaited_founders(&self, log: &Log, term: Term) -> Vec<NodeId> {
        let latest = log.configuration();
        if let Some(first) = self.proposed_founding(term).filter(|first| !self.is_founded(first)) {
            let unready = self.voters_without(&first.voters, |peer| is_ready_to_found(peer, first));
            if unready.is_empty() {
                self.voters_without(&first.voters, |peer| first.voters.first() != Some(&peer.id))
            } else {
                unready
            }
        } else if self.awaits_first_election(log, term) {
            self.voters_without(self.required_founders(latest), |peer| {
                let has_other_disk = peer.disk.as_ref() != latest.directories.get(&peer.id);
                peer.introduction.as_ref().is_some_and(|theirs| {
                    let has_begun_alone = theirs.origin.has_founding() && !theirs.voters.contains_key(&self.id);
                    theirs.origin == self.origin || (has_other_disk && !has_begun_alone)
                })
            })
        } else if !self.has_joined && self.may_found_again(latest) {
            self.voters_to_ask_for_other_founder(latest)
        } else {
            Vec::new()
        }
    }

    /// Returns whether this disk may have written a first entry that an earlier disk of its node has written, too.
    pub(super) fn may_found_again(&self, first: &Configuration) -> bool {
        let counts_this_disk =
            |peer: &KnownPeer| peer.introduction.as_ref().is_some_and(|theirs| theirs.receiver_disk == self.disk);
        self.replaces_disk
            && self.origin == LogOrigin::Initial
            && !self.peers.iter().any(counts_this_disk)
            && !self.voters_to_ask_for_other_founder(first).is_empty()
    }

    /// Returns the voters that have yet to say that they know no other founder of this node. Returns none once all voters of `first`
    /// have said so, or all voters of one later configuration.
    fn voters_to_ask_for_other_founder(&self, first: &Configuration) -> Vec<NodeId> {
        let later = self.peers.iter().filter_map(|peer| self.voters_after_removal(peer, first));
        let mut awaited = BTreeSet::new();
        for voters in std::iter::once(first.voters.clone()).chain(later) {
            let missing = self.voters_without(&voters, |peer| self.knows_no_other_founder(peer));
            if missing.is_empty() {
                return Vec::new();
            }
            awaited.extend(missing);
        }
        Vec::from_iter(awaited)
    }

    /// Returns the voters that `peer` names, if its group has removed a voter of `first`, and still leaves this node's vote to a founder.
    fn voters_after_removal(&self, peer: &KnownPeer, first: &Configuration) -> Option<BTreeSet<NodeId>> {
        let theirs = peer.introduction.as_ref()?;
        let has_this_group = theirs.origin.has_founding() && peer.founding == FoundingMatch::Same;
        let has_removed_voter = first.voters.iter().any(|id| !theirs.voters.contains_key(id));
        if has_this_group && has_removed_voter && self.knows_no_other_founder(peer) {
            Some(theirs.voters.keys().copied().collect())
        } else {
            None
        }
    }

    fn knows_no_other_founder(&self, peer: &KnownPeer) -> bool {
        peer.introduction.as_ref().is_some_and(|theirs| match theirs.origin {
            LogOrigin::Blank => true,
            LogOrigin::Initial | LogOrigin::Named(..) => {
                theirs.voters.contains_key(&self.id) && theirs.receiver_disk.is_none()
            }
            // Earlier builds have counted founders without recording them.
            LogOrigin::Unnamed => false,
        })
    }

    /// Returns the other voters that have not given this answer.
    fn voters_without(&self, voters: &BTreeSet<NodeId>, answer: impl Fn(&KnownPeer) -> bool) -> Vec<NodeId> {
        voters.iter().copied().filter(|id| *id != self.id && !self.peer(*id).is_some_and(&answer)).collect()
    }

    /// Returns the configuration that a leader writes in place of its no-op, if it is the group's first.
    pub(crate) fn entry_of_first_leader(&self, log: &Log, electors: &[NodeId]) -> Option<Configuration> {
        if !self.uses_introductions || !has_only_first_entry(log) {
            return None;
        }
        let mut next = log.configuration().clone();
        self.record(&mut next);
        if self.origin == LogOrigin::Initial {
            let disks: Vec<DirectoryId> = electors.iter().filter_map(|id| next.directories.get(id).copied()).collect();
            name_first_configuration(&mut next, disks);
        } else if self.has_only_named_first_entry(log) {
            // A new disk has to recognize the group by a shortened list, too. It could otherwise found the group again.
            next.add_founding_notes(notes_of(self.required_founders(log.configuration())));
        }
        Some(next.marked_as_record())
    }
}

fn name_first_configuration(first: &mut Configuration, name: Vec<DirectoryId>) {
    first.name_founding(name);
    first.add_founding_notes(notes_of(&first.voters));
}

fn notes_of(founders: &BTreeSet<NodeId>) -> FoundingNotes {
    FoundingNotes { first_voters: Some(hash_of(founders.iter().map(|id| id.get()))), was_dropped: false }
}

/// Returns a hash that is the same in all builds.
pub(super) fn hash_of(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.fold(0, |hash, number| SeededRng::from_seed(hash ^ number).next_u64())
}

/// Returns whether `hash` is that of some of these nodes. To bound the work, only the first ten may be missing.
fn is_hash_of_subset(hash: u64, nodes: &BTreeSet<NodeId>) -> bool {
    let optional = nodes.len().min(10);
    (0..1_u32 << optional).any(|missing| {
        let subset = nodes.iter().enumerate().filter(|(at, _)| *at >= optional || missing & (1 << at) == 0);
        hash_of(subset.map(|(_, id)| id.get())) == hash
    })
}

fn is_ready_to_found(peer: &KnownPeer, first: &Configuration) -> bool {
    let Some(theirs) = &peer.introduction else { return false };
    peer.disk.is_some() && theirs.origin == LogOrigin::Blank && theirs.voters.keys().eq(&first.voters)
}
