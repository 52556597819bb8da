use raft_actor::consensus::{Entries, Entry, HardState, LogPosition, LogWrite, Payload, Term};
use raft_actor::log_storage::{GroupWrite, LogStorage, Wal, WalOptions};

use super::*;

const NODE: NodeId = NodeId::new(1);

fn at(index: u64) -> LogPosition {
    LogPosition::new(Term::new(1), LogIndex::new(index))
}

fn open(disk: &SimDisk) -> Wal {
    Wal::open_on(disk.process(), WAL_DIRECTORY, WalOptions { segment_bytes: 16 << 10, ..WalOptions::default() })
        .expect("a log that can be read")
}

/// Writes one short entry without syncing it.
fn write(wal: &mut Wal, index: u64) {
    let payload = Payload::Command(bytes::Bytes::from_static(b"line"));
    let entries: Entries = vec![Entry { position: at(index), payload }].into();
    let hard_state = Some(HardState { term: Term::new(1), vote: Some(NODE), damage: None });
    wal.write(&[GroupWrite { group: GROUP, hard_state, log: Some(LogWrite::Append(entries)) }])
        .expect("there is space");
}

/// Returns a log with three durable entries and an unsynced fourth, and a reader that has read them. A bit of the first
/// entry is flipped on the disk. All entries are in one sector, so the page cache has the original content and will
/// write it again.
fn flipped_under_a_dirty_page() -> (SimDisk, GroupDiskReaders) {
    let disk = SimDisk::new(7);
    let mut readers = GroupDiskReaders::default();
    readers.add(NODE, &disk);
    let mut wal = open(&disk);
    for index in 1..=3 {
        write(&mut wal, index);
        wal.sync().expect("the disk works");
    }
    write(&mut wal, 4);
    assert!(readers.follow(NODE).expect("it is intact").is_some());
    let first = readers.earlier_records(NODE).into_iter().next().expect("three batches");
    assert!(disk.flip_bit(&first.path, first.offset + first.length - 1, 3));
    readers.damaged(NODE);
    let mut stranger = DurableReader::new(disk.clone(), WAL_DIRECTORY);
    assert!(stranger.reread().is_err(), "it is damaged now");
    (disk, readers)
}

/// The process dies. The next process finds the original content in the page cache and syncs it, so the damage is gone.
/// The reader must read this disk again, instead of relying on what it knew before.
#[test]
fn bit_flip_healed_by_dirty_page_is_gone_at_start() {
    let (disk, mut readers) = flipped_under_a_dirty_page();
    disk.kill_process();
    let mut wal = open(&disk);
    let found = wal.recover(GROUP).expect("it is intact");
    assert_eq!((found.hard_state.damage, found.log.last()), (None, at(4)));
    assert!(readers.is_damaged(NODE) && readers.follow(NODE).expect("it is not read").is_none());

    readers.reread(NODE).expect("it is intact again");
    assert!(!readers.is_damaged(NODE));
    let last = |readers: &GroupDiskReaders| readers.reader(NODE).expect("it exists").last();
    assert_eq!(last(&readers), at(4));
    write(&mut wal, 5);
    wal.sync().expect("the disk works");
    assert!(readers.follow(NODE).expect("it is intact").is_some(), "it is followed again");
    assert_eq!(last(&readers), at(5));
    readers.check().expect("also from the beginning");
}

/// A power loss also erases the page cache, so the damage remains. A server that starts as if nothing had happened is
/// detected.
#[test]
fn unhealed_bit_flip_is_seen_at_start() {
    let (disk, mut readers) = flipped_under_a_dirty_page();
    disk.crash_machine_keeping(raft_actor::internal::sim_disk::KeepUnsynced::Nothing);
    assert!(readers.reread(NODE).is_err());
    assert!(!readers.is_damaged(NODE), "it is read from now on");
}
