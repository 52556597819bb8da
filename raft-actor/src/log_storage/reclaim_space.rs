//! Decides when a host that is short of disk space takes snapshots to free its log. This is pure code. The log's actor
//! measures the disk and carries out the plan (`actor/room`).
//!
//! The unit of all sizes is the log's reserve, 64 MiB by default. Commands are refused when less than one unit is free.
//!
//! 1. **Early enough.** A snapshot is written beside the old one, so it needs space before it frees any. The state is
//!    hardly larger than the last snapshot plus the log. So the disk counts as *short* as soon as that sum, for some
//!    group, leaves less than two units: one above which commands are taken, and one for those that arrive meanwhile.
//! 2. **Only for a gain.** Snapshots begin when the groups can free a quarter of a unit together, the largest log first.
//!    The tails that they keep have half of that size together. So each round needs new entries, and an idle host takes
//!    none. A group takes part only if its log has a sixteenth of the size of its snapshot, which bounds the work for
//!    each byte of log. Once commands are refused, a quarter of a unit is enough for any group.
//! 3. **No harm to a host that serves.** While commands are taken, no snapshot begins that is known not to fit, because
//!    it would fill the disk. Groups take snapshots at the same time only as far as they surely fit together.
//! 4. **One more try, then patience.** If a snapshot has failed and commands are refused, the log lends its reserve to
//!    the next one. After that, the group waits for more free space, or for a time that doubles with each failure.
//! 5. **Planned space is not free.** A state machine may tell what its snapshot needs. That replaces the last snapshot in rule 1,
//!    and commands are refused before they take it, because the log could never be freed afterwards.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor_core::{DiskSpace, GroupId, Time};

/// Maximum number of groups that take snapshots for space at the same time.
const AT_ONCE_MAX: usize = 32;
/// Maximum size of a snapshot that is worth taking while commands are accepted, in multiples of the log that it frees.
const SNAPSHOT_PER_LOG_MAX: u64 = 16;
/// Minimum free space beyond the planned space while commands are accepted. A database's journal does not shrink with the unit.
const HEADROOM_BYTES_MIN: u64 = 32 << 20;
/// First wait after a failure, if commands are refused and the state has changed since. It may have become smaller.
const RETRY_AFTER_CHANGE: Duration = Duration::from_secs(1);
/// First wait after any other failure.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// Maximum wait after a failure.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// The space of a host's disk, as measured.
#[derive(Debug, Clone, Copy)]
pub(super) struct MeasuredSpace {
    pub(super) level: DiskSpace,
    pub(super) free_bytes: u64,
    /// The size of the log's reserve when it is complete.
    pub(super) unit_bytes: u64,
}

/// The space that one group takes up.
#[derive(Debug, Clone, Copy)]
pub(super) struct GroupSpace {
    pub(super) group: GroupId,
    /// Size of the applied entries in the log, which a snapshot would free.
    pub(super) log_bytes: u64,
    /// Size of the newest snapshot.
    pub(super) snapshot_bytes: u64,
    /// The free space that the next snapshot still needs, if the state machine tells that.
    pub(super) planned_bytes: Option<u64>,
    /// What has become of the last order to free the log.
    pub(super) attempt: LogReclaimState,
}

/// The state of a group's attempt to free its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogReclaimState {
    UnderWay,
    Succeeded,
    Failed,
}

/// What a host has to do about its disk now.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct ReclaimPlan {
    /// The groups that are to take a snapshot and compact their logs.
    pub(super) groups: Vec<GroupId>,
    /// Maximum size of the entries that each of them keeps for followers that lag.
    pub(super) tail_bytes_max: u64,
    /// Whether a snapshot may use the log's reserve, until a later plan says otherwise.
    pub(super) lends_reserve: bool,
}

/// The attempts that are under way or have failed.
#[derive(Debug, Default)]
pub(super) struct SpaceReclaimer {
    /// The groups that are taking a snapshot, and whether the reserve was lent for it.
    under_way: BTreeMap<GroupId, bool>,
    failures: BTreeMap<GroupId, FailedReclaimAttempt>,
}

/// A group's last attempt, which has failed.
#[derive(Debug, Clone, Copy)]
struct FailedReclaimAttempt {
    /// Number of failures in a row before this one.
    earlier: u32,
    at: Time,
    had_reserve: bool,
    free_bytes: u64,
    log_bytes: u64,
}

impl GroupSpace {
    /// Returns the space that the next snapshot will hardly exceed.
    fn next_snapshot_bytes_max(&self) -> u64 {
        self.planned_bytes.unwrap_or(self.snapshot_bytes).saturating_add(self.log_bytes)
    }
}

impl MeasuredSpace {
    /// Returns whether the host has to free space (rule 1).
    pub(super) fn is_short(&self, groups: &[GroupSpace]) -> bool {
        let needed = groups.iter().map(GroupSpace::next_snapshot_bytes_max).max().unwrap_or(0);
        let needed = needed.max(kept_bytes(groups.iter().copied(), self.unit_bytes));
        self.refuses_commands() || self.free_bytes.saturating_sub(needed) < 2 * self.unit_bytes
    }

    fn refuses_commands(&self) -> bool {
        self.level != DiskSpace::Enough
    }

    fn gain_bytes_min(&self) -> u64 {
        (self.unit_bytes / 4).max(1)
    }

    /// Returns whether a snapshot of this group is worth its work (rule 2), and may fit (rule 3).
    fn is_snapshot_worthwhile(&self, group: &GroupSpace) -> bool {
        let pays = group.log_bytes > group.snapshot_bytes / SNAPSHOT_PER_LOG_MAX;
        if self.refuses_commands() {
            pays || group.log_bytes >= self.gain_bytes_min()
        } else {
            pays && group.snapshot_bytes <= self.free_bytes
        }
    }
}

impl FailedReclaimAttempt {
    /// Returns whether it is time for another attempt (rule 4).
    fn is_retry_due(&self, now: Time, disk: &MeasuredSpace, group: &GroupSpace) -> bool {
        let has_changed = disk.refuses_commands() && group.log_bytes != self.log_bytes;
        let first = if has_changed { RETRY_AFTER_CHANGE } else { RETRY_AFTER };
        let wait = first.saturating_mul(2_u32.saturating_pow(self.earlier)).min(RETRY_AFTER_MAX);
        (disk.refuses_commands() && !self.had_reserve)
            || disk.free_bytes.saturating_sub(self.free_bytes) >= disk.gain_bytes_min()
            || now.since(self.at) >= wait
    }
}

impl SpaceReclaimer {
    /// Returns whether a group was ordered to free its log, and was not seen to finish yet.
    pub(super) fn is_in_progress(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// Returns what to do now. `groups` are all groups that run on the host, by ascending id.
    pub(super) fn plan(&mut self, now: Time, disk: &MeasuredSpace, groups: &[GroupSpace]) -> ReclaimPlan {
        self.record_outcomes(now, disk, groups);
        let chosen = if disk.is_short(groups) { self.choose_groups(now, disk, groups) } else { Vec::new() };
        for group in &chosen {
            self.under_way.insert(*group, disk.refuses_commands() && self.failures.contains_key(group));
        }
        ReclaimPlan {
            groups: chosen,
            tail_bytes_max: disk.gain_bytes_min() / 2 / groups.len().max(1) as u64,
            lends_reserve: self.under_way.values().any(|has_reserve| *has_reserve),
        }
    }

    fn record_outcomes(&mut self, now: Time, disk: &MeasuredSpace, groups: &[GroupSpace]) {
        let find = |id: &GroupId| groups.binary_search_by_key(id, |group| group.group).ok().map(|at| &groups[at]);
        // A log that has become smaller was compacted, so a snapshot has succeeded since.
        self.failures.retain(|id, failure| find(id).is_some_and(|group| group.log_bytes >= failure.log_bytes));
        self.under_way.retain(|id, had_reserve| {
            let Some(&GroupSpace { attempt, log_bytes, .. }) = find(id) else { return false };
            match attempt {
                LogReclaimState::UnderWay => return true,
                LogReclaimState::Succeeded => self.failures.remove(id),
                LogReclaimState::Failed => {
                    let earlier = self.failures.get(id).map_or(0, |failure| failure.earlier.saturating_add(1));
                    let had_reserve = *had_reserve;
                    let free_bytes = disk.free_bytes;
                    self.failures
                        .insert(*id, FailedReclaimAttempt { earlier, at: now, had_reserve, free_bytes, log_bytes })
                }
            };
            false
        });
    }

    fn choose_groups(&self, now: Time, disk: &MeasuredSpace, groups: &[GroupSpace]) -> Vec<GroupId> {
        let (busy, mut idle): (Vec<&GroupSpace>, _) =
            groups.iter().partition(|group| self.under_way.contains_key(&group.group));
        idle.retain(|group| {
            let failure = self.failures.get(&group.group);
            disk.is_snapshot_worthwhile(group) && failure.is_none_or(|failure| failure.is_retry_due(now, disk, group))
        });
        idle.sort_by_key(|group| Reverse(group.log_bytes));
        let mut gain_bytes: u64 = idle.iter().map(|group| group.log_bytes).sum();
        let mut needed_bytes: u64 = busy.iter().map(|group| group.next_snapshot_bytes_max()).sum();
        let mut chosen = Vec::new();
        for group in idle.into_iter().take(AT_ONCE_MAX.saturating_sub(busy.len())) {
            needed_bytes += group.next_snapshot_bytes_max();
            let is_alone = busy.is_empty() && chosen.is_empty();
            let fits = needed_bytes <= disk.free_bytes.saturating_sub(disk.unit_bytes);
            if gain_bytes < disk.gain_bytes_min() || !(is_alone || fits) {
                break;
            }
            gain_bytes -= group.log_bytes;
            chosen.push(group.group);
        }
        chosen
    }
}

/// Returns the free space that commands must not take (rule 5). Groups can take their snapshots in turn, so the largest need counts.
/// A group needs none while its log and its old snapshot are too small to be worth freeing, unless its state is large.
pub(super) fn kept_bytes(groups: impl Iterator<Item = GroupSpace>, unit_bytes: u64) -> u64 {
    let large = groups.filter(|group| {
        group.log_bytes.saturating_add(group.snapshot_bytes) >= unit_bytes / 4
            || group.planned_bytes >= Some(unit_bytes)
    });
    let planned = large.filter_map(|group| group.planned_bytes).max();
    planned.map_or(0, |bytes| bytes.saturating_add(HEADROOM_BYTES_MIN.saturating_sub(unit_bytes)))
}

/// Returns how many bytes of commands each of `groups` groups may store on a full disk, of which the log can still
/// write `left_bytes`. A quarter of a unit stays for votes. Only half of the rest is given out, because records are
/// larger than their entries, and entries of the last allowance may not be written yet.
pub(super) fn allowance_bytes(left_bytes: u64, unit_bytes: u64, groups: usize) -> u64 {
    left_bytes.min(unit_bytes).saturating_sub(unit_bytes / 4) / 2 / groups.max(1) as u64
}

#[cfg(test)]
mod tests;
