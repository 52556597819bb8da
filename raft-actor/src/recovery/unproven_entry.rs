//! Decides whether a fatal entry may be dropped although nothing proves that no member has applied it.
//!
//! A process that aborts or hangs leaves no [record](super::fatal_entry) of its limit. So the operator takes the risk that the dropped
//! entries were acknowledged. **No other entry is lost**, by these rules:
//!
//! 1. No member is known to have applied the entry, by its snapshots, its recorded states, its apply record or its apply note.
//! 2. Every member gives evidence, unless the operator says that its disk is lost. A majority of the voters does in any case. These do not
//!    start while they have their evidence, so the group commits nothing more.
//! 3. On a host with one group, the log is cut, and the member is recovered. Its log has all committed entries before the cut: it has
//!    applied them, or it has an entry that a member was applying, or it is as recent as those of a majority (§5.4.1).
//! 4. On a host with several groups, a recovery would lose the writes of the others. So each member of this group acts as if a leader of
//!    the next term had replaced the entry, and all later ones, by the same command marked as failed. Some member was applying the entry,
//!    which shows the logs that have it; these have all earlier entries too. The new term keeps log matching (§5.3): a member that was left
//!    out has an ordinary conflict, which its leader overwrites. Each member spends its vote of that term, so that no real leader has it.
//!    No configuration may be among the dropped entries, because the majorities of rule 2 would be others.

use std::collections::BTreeSet;

use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, NodeId, Term};

use super::CutRefusal;
use super::directory_contents::DirectoryContents;
use super::evidence::{Evidence, GROUP, Progress, disks};
use super::kept_range::GroupRecoveryOutcome;
use crate::log_storage::{Identity, SalvagedGroup};

/// The entry that an operator [drops without a proof](crate::internal::recovery::drop_without_proof).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnprovenEntry {
    /// The index of the entry. A start names it, and so does [`inspect`](crate::internal::recovery::inspect).
    pub index: LogIndex,
    /// The group of the entry. It is needed only if several groups have not finished an entry with this index.
    pub group: Option<GroupId>,
    /// The members that give no evidence, because their disks are lost.
    pub lost: BTreeSet<NodeId>,
}

impl UnprovenEntry {
    /// Returns the entry with this index, for a group whose members all give evidence.
    pub fn new(index: LogIndex) -> Self {
        Self { index, group: None, lost: BTreeSet::new() }
    }
}

/// An entry for which the rules 1 and 2 hold.
pub(super) struct Case<'a> {
    node: NodeId,
    index: LogIndex,
    pub(super) group: GroupId,
    pub(super) log: &'a SalvagedGroup,
    pub(super) configuration: Configuration,
    own: Progress,
    /// All members that have given evidence, this one included.
    members: Vec<(NodeId, Progress)>,
}

impl<'a> Case<'a> {
    pub(super) fn new(
        (survey, identity): (&'a DirectoryContents, &Identity),
        own: &Evidence,
        others: &[Evidence],
        UnprovenEntry { index, group, lost }: &UnprovenEntry,
    ) -> Result<Self, CutRefusal> {
        let node = own.node;
        let index = *index;
        let group = match group {
            Some(group) => *group,
            None if own.has_several_groups() => group_that_has_begun(index, others.iter().chain([own]))?,
            None => GROUP,
        };
        let progress_of = |member: &Evidence| member.groups.iter().find(|its| its.group == group).copied();
        let (log, progress) =
            survey.log.groups.get(&group).zip(progress_of(own)).ok_or(CutRefusal::NotMember { node, group })?;
        // Other hosts have no say, and the evidence that a drop has left is only about its own group.
        let others = others.iter().filter(|other| !own.has_several_groups() || progress_of(other).is_some());
        let all = || others.clone().chain([own]);
        for other in others.clone() {
            other.check_is_current(own, progress.applied.next().min(index))?;
            // These hosts go on after a drop, so the evidence of an earlier one belongs to the same cluster.
            if own.has_several_groups() && other.entry != index {
                return Err(CutRefusal::Outdated { node: other.node, index: other.entry });
            }
        }
        let members = Vec::from_iter(all().filter_map(|member| Some((member.node, progress_of(member)?))));
        let mut applied = Vec::from_iter(members.iter().map(|(node, its)| (its.applied, *node)));
        if group == GROUP {
            applied.extend(all().map(|member| (member.record.applied, member.node)));
        }
        let applied = applied.into_iter().max();
        let (applied, furthest) = applied.unwrap_or((LogIndex::ZERO, node));
        if applied >= index {
            return Err(CutRefusal::Applied { node: furthest, index });
        }
        let mut unfinished = members.iter().filter_map(|(node, its)| Some((*node, its.unfinished?.index)));
        if let Some((node, index)) = unfinished.find(|(_, entry)| applied < *entry && *entry < index) {
            return Err(CutRefusal::EarlierEntry { node, index });
        }

        let configuration = GroupRecoveryOutcome::of(survey, group, log).configuration;
        let mut shown = BTreeSet::new();
        let mut nodes = BTreeSet::new();
        for (member, directory) in disks(configuration.members(), &configuration, identity) {
            let mut given = all().filter(|its| its.node == member).peekable();
            let has_given = given.peek().is_some();
            if given.any(|its| directory.is_none_or(|directory| directory == its.record.directory)) {
                shown.insert(member);
            } else if !lost.contains(&member) {
                if has_given {
                    return Err(CutRefusal::OtherDirectory { node: member });
                }
                nodes.insert(member);
            }
        }
        if !nodes.is_empty() {
            return Err(CutRefusal::EvidenceMissing { index, nodes });
        }
        if !configuration.voter_sets().all(|voters| 2 * voters.intersection(&shown).count() > voters.len()) {
            return Err(CutRefusal::NoMajority {});
        }
        // Version 0.1.3 has written evidence without the end of the log.
        if let Some(old) =
            others.clone().find(|other| other.groups.is_empty() && other.record.limit != LogPosition::ZERO)
        {
            return Err(CutRefusal::EvidenceMissing { index, nodes: [old.node].into() });
        }
        Ok(Self { node, index, group, log, configuration, own: progress, members })
    }

    fn unfinished(&self) -> impl Iterator<Item = LogPosition> {
        self.members.iter().filter_map(|(_, its)| its.unfinished)
    }

    /// Returns the last entry that any member has.
    pub(super) fn last_lost(&self) -> LogIndex {
        self.members.iter().map(|(_, its)| its.last.index).fold(self.index, LogIndex::max)
    }

    /// Checks rule 3, and returns the last entry that is lost.
    pub(super) fn last_lost_by_cut(&self) -> Result<LogIndex, CutRefusal> {
        let Self { node, index, own, .. } = *self;
        if index <= LogIndex::new(1) || self.log.position_at(index).is_none() {
            return Err(CutRefusal::NoCommand { node, index });
        }
        let has_committed = own.applied.next() == index
            || self.unfinished().any(|entry| entry.index >= index && self.log.position_at(entry.index) == Some(entry));
        let ahead = self.members.iter().filter(|(_, its)| its.last > own.last).max_by_key(|(_, its)| its.last);
        match ahead {
            Some((ahead, _)) if !has_committed => Err(CutRefusal::Behind { node, ahead: *ahead }),
            _ => Ok(self.last_lost()),
        }
    }

    /// Checks rule 4, and returns the committed position of the entry, and the new term.
    pub(super) fn position_and_next_term(&self) -> Result<(LogPosition, Term), CutRefusal> {
        let index = self.index;
        let all = || self.members.iter().map(|(_, its)| its);
        let position = self.unfinished().find(|entry| entry.index == index);
        let position = position.ok_or(CutRefusal::GroupUnknown { index, groups: BTreeSet::new() })?;
        if all().any(|its| its.configured_at > index) {
            return Err(CutRefusal::MembersChanged { index });
        }
        Ok((position, all().map(|its| its.term).fold(position.term, Term::max).next()))
    }
}

fn group_that_has_begun<'a>(index: LogIndex, all: impl Iterator<Item = &'a Evidence>) -> Result<GroupId, CutRefusal> {
    let has_begun = |its: &&Progress| its.unfinished.is_some_and(|entry| entry.index == index);
    let groups = BTreeSet::from_iter(all.flat_map(|member| &member.groups).filter(has_begun).map(|its| its.group));
    match groups.first() {
        Some(group) if groups.len() == 1 => Ok(*group),
        _ => Err(CutRefusal::GroupUnknown { index, groups }),
    }
}
