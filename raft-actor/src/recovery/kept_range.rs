//! Decides which entries of a group can be kept when no other member has them any more.
//!
//! The state machine needs a snapshot and all entries after it, without a gap. So the entries that are kept are those
//! from the newest readable snapshot to the first entry that cannot be read, or is not known to follow the one
//! before it (`log_storage/wal/salvaged_group.rs` has that rule). They are the beginning of a log that the node once had.

use raft_actor_core::{Configuration, DamageId, GroupId, LogIndex, LogPosition, Term};

use super::directory_contents::DirectoryContents;
use super::plan::awaits_repair;
use crate::log_storage::{SalvagedGroup, SalvagedLog};

/// The range of a group's log entries that a recovery can keep.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeptRange<'a> {
    /// The log that the kept entries come from, and the readable data of the group in that log.
    pub(super) source: (&'a SalvagedLog, &'a SalvagedGroup),
    /// The last entry before those that are kept.
    pub(super) base: LogPosition,
    /// The last entry that is kept.
    pub(super) through: LogIndex,
}

impl<'a> KeptRange<'a> {
    /// Returns what can be kept of a log, if the newest readable snapshot covers everything through `covered`. Returns
    /// `None` if entries between the snapshot and the log are lost.
    pub(super) fn of(source: (&'a SalvagedLog, &'a SalvagedGroup), covered: LogPosition) -> Option<Self> {
        let remains = source.1;
        let only_snapshot = Self { source, base: covered, through: covered.index };
        if remains.base.index > covered.index {
            // A hole may hide the beginning of the log. The snapshot is then all that is left.
            return (!remains.is_base_certain() && covered != LogPosition::ZERO).then_some(only_snapshot);
        }
        let next = covered.index.next();
        let has_covered = remains.position_at(covered.index) == Some(covered);
        let is_of_same_leader = remains.position_at(next).is_some_and(|next| next.term == covered.term);
        let is_continued = is_of_same_leader || (has_covered && remains.follows_previous(next));
        if !is_continued && (!has_covered || remains.last_index() >= next) {
            // The log ends before the snapshot, or is not known to continue it. The snapshot replaces it.
            return Some(only_snapshot);
        }
        let through = remains.readable_through(covered.index);
        let is_whole =
            has_covered && remains.is_base_certain() && remains.readable_through(remains.base.index) >= covered.index;
        Some(Self { source, base: if is_whole { remains.base } else { covered }, through })
    }

    /// Returns the last entry that is kept, in the log or in the snapshot.
    pub(super) fn last(&self) -> LogPosition {
        if self.through == self.base.index {
            return self.base;
        }
        self.source.1.position_at(self.through).unwrap_or(self.base)
    }
}

/// What is left of a group, and what is lost. Both `inspect` and `recover` report this.
pub(super) struct GroupRecoveryOutcome<'a> {
    /// The entries that can be kept. `None` if the snapshot on which the log relies is lost.
    pub(super) choice: Option<KeptRange<'a>>,
    /// The first and the last of the entries that the node is known to have had, and that are not kept.
    pub(super) lost: Option<(LogIndex, LogIndex)>,
    /// Whether the node may have had further entries, or other ones in place of the last that are kept.
    pub(super) may_have_lost_more: bool,
    /// The latest configuration that can be read, also if it is not kept.
    pub(super) configuration: Configuration,
    /// The highest term that the node is known to have seen.
    pub(super) term: Term,
}

impl<'a> GroupRecoveryOutcome<'a> {
    pub(super) fn of(survey: &'a DirectoryContents, id: GroupId, present: &'a SalvagedGroup) -> Self {
        let snapshot = survey.newest_intact_snapshot(id);
        let covered = snapshot.map_or(LogPosition::ZERO, |meta| meta.position);
        let earlier = survey.before_repair.groups.get(&id);
        let sources = [Some((&survey.log, present)), earlier.map(|earlier| (&survey.before_repair, earlier))];
        let logs = || sources.into_iter().flatten().map(|(_, remains)| remains);
        // After an earlier repair there are two logs. The present one may hold less than the one from before the
        // repair, or more if the leader has sent entries since. The more up-to-date log contains everything that was
        // committed in the other (§5.4.1).
        let choices = sources.into_iter().flatten().filter_map(|source| KeptRange::of(source, covered));
        let choice = choices.reduce(|best, next| if next.last() > best.last() { next } else { best });
        let through = choice.map_or(covered.index, |choice| choice.through);
        let in_snapshots = survey.snapshots.get(&id).into_iter().flatten().map(|snapshot| snapshot.id.position);
        let ends = logs().map(last_position).chain(in_snapshots);
        let last_index = ends.clone().map(|end| end.index).max().unwrap_or_default();
        let terms = logs().map(|remains| remains.term_max.max(remains.hard_state.term));
        // A log that a repair has cut says neither where it ended nor who the voters are. The one from before does.
        let is_cut = |remains: &SalvagedGroup| awaits_repair(remains.hard_state);
        let is_found_by_storage = present.hard_state.damage.is_some_and(DamageId::is_found_by_storage);
        let is_end_lost = is_cut(present) && !(is_found_by_storage && earlier.is_some_and(|log| !is_cut(log)));
        let latest = earlier.filter(|earlier| last_position(earlier) > last_position(present)).unwrap_or(present);
        let is_outdated = through > covered.index
            && !(latest.is_current(through) && latest.position_at(through) == choice.map(|choice| choice.last()));
        let in_log = latest.configuration(latest.last_index());
        let is_snapshot_later = in_log.voters.is_empty() || latest.last_index() < covered.index;
        let configuration = match snapshot {
            Some(meta) if is_snapshot_later => &meta.configuration,
            _ => in_log,
        };
        Self {
            choice,
            lost: (last_index > through).then_some((through.next(), last_index)),
            may_have_lost_more: is_end_lost || is_outdated || logs().any(|remains| !remains.is_end_certain()),
            configuration: configuration.clone(),
            term: terms.chain(ends.map(|end| end.term)).max().unwrap_or_default(),
        }
    }
}

fn last_position(remains: &SalvagedGroup) -> LogPosition {
    remains.position_at(remains.last_index()).unwrap_or(remains.base)
}
