//! Kills the process or the machine during every step of the store's work, and makes the disk fail. Covers a snapshot
//! file that is torn by a crash during a write, a sync, a rename, a sync of the directory or a removal.

use super::*;
use crate::log_storage::sim_disk::SimDisk;

const CRASH_MODES: [Option<KeepUnsynced>; 6] = [
    // Only the process dies. The machine keeps running.
    None,
    Some(KeepUnsynced::Nothing),
    Some(KeepUnsynced::Everything),
    Some(KeepUnsynced::Bits(0b1010_1010_0110_1001)),
    Some(KeepUnsynced::Bits(0x5555_3333_0f0f_00ff)),
    Some(KeepUnsynced::Bits(1)),
];

/// Checks the store after a crash. The snapshot at index 5 was durable; the one at index 6 may be missing unless the
/// store had reported it as durable.
#[track_caller]
fn check(disk: &SimDisk, was_told: bool, length: usize) {
    let process = disk.process();
    let store = SnapshotStore::open(Arc::clone(&process), &directory(), GROUP).expect("nothing torn has a final name");
    let newest = store.newest().expect("the one before was durable");
    let index = newest.meta().position.index.get();
    assert!(index == 6 || (index == 5 && !was_told), "found {index}, told of 6: {was_told}");
    assert!(body(&newest).unwrap() == state(index, length));
    let names = names(process.as_ref());
    let others: Vec<_> = names.iter().filter(|name| **name != newest.id().final_name()).collect();
    assert!(others.iter().all(|name| name.starts_with("received-")), "{others:?}");
    // New snapshots can still be written after the crash.
    write(&store, 7, length).unwrap();
    assert_eq!(store.newest().unwrap().meta(), &meta(7));
}

/// Runs `work`, which stores a snapshot at index 6 and returns whether it is durable. Kills the process in every change
/// that `work` makes to the disk.
fn crash_at_every_step(length: usize, work: impl Fn(&SnapshotStore) -> bool) {
    for keep in CRASH_MODES {
        let mut changes = 0;
        loop {
            let disk = SimDisk::new(u64::from(changes));
            let store = open(&disk).unwrap();
            write(&store, 5, length).unwrap();
            disk.kill_process_after(changes);
            let was_told = work(&store);
            disk.cancel_pending_faults();
            if let Some(keep) = keep {
                disk.crash_machine_keeping(keep);
            }
            check(&disk, was_told, length);
            if was_told && changes > 3 && finishes_within_changes(changes, length, &work) {
                break;
            }
            changes += 1;
        }
        assert!(changes >= 5, "write, sync, rename, sync of the directory and removal are more than {changes}");
    }
}

/// Returns whether `work` makes no more than this many changes to the disk.
fn finishes_within_changes(changes: u32, length: usize, work: &impl Fn(&SnapshotStore) -> bool) -> bool {
    let (disk, process, store) = empty_store(0);
    write(&store, 5, length).unwrap();
    disk.kill_process_after(changes);
    work(&store);
    process.list(&directory()).is_ok()
}

#[test]
fn snapshot_write_is_atomic_across_crashes() {
    crash_at_every_step(150_000, |store| write(store, 6, 150_000).is_ok());
}

#[test]
fn snapshot_receive_is_atomic_across_crashes() {
    let file = write(&SnapshotStore::in_memory(GROUP), 6, 150_000).unwrap();
    let bytes = file.read_at(0, usize::MAX).unwrap();
    let receive = |store: &SnapshotStore| -> Result<(), SnapshotError> {
        let mut partial = store.receive(file.id())?;
        for (n, piece) in bytes.chunks(40_000).enumerate() {
            partial.append(n as u64 * 40_000, piece)?;
        }
        store.adopt(partial.finish()?).map(drop)
    };
    crash_at_every_step(150_000, |store| receive(store).is_ok());
}

#[test]
fn resumed_receive_is_atomic_across_crashes() {
    let file = write(&SnapshotStore::in_memory(GROUP), 6, 150_000).unwrap();
    let bytes = file.read_at(0, usize::MAX).unwrap();
    for keep in CRASH_MODES {
        for changes in 0..20 {
            let disk = SimDisk::new(u64::from(changes));
            let store = open(&disk).unwrap();
            write(&store, 5, 150_000).unwrap();
            store.receive(file.id()).unwrap().append(0, &bytes[..100_000]).unwrap();
            disk.kill_process();
            if let Some(keep) = keep {
                disk.crash_machine_keeping(keep);
            }
            disk.kill_process_after(changes);
            let go_on = || -> Result<(), SnapshotError> {
                let store = open(&disk)?;
                let mut partial = store.receive(file.id())?;
                let from = partial.received() as usize;
                partial.append(from as u64, &bytes[from..])?;
                store.adopt(partial.finish()?).map(drop)
            };
            let was_told = go_on().is_ok();
            disk.cancel_pending_faults();
            if let Some(keep) = keep {
                disk.crash_machine_keeping(keep);
            }
            check(&disk, was_told, 150_000);
        }
    }
}

#[test]
fn crash_while_opening_store_loses_nothing() {
    for changes in 0..8 {
        for keep in CRASH_MODES {
            let disk = SimDisk::new(3);
            let store = open(&disk).unwrap();
            write(&store, 5, 1000).unwrap();
            // A crash while the next snapshot is written leaves a file that has to be removed.
            disk.kill_process_after(2);
            assert!(write(&store, 6, 100_000).is_err());
            disk.kill_process_after(changes);
            let _ = open(&disk);
            disk.cancel_pending_faults();
            if let Some(keep) = keep {
                disk.crash_machine_keeping(keep);
            }
            let found = open(&disk).unwrap().newest().unwrap();
            assert_eq!(found.meta(), &meta(5));
        }
    }
}

#[test]
fn failed_sync_is_never_taken_for_success() {
    let file = write(&SnapshotStore::in_memory(GROUP), 6, 150_000).unwrap();
    let bytes = file.read_at(0, usize::MAX).unwrap();
    for is_killed in [false, true] {
        let disk = SimDisk::new(1);
        let store = open(&disk).unwrap();
        write(&store, 5, 150_000).unwrap();
        disk.fail_next_sync();
        let error = write(&store, 6, 150_000).unwrap_err();
        assert!(matches!(error, SnapshotError::Io { action: "sync", .. }), "{error}");
        let mut partial = store.receive(file.id()).unwrap();
        partial.append(0, &bytes).unwrap();
        disk.fail_next_sync();
        if is_killed {
            // The process dies before it can remove the file. All pages are in the page cache and count as clean, but
            // are not on the disk.
            disk.kill_process_after(1);
        }
        partial.finish().unwrap_err();
        disk.cancel_pending_faults();
        let store = open(&disk).unwrap();
        let mut partial = store.receive(file.id()).unwrap();
        let from = partial.received() as usize;
        assert_eq!(from, if is_killed { bytes.len() } else { 0 });
        partial.append(from as u64, &bytes[from..]).unwrap();
        store.adopt(partial.finish().unwrap()).unwrap();
        disk.crash_machine_keeping(KeepUnsynced::Nothing);
        check(&disk, true, 150_000);
    }
}

#[test]
fn full_disk_loses_only_new_snapshot() {
    let file = write(&SnapshotStore::in_memory(GROUP), 6, 150_000).unwrap();
    let bytes = file.read_at(0, usize::MAX).unwrap();
    for room in (0..152_000).step_by(7_001) {
        let (disk, process, store) = empty_store(1);
        write(&store, 5, 150_000).unwrap();
        let before = names(process.as_ref());
        disk.set_room(Some(room));
        if room < file.id().size_bytes {
            let error = write(&store, 6, 150_000).unwrap_err();
            assert!(matches!(error, SnapshotError::Io { action: "write to", .. }), "{error}");
            assert_eq!(names(process.as_ref()), before);
        }
        disk.set_room(Some(room));
        let mut partial = store.receive(file.id()).unwrap();
        let is_full = partial.append(0, &bytes).is_err();
        assert_eq!(is_full, room < file.id().size_bytes);
        // Once the disk has space again, the reception continues with the bytes that are present.
        disk.set_room(None);
        let from = partial.received();
        partial.append(from, &bytes[from as usize..]).unwrap();
        store.adopt(partial.finish().unwrap()).unwrap();
        check(&disk, true, 150_000);
    }
}
