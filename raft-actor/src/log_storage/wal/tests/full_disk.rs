//! Tests the log on a disk that is nearly full. Data that only makes the log faster or safer must never stop it while
//! there is space for the actual writes.

use raft_actor_core::DiskSpace;

use super::faulty_disk::FaultyDisk;
use super::*;
use crate::log_storage::sim_disk::SimDisk;

/// Appends small batches to group 1 after entry `last`, until one does not fit. Returns the last acknowledged entry.
fn fill(wal: &mut Wal, mut last: u64, mut between: impl FnMut(&mut Wal)) -> u64 {
    loop {
        let written = wal.write(&[append(1, commands(1, last + 1..=last + 3))]).and_then(|()| wal.sync());
        match written {
            Ok(()) => last += 3,
            Err(error) => {
                assert!(error.is_out_of_space(), "{error}");
                return last;
            }
        }
        between(wal);
    }
}

/// Returns how many entries of group 1 fit into this many bytes.
fn entries_that_fit(bytes: u64) -> u64 {
    let disk = SimDisk::new(0);
    let mut wal = Wal::open_on(disk.process(), "/wal", options(1 << 20)).unwrap();
    let start = wal.active.end;
    wal.write(&[append(1, commands(1, 1..=300))]).unwrap();
    300 * (bytes - start) / (wal.active.end - start)
}

#[test]
fn log_can_use_all_free_space() {
    for quota in (3_000..30_000).step_by(1_931) {
        for is_idle_between in [false, true] {
            let disk = SimDisk::new(0);
            disk.set_quota(Some(quota));
            let mut wal = Wal::open_on(disk.process(), "/wal", options(1 << 20)).unwrap();
            let last =
                fill(&mut wal, 0, |wal| while is_idle_between && wal.idle().expect("what can wait may fail to fit") {});
            let fitting = entries_that_fit(quota);
            // Fewer entries fit, because other records take up a little space.
            assert!(last + 3 >= fitting * 7 / 10, "{last} of {fitting} entries in {quota} bytes");
            drop(wal);
            disk.set_quota(None);
            let mut wal = Wal::open_on(disk.process(), "/wal", options(1 << 20)).unwrap();
            assert!(last_index(&mut wal) >= last);
        }
    }
}

#[test]
fn file_size_limit_leads_to_more_segments() {
    let directory = temp_dir();
    let disk = FaultyDisk::without_syncs();
    disk.plan().file_bytes_max = Some(5_000);
    let mut wal = disk.open(directory.path());
    for first in (1..900).step_by(3) {
        write_and_sync(&mut wal, &[append(1, commands(1, first..=first + 2))]);
        if first % 5 == 0 {
            while wal.idle().unwrap() {}
        }
    }
    assert!(segments(directory.path()).len() > 5);
    drop(wal);
    assert_eq!(last_index(&mut disk.open(directory.path())), 900);
}

#[test]
fn log_releases_preallocated_space_when_needed() {
    let disk = SimDisk::new(0);
    let mut wal = Wal::open_on(disk.process(), "/wal", options(16 << 20)).unwrap();
    wal.write(&[append(1, commands(1, 1..=3))]).unwrap();
    while wal.idle().unwrap() {}
    // Extends the file, as if the log continued in a segment that was full before.
    wal.active.extend(16 << 20, 16 << 20).unwrap();
    wal.spare = Some(wal.files.create_spare().unwrap());
    let before = disk.bytes();
    wal.make_room().unwrap();
    assert!(wal.spare.is_none() && disk.bytes() < before / 2, "{} of {before} bytes", disk.bytes());
    write_and_sync(&mut wal, &[append(1, commands(1, 4..=6))]);
    assert_eq!(last_index(&mut wal), 6);
}

/// Returns a log on a disk that another program has filled, and the disk. The log has one entry, and its file that
/// reserves space for a full disk.
fn on_a_full_disk() -> (Wal, SimDisk) {
    let disk = SimDisk::new(0);
    disk.set_quota(Some(1 << 20));
    let mut wal = Wal::open_on(disk.process(), "/wal", options(64 << 10)).unwrap();
    write_and_sync(&mut wal, &[append(1, commands(1, 1..=1))]);
    assert!(wal.measure_room().is_some_and(|free| free < 1 << 20));
    assert_eq!(wal.room(), DiskSpace::Enough);
    disk.set_quota(Some(0));
    assert_eq!(wal.measure_room(), Some(0));
    assert_eq!(wal.room(), DiskSpace::Low);
    (wal, disk)
}

#[test]
fn reserve_covers_in_flight_writes_and_votes() {
    let (mut wal, disk) = on_a_full_disk();
    let mut last = 1;
    while wal.room() != DiskSpace::Full {
        write_and_sync(&mut wal, &[append(1, commands(1, last + 1..=last + 9))]);
        last += 9;
    }
    for term in 2..500 {
        write_and_sync(&mut wal, &[vote(1, term)]);
    }
    assert_eq!(last_index(&mut wal), last);
    wal.measure_room();
    assert_eq!(wal.room(), DiskSpace::Full, "there is no space for another reserve");

    disk.set_quota(Some(disk.bytes() + (120 << 10)));
    wal.measure_room();
    assert_eq!(wal.room(), DiskSpace::Low, "there is a reserve again, and little else");
    disk.set_quota(Some(1 << 20));
    wal.measure_room();
    assert_eq!(wal.room(), DiskSpace::Enough);
    drop(wal);
    let mut wal = Wal::open_on(disk.process(), "/wal", options(64 << 10)).unwrap();
    assert_eq!((last_index(&mut wal), wal.recover(1.into()).unwrap().hard_state.term), (last, Term::new(499)));
}

/// After a crash, the log writes its last batch again, into a new file.
#[test]
fn log_opens_on_full_disk_using_reserve() {
    let (mut wal, disk) = on_a_full_disk();
    write_and_sync(&mut wal, &[vote(1, 7)]);
    drop(wal);
    let mut wal = Wal::open_on(disk.process(), "/wal", options(64 << 10)).unwrap();
    assert_eq!((last_index(&mut wal), wal.recover(1.into()).unwrap().hard_state.term), (1, Term::new(7)));
    wal.measure_room();
    assert_eq!(wal.room(), DiskSpace::Full);
}
