//! Decides when a snapshot is taken, and how much of the log is compacted afterwards (§7, dissertation 5.1).
//!
//! Every server takes its own snapshots, in any role. The log is not compacted up to the snapshot: some entries before it
//! stay, so that a follower that lags a little needs entries and not the whole state. So the last compacted entry and the
//! last entry in the snapshot differ, and compacted <= snapshot <= applied.

use crate::{Log, LogIndex, LogPosition, Settings, SnapshotMeta};

/// The state of a member's own snapshots.
#[derive(Debug, Clone, Hash)]
pub(crate) struct Compaction {
    /// The newest durable snapshot, taken on this member or installed from a leader.
    snapshot: Option<SnapshotMeta>,
    /// Whether a snapshot is in progress: it was ordered, and has neither succeeded nor failed yet.
    is_taking: bool,
    /// Entries applied after this index count towards the next snapshot.
    counted_from: LogIndex,
    /// Minimum total size in bytes of the entries that count towards the next snapshot. Below it, their number alone
    /// makes no snapshot due.
    pub(crate) counted_bytes_min: u64,
    /// Set while the disk is short of space: the maximum size of the entries that stay although a snapshot covers them.
    pub(crate) tail_bytes_max: Option<u64>,
    /// The size of the newest snapshot in bytes, or 0 if the node has not reported it.
    pub(crate) snapshot_bytes: u64,
}

impl Compaction {
    pub(crate) fn new(snapshot: Option<SnapshotMeta>) -> Self {
        let counted_from = snapshot.as_ref().map_or(LogIndex::ZERO, |snapshot| snapshot.position.index);
        Self { snapshot, is_taking: false, counted_from, counted_bytes_min: 0, tail_bytes_max: None, snapshot_bytes: 0 }
    }

    /// Returns the newest durable snapshot.
    pub(crate) fn snapshot(&self) -> Option<&SnapshotMeta> {
        self.snapshot.as_ref()
    }

    /// Returns the last entry that the newest snapshot covers.
    pub(crate) fn snapshot_position(&self) -> LogPosition {
        self.snapshot.as_ref().map_or(LogPosition::ZERO, |snapshot| snapshot.position)
    }

    pub(crate) fn is_taking_snapshot(&self) -> bool {
        self.is_taking
    }

    /// Returns whether enough entries were applied since the last snapshot to take the next one (dissertation 5.1.3).
    pub(crate) fn is_due(&self, settings: &Settings, log: &Log, applied: LogIndex) -> bool {
        let reaches = |count: u64, enough: u64| enough > 0 && count >= enough;
        let entries = applied.since(self.counted_from);
        let bytes = || log.bytes_between(self.counted_from, applied);
        let has_enough = (reaches(entries, settings.snapshot_entries) && bytes() >= self.counted_bytes_min)
            || (settings.snapshot_bytes > 0 && bytes() >= settings.snapshot_bytes);
        has_enough && self.may_take_snapshot(applied)
    }

    /// Returns whether the entries applied since the newest snapshot have too few bytes to justify another one, however
    /// many they are. A failed snapshot does not restart this count.
    pub(crate) fn is_postponed(&self, settings: &Settings, log: &Log, applied: LogIndex) -> bool {
        if self.counted_bytes_min == 0 {
            return false;
        }
        let bytes = log.bytes_between(self.snapshot_position().index, applied);
        bytes < self.counted_bytes_min && (settings.snapshot_bytes == 0 || bytes < settings.snapshot_bytes)
    }

    /// Returns whether a snapshot may be taken now: it would cover more than the newest one, and no other is in
    /// progress.
    pub(crate) fn may_take_snapshot(&self, applied: LogIndex) -> bool {
        !self.is_taking && applied > self.snapshot_position().index
    }

    /// Returns whether a snapshot taken now could replace the newest one, which can no longer be read: it would cover
    /// at least the same entries, and no other snapshot is in progress.
    pub(crate) fn may_replace_snapshot(&self, applied: LogIndex) -> bool {
        !self.is_taking && self.snapshot.is_some() && applied >= self.snapshot_position().index
    }

    /// Returns whether the log keeps the entries after `index` for a follower that catches up from a snapshot.
    ///
    /// Without them, the follower would need another snapshot, and so on for ever. If its link is faster than the writes,
    /// the log grows by less than the size of the snapshot during the transfer. So the tail may be that much longer.
    pub(crate) fn keeps_for_transfer(&self, settings: &Settings, log: &Log, index: LogIndex) -> bool {
        let bytes_max = settings.log_tail_bytes_max.saturating_add(self.snapshot_bytes);
        index >= log.compaction_point_keeping(bytes_max, self.snapshot_position().index)
    }

    /// Records that a snapshot was ordered.
    pub(crate) fn snapshot_started(&mut self) {
        self.is_taking = true;
    }

    /// Records that the ordered snapshot has ended, successfully or not.
    pub(crate) fn on_snapshot_ended(&mut self) {
        self.is_taking = false;
    }

    /// Records that the ordered snapshot has failed. The next one is due after the usual number of entries.
    pub(crate) fn snapshot_failed(&mut self, applied: LogIndex) {
        self.is_taking = false;
        self.counted_from = self.counted_from.max(applied);
    }

    /// Records a durable snapshot. Returns whether it covers more than the one before; otherwise nothing changes.
    pub(crate) fn record_snapshot(&mut self, snapshot: SnapshotMeta) -> bool {
        let position = snapshot.position;
        let is_newer = position.index > self.snapshot_position().index;
        if is_newer {
            self.counted_from = self.counted_from.max(position.index);
            self.snapshot = Some(snapshot);
        }
        is_newer
    }
}

/// Returns the last index to remove from the log. If those entries are already compacted, there is nothing to do. The
/// newest snapshot covers the log through `covered`. Active followers still need the entries after `needed_after`.
pub(crate) fn compact_through(
    log: &Log,
    settings: &Settings,
    covered: LogIndex,
    needed_after: Option<LogIndex>,
) -> LogIndex {
    let behind_tail = covered.minus(settings.log_tail_entries);
    let wanted = needed_after.map_or(behind_tail, |needed| behind_tail.min(needed));
    // The byte limit holds even if a follower still needs older entries, so that the log cannot fill memory and disk.
    // That follower receives the snapshot instead.
    wanted.max(log.compaction_point_keeping(settings.log_tail_bytes_max, covered)).min(covered)
}

#[cfg(test)]
mod tests;
