//! Plans the recovery of all groups on the only host that is left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use litemap::LiteMap;
use raft_consensus::{Configuration, DamageId, GroupId, HardState, LogIndex, LogPosition, NodeId, Term};
use serde::Serialize;

use super::RecoveryError;
use super::choice::Choice;
use super::identity::TERMS_APART;
use super::survey::Survey;
use crate::collect::collect;
use crate::log_storage::{Identity, Kept, Remains};
use crate::transport::DirectoryId;

/// The report of a recovery, after which a node serves without the other members of its groups; see
/// [`recover`](super::recover).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Recovery {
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
    /// Entries that the node once had and that cannot be kept, because one of them cannot be read: the first and the
    /// last index.
    pub lost: Option<(LogIndex, LogIndex)>,
}

/// Returns whether a group waits for its other members to repair the log.
pub(super) fn awaits_repair(hard_state: HardState) -> bool {
    hard_state.damage.is_some_and(|damage| damage != DamageId::GIVEN_UP)
}

/// The recovery plan for all groups of a host.
pub(super) struct Plan<'a> {
    survey: &'a Survey,
    identity: &'a Identity,
    groups: LiteMap<GroupId, GroupPlan<'a>>,
    /// The directory id that an interrupted recovery has written into the log.
    pub(super) begun_with: Option<DirectoryId>,
}

/// The recovery plan for one group.
pub(super) struct GroupPlan<'a> {
    pub(super) choice: Choice<'a>,
    /// The configuration before the recovery.
    before: Configuration,
    /// The group's term after the recovery. It is so high that the old cluster never reaches it.
    pub(super) term: Term,
    lost: Option<(LogIndex, LogIndex)>,
    /// Whether an earlier recovery has given up entries, and the node was not started since.
    has_given_up: bool,
    /// Whether this node is the only member already.
    is_alone: bool,
}

impl<'a> Plan<'a> {
    pub(super) fn of(survey: &'a Survey, identity: &'a Identity) -> Result<Self, RecoveryError> {
        let mut groups = LiteMap::new_vec();
        for (id, remains) in &survey.log.groups {
            if !remains.is_destroyed()
                && let Some(group) = GroupPlan::of(survey, *id, remains, identity.node)?
            {
                groups.insert(*id, group);
            }
        }
        if groups.is_empty() {
            return Err(RecoveryError::Empty { node: identity.node });
        }
        let alone = groups.values().filter(|group| group.is_alone);
        let mut recorded = alone.filter_map(|group| group.before.directories.get(&identity.node).copied());
        let begun_with = recorded.find(|recorded| *recorded != identity.directory);
        Ok(Self { survey, identity, groups, begun_with })
    }

    /// Returns whether the recovery has to change anything.
    pub(super) fn is_needed(&self) -> bool {
        self.begun_with.is_some() || self.needs_new_log() || self.groups.values().any(|group| !group.is_alone)
    }

    /// Returns whether the recovery has to write a new log, because the present one is damaged or has lost entries
    /// earlier.
    pub(super) fn needs_new_log(&self) -> bool {
        let is_marked = |remains: &Remains| awaits_repair(remains.hard_state);
        !self.survey.log.damage.is_empty() || self.survey.log.groups.values().any(is_marked)
    }

    /// Returns the groups that need another configuration, before this node can serve them alone with the given
    /// directory id.
    pub(super) fn unfinished(&self, directory: DirectoryId) -> impl Iterator<Item = (GroupId, &GroupPlan<'a>)> {
        let is_finished = move |group: &GroupPlan<'_>| {
            let recorded = group.before.directories.get(&self.identity.node);
            group.is_alone && recorded.is_none_or(|recorded| *recorded == directory)
        };
        self.groups.iter().filter(move |(_, group)| !is_finished(group)).map(|(id, group)| (*id, group))
    }

    /// Returns the content of a new log for all groups of the host.
    pub(super) fn new_log(&self, directory: DirectoryId) -> LiteMap<GroupId, Kept<'a>> {
        let log = &self.survey.log;
        let all = log.groups.iter().map(|(id, remains)| {
            let Some(group) = self.groups.get(id) else {
                // The group was destroyed, or has no entries yet.
                let (base, through) = (remains.base, remains.base.index);
                let hard_state = HardState { damage: None, ..remains.hard_state };
                return (*id, Kept { hard_state, base, source: (log, remains), through, configuration: None });
            };
            let Choice { source, base, through } = group.choice;
            let configuration = Some(group.configuration(self.identity.node, directory));
            (*id, Kept { hard_state: group.hard_state(), base, source, through, configuration })
        });
        let mut kept = LiteMap::new();
        all.for_each(|(id, group)| drop(kept.insert(id, group)));
        kept
    }

    pub(super) fn report(&self) -> Recovery {
        let groups = self.groups.iter().map(|(id, group)| {
            let last = group.choice.last();
            GroupRecovery {
                group: *id,
                last_log_index: last.index,
                last_log_term: last.term,
                voters: collect(group.before.voter_sets().flatten().copied()),
                learners: group.before.learners.clone(),
                addresses: group.before.addresses.clone(),
                lost: group.lost,
            }
        });
        Recovery {
            node_id: self.identity.node,
            cluster: self.identity.cluster.clone(),
            is_needed: self.is_needed(),
            groups: groups.collect(),
            copy: None,
        }
    }
}

impl<'a> GroupPlan<'a> {
    /// Plans the recovery of one group. Returns `None` if the node has neither entries nor a snapshot of it.
    fn of(survey: &'a Survey, id: GroupId, remains: &'a Remains, node: NodeId) -> Result<Option<Self>, RecoveryError> {
        let covered = survey.covered(id);
        let earlier = survey.before_repair.groups.get(&id).map(|earlier| (&survey.before_repair, earlier));
        let sources = [Some((&survey.log, remains)), earlier];
        // After an earlier repair there are two logs. The present one may hold less than the one from before the
        // repair, or more if the leader has sent entries since. The more up-to-date log contains everything that was
        // committed in the other (§5.4.1).
        let choices = sources.into_iter().flatten().filter_map(|source| Choice::of(source, covered));
        let Some(choice) = choices.reduce(|best, next| if next.last() > best.last() { next } else { best }) else {
            return Err(RecoveryError::StateLost { group: id, log_base: remains.base.index });
        };
        let in_log = choice.source.1.configuration(choice.source.1.last_index());
        let before = if in_log.voters.is_empty() { survey.configuration(id, remains) } else { in_log.clone() };
        if choice.last() == LogPosition::ZERO {
            return Ok(None);
        }
        let known = sources.into_iter().flatten().map(|(_, remains)| remains);
        let last_index = known.clone().map(Remains::last_index).max().unwrap_or_default();
        let term = known.map(|remains| remains.term_max.max(remains.hard_state.term)).max().unwrap_or_default();
        let is_alone = before.voters.iter().eq([&node]) && before.is_settled() && before.learners.is_empty();
        Ok(Some(Self {
            choice,
            term: Term::new(term.max(covered.term).get().saturating_add(TERMS_APART)),
            lost: (last_index > choice.through).then_some((choice.through.next(), last_index)),
            has_given_up: remains.hard_state.damage == Some(DamageId::GIVEN_UP),
            before,
            is_alone,
        }))
    }

    /// Returns the hard state after the recovery. It records whether entries were given up, because a state machine on
    /// disk may have applied them, and the next start has to know that.
    pub(super) fn hard_state(&self) -> HardState {
        let gives_up = self.lost.is_some() || self.has_given_up;
        HardState { term: self.term, vote: None, damage: gives_up.then_some(DamageId::GIVEN_UP) }
    }

    /// Returns the configuration in which this node is the only member.
    pub(super) fn configuration(&self, node: NodeId, directory: DirectoryId) -> Configuration {
        let address = self.before.addresses.get(&node);
        Configuration {
            voters: collect([node]),
            addresses: collect(address.map(|address| (node, address.clone()))),
            directories: collect([(node, directory)]),
            ..Configuration::default().with_lease_reads(self.before.lease_reads)
        }
    }
}
