//! The configuration: the members of a cluster, with their addresses and disks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{DesiredMembership, DirectoryId, LeaseReadSettings, LeaseReadsChange, NodeId};

/// The keys of [`Configuration::directories`] that hold the name of the founding. Their first bytes spell "founder". Programs
/// list all fields of a configuration, so it cannot get one for the name. Every build and every log storage keeps these.
pub(crate) const FOUNDING_KEYS: RangeInclusive<NodeId> =
    NodeId::new(0x666f_756e_6465_7200)..=NodeId::new(0x666f_756e_6465_72ff);

/// The last two of these keys hold the [`FoundingNotes`].
const FIRST_VOTERS_KEY: NodeId = NodeId::new(FOUNDING_KEYS.end().get() - 1);
const WAS_DROPPED_KEY: NodeId = *FOUNDING_KEYS.end();

/// This key of `directories` marks a configuration that only records disks. The next change of the membership drops it.
const ONLY_RECORDS_KEY: NodeId = NodeId::new(FOUNDING_KEYS.end().get() + 1);

/// What lets a named founding recognize those of its logs that lack the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub(crate) struct FoundingNotes {
    /// The hash of the voters in the group's first entry, without those that the first leader's list has left out.
    pub(crate) first_voters: Option<u64>,
    /// Whether a leader with an earlier build has ever dropped the name.
    pub(crate) was_dropped: bool,
}

/// The members of a cluster (§6, dissertation chapter 4).
///
/// A server uses the latest configuration in its log, committed or not. While
/// `voters_outgoing` is not empty the configuration is *joint*: every decision
/// needs a majority of both sets.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Configuration {
    /// Servers whose votes and logs count towards majorities.
    pub voters: BTreeSet<NodeId>,
    /// The old voters of a joint configuration; empty otherwise.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub voters_outgoing: BTreeSet<NodeId>,
    /// Servers that receive the log but do not count towards any majority.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub learners: BTreeSet<NodeId>,
    /// The address of each member.
    #[serde(default)]
    pub addresses: BTreeMap<NodeId, String>,
    /// The id of the data directory that each voter had when it became a voter. If a voter comes back with another
    /// directory, its votes and acknowledgements do not count. Each configuration copies these ids from the one before,
    /// and a voter that becomes a learner keeps its id. A founder may have no id here until a leader has heard from it.
    /// Keys that are no members hold the name of the [founding](Self::founding).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub directories: BTreeMap<NodeId, DirectoryId>,
    /// The membership to change to once the future voters have caught up. Never set while joint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wish: Option<TargetMembership>,
    /// Set if leaders may answer reads by a lease, with the values that the lease relies on (dissertation 6.4.1).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_reads: Option<LeaseReadSettings>,
}

/// The membership that a configuration is waiting to change to (dissertation 4.2.1). It is part of the configuration,
/// so that it outlives the leader that received the request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct TargetMembership {
    /// The future voters. Those without a vote today are learners until they have caught up.
    pub voters: BTreeSet<NodeId>,
    /// The future learners. Those with a vote today keep it until then.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub learners: BTreeSet<NodeId>,
}

impl Configuration {
    /// Returns a configuration with these voters and their addresses.
    pub fn of_voters<A: Into<String>>(members: impl IntoIterator<Item = (NodeId, A)>) -> Self {
        let mut configuration = Self::default();
        for (id, address) in members {
            configuration.voters.insert(id);
            configuration.addresses.insert(id, address.into());
        }
        configuration
    }

    /// Returns this configuration with lease reads switched on, or off.
    #[must_use]
    pub fn with_lease_reads(self, lease_reads: impl Into<Option<LeaseReadSettings>>) -> Self {
        Self { lease_reads: lease_reads.into(), ..self }
    }

    /// Returns the ids that name the founding of the group. Two groups with the same id that were founded apart share none.
    /// A group that was founded before version 0.1.3, restored or recovered has no name.
    pub fn founding(&self) -> impl Iterator<Item = DirectoryId> {
        self.directories.range(*FOUNDING_KEYS.start()..FIRST_VOTERS_KEY).map(|(_, id)| *id)
    }

    pub(crate) fn name_founding(&mut self, name: impl IntoIterator<Item = DirectoryId>) {
        self.directories.extend((FOUNDING_KEYS.start().get()..FIRST_VOTERS_KEY.get()).map(NodeId::new).zip(name));
    }

    /// Returns whether this configuration has the members and the addresses of the one before.
    pub(crate) fn only_records(&self) -> bool {
        self.directories.contains_key(&ONLY_RECORDS_KEY)
    }

    pub(crate) fn marked_as_record(mut self) -> Self {
        self.directories.insert(ONLY_RECORDS_KEY, DirectoryId(1));
        self
    }

    pub(crate) fn founding_notes(&self) -> FoundingNotes {
        let first_voters = self.directories.get(&FIRST_VOTERS_KEY).map(|hash| hash.0);
        FoundingNotes { first_voters, was_dropped: self.directories.contains_key(&WAS_DROPPED_KEY) }
    }

    pub(crate) fn add_founding_notes(&mut self, notes: FoundingNotes) {
        self.directories.extend(notes.first_voters.map(|hash| (FIRST_VOTERS_KEY, DirectoryId(hash))));
        self.directories.extend(notes.was_dropped.then_some((WAS_DROPPED_KEY, DirectoryId(1))));
    }

    /// Returns whether this is a joint configuration (§6).
    pub fn is_joint(&self) -> bool {
        !self.voters_outgoing.is_empty()
    }

    /// Returns whether no membership change is in progress: the configuration is neither joint nor waiting for a future
    /// voter to catch up.
    pub fn is_settled(&self) -> bool {
        !self.is_joint() && self.wish.is_none()
    }

    /// Returns the voters that the group has once the change in progress, if any, is complete.
    pub fn next_voters(&self) -> &BTreeSet<NodeId> {
        self.wish.as_ref().map_or(&self.voters, |wish| &wish.voters)
    }

    /// Returns the learners that get a vote once they have caught up.
    pub fn future_voters(&self) -> impl Iterator<Item = NodeId> {
        self.next_voters().difference(&self.voters).copied()
    }

    /// Returns the members that have got their places: all but the future voters, whose addition may be called off.
    pub fn members_except_future_voters(&self) -> BTreeSet<NodeId> {
        let mut placed = self.members();
        placed.retain(|member| self.future_voters().all(|future| future != *member));
        placed
    }

    /// Returns whether this configuration waits for future voters that a leader has chosen by itself. Only then does it
    /// record their disks before they have a vote. Such a record binds nothing. It lets the next leader tell an automatic
    /// replacement, which ends when the voter returns, from an operator's, in a form that earlier versions keep.
    pub(crate) fn awaits_automatic_voters(&self) -> bool {
        self.future_voters().any(|id| self.directories.contains_key(&id))
    }

    /// Returns whether the membership change in progress leads to `wanted`. If no change is in progress, returns
    /// whether `wanted` is the current membership.
    pub fn leads_to(&self, wanted: &DesiredMembership) -> bool {
        let (voters, learners) = match &self.wish {
            Some(wish) => (&wish.voters, &wish.learners),
            None => (&self.voters, &self.learners),
        };
        let is_member = |id: &NodeId| voters.contains(id) || learners.contains(id);
        let is_lease_as_wanted = match wanted.lease_reads {
            LeaseReadsChange::Keep => true,
            LeaseReadsChange::Off => self.lease_reads.is_none(),
            LeaseReadsChange::On(lease_reads) => self.lease_reads == Some(lease_reads),
        };
        let mut addresses = wanted.addresses.iter().filter(|(id, _)| is_member(id));
        (voters, learners) == (&wanted.voters, &wanted.learners)
            && is_lease_as_wanted
            && addresses.all(|(id, address)| self.addresses.get(id) == Some(address))
    }

    /// Returns the voter sets, each of which must reach a majority: one, or two while joint.
    pub fn voter_sets(&self) -> impl Iterator<Item = &BTreeSet<NodeId>> {
        std::iter::once(&self.voters).chain(self.is_joint().then_some(&self.voters_outgoing))
    }

    /// Returns whether `id` has a vote in any set.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voter_sets().any(|set| set.contains(&id))
    }

    /// Returns whether `id` receives the log.
    pub fn is_member(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Returns all servers that receive the log: old and new voters, and learners.
    pub fn members(&self) -> BTreeSet<NodeId> {
        self.voter_sets().chain(std::iter::once(&self.learners)).flatten().copied().collect()
    }

    /// Returns how many bytes this configuration counts towards any size limit.
    pub fn size_bytes(&self) -> u32 {
        let wished = self.wish.as_ref().map_or(0, |wish| wish.voters.len() + wish.learners.len());
        let ids = self.voters.len() + self.voters_outgoing.len() + self.learners.len() + wished;
        let addresses: usize = self.addresses.values().map(|address| address.len() + 9).sum();
        let directories = self.directories.len() * 18;
        let lease_reads = self.lease_reads.map_or(0, |_| 12);
        u32::try_from(ids * 9 + addresses + directories + lease_reads).unwrap_or(u32::MAX)
    }
}
