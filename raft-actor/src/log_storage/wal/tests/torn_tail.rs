//! Tests how the log distinguishes damage from a torn tail, which is the rest of an interrupted write.

use super::*;

const FIRST_SEGMENT: &str = "segment-0000000001.wal";

/// Writes four batches into one segment, with the entries 1..=9 of group 1. The last batch has three of them. No later
/// record shows that it was durable.
/// Returns the directory, and the bytes and records of the segment.
fn write_four_batches() -> (TempDir, Vec<u8>, Vec<RecordLocation>) {
    let (directory, mut wal) = empty_log();
    write_and_sync(&mut wal, &[vote(1, 1), append(1, commands(1, 1..=2))]);
    write_and_sync(&mut wal, &[append(1, commands(1, 3..=4)), vote(2, 5)]);
    write_and_sync(&mut wal, &[append(1, commands(2, 5..=6))]);
    write_and_sync(&mut wal, &[append(1, commands(2, 7..=9))]);
    drop(wal);
    let mut bytes = fs::read(directory.path().join(FIRST_SEGMENT)).unwrap();
    let places = records(&bytes);
    let end = places.last().unwrap().end().next_multiple_of(8);
    // Keep some of the zeros after the last record.
    bytes.truncate(end + 200);
    (directory, bytes, places)
}

fn is_entry(place: &RecordLocation) -> bool {
    matches!(place.header.kind, RecordKind::Noop | RecordKind::Command | RecordKind::Configuration)
}

/// Returns the last entry before the first record that is not complete.
fn last_intact_entry(places: &[RecordLocation], bytes: &[u8], torn: &[u8]) -> u64 {
    let is_whole =
        |place: &&RecordLocation| torn.get(place.offset..place.end()) == bytes.get(place.offset..place.end());
    let whole = places.iter().take_while(is_whole);
    whole.filter(|place| is_entry(place)).map(|place| place.header.index).last().unwrap_or(0)
}

/// Returns the offset after the first batch of the segment.
fn body_start(places: &[RecordLocation]) -> usize {
    places.iter().find(|place| place.header.batch == 1).unwrap().offset
}

#[test]
fn log_cut_anywhere_keeps_earlier_records() {
    let (directory, bytes, places) = write_four_batches();
    for cut in body_start(&places)..bytes.len() {
        for fill_with_zeros in [false, true] {
            let mut torn = bytes[..cut].to_vec();
            if fill_with_zeros {
                torn.resize(bytes.len(), 0);
            }
            // If only zeros at the end of a record were cut off, filling up with zeros has completed the record again.
            let expected = last_intact_entry(&places, &bytes, &torn);
            let mut wal = open_with(directory.path(), FIRST_SEGMENT, &torn)
                .unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
            assert_eq!(last_index(&mut wal), expected, "cut at {cut}");
            write_and_sync(&mut wal, &[append(1, commands(7, expected + 1..=expected + 1))]);
            drop(wal);
            let mut wal = open(directory.path());
            assert_eq!(last_index(&mut wal), expected + 1, "cut at {cut}, after going on");
        }
    }
}

/// The error names the file and the offset.
#[test]
fn bit_flip_in_earlier_batch_is_refused_with_advice() {
    let (directory, bytes, places) = write_four_batches();
    let last_batch = places.last().unwrap().header.batch;
    for place in places.iter().filter(|place| place.header.batch < last_batch) {
        for bit in place.offset * 8..place.end() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            match open_with(directory.path(), FIRST_SEGMENT, &flipped) {
                Err(LogError::Damaged { path, offset, advice, .. }) => {
                    assert!(path.ends_with(FIRST_SEGMENT), "{}", path.display());
                    assert!(offset == place.offset as u64 || place.header.batch == 0, "bit {bit}: offset {offset}");
                    assert!(advice.contains("backup"));
                }
                other => panic!("bit {bit} of {place:?}: {:?}", other.map(|_| "opened")),
            }
        }
    }
}

#[test]
fn every_flipped_bit_of_the_last_batch_is_a_torn_tail() {
    let (directory, bytes, places) = write_four_batches();
    let last_batch = places.last().unwrap().header.batch;
    for place in places.iter().filter(|place| place.header.batch == last_batch) {
        for bit in place.offset * 8..place.end() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let mut wal = open_with(directory.path(), FIRST_SEGMENT, &flipped)
                .unwrap_or_else(|error| panic!("bit {bit}: {error}"));
            assert_eq!(last_index(&mut wal), place.header.index - 1, "bit {bit}");
        }
    }
}

#[test]
fn bit_flip_before_barrier_is_damage_not_torn_tail() {
    let (directory, mut wal) = empty_log();
    write_and_sync(&mut wal, &[append(1, commands(1, 1..=2))]);
    while wal.idle().unwrap() {}
    drop(wal);
    let mut bytes = fs::read(directory.path().join(FIRST_SEGMENT)).unwrap();
    let places = records(&bytes);
    let entry = places.iter().rfind(|place| is_entry(place)).unwrap();
    bytes[entry.offset] ^= 1;
    let error = open_with(directory.path(), FIRST_SEGMENT, &bytes).map(|_| "opened").unwrap_err();
    assert!(matches!(error, LogError::Damaged { offset, .. } if offset == entry.offset as u64), "{error}");
}

/// Found by a simulation (seed 4366). A process died during a write, and the log ignored the incomplete record. Zeros
/// that were written ahead later completed that record.
#[test]
fn partial_record_followed_by_zeros_is_invalid() {
    for cut in 1..=record::HEADER_BYTES {
        let directory = temp_dir();
        let path = directory.path().join(FIRST_SEGMENT);
        let mut wal = open(directory.path());
        write_and_sync(&mut wal, &[vote(1, 1)]);
        while wal.idle().unwrap() {}
        wal.write(&[vote(1, 2)]).unwrap();
        drop(wal);
        let bytes = fs::read(&path).unwrap();
        let last = records(&bytes).last().unwrap().offset;
        fs::write(&path, &bytes[..last + cut]).unwrap();
        let mut wal = open(directory.path());
        let found = wal.recover(1.into()).unwrap().hard_state.term.get();
        assert_eq!(found == 2, cut == record::HEADER_BYTES, "{cut} bytes of it are left");
        while wal.idle().unwrap() {}
        drop(wal);
        let found_later = open(directory.path()).recover(1.into()).unwrap().hard_state.term.get();
        assert_eq!(found_later, found, "{cut} bytes of it were left");
    }
}

#[test]
fn log_continues_in_same_segment_after_barrier() {
    let (directory, mut wal) = empty_log();
    for round in 1..=5 {
        write_and_sync(&mut wal, &[append(1, commands(1, round..=round))]);
        while wal.idle().unwrap() {}
        drop(wal);
        wal = open(directory.path());
        assert_eq!(last_index(&mut wal), round);
    }
    assert_eq!(segments(directory.path()).len(), 1);
}

/// A part of the third batch is missing, although the fourth one exists. A batch is written only after the sync of the
/// previous one, so this is damage.
#[test]
fn hole_before_a_later_batch_is_damage() {
    let (directory, bytes, places) = write_four_batches();
    for hole in places.iter().filter(|place| place.header.batch == 3) {
        let mut holed = bytes.clone();
        holed[hole.offset..hole.end()].fill(0);
        let error = open_with(directory.path(), FIRST_SEGMENT, &holed).map(|_| "opened").unwrap_err();
        assert!(matches!(error, LogError::Damaged { offset, .. } if offset == hole.offset as u64), "{error}");
    }
}

/// A crash of the machine may lose any part of the unsynced data. So the last batch may lack a record although later
/// ones are still there.
#[test]
fn records_behind_hole_in_last_batch_never_come_back() {
    let (directory, bytes, places) = write_four_batches();
    let last: Vec<_> = places.iter().filter(|place| place.header.batch == 4).collect();
    let mut holed = bytes.clone();
    holed[last[0].offset..last[0].end()].fill(0);
    let mut wal = open_with(directory.path(), FIRST_SEGMENT, &holed).unwrap();
    assert_eq!(last_index(&mut wal), 6);
    let mut expected = 6;
    // Each new entry is as long as a lost one. So an old record may be left exactly where the next record would be.
    for _ in 0..3 {
        expected += 1;
        write_and_sync(&mut wal, &[append(1, commands(2, expected..=expected))]);
        drop(wal);
        wal = open(directory.path());
        assert_eq!(last_index(&mut wal), expected);
    }
}

#[test]
fn huge_length_is_torn_tail_and_allocates_nothing() {
    let (directory, bytes, places) = write_four_batches();
    let last = places.last().unwrap();
    let mut raw = bytes.clone();
    raw[last.offset + 8..last.offset + 12].fill(0xff);
    // `raw` has a wrong length, which the header's CRC reveals. `valid` has a wrong length and a matching CRC.
    let mut valid = bytes.clone();
    let header = RecordHeader { length: u32::MAX, ..last.header }.encode(last.offset as u32);
    valid[last.offset..last.offset + record::HEADER_BYTES].copy_from_slice(&header);
    for bytes in [raw, valid] {
        let mut wal = open_with(directory.path(), FIRST_SEGMENT, &bytes).unwrap();
        assert_eq!(last_index(&mut wal), 8);
    }
}

#[test]
fn garbage_after_log_end_is_ignored() {
    let (directory, bytes, places) = write_four_batches();
    let end = places.last().unwrap().end().next_multiple_of(8);
    for pattern in [0xff_u8, 0x01, 0xa5] {
        let mut garbage = bytes.clone();
        garbage[end..].fill(pattern);
        let mut wal = open_with(directory.path(), FIRST_SEGMENT, &garbage).unwrap();
        assert_eq!(last_index(&mut wal), 9);
    }
}

/// A user may store a part of the log's file as a command. The records in it must not count.
#[test]
fn record_bytes_inside_command_are_not_parsed() {
    let (directory, bytes, places) = write_four_batches();
    let mut wal = open(directory.path());
    let payload = raft_actor_core::Payload::Command(Bytes::from(bytes.clone()));
    let position = raft_actor_core::LogPosition::new(Term::new(2), LogIndex::new(10));
    let entries = [raft_actor_core::Entry { position, payload }].into_iter().collect();
    write_and_sync(&mut wal, &[append(1, entries)]);
    drop(wal);
    let newest = segments(directory.path()).pop().unwrap();
    let mut torn = fs::read(&newest).unwrap();
    let command = *records(&torn).iter().rfind(|place| place.header.index == 10).unwrap();
    assert!(places.len() > 3);
    torn[command.offset + 1] ^= 1;
    fs::write(&newest, &torn).unwrap();
    assert_eq!(last_index(&mut open(directory.path())), 9);
}

/// Two crashes in a row keep different parts of two batches that have the same number and the same offset in the
/// segment.
#[test]
fn batch_never_mixes_with_crash_leftovers() {
    let (directory, mut wal) = empty_log();
    wal.write(&[append(1, commands(1, 1..=1))]).unwrap();
    while wal.idle().unwrap() {}
    wal.write(&[append(1, commands(2, 2..=4))]).unwrap();
    drop(wal);
    let mut bytes = fs::read(directory.path().join(FIRST_SEGMENT)).unwrap();
    let first_lost = *records(&bytes).iter().find(|place| is_entry(place) && place.header.index == 2).unwrap();
    bytes[first_lost.offset..first_lost.end()].fill(0);
    let mut wal = open_with(directory.path(), FIRST_SEGMENT, &bytes).unwrap();
    assert_eq!(last_index(&mut wal), 1);

    let path = segments(directory.path()).pop().unwrap();
    let before = fs::read(&path).unwrap();
    wal.write(&[append(1, commands(3, 2..=4))]).unwrap();
    drop(wal);
    let mut bytes = fs::read(&path).unwrap();
    let first_kept = *records(&bytes).iter().find(|place| is_entry(place) && place.header.index == 2).unwrap();
    bytes.truncate(before.len().max(first_kept.end()));
    let old = before.get(first_kept.end()..).unwrap_or_default();
    bytes[first_kept.end()..].copy_from_slice(old);
    fs::write(&path, &bytes).unwrap();
    assert_eq!(last_index(&mut open(directory.path())), 2);
}
