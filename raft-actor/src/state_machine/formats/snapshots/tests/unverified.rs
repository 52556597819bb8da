//! Unverified snapshots, which stay beside the newest one.

use super::*;
use crate::builds::{BuildId, Flaw, Release};

/// A file as the first release with this format has written it.
const FIXTURE: &[u8] = include_bytes!("unverified.bin");

fn flaw() -> Flaw {
    let build = BuildId { executable: 7, architecture: "x86".to_owned(), ..BuildId::default() };
    Flaw { release: Release::of(&build, []), has_other_values: true, error: "it differs".to_owned() }
}

fn write_unverified(store: &SnapshotStore, index: u64) -> SnapshotFile {
    let check =
        |_: &mut dyn Read| Err(SnapshotError::Machine { action: "read back", source: io::Error::other("it differs") });
    let keeping = store.keeping_unverified(Some(flaw().release));
    keeping.write_checked(&meta(index), 3, |out| out.write_all(b"state"), check).unwrap_err();
    store.unverified().pop().unwrap().file
}

fn ends(store: &SnapshotStore) -> (u64, Vec<u64>) {
    let unverified = store.unverified().iter().map(|stored| stored.describe().end.get()).collect();
    (store.newest().unwrap().id().position.index.get(), unverified)
}

#[test]
fn received_file_stays_beside_the_newest_snapshot_until_one_covers_it() {
    let id = write_unverified(&empty_store(1).2, 9).id();
    let (disk, _, store) = empty_store(2);
    store.write(&meta(5), |out| out.write_all(b"old")).unwrap();
    let mut partial = store.receive(id).unwrap();
    partial.append(0, FIXTURE).unwrap();
    store.adopt(partial.finish().unwrap()).unwrap();

    disk.crash_machine_keeping(KeepUnsynced::Nothing);
    let store = open(&disk).unwrap();
    assert_eq!(ends(&store), (5, vec![9]));
    let stored = store.unverified().remove(0);
    assert_eq!((io::read_to_string(stored.file.body()).unwrap(), stored.flaw), ("state".to_owned(), flaw()));

    store.write(&meta(9), |out| out.write_all(b"new")).unwrap();
    assert_eq!(ends(&store), (9, vec![]));
    assert_eq!(disk.process().list(&directory()).unwrap().len(), 1);
}

#[test]
fn file_is_no_snapshot_for_earlier_releases_or_under_another_name() {
    let (_, process, store) = empty_store(3);
    let file = write_unverified(&store, 9);
    assert_eq!(&file.read_at(0, 8).unwrap()[..], b"raft-un\n");
    let opened = SnapshotFile::open(process.as_ref(), file.path(), GROUP, file.id());
    assert!(matches!(opened, Err(SnapshotError::Damaged { .. })), "{opened:?}");
}
