//! Notes on a real disk.

use super::*;
use crate::log_storage::disk::RealDisk;

const DIRECTORY: DirectoryId = DirectoryId(11);

fn at(index: u64) -> LogPosition {
    LogPosition::new(Term::new(3), LogIndex::new(index))
}

/// A later build reads the note of an earlier one, because it may be the corrected build.
#[test]
fn note_has_its_documented_bytes_and_no_damage_goes_unnoticed() {
    let note = ApplyNote { applied: at(9).index, reached: at(6).index, unfinished: Some(at(7)) };
    let stored = include_bytes!("note.bin");
    assert_eq!(&note.encode(DIRECTORY), stored);
    let dir = tempfile::tempdir().expect("a directory");
    let read = |bytes: &[u8], directory| {
        RealDisk.create(&dir.path().join(APPLY_NOTE_FILE)).and_then(|file| file.write_at(bytes, 0)).expect("a file");
        ApplyNote::read(&RealDisk, dir.path(), directory)
    };
    assert_eq!((read(stored, DIRECTORY), read(stored, DirectoryId(12))), (Some(note), None));
    for place in 0..NOTE_BYTES {
        let mut damaged = *stored;
        damaged[place] ^= 1;
        assert_eq!((read(&damaged, DIRECTORY), read(&stored[..place], DIRECTORY)), (None, None));
    }
}

#[test]
fn busy_host_writes_few_notes_and_its_next_start_notes_each_later_entry() {
    let dir = tempfile::tempdir().expect("a directory");
    let group = GroupId::new(1);
    let snapshots = SnapshotStore::open(Arc::new(RealDisk), dir.path(), group).expect("a store");
    let start = |log_end| {
        let mut writer =
            NoteWriter::open((Arc::new(RealDisk), dir.path().into()), (1.into(), DIRECTORY, group), at(log_end).index);
        writer.iter_mut().for_each(|it| it.set_budget(Arc::default()));
        writer.expect("a real disk keeps notes")
    };
    // Returns whether the entry got a note. Each takes ten microseconds, and entry 100 000 ends the process.
    let apply = |writer: &mut NoteWriter, index: u64| {
        let before = at(index - 1).index;
        let now = Time::ZERO.after(Duration::from_micros(10 * index));
        let Some(batch) = writer.begin_batch((before, at(index).index), now, &snapshots) else { return false };
        if batch.has_each_entry {
            writer.begin_entry(&batch, before, at(index));
        }
        if index < 100_000 {
            writer.end_batch(&batch, at(index).index);
        }
        batch.has_each_entry
    };
    let found = || ApplyNote::read(&RealDisk, dir.path(), DIRECTORY).expect("a note");
    let mut writer = start(0);
    assert_eq!((1..=100_000).filter(|index| apply(&mut writer, *index)).count(), 62);
    assert!(found().unfinished.is_none() && found().applied.get() > 99_500, "{:?}", found());

    let mut writer = start(100_000);
    (1..=100_000).for_each(|index| _ = apply(&mut writer, index));
    assert_eq!((found().unfinished, found().applied), (Some(at(100_000)), at(99_999).index));

    apply(&mut start(100_000), 1);
    assert_eq!(found(), ApplyNote { applied: at(99_999).index, reached: at(1).index, unfinished: Some(at(100_000)) });
}

#[test]
fn only_a_handler_that_has_not_returned_is_named_and_only_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join(APPLY_NOTE_FILE);
    let mut notes = HandlerNotes { file: RealDisk.create(&path).expect("a file").into(), budget: None, count: 0 };
    let file = RealDisk.open(&path).expect("a file");
    ["a long name", "a timer"].into_iter().for_each(|name| notes.begin(name));
    let mut stored = [0; 13];
    file.read_at(&mut stored, 64).expect("it is read");
    assert_eq!(stored[..], [&[7, 0][..], &crc32fast::hash(b"a timer").to_le_bytes(), b"a timer"].concat());
    assert_eq!([(); 2].map(|()| HandlerNotes::take_unfinished(&*file)), [Some("a timer".to_owned()), None]);
    notes.begin("a call");
    drop(notes);
    assert_eq!(HandlerNotes::take_unfinished(&*file), None);
}
