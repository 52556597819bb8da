use super::*;
use crate::testing::{at, configuration, entries};

const ENTRY_BYTES: u64 = 24;

fn log(base: u64, count: usize) -> Log {
    let mut log = Log::new(if base == 0 { LogPosition::ZERO } else { at(1, base) }, configuration([1, 2, 3]));
    log.append(&entries(base + 1, &vec![1; count]));
    log
}

fn settings(change: impl FnOnce(&mut Settings)) -> Settings {
    let mut settings = Settings::default();
    change(&mut settings);
    settings
}

fn snapshot(index: u64) -> SnapshotMeta {
    SnapshotMeta { position: at(1, index), configuration: configuration([1, 2, 3]), configured_at: LogPosition::ZERO }
}

#[test]
fn snapshot_is_due_by_entry_count_or_bytes() {
    let log = log(0, 100);
    let due = |entries, bytes, applied| {
        let settings = settings(|s| {
            s.snapshot_entries = entries;
            s.snapshot_bytes = bytes;
        });
        Compaction::new(Some(snapshot(10))).is_due(&settings, &log, LogIndex::new(applied))
    };
    assert!(!due(0, 0, 100), "off");
    assert!(!due(20, 0, 29));
    assert!(due(20, 0, 30));
    assert!(!due(0, 20 * ENTRY_BYTES, 29));
    assert!(due(0, 20 * ENTRY_BYTES, 30));
    assert!(due(50, 20 * ENTRY_BYTES, 30), "one of the two limits is enough");
}

/// A postponed snapshot needs both its number of entries and their size. The limit in bytes is never postponed.
#[test]
fn postponed_snapshot_waits_for_enough_log_bytes() {
    let log = log(0, 100);
    let due = |entries, bytes, applied| {
        let settings = settings(|s| {
            s.snapshot_entries = entries;
            s.snapshot_bytes = bytes;
        });
        let compaction = Compaction { counted_bytes_min: 40 * ENTRY_BYTES, ..Compaction::new(Some(snapshot(10))) };
        compaction.is_due(&settings, &log, LogIndex::new(applied))
    };
    assert!(!due(20, 0, 49) && due(20, 0, 50));
    assert!(!due(60, 0, 69) && due(60, 0, 70));
    assert!(due(20, 30 * ENTRY_BYTES, 40), "the limit in bytes is never postponed");
    assert!(!due(0, 0, 100), "off");
}

#[test]
fn overdue_snapshot_is_not_postponed() {
    let mut compaction = Compaction { counted_bytes_min: 40 * ENTRY_BYTES, ..Compaction::new(Some(snapshot(10))) };
    compaction.snapshot_failed(LogIndex::new(45));
    let postponed = |bytes, applied| {
        compaction.is_postponed(&settings(|s| s.snapshot_bytes = bytes), &log(0, 100), LogIndex::new(applied))
    };
    assert!(postponed(0, 49) && !postponed(0, 50));
    assert!(!postponed(30 * ENTRY_BYTES, 49));
}

#[test]
fn snapshots_are_serial_and_back_off_on_failure() {
    let log = log(0, 100);
    let settings = settings(|s| s.snapshot_entries = 20);
    let mut compaction = Compaction::new(None);
    let due = |compaction: &Compaction, applied| compaction.is_due(&settings, &log, LogIndex::new(applied));
    assert!(due(&compaction, 20));
    compaction.snapshot_started();
    assert!(!due(&compaction, 50), "a snapshot is being taken");
    compaction.snapshot_failed(LogIndex::new(50));
    assert!(!due(&compaction, 69));
    assert!(due(&compaction, 70));
    assert!(compaction.may_take_snapshot(LogIndex::new(51)), "a requested snapshot needs no minimum interval");
    let keeps_newest = compaction.record_snapshot(snapshot(70)) && !compaction.record_snapshot(snapshot(60));
    assert!(keeps_newest, "an older snapshot changes nothing");
    assert_eq!(compaction.snapshot_position(), at(1, 70));
    assert!(!compaction.may_take_snapshot(LogIndex::new(70)), "no entry was applied since the last snapshot");
}

#[test]
fn compaction_keeps_a_tail_of_the_log() {
    let log = log(5, 95);
    let through = |tail, needed: Option<u64>, bytes| {
        let settings = settings(|s| {
            s.log_tail_entries = tail;
            s.log_tail_bytes_max = bytes;
        });
        compact_through(&log, &settings, LogIndex::new(80), needed.map(LogIndex::new)).get()
    };
    assert_eq!(through(0, None, u64::MAX), 80);
    assert_eq!(through(30, None, u64::MAX), 50);
    assert_eq!(through(30, Some(60), u64::MAX), 50, "an active follower that is further ahead needs no more entries");
    assert_eq!(through(30, Some(20), u64::MAX), 20, "an active follower still needs these entries");
    assert_eq!(through(30, Some(20), 40 * ENTRY_BYTES), 40, "the byte limit holds in any case");
    assert_eq!(through(30, None, 10 * ENTRY_BYTES + 1), 70);
    assert_eq!(through(30, None, 0), 80);
    assert!(through(100, None, u64::MAX) <= 5, "the entries below the base are already compacted");
}
