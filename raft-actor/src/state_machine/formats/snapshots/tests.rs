//! Tests the snapshot store on a simulated disk.

use std::io::{self, Read};
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, NodeId, SnapshotMeta, Term};

use super::*;
use crate::log_storage::disk::Disk;
use crate::log_storage::sim_disk::{KeepUnsynced, SimDisk};

mod crashes;
mod damage;
mod reception;
mod unverified;

const GROUP: GroupId = GroupId::new(1);

fn directory() -> PathBuf {
    PathBuf::from("/snapshots/1")
}

fn open(disk: &SimDisk) -> Result<SnapshotStore, SnapshotError> {
    SnapshotStore::open(disk.process(), &directory(), GROUP)
}

/// Opens a store on a new disk. Also returns the disk, and the process that the store uses.
fn empty_store(seed: u64) -> (SimDisk, Arc<dyn Disk>, SnapshotStore) {
    let disk = SimDisk::new(seed);
    let process = disk.process();
    let store = SnapshotStore::open(Arc::clone(&process), &directory(), GROUP).unwrap();
    (disk, process, store)
}

fn meta(index: u64) -> SnapshotMeta {
    let members = (1..=3).map(|id| (NodeId::from(id), format!("host-{id}:7000")));
    let position = LogPosition::new(Term::new(3), LogIndex::new(index));
    SnapshotMeta { position, configuration: Configuration::of_voters(members), configured_at: LogPosition::ZERO }
}

/// The state after an entry: several blocks long, and different for every index.
fn state(index: u64, length: usize) -> Vec<u8> {
    (0..length).map(|n| (n as u64).wrapping_mul(index.wrapping_mul(2_654_435_761) | 1).to_le_bytes()[2]).collect()
}

fn write(store: &SnapshotStore, index: u64, length: usize) -> Result<SnapshotFile, SnapshotError> {
    store.write(&meta(index), |out| out.write_all(&state(index, length)))
}

fn body(file: &SnapshotFile) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    file.body().read_to_end(&mut content)?;
    Ok(content)
}

/// Returns the names in the directory, as a program sees them.
fn names(disk: &dyn Disk) -> Vec<String> {
    let mut names = disk.list(&directory()).expect("it is there");
    names.sort();
    names
}

#[test]
fn snapshot_and_metadata_survive_reopen() {
    let disk = SimDisk::new(1);
    for (index, length) in [(7, 0), (8, 1), (9, 64 << 10), (10, 300_000)] {
        let store = open(&disk).unwrap();
        let written = write(&store, index, length).unwrap();
        let store = open(&disk).unwrap();
        let found = store.newest().expect("it is durable");
        assert_eq!((found.id(), found.meta()), (written.id(), &meta(index)));
        assert!(body(&found).unwrap() == state(index, length));
    }
}

/// Only the newest snapshot stays in the directory.
#[test]
fn replaced_snapshot_stays_readable_while_held() {
    let (_disk, process, store) = empty_store(1);
    assert!(store.newest().is_none());
    let held = write(&store, 5, 200_000).unwrap();
    let newer = write(&store, 6, 10).unwrap();
    assert_eq!(names(process.as_ref()), [newer.id().final_name()]);
    assert!(body(&held).unwrap() == state(5, 200_000));
    // A snapshot that was started earlier and completed later is not the newest one.
    write(&store, 4, 10).unwrap();
    assert_eq!(store.newest().unwrap().id(), newer.id());
    assert_eq!(names(process.as_ref()), [newer.id().final_name()]);
}

#[test]
fn snapshot_replaces_one_at_same_position() {
    let (_disk, process, store) = empty_store(1);
    let first = write(&store, 5, 1000).unwrap();
    assert_eq!(write(&store, 5, 1000).unwrap().id(), first.id(), "the same bytes, the same name");
    let other = store.write(&meta(5), |out| out.write_all(b"saved in another order")).unwrap();
    assert_ne!(other.id(), first.id());
    assert_eq!(names(process.as_ref()), [other.id().final_name()]);
    assert_eq!(body(&store.newest().unwrap()).unwrap(), b"saved in another order");
}

#[test]
fn failed_save_leaves_no_file() {
    let (_disk, process, store) = empty_store(1);
    let before = write(&store, 5, 10).unwrap();
    let error = store.write(&meta(6), |out| {
        out.write_all(&[0; 100_000])?;
        Err(io::Error::other("a map with two equal keys"))
    });
    assert!(matches!(error, Err(SnapshotError::Machine { action: "save", .. })), "{error:?}");
    let panics = AssertUnwindSafe(|| store.write(&meta(6), |_| panic!("asked to")));
    let panicked = std::panic::catch_unwind(panics);
    assert!(panicked.is_err());
    assert_eq!(names(process.as_ref()), [before.id().final_name()]);
    assert_eq!(store.newest().unwrap().id(), before.id());
}

#[test]
fn in_memory_store_behaves_like_disk_store() {
    let store = SnapshotStore::in_memory(GROUP);
    let held = write(&store, 5, 100_000).unwrap();
    write(&store, 6, 10).unwrap();
    assert!(body(&held).unwrap() == state(5, 100_000));
    assert_eq!(body(&store.newest().unwrap()).unwrap(), state(6, 10));
    let other = SnapshotStore::in_memory(GROUP);
    let mut partial = other.receive(held.id()).unwrap();
    partial.append(0, &held.read_at(0, usize::MAX).unwrap()).unwrap();
    let adopted = other.adopt(partial.finish().unwrap()).unwrap();
    assert!(body(&adopted).unwrap() == state(5, 100_000));
}

#[test]
fn closed_store_renames_and_removes_no_file() {
    let (_disk, process, store) = empty_store(1);
    let before = write(&store, 5, 10).unwrap();
    let sent = write(&SnapshotStore::in_memory(GROUP), 9, 10).unwrap();
    let receive = || {
        let mut partial = store.receive(sent.id())?;
        partial.append(0, &sent.read_at(0, usize::MAX)?)?;
        partial.finish()
    };
    let received = receive().unwrap();
    let mut next = None;
    let error = store.write(&meta(6), |out| {
        out.write_all(&[1; 100])?;
        store.close();
        // Meanwhile, the next run of the host opens the directory.
        next = Some(SnapshotStore::open(Arc::clone(&process), &directory(), GROUP).unwrap());
        out.write_all(&[1; 100])
    });
    assert!(matches!(error, Err(SnapshotError::Over { .. })), "{error:?}");
    let next = next.expect("opened");
    let newer = write(&next, 7, 10).unwrap();
    assert!(matches!(store.write(&meta(8), |_| Ok(())), Err(SnapshotError::Over { .. })));
    assert!(matches!(store.adopt(received), Err(SnapshotError::Over { .. })));
    assert!(matches!(receive(), Err(SnapshotError::Over { .. })));
    drop(before);
    assert_eq!(names(process.as_ref()), [newer.id().final_name(), sent.id().name_while_receiving()]);
}
