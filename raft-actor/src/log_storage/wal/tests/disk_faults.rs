//! Tests the log on a disk that fails.

use std::io::ErrorKind;

use super::faulty_disk::FaultyDisk;
use super::*;

fn log_on_faulty_disk() -> (TempDir, FaultyDisk, Wal) {
    let directory = temp_dir();
    let disk = FaultyDisk::default();
    let wal = disk.open(directory.path());
    (directory, disk, wal)
}

fn assert_stopped(wal: &mut Wal) {
    assert!(matches!(wal.sync().unwrap_err(), LogError::Stopped));
    assert!(matches!(wal.write(&[vote(1, 9)]).unwrap_err(), LogError::Stopped));
    assert!(matches!(wal.idle().unwrap_err(), LogError::Stopped));
    assert!(matches!(wal.recover(1.into()).unwrap_err(), LogError::Stopped));
    let read = wal.reader().read(1.into(), LogIndex::new(1), LogIndex::new(9), u64::MAX);
    assert!(matches!(read.unwrap_err(), LogError::Stopped));
}

/// After a failed sync, the kernel may have dropped the data, and the next sync succeeds without writing it.
#[test]
fn failed_sync_is_never_retried_or_acked() {
    let (_directory, disk, mut wal) = log_on_faulty_disk();
    write_and_sync(&mut wal, &[append(1, commands(1, 1..=3))]);
    wal.write(&[append(1, commands(1, 4..=5))]).unwrap();
    disk.plan().syncs_left = Some(0);
    let error = wal.sync().unwrap_err();
    assert!(matches!(error, LogError::Io { action: "sync", .. }), "{error}");
    let calls = disk.plan().calls.len();
    assert_stopped(&mut wal);
    assert_eq!(disk.plan().calls.len(), calls, "nothing touches the disk after a failure");
}

/// The page cache still holds the data of the failed sync. The next opening finds it, and writes it again before
/// returning it.
#[test]
fn data_found_after_failed_sync_is_rewritten() {
    let (directory, disk, mut wal) = log_on_faulty_disk();
    wal.write(&[append(1, commands(1, 1..=3))]).unwrap();
    disk.plan().syncs_left = Some(0);
    wal.sync().unwrap_err();
    drop(wal);
    disk.plan().calls.clear();
    let mut wal = disk.open(directory.path());
    assert_eq!(last_index(&mut wal), 3);
    assert_eq!(
        disk.plan().calls,
        [
            // First, the names of the existing files become durable.
            ["sync directory"].as_slice(),
            // Then the state of all groups and the entries become durable, before the new segment gets its name.
            &["write", "write", "sync", "rename", "sync directory"],
            // Last, the old segment gets the record that marks its end, and becomes a spare file.
            &["write", "sync", "rename", "sync directory"],
        ]
        .concat(),
    );
}

#[test]
fn full_disk_fails_write_without_ack() {
    for room in (0..4000).step_by(131) {
        let (directory, disk, mut wal) = log_on_faulty_disk();
        write_and_sync(&mut wal, &[append(1, commands(1, 1..=3))]);
        disk.plan().writable_bytes = Some(room);
        let mut acknowledged = 3;
        let error = loop {
            let result = wal.write(&[append(1, commands(1, acknowledged + 1..=acknowledged + 9))]);
            match result.and_then(|()| wal.sync()) {
                Ok(()) => acknowledged += 9,
                Err(error) => break error,
            }
        };
        assert!(
            matches!(&error, LogError::Io { action: "write to", source, .. }
            if source.kind() == ErrorKind::StorageFull),
            "{error}"
        );
        assert_stopped(&mut wal);
        drop(wal);
        disk.plan().writable_bytes = None;
        let found = last_index(&mut disk.open(directory.path()));
        assert!(found >= acknowledged, "{found} of {acknowledged} entries are left with room for {room} bytes");
    }
}

/// A file prepared for the next segment only saves time. If there is no space for one, the node must continue as long
/// as its writes fit.
#[test]
fn disk_without_space_for_spare_takes_writes() {
    let directory = temp_dir();
    let disk = FaultyDisk::without_syncs();
    let mut wal = disk.open(directory.path());
    let mut last = 0;
    while wal.active.end < SMALL / 2 || wal.active.length < SMALL {
        write_and_sync(&mut wal, &[append(1, commands(1, last + 1..=last + 9))]);
        last += 9;
    }
    disk.plan().writable_bytes = Some(1000);
    while wal.idle().unwrap() {}
    assert!(wal.spare.is_none());
    let names = fs::read_dir(directory.path()).unwrap().map(|file| file.unwrap().file_name());
    assert!(!names.into_iter().any(|name| name.to_string_lossy().starts_with("spare-")), "its room is given back");
    disk.plan().writable_bytes = Some(1000);
    write_and_sync(&mut wal, &[append(1, commands(1, last + 1..=last + 1))]);
    assert_eq!(last_index(&mut wal), last + 1);
}

/// After any failure of the disk the log stops. The next opening finds everything that was acknowledged.
#[test]
fn failed_sync_anywhere_loses_no_acked_write() {
    for syncs in 0..60 {
        let (directory, disk, mut wal) = log_on_faulty_disk();
        let mut model = ExpectedLog::default();
        disk.plan().syncs_left = Some(syncs);
        let mut next = 1;
        loop {
            let mut batch = vec![append(1, commands(1, next..=next + 39)), append(2, commands(1, next..=next + 39))];
            if next > 40 {
                let log = Some(LogWrite::Compact { through: LogIndex::new(next - 20) });
                batch.push(GroupWrite { group: 1.into(), hard_state: None, log });
            }
            if wal.write(&batch).is_err() || wal.sync().is_err() {
                break;
            }
            model.write(&batch);
            next += 40;
            if next % 3 == 0 && wal.idle().is_err() {
                break;
            }
        }
        assert_stopped(&mut wal);
        drop(wal);
        let mut wal = disk.open(directory.path());
        for group in [1, 2] {
            let (_, last) = model.bounds(group.into());
            let found = wal.recover(group.into()).unwrap().log.last();
            assert!(found >= last, "group {group} ends at {found}, not at {last}");
        }
    }
}
