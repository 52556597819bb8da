//! Tests that the disk holds the needed entries plus a few segments, and that removed entries never come back.

use super::*;

fn compact(group: u64, through: u64) -> GroupWrite {
    let log = Some(LogWrite::Compact { through: LogIndex::new(through) });
    GroupWrite { group: group.into(), hard_state: None, log }
}

fn disk_bytes(directory: &Path) -> u64 {
    fs::read_dir(directory).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum()
}

/// Creates a log with two groups: a busy one that is compacted again and again, and an idle one with two old entries.
fn log_with_busy_and_idle_group(directory: &Path) -> (Wal, ExpectedLog, u64) {
    let mut wal = open(directory);
    let mut model = ExpectedLog::default();
    write(&mut wal, &mut model, &[append(9, commands(1, 1..=2)), vote(9, 4)]);
    let mut next = 1;
    for _ in 0..200 {
        write(&mut wal, &mut model, &[append(1, commands(1, next..=next + 19))]);
        write(&mut wal, &mut model, &[compact(1, next + 9)]);
        next += 20;
    }
    (wal, model, next)
}

#[test]
fn idle_group_does_not_pin_oldest_segment() {
    let directory = temp_dir();
    let (mut wal, model, _) = log_with_busy_and_idle_group(directory.path());
    model.assert_same(&mut wal);
    let newest: u32 = wal.active.segment.number;
    assert!(newest > 20, "the test writes far more than it keeps: segment {newest}");
    let bytes = disk_bytes(directory.path());
    assert!(bytes < 12 * SMALL, "{bytes} bytes on disk");
    drop(wal);
    model.assert_same(&mut open(directory.path()));
}

#[test]
fn busy_log_reuses_all_compacted_segments() {
    let directory = temp_dir();
    let mut wal = open(directory.path());
    let mut model = ExpectedLog::default();
    let mut next = 1;
    for segment in 4..=7 {
        while wal.active.segment.number < segment {
            write(&mut wal, &mut model, &[append(1, commands(1, next..=next + 19))]);
            next += 20;
        }
        write(&mut wal, &mut model, &[compact(1, next - 1)]);
        assert_eq!(wal.older.len(), 3, "no file was removed, and none created, for segment {segment}");
    }
    wal.make_room().unwrap();
    assert!(wal.older.is_empty(), "a full disk gets them back");
}

#[test]
fn recycled_segment_leaks_no_old_records() {
    let directory = temp_dir();
    let (mut wal, mut model, mut next) = log_with_busy_and_idle_group(directory.path());
    for _ in 0..60 {
        write(&mut wal, &mut model, &[append(1, commands(2, next..=next + 4)), compact(1, next)]);
        next += 5;
        drop(wal);
        wal = open(directory.path());
        model.assert_same(&mut wal);
    }
}

#[test]
fn segment_is_not_recycled_while_it_is_read() {
    let (directory, mut wal) = empty_log();
    let mut model = ExpectedLog::default();
    write(&mut wal, &mut model, &[append(1, commands(1, 1..=5))]);
    let held = Arc::clone(&wal.active.segment);
    let mut next = 6;
    while wal.active.segment.number < 6 {
        write(&mut wal, &mut model, &[append(1, commands(1, next..=next + 19)), compact(1, next)]);
        next += 20;
    }
    assert!(held.path.exists(), "a reader holds it");
    assert_eq!(wal.older.front().map(|(segment, _)| segment.number), Some(held.number));
    drop(held);
    while wal.idle().unwrap() {}
    assert!(wal.older.front().is_none_or(|(segment, _)| segment.number > 1), "nobody holds it");
    model.assert_same(&mut wal);
    drop(wal);
    model.assert_same(&mut open(directory.path()));
}

#[test]
fn many_restarts_do_not_pile_up_segments() {
    let directory = temp_dir();
    let mut model = ExpectedLog::default();
    for index in 1..=100 {
        let mut wal = open(directory.path());
        model.assert_same(&mut wal);
        write(&mut wal, &mut model, &[append(index % 3, commands(1, index.div_ceil(3)..=index.div_ceil(3)))]);
    }
    assert!(segments(directory.path()).len() < 20, "{} segments", segments(directory.path()).len());
}

#[test]
fn batch_larger_than_segment_gets_segment_of_its_own() {
    let (directory, mut wal) = empty_log();
    let mut model = ExpectedLog::default();
    write(&mut wal, &mut model, &[append(1, commands(1, 1..=10))]);
    write(&mut wal, &mut model, &[append(1, commands(1, 11..=2000))]);
    write(&mut wal, &mut model, &[append(1, commands(1, 2001..=2001))]);
    model.assert_same(&mut wal);
    drop(wal);
    model.assert_same(&mut open(directory.path()));
}

#[test]
fn log_opens_with_another_segment_size() {
    let directory = temp_dir();
    let (wal, model, _) = log_with_busy_and_idle_group(directory.path());
    drop(wal);
    for bytes in [1 << 20, 0, 64 << 20, SMALL] {
        let mut wal = Wal::open(directory.path(), options(bytes)).unwrap();
        model.assert_same(&mut wal);
    }
}

/// In an earlier version, moving one entry copied the locations of the later entries in its segment. So a segment of a
/// million small entries stopped the log for hours. If that happened again, this test would not end.
#[test]
fn relocating_many_entries_takes_linear_time() {
    let directory = temp_dir();
    let wal = Wal::open(directory.path(), options(1 << 30)).unwrap();
    let count: u64 = 400_000;
    let mut index = WalIndex::default();
    let from = Arc::clone(&wal.active.segment);
    let to = Arc::new(Segment {
        number: 2,
        path: from.path.clone(),
        file: crate::log_storage::disk::RealDisk.open(&from.path).unwrap(),
    });
    let header = |flags, index| RecordHeader {
        payload_crc: 0,
        length: 0,
        epoch: 1,
        batch: 1,
        kind: RecordKind::Noop,
        flags,
        group: 1,
        term: 1,
        index,
    };
    for at in 1..=count {
        index.apply(&from, 0, &header(0, at), &[]).unwrap();
    }
    let live_bytes = index.live_bytes();
    for at in 1..=count {
        index.apply(&to, 0, &header(record::MOVED, at), &[]).unwrap();
    }
    assert_eq!(index.entries_in(&from, u64::MAX), []);
    assert_eq!(index.live_bytes(), live_bytes);
    assert_eq!(index.entries_in(&to, u64::MAX).len() as u64, count);
}

/// A compaction may release many segments. The next write must not wait until all of them are recycled.
#[test]
fn many_free_segments_are_recycled_one_by_one() {
    let directory = temp_dir();
    let disk = faulty_disk::FaultyDisk::without_syncs();
    let mut wal = disk.open(directory.path());
    let mut model = ExpectedLog::default();
    let mut next = 1;
    while wal.older.len() < 40 {
        write(&mut wal, &mut model, &[append(1, commands(1, next..=next + 99))]);
        next += 100;
    }
    write(&mut wal, &mut model, &[compact(1, next - 1)]);
    let directory_syncs = || disk.plan().calls.drain(..).filter(|call| *call == "sync directory").count();
    directory_syncs();
    let number = wal.active.segment.number;
    while wal.active.segment.number == number {
        write(&mut wal, &mut model, &[append(1, commands(1, next..=next + 99))]);
        next += 100;
        assert!(directory_syncs() <= 4, "two segments go with each that begins");
    }
    loop {
        let goes_on = wal.idle().unwrap();
        assert!(directory_syncs() <= 2, "a piece of work is small");
        if !goes_on {
            break;
        }
    }
    assert!(wal.older.len() <= 1, "{} segments are left", wal.older.len());
    model.assert_same(&mut wal);
    drop(wal);
    model.assert_same(&mut open(directory.path()));
}
