//! Tests receiving a snapshot chunk by chunk.

use super::*;

const LENGTH: usize = 200_000;

/// Returns a complete snapshot of another server, and its bytes.
fn sent() -> (SnapshotFile, Vec<u8>) {
    let file = write(&SnapshotStore::in_memory(GROUP), 9, LENGTH).unwrap();
    let bytes = file.read_at(0, usize::MAX).unwrap();
    assert_eq!(bytes.len() as u64, file.id().size_bytes);
    (file, bytes.to_vec())
}

fn receive_rest(mut partial: PartialSnapshot, bytes: &[u8]) -> ReceivedSnapshot {
    while partial.received() < bytes.len() as u64 {
        let from = partial.received() as usize;
        partial.append(from as u64, &bytes[from..(from + 10_000).min(bytes.len())]).unwrap();
    }
    partial.finish().unwrap()
}

#[test]
fn received_chunks_form_a_durable_snapshot() {
    let (file, bytes) = sent();
    let disk = SimDisk::new(1);
    let store = open(&disk).unwrap();
    write(&store, 3, 10).unwrap();
    let received = receive_rest(store.receive(file.id()).unwrap(), &bytes);
    assert_eq!((received.id(), received.meta()), (file.id(), &meta(9)));
    assert_eq!(store.newest().unwrap().meta(), &meta(3), "not before it is adopted");
    store.adopt(received).unwrap();
    disk.crash_machine_keeping(KeepUnsynced::Nothing);
    let process = disk.process();
    let found = SnapshotStore::open(Arc::clone(&process), &directory(), GROUP).unwrap().newest().unwrap();
    assert_eq!((found.id(), found.meta()), (file.id(), &meta(9)));
    assert!(body(&found).unwrap() == state(9, LENGTH));
    assert_eq!(names(process.as_ref()), [file.id().final_name()]);
}

#[test]
fn large_snapshot_is_loaded_while_it_is_received_also_after_an_interruption() {
    static HAS_BEGUN: std::sync::Barrier = std::sync::Barrier::new(2);
    let file = write(&SnapshotStore::in_memory(GROUP), 9, 6 * LENGTH).unwrap();
    let bytes = file.read_at(0, usize::MAX).unwrap();
    let store = open(&SimDisk::new(1)).unwrap();
    store.preload_with(|body| {
        let mut content = vec![0; 100];
        body.read_exact(&mut content)?;
        HAS_BEGUN.wait();
        body.read_to_end(&mut content)?;
        Ok(Box::new(content))
    });
    store.receive(file.id()).unwrap().append(0, &bytes[..LENGTH]).unwrap();
    HAS_BEGUN.wait();
    let resumed = store.receive(file.id()).unwrap();
    HAS_BEGUN.wait();
    let loaded = receive_rest(resumed, &bytes).take_preloaded().expect("a state");
    assert!(loaded.downcast_ref() == Some(&state(9, 6 * LENGTH)));
}

#[test]
fn failed_preload_leaves_the_snapshot_usable() {
    let file = write(&SnapshotStore::in_memory(GROUP), 9, 6 * LENGTH).unwrap();
    let store = open(&SimDisk::new(1)).unwrap();
    store.preload_with(|_| panic!("a fault in the state machine"));
    let mut received = receive_rest(store.receive(file.id()).unwrap(), &file.read_at(0, usize::MAX).unwrap());
    assert!(received.take_preloaded().is_none());
    store.adopt(received).unwrap();
    assert!(body(&store.newest().unwrap()).unwrap() == state(9, 6 * LENGTH));
}

#[test]
fn chunks_may_repeat_and_overlap_but_leave_no_gap() {
    let (file, bytes) = sent();
    let store = open(&SimDisk::new(1)).unwrap();
    let mut partial = store.receive(file.id()).unwrap();
    partial.append(0, &bytes[..1000]).unwrap();
    partial.append(0, &bytes[..1000]).unwrap();
    partial.append(500, &bytes[500..2000]).unwrap();
    assert_eq!(partial.received(), 2000);
    let gap = partial.append(2001, &bytes[2001..3000]);
    assert!(matches!(gap, Err(SnapshotError::Gap { offset: 2001, received: 2000, .. })), "{gap:?}");
    let beyond = partial.append(2000, &vec![0; bytes.len()]);
    assert!(matches!(beyond, Err(SnapshotError::Gap { .. })), "{beyond:?}");
    assert!(partial.append(u64::MAX, b"x").is_err());
    assert_eq!(partial.received(), 2000);
    let early = store.receive(file.id()).unwrap().finish();
    assert!(matches!(early, Err(SnapshotError::Gap { received: 2000, .. })), "{early:?}");
    let again = store.receive(file.id()).unwrap();
    assert_eq!(again.received(), 2000, "an early finish costs nothing");
    store.adopt(receive_rest(again, &bytes)).unwrap();
}

#[test]
fn receive_resumes_even_after_restart() {
    let (file, bytes) = sent();
    let disk = SimDisk::new(1);
    let mut store = open(&disk).unwrap();
    for step in 1..=5_usize {
        let mut partial = store.receive(file.id()).unwrap();
        let from = partial.received() as usize;
        let through = step * 30_000;
        // After a restart, complete blocks are still present. The rest is requested again.
        assert!(from + (64 << 10) + 100 > (step - 1) * 30_000, "{from} at step {step}");
        partial.append(from as u64, &bytes[from..through]).unwrap();
        drop(partial);
        assert_eq!(store.receive(file.id()).unwrap().received() as usize, through, "the same process knows it all");
        store = open(&disk).unwrap();
    }
    store.adopt(receive_rest(store.receive(file.id()).unwrap(), &bytes)).unwrap();
    assert!(body(&store.newest().unwrap()).unwrap() == state(9, LENGTH));
}

#[test]
fn chunks_torn_by_crash_are_received_again() {
    let (file, bytes) = sent();
    for keep in (0..40).map(|n| KeepUnsynced::Bits(0x9e37_79b9_7f4a_7c15_u64.wrapping_mul(n))) {
        let (disk, process, store) = empty_store(1);
        let mut partial = store.receive(file.id()).unwrap();
        partial.append(0, &bytes[..150_000]).unwrap();
        process.sync_directory(&directory()).unwrap();
        disk.crash_machine_keeping(keep);
        let store = open(&disk).unwrap();
        let partial = store.receive(file.id()).unwrap();
        store.adopt(receive_rest(partial, &bytes)).unwrap();
        assert!(body(&store.newest().unwrap()).unwrap() == state(9, LENGTH));
    }
}

/// After a failed sync, the page cache may treat lost pages as clean. Later syncs would confirm them.
#[test]
fn failed_sync_restarts_the_receive() {
    let file = write(&SnapshotStore::in_memory(GROUP), 9, 3 << 20).unwrap();
    let bytes = file.read_at(0, usize::MAX).unwrap();
    let disk = SimDisk::new(1);
    let store = open(&disk).unwrap();
    let mut partial = store.receive(file.id()).unwrap();
    partial.append(0, &bytes[..1 << 20]).unwrap();
    disk.fail_next_sync();
    let failed = partial.append(1 << 20, &bytes[1 << 20..2 << 20]);
    assert!(matches!(failed, Err(SnapshotError::Io { .. })), "{failed:?}");
    assert!(partial.append(1 << 20, &bytes[1 << 20..]).is_err());
    let again = store.receive(file.id()).unwrap();
    assert_eq!(again.received(), 0);
    store.adopt(receive_rest(again, &bytes)).unwrap();
    disk.crash_machine_keeping(KeepUnsynced::Nothing);
    assert!(body(&open(&disk).unwrap().newest().unwrap()).unwrap() == state(9, 3 << 20));
}

#[test]
fn one_snapshot_is_received_at_a_time() {
    let (file, bytes) = sent();
    let other = write(&SnapshotStore::in_memory(GROUP), 10, 50).unwrap();
    let (disk, process, store) = empty_store(1);
    let mut first = store.receive(file.id()).unwrap();
    first.append(0, &bytes[..1000]).unwrap();
    let mut second = store.receive(other.id()).unwrap();
    assert_eq!(names(process.as_ref()), [other.id().name_while_receiving()], "the first is gone");
    let over = first.append(1000, &bytes[1000..2000]);
    assert!(matches!(over, Err(SnapshotError::Over { .. })), "{over:?}");
    second.append(0, &other.read_at(0, usize::MAX).unwrap()).unwrap();
    let second = second.finish().unwrap();
    // Receiving another snapshot does not affect those that are complete.
    let again = store.receive(other.id());
    assert!(matches!(again, Err(SnapshotError::Over { .. })), "{again:?}");
    let first = store.receive(file.id()).unwrap();
    assert_eq!(first.received(), 0);
    store.adopt(second).unwrap();
    assert_eq!(store.newest().unwrap().id(), other.id());
    drop(first);
    assert_eq!(names(process.as_ref()).len(), 2, "{:?}", names(process.as_ref()));
    // The next start removes files that will never be installed.
    let process = disk.process();
    SnapshotStore::open(Arc::clone(&process), &directory(), GROUP).unwrap();
    assert_eq!(names(process.as_ref()), [other.id().final_name()]);
}

#[test]
fn dropped_snapshot_can_be_received_again() {
    let (file, bytes) = sent();
    let (_disk, process, store) = empty_store(1);
    drop(receive_rest(store.receive(file.id()).unwrap(), &bytes));
    assert!(names(process.as_ref()).is_empty());
    let partial = store.receive(file.id()).unwrap();
    assert_eq!(partial.received(), 0);
    store.adopt(receive_rest(partial, &bytes)).unwrap();
}

#[test]
fn snapshot_not_matching_its_id_is_discarded() {
    let (file, bytes) = sent();
    let (_disk, process, store) = empty_store(1);
    for (at, id) in [
        (100_000, file.id()),
        (0, file.id()),
        (bytes.len() - 1, file.id()),
        (20, SnapshotId { checksum: file.id().checksum ^ 1, ..file.id() }),
        (20, SnapshotId { position: LogPosition::new(Term::new(3), LogIndex::new(8)), ..file.id() }),
    ] {
        let mut partial = store.receive(id).unwrap();
        let mut bytes = bytes.clone();
        // Flip a bit only if the identity is correct. With a wrong identity, the correct bytes must be refused.
        bytes[at] ^= u8::from(id == file.id());
        partial.append(0, &bytes).unwrap();
        let error = partial.finish().unwrap_err();
        assert!(matches!(error, SnapshotError::Damaged { .. }), "{error}");
        assert!(names(process.as_ref()).is_empty());
        assert_eq!(store.receive(id).unwrap().received(), 0, "from the beginning");
    }
    let other_group = SnapshotStore::in_memory(GroupId::new(2));
    let mut partial = other_group.receive(file.id()).unwrap();
    partial.append(0, &bytes).unwrap();
    assert!(partial.finish().unwrap_err().to_string().contains("another group"));
}
