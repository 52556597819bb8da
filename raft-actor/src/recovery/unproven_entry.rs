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
//! 4. On a host with several groups, a recovery would lose the writes of the others. So each member marks that one entry as failed, and all
//!    else stays. Some member was applying the entry, which gives its committed term. Only an entry with that term is marked.

use std::collections::BTreeSet;

use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, NodeId};

use super::CutRefusal;
use super::directory_contents::DirectoryContents;
use super::evidence::{Evidence, GROUP, Progress, disks};
use super::kept_range::GroupRecoveryOutcome;
use crate::log_storage::{Identity, SalvagedGroup};

/// The entry that an operator [drops without a proof](super::drop_without_proof).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnprovenEntry {
    /// The index of the entry. A start names it, and so does [`inspect`](super::inspect).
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
        let (node, index, all) = (own.node, *index, || others.iter().chain([own]));
        let group = match group {
            Some(group) => *group,
            None if own.has_several_groups() => group_that_has_begun(index, all())?,
            None => GROUP,
        };
        let progress_of = |member: &Evidence| member.groups.iter().find(|its| its.group == group).copied();
        let (log, progress) =
            survey.log.groups.get(&group).zip(progress_of(own)).ok_or(CutRefusal::NoCommand { node, index })?;
        others.iter().try_for_each(|other| other.check_is_current(own, progress.applied.next().min(index)))?;
        let members = Vec::from_iter(all().filter_map(|member| Some((member.node, progress_of(member)?))));
        let recorded = all().filter(|_| group == GROUP).map(|member| (member.node, member.record.applied));
        let mut applied = members.iter().map(|(node, its)| (*node, its.applied)).chain(recorded);
        if let Some((node, _)) = applied.find(|(_, applied)| *applied >= index) {
            return Err(CutRefusal::Applied { node, index });
        }

        let configuration = GroupRecoveryOutcome::of(survey, group, log).configuration;
        let (mut shown, mut nodes) = (BTreeSet::new(), BTreeSet::new());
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
            others.iter().find(|other| other.groups.is_empty() && other.record.limit != LogPosition::ZERO)
        {
            return Err(CutRefusal::EvidenceMissing { index, nodes: [old.node].into() });
        }
        Ok(Self { node, index, group, log, configuration, own: progress, members })
    }

    fn unfinished(&self) -> impl Iterator<Item = LogPosition> {
        self.members.iter().filter_map(|(_, its)| its.unfinished)
    }

    /// Checks rule 3, and returns the last entry that any member has.
    pub(super) fn last_lost_by_cut(&self) -> Result<LogIndex, CutRefusal> {
        let Self { node, index, own, .. } = *self;
        if index <= LogIndex::new(1) || self.log.position_at(index).is_none() {
            return Err(CutRefusal::NoCommand { node, index });
        }
        let has_committed = own.applied.next() == index
            || self.unfinished().any(|entry| entry.index >= index && self.log.position_at(entry.index) == Some(entry));
        let ahead = self.members.iter().filter(|(_, its)| its.last > own.last).max_by_key(|(_, its)| its.last);
        match ahead.filter(|_| !has_committed) {
            Some((ahead, _)) => Err(CutRefusal::Behind { node, ahead: *ahead }),
            None => Ok(self.members.iter().map(|(_, its)| its.last.index).fold(index, LogIndex::max)),
        }
    }

    /// Returns the position of rule 4.
    pub(super) fn committed_position(&self) -> Result<LogPosition, CutRefusal> {
        let found = self.unfinished().find(|entry| entry.index == self.index);
        found.ok_or(CutRefusal::GroupUnknown { index: self.index, groups: BTreeSet::new() })
    }
}

fn group_that_has_begun<'a>(index: LogIndex, all: impl Iterator<Item = &'a Evidence>) -> Result<GroupId, CutRefusal> {
    let has_begun = |its: &&Progress| its.unfinished.is_some_and(|entry| entry.index == index);
    let groups = BTreeSet::from_iter(all.flat_map(|member| &member.groups).filter(has_begun).map(|its| its.group));
    groups.first().copied().filter(|_| groups.len() == 1).ok_or(CutRefusal::GroupUnknown { index, groups })
}
