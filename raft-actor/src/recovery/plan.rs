//! Plans the recovery of all groups on the only host that is left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::SystemTime;

use litemap::LiteMap;
use raft_actor_core::{Configuration, DamageId, GroupId, HardState, LogIndex, LogPosition, NodeId, Payload, Term};
use serde::Serialize;

use super::directory_contents::DirectoryContents;
use super::evidence::{Evidence, GROUP, members_at};
use super::fatal_entry::{decide, first_unapplied};
use super::kept_range::{GroupRecoveryOutcome, KeptRange};
use super::unproven_entry::{Case, UnprovenEntry};
use super::{CutRefusal, InspectedDamage, RecoveryError};
use crate::history::term_above;
use crate::log_storage::directory::DiskOrigin;
use crate::log_storage::{Identity, KeptGroup, SalvagedGroup, TOMBSTONE};
use crate::transport::DirectoryId;

/// The report of a recovery, after which a node serves without the other members of its groups; see
/// [`recover`](super::recover).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RecoveryReport {
    /// The id of the node that is recovered.
    pub node_id: NodeId,
    /// The name of the node's cluster.
    pub cluster: String,
    /// Whether the node needs a recovery. `false` if it is the only member of its groups already, and has lost nothing.
    pub is_needed: bool,
    /// The groups that the node serves alone from then on.
    pub groups: Vec<GroupRecovery>,
    /// The copy of the data directory as it was before. `None` if none was made.
    pub copy: Option<PathBuf>,
    /// Everything that cannot be read although it was durable.
    pub damage: Vec<InspectedDamage>,
    /// Whether the log ends in the middle of its work. A crash under load leaves it so, and nothing that was
    /// acknowledged is missing then. But the loss of its last sectors looks the same.
    pub ends_abruptly: bool,
    /// The entry at which the node's state machine has failed, if it has.
    pub fatal_entry: Option<FatalEntry>,
}

/// An entry at which a state machine has failed; see `raftctl recover --fatal-entry`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FatalEntry {
    /// The index of the entry. If the commit of a state machine on disk has failed, the last entry of that batch.
    pub index: LogIndex,
    /// Why the state machine has failed.
    pub reason: String,
    /// The first and the last of the entries that the recovery drops. `None` if it keeps the fatal entry.
    pub dropped: Option<(LogIndex, LogIndex)>,
}

/// The entries that a recovery keeps of one group, and the group's former members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct GroupRecovery {
    /// The id of the group.
    pub group: GroupId,
    /// The last entry that the node has, which is kept.
    pub last_log_index: LogIndex,
    /// The term of the last entry that is kept.
    pub last_log_term: Term,
    /// The voters before the recovery, of both sets if a membership change was in progress.
    pub voters: BTreeSet<NodeId>,
    /// The learners before the recovery.
    pub learners: BTreeSet<NodeId>,
    /// The addresses of the former members.
    pub addresses: BTreeMap<NodeId, String>,
    /// Entries that the node once had and that cannot be kept, because the first of them cannot be read or is not known
    /// to follow the entry before it: the first and the last index.
    pub lost: Option<(LogIndex, LogIndex)>,
    /// Whether records are lost of which nothing is known. They may have held further entries, or entries that had
    /// replaced the last readable ones, and other members than those that are listed here.
    pub may_have_lost_more: bool,
}

/// Returns whether a group waits for its other members to repair the log.
pub(super) fn awaits_repair(hard_state: HardState) -> bool {
    hard_state.damage.is_some_and(|damage| damage != DamageId::GIVEN_UP && damage.is_fault())
}

/// A cut in front of a fatal entry, with the evidence of the other members.
#[derive(Clone, Copy)]
pub(super) enum Cut<'a> {
    Proven(&'a [Evidence]),
    Unproven(&'a [Evidence], &'a UnprovenEntry),
}

/// The recovery plan for all groups of a host.
pub(super) struct RecoveryPlan<'a> {
    survey: &'a DirectoryContents,
    identity: &'a Identity,
    groups: LiteMap<GroupId, GroupPlan<'a>>,
    /// The directory id that an interrupted recovery has written into the log.
    pub(super) begun_with: Option<DirectoryId>,
    /// Whether the node has stopped for good, because it has founded a second cluster. A recovery lets it serve again.
    is_stopped: bool,
    /// The first and the last of the entries that are dropped because of a fatal entry.
    dropped: Option<(LogIndex, LogIndex)>,
}

/// The recovery plan for one group.
pub(super) struct GroupPlan<'a> {
    pub(super) choice: KeptRange<'a>,
    /// The configuration before the recovery.
    before: Configuration,
    /// The group's term after the recovery. It is so high that the old cluster never reaches it.
    pub(super) term: Term,
    lost: Option<(LogIndex, LogIndex)>,
    may_have_lost_more: bool,
    /// Whether this recovery drops a fatal entry, or an earlier one has given up entries and the node was not started
    /// since.
    has_given_up: bool,
    /// Whether this node is the only member already.
    is_alone: bool,
}

impl<'a> RecoveryPlan<'a> {
    /// Plans the recovery. `now` raises the new term, see [`term_above`].
    pub(super) fn of(
        survey: &'a DirectoryContents,
        (identity, origin): (&'a Identity, &DiskOrigin),
        now: Option<SystemTime>,
    ) -> Result<Self, RecoveryError> {
        let mut groups = LiteMap::new_vec();
        for (id, remains) in &survey.log.groups {
            if !remains.is_destroyed()
                && let Some(group) = GroupPlan::of(survey, *id, remains, identity.node, now)?
            {
                groups.insert(*id, group);
            }
        }
        if groups.values().all(|group| group.choice.last() == LogPosition::ZERO) {
            let node = identity.node;
            let is_intact = groups.is_empty() && survey.log.damage.is_empty();
            return Err(if is_intact { RecoveryError::Empty { node } } else { RecoveryError::NothingLeft { node } });
        }
        let alone = groups.values().filter(|group| group.is_alone);
        let mut recorded = alone.filter_map(|group| group.before.directories.get(&identity.node).copied());
        let begun_with = recorded.find(|recorded| *recorded != identity.directory);
        Ok(Self { survey, identity, groups, begun_with, is_stopped: origin.stopped_by.is_some(), dropped: None })
    }

    /// Cuts the log in front of the fatal entry, if the rule of this kind of cut allows it.
    pub(super) fn drop_fatal_entry(&mut self, cut: Cut<'_>) -> Result<(), RecoveryError> {
        let own = Evidence::of(self.survey, self.identity)?;
        let (Cut::Proven(others) | Cut::Unproven(others, _)) = cut;
        if others.iter().chain([&own]).any(Evidence::has_several_groups) {
            return Err(CutRefusal::SeveralGroups.into());
        }
        let Some(group) = self.groups.get_mut(&GROUP) else { return Err(RecoveryError::Empty { node: own.node }) };
        // The configuration of an earlier cut is the last entry, until the node has applied all before it.
        let unfinished = own.groups.first().and_then(|progress| progress.unfinished).map(|entry| entry.index);
        let named = if let Cut::Unproven(_, entry) = cut { Some(entry.index) } else { unfinished };
        if group.has_given_up && group.is_alone && named.is_none_or(|index| index >= group.choice.through) {
            return Ok(());
        }
        let (index, last) = match cut {
            Cut::Proven(_) => {
                let first = members_at(self.survey, self.identity, first_unapplied(&own)?)?;
                (decide(&own, first, others)?, group.choice.through)
            }
            Cut::Unproven(_, entry) => {
                let case = Case::new((self.survey, self.identity), &own, others, entry)?;
                (entry.index, case.last_lost_by_cut()?)
            }
        };
        self.dropped = Some((index, last));
        group.choice.through = index.prev();
        group.has_given_up = true;
        Ok(())
    }

    /// Returns whether the recovery has to change anything.
    pub(super) fn is_needed(&self) -> bool {
        self.is_stopped
            || self.begun_with.is_some()
            || self.needs_new_log()
            || self.groups.values().any(|group| !group.is_alone)
    }

    /// Returns whether the recovery has to write a new log, because the present one is damaged, has lost entries
    /// earlier, or is cut.
    pub(super) fn needs_new_log(&self) -> bool {
        let is_marked = |remains: &SalvagedGroup| awaits_repair(remains.hard_state);
        self.dropped.is_some() || !self.survey.log.damage.is_empty() || self.survey.log.groups.values().any(is_marked)
    }

    /// Returns the groups that need another configuration, before this node can serve them alone with the given
    /// directory id.
    pub(super) fn groups_needing_configuration(
        &self,
        directory: DirectoryId,
    ) -> impl Iterator<Item = (GroupId, &GroupPlan<'a>)> {
        let is_finished = move |group: &GroupPlan<'_>| {
            let recorded = group.before.directories.get(&self.identity.node);
            group.is_alone && recorded.is_none_or(|recorded| *recorded == directory)
        };
        self.groups.iter().filter(move |(_, group)| !is_finished(group)).map(|(id, group)| (*id, group))
    }

    /// Returns the content of a new log for all groups of the host.
    pub(super) fn new_log(&self, directory: DirectoryId) -> LiteMap<GroupId, KeptGroup<'a>> {
        let log = &self.survey.log;
        let all = log.groups.iter().map(|(id, remains)| {
            // The group was destroyed, or has no entries yet.
            let Some(group) = self.groups.get(id) else {
                let base = if remains.is_destroyed() { TOMBSTONE } else { remains.base };
                let through = base.index;
                let damage = remains.hard_state.damage.filter(|damage| !damage.is_fault());
                let hard_state = HardState { damage, ..remains.hard_state };
                let source = (log, remains);
                return (*id, KeptGroup { hard_state, base, source, through, added: None });
            };
            let KeptRange { source, base, through } = group.choice;
            let added = Some(Payload::Configuration(Box::new(group.configuration(self.identity.node, directory))));
            (*id, KeptGroup { hard_state: group.hard_state(), base, source, through, added })
        });
        let mut kept = LiteMap::new();
        all.for_each(|(id, group)| drop(kept.insert(id, group)));
        kept
    }

    pub(super) fn report(&self) -> RecoveryReport {
        let groups = self.groups.iter().map(|(id, group)| {
            let last = group.choice.last();
            GroupRecovery {
                group: *id,
                last_log_index: last.index,
                last_log_term: last.term,
                voters: group.before.voter_sets().flatten().copied().collect(),
                learners: group.before.learners.clone(),
                addresses: group.before.addresses.clone(),
                lost: group.lost,
                may_have_lost_more: group.may_have_lost_more,
            }
        });
        let stop = self.survey.apply_record.as_ref().and_then(|record| record.stop.clone());
        // An interrupted recovery may have dropped the entry already.
        let stop = if self.begun_with.is_some() { None } else { stop };
        let named = self.dropped.map(|(index, _)| (index, "the operator has named the entry".to_owned()));
        let stop = stop.map(|stop| (stop.index, stop.reason)).or(named);
        RecoveryReport {
            fatal_entry: stop.map(|(index, reason)| FatalEntry { index, reason, dropped: self.dropped }),
            node_id: self.identity.node,
            cluster: self.identity.cluster.clone(),
            is_needed: self.is_needed(),
            groups: groups.collect(),
            copy: None,
            damage: self.survey.damage(),
            ends_abruptly: self.survey.log.is_unsettled,
        }
    }
}

impl<'a> GroupPlan<'a> {
    /// Plans the recovery of one group. Returns `None` if the node never had entries or a snapshot of it.
    fn of(
        survey: &'a DirectoryContents,
        id: GroupId,
        remains: &'a SalvagedGroup,
        node: NodeId,
        now: Option<SystemTime>,
    ) -> Result<Option<Self>, RecoveryError> {
        let GroupRecoveryOutcome { choice, lost, may_have_lost_more, configuration: before, term } =
            GroupRecoveryOutcome::of(survey, id, remains);
        let choice = choice.ok_or(RecoveryError::StateLost { group: id, log_base: remains.base.index })?;
        if choice.last() == LogPosition::ZERO && lost.is_none() && !may_have_lost_more {
            return Ok(None);
        }
        let is_alone = before.voters.iter().eq([&node]) && before.is_settled() && before.learners.is_empty();
        Ok(Some(Self {
            choice,
            term: term_above(term, now),
            lost,
            may_have_lost_more,
            has_given_up: remains.hard_state.damage == Some(DamageId::GIVEN_UP),
            before,
            is_alone,
        }))
    }

    /// Returns the hard state after the recovery. It records whether entries were given up, because a state machine on
    /// disk may have applied them, and the next start has to know that.
    pub(super) fn hard_state(&self) -> HardState {
        let gives_up = self.lost.is_some() || self.may_have_lost_more || self.has_given_up;
        HardState { term: self.term, vote: None, damage: gives_up.then_some(DamageId::GIVEN_UP) }
    }

    /// Returns the configuration in which this node is the only member.
    pub(super) fn configuration(&self, node: NodeId, directory: DirectoryId) -> Configuration {
        let address = self.before.addresses.get(&node);
        Configuration {
            voters: [node].into(),
            addresses: address.map(|address| (node, address.clone())).into_iter().collect(),
            directories: [(node, directory)].into(),
            ..Configuration::default().with_lease_reads(self.before.lease_reads)
        }
    }
}
