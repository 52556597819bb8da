//! Tests logs whose files were copied, renamed, cut or removed by hand.

use super::*;

/// Creates a log of several segments, all of which hold entries that are still needed.
fn write_several_segments() -> (TempDir, Vec<PathBuf>) {
    let (directory, mut wal) = empty_log();
    let mut next = 1;
    while segments(directory.path()).len() < 4 {
        write_and_sync(&mut wal, &[append(1, commands(1, next..=next + 9)), vote(2, next)]);
        next += 10;
    }
    drop(wal);
    let found = segments(directory.path());
    (directory, found)
}

fn refusal(directory: &Path) -> LogError {
    Wal::open(directory, options(SMALL)).map(|_| "opened").unwrap_err()
}

#[test]
fn missing_segment_is_refused_wherever_it_was() {
    for missing in 0..4 {
        let (directory, found) = write_several_segments();
        fs::remove_file(&found[missing]).unwrap();
        let error = refusal(directory.path());
        assert!(matches!(error, LogError::Damaged { .. }), "segment {missing}: {error}");
        assert!(error.to_string().contains("missing"), "segment {missing}: {error}");
    }
}

#[test]
fn segment_under_another_name_is_refused() {
    let (directory, found) = write_several_segments();
    // Copied: the file has the name of the next segment.
    let next = directory.path().join(segment::segment_name(5));
    fs::copy(&found[1], &next).unwrap();
    let error = refusal(directory.path());
    assert!(matches!(&error, LogError::Damaged { path, .. } if *path == next), "{error}");
    assert!(error.to_string().contains("renamed or copied"), "{error}");
    // Renamed: one segment is missing, and another one has the wrong number.
    fs::rename(&found[3], &next).unwrap();
    assert!(matches!(refusal(directory.path()), LogError::Damaged { .. }));
    // Swapped: two segments have each other's names.
    fs::rename(&next, &found[3]).unwrap();
    let aside = directory.path().join("aside");
    fs::rename(&found[1], &aside).unwrap();
    fs::rename(&found[2], &found[1]).unwrap();
    fs::rename(&aside, &found[2]).unwrap();
    assert!(matches!(refusal(directory.path()), LogError::Damaged { .. }));
}

#[test]
fn empty_or_headless_segment_is_refused() {
    for at in [0, 3] {
        let (directory, found) = write_several_segments();
        let whole = fs::read(&found[at]).unwrap();
        for length in [0, 10, 60] {
            fs::write(&found[at], &whole[..length]).unwrap();
            assert!(matches!(refusal(directory.path()), LogError::Damaged { .. }), "{length} bytes of segment {at}");
        }
    }
}

#[test]
fn cut_in_an_older_segment_is_refused() {
    let (directory, found) = write_several_segments();
    let whole = fs::read(&found[1]).unwrap();
    // Cut the segment only before its last record. That record only marks the end, and the next opening can write it
    // again.
    let last = records(&whole).last().unwrap().offset;
    for length in (0..last).step_by(997) {
        fs::write(&found[1], &whole[..length]).unwrap();
        assert!(matches!(refusal(directory.path()), LogError::Damaged { .. }), "cut at {length}");
    }
}

#[test]
fn foreign_files_stay_and_unfinished_ones_are_removed() {
    let (directory, mut wal) = empty_log();
    write_and_sync(&mut wal, &[append(1, commands(1, 1..=3))]);
    drop(wal);
    let leftover = directory.path().join(segment::NEXT_NAME);
    let foreign = directory.path().join("segment-1.wal");
    let copy = directory.path().join("segment-0000000001 (copy).wal");
    for path in [&leftover, &foreign, &copy] {
        fs::write(path, b"something").unwrap();
    }
    assert_eq!(last_index(&mut open(directory.path())), 3);
    assert!(!leftover.exists() && foreign.exists() && copy.exists());
}

#[test]
fn second_owner_of_log_is_refused() {
    let directory = temp_dir();
    let wal = open(directory.path());
    assert!(matches!(refusal(directory.path()), LogError::Locked { .. }));
    drop(wal);
    open(directory.path());
}

#[test]
fn log_of_a_newer_build_is_refused() {
    let directory = temp_dir();
    drop(open(directory.path()));
    let path = segments(directory.path()).pop().unwrap();
    let beginning = segment::SegmentHeader { version: 2, first_batch: 1, previous_end: None, groups: 0 };
    let mut buffer = Vec::new();
    let mut batch = RecordBatch::begin(&mut buffer, 0, 1, 0);
    batch.record(
        RecordContentFields::for_segment(RecordKind::Segment, 1),
        &rmp_serde::to_vec_named(&beginning).unwrap(),
    );
    batch.finish();
    fs::write(&path, &buffer).unwrap();
    let error = refusal(directory.path());
    assert!(matches!(error, LogError::Version { found: 2, supported: 1, .. }), "{error}");
}

#[test]
fn file_instead_of_the_directory_is_refused() {
    let directory = temp_dir();
    let path = directory.path().join("wal");
    fs::write(&path, b"x").unwrap();
    assert!(matches!(refusal(&path), LogError::Io { .. }));
}

#[test]
fn missing_required_log_is_not_created() {
    let directory = temp_dir();
    let options = WalOptions { create: false, ..options(SMALL) };
    let error = Wal::open(directory.path(), options).map(|_| "opened").unwrap_err();
    assert!(matches!(error, LogError::Damaged { .. }), "{error}");
}

#[test]
fn damage_while_open_is_detected_on_read() {
    let (directory, mut wal) = empty_log();
    write_and_sync(&mut wal, &[append(1, commands(1, 1..=9))]);
    let path = segments(directory.path()).pop().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    let damaged = *records(&bytes).iter().find(|place| place.header.index == 6).unwrap();
    bytes[damaged.end() - 1] ^= 1;
    fs::write(&path, &bytes).unwrap();
    let reader = wal.reader();
    let read = |from, through| reader.read(1.into(), LogIndex::new(from), LogIndex::new(through), u64::MAX);
    assert_eq!(read(1, 5).unwrap().len(), 5);
    let error = read(1, 9).unwrap_err();
    assert!(matches!(error, LogError::Damaged { offset, .. } if offset == damaged.offset as u64), "{error}");
}

/// The log is deleted after each number of writes, so that one of the next writes would begin a new segment.
#[test]
fn no_write_is_confirmed_after_the_log_was_deleted() {
    let batch = |number: u64| [append(1, commands(1, 10 * number + 1..=10 * number + 10))];
    for count in 0.. {
        let directory = temp_dir();
        let mut wal = Wal::open(directory.path(), options(SMALL)).expect("the log opens");
        let first = segments(directory.path());
        (0..count).for_each(|number| write_and_sync(&mut wal, &batch(number)));
        let found = segments(directory.path());
        found.iter().for_each(|path| fs::remove_file(path).expect("a segment can be removed"));
        let outcome = wal.write(&batch(count)).and_then(|()| wal.sync());
        assert!(matches!(outcome, Err(LogError::Deleted { .. })), "after {count} writes: {outcome:?}");
        if found != first {
            break;
        }
    }
}
