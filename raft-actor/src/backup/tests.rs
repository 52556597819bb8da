//! Tests backup files on a simulated disk.

use crate::internal::backup::restore_on;
use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, SnapshotMeta, Term};
use tokio::sync::Semaphore;

use super::*;
use crate::log_storage::disk::Disk;
use crate::log_storage::sim_disk::SimDisk;
use crate::log_storage::{DataDirectory, LogError};
use crate::state_machine::snapshots::SnapshotStore;

const FILE: &str = "/backups/shop.backup";

fn position() -> LogPosition {
    LogPosition::new(Term::new(3), LogIndex::new(70))
}

fn state(length: usize) -> Vec<u8> {
    (0..length).map(|n| (n as u64).wrapping_mul(2_654_435_761).to_le_bytes()[2]).collect()
}

/// Returns the content of a snapshot: no sessions, and a state of this length.
fn body(length: usize) -> Vec<u8> {
    let mut body = Vec::new();
    crate::state_machine::Sessions::default().save(&mut body).expect("it is in memory");
    [body, state(length)].concat()
}

/// Returns the bytes of a backup of group 7 in cluster `shop`, with a state of this length.
fn backup(length: usize) -> Vec<u8> {
    let configuration = Configuration::of_voters([(1.into(), "a:7101"), (2.into(), "b:7101")]);
    let meta = SnapshotMeta { position: position(), configuration, configured_at: LogPosition::ZERO };
    let store = SnapshotStore::in_memory(GroupId::new(7));
    let snapshot = store.write(&meta, |out| out.write_all(&body(length))).expect("there is room");
    let turn = Arc::new(Semaphore::new(1)).try_acquire_owned().expect("it has one");
    let mut backup = Backup::new("shop", None, snapshot, false, turn);
    let mut bytes = Vec::new();
    backup.read_to_end(&mut bytes).expect("it is in memory");
    assert_eq!(backup.info().size_bytes, bytes.len() as u64);
    bytes
}

/// Puts a file on a disk, and opens it.
fn open(disk: &dyn Disk, bytes: &[u8]) -> Result<BackupFile, BackupError> {
    let path = Path::new(FILE);
    disk.create_directory(path.parent().expect("it has one")).expect("there is room");
    disk.create(path).and_then(|file| file.write_at(bytes, 0)).expect("there is room");
    BackupFile::open_on(disk, path, |_| ())
}

fn new_backup_writer(disk: &Arc<dyn Disk>, replaces: bool) -> Result<BackupWriter, BackupError> {
    disk.create_directory(Path::new("/backups")).expect("there is room");
    BackupWriter::create_on(Arc::clone(disk), Path::new(FILE), replaces)
}

#[test]
fn backup_round_trips() {
    for length in [0, 1, 200_000] {
        let disk = SimDisk::new(1).process();
        let bytes = backup(length);
        let file = open(disk.as_ref(), &bytes).expect("it is whole");
        let info = file.info();
        assert_eq!((info.cluster.as_str(), info.group.get(), info.position), ("shop", 7, position()));
        assert_eq!(info.configuration.addresses[&2.into()], "b:7101");
        assert_eq!(info.size_bytes, bytes.len() as u64);
        let mut content = Vec::new();
        file.snapshot().body().read_to_end(&mut content).expect("it is whole");
        assert!(content == body(length));
    }
}

#[test]
fn changed_byte_is_reported_with_its_offset() {
    let disk = SimDisk::new(1).process();
    let whole = backup(500);
    for at in 0..whole.len() {
        let mut altered = whole.clone();
        altered[at] ^= 1 << (at % 8);
        match open(disk.as_ref(), &altered).expect_err("it is not what was written") {
            BackupError::NoBackup { .. } => assert!(at < 8, "byte {at}"),
            // If the changed byte is part of a length, the checksum is expected at another offset.
            BackupError::Damaged { offset, .. } => assert!(offset <= whole.len() as u64, "byte {at}: {offset}"),
            error => panic!("byte {at}: {error}"),
        }
    }
    // In a large file, the error names the offset of the damaged block.
    let mut altered = backup(500_000);
    altered[300_000] ^= 1;
    let error = open(disk.as_ref(), &altered).expect_err("a bit has flipped");
    assert!(matches!(error, BackupError::Damaged { offset: 230_000..=300_000, .. }), "{error}");
}

#[test]
fn backup_that_is_cut_short_or_longer_is_refused() {
    let disk = SimDisk::new(1).process();
    let whole = backup(500);
    for length in 0..whole.len() {
        let error = open(disk.as_ref(), &whole[..length]).expect_err("its end is missing");
        assert!(matches!(error, BackupError::Damaged { .. }) || length == 0, "{length}: {error}");
    }
    let longer = [whole.as_slice(), b"x"].concat();
    let error = open(disk.as_ref(), &longer).expect_err("something follows");
    assert!(matches!(error, BackupError::Damaged { offset, .. } if offset == whole.len() as u64), "{error}");
}

#[test]
fn backup_of_newer_build_is_refused_by_version() {
    let mut newer = backup(10);
    let end = 16 + u32::from_le_bytes(newer[12..16].try_into().expect("four bytes")) as usize;
    newer[8] = 3;
    let crc = crc32fast::hash(&newer[..end]);
    newer[end..end + 4].copy_from_slice(&crc.to_le_bytes());
    let error = open(SimDisk::new(1).process().as_ref(), &newer).expect_err("it has version 3").to_string();
    assert!(error.contains("written by raft-actor ") && error.contains("use that build"), "{error}");
}

#[test]
fn mutated_header_is_refused_or_describes_the_snapshot() {
    let whole = backup(10);
    let end = 16 + u32::from_le_bytes(whole[12..16].try_into().expect("four bytes")) as usize;
    let mut accepted = 0;
    for content in crate::fuzz::mutations(&[&whole[16..end]]) {
        let mut bytes = crate::tests::sealed_header(&whole, &content);
        bytes.extend_from_slice(&whole[end + 4..]);
        let Ok(file) = open(SimDisk::new(1).process().as_ref(), &bytes) else { continue };
        let info = file.info();
        assert_eq!((info.group.get(), info.position, info.size_bytes), (7, position(), bytes.len() as u64));
        accepted += 1;
    }
    assert!(accepted > 0);
}

/// The file gets its name when it is complete, and replaces an existing file only on request.
#[test]
fn backup_file_is_renamed_only_when_complete() {
    // The backup is so large that the writer checks parts of it before it is complete.
    let whole = backup(20 << 20);
    let disk = SimDisk::new(1);
    let process = disk.process();
    let names = || process.list(Path::new("/backups")).expect("it is there");
    let mut first = new_backup_writer(&process, false).expect("there is no such file");
    assert!(matches!(new_backup_writer(&process, false), Err(BackupError::InUse { .. })));
    whole.chunks(1 << 20).for_each(|piece| first.write_all(piece).expect("it is in order"));
    assert_eq!(names(), ["shop.backup.partial"]);
    assert_eq!(first.finish().expect("it is in order").size_bytes, whole.len() as u64);
    assert_eq!(disk.files(), [Path::new(FILE)], "the name is durable");

    assert!(matches!(new_backup_writer(&process, false), Err(BackupError::Exists { .. })));
    let mut second = new_backup_writer(&process, true).expect("it may replace the first");
    second.write_all(&whole[..whole.len() - 1]).expect("it is in order so far");
    second.finish().expect_err("a byte is missing");
    assert_eq!(names(), ["shop.backup"]);
    BackupFile::open_on(process.as_ref(), Path::new(FILE), |_| ()).expect("the first is still there");
}

#[test]
fn damage_in_transit_is_detected_early() {
    let mut altered = backup(40 << 20);
    altered[1 << 20] ^= 1;
    let mut writer = new_backup_writer(&SimDisk::new(1).process(), false).expect("there is no such file");
    let arrived = altered.chunks(1 << 20).take_while(|piece| writer.append(piece).is_ok()).count();
    assert!(arrived < 20, "{arrived} MiB");
}

#[test]
fn restore_needs_an_empty_directory() {
    let disk = SimDisk::new(1).process();
    let file = [open(disk.as_ref(), &backup(1000)).expect("it is whole")];
    let restore = |path: &str, node: u64| restore_on(&disk, &file, Path::new(path), &NewCluster::of(node).seed(1));
    let error = restore("/backups", 1).expect_err("the backup is there");
    assert!(matches!(&error, BackupError::Directory(LogError::NotEmpty { .. })), "{error}");
    assert_eq!(disk.list(Path::new("/backups")).expect("it is there"), ["shop.backup"], "nothing was touched");
    let error = restore("/data", 3).expect_err("node 3 was no member");
    assert!(matches!(error, BackupError::NoAddress { .. }), "{error}");

    disk.create_directory(Path::new("/data/lost+found")).expect("there is room");
    let restored = restore("/data", 2).expect("it is empty");
    assert_eq!((restored.cluster.as_str(), restored.address.as_str()), ("shop", "b:7101"));
    let owner = DataDirectory::open_on(Arc::clone(&disk), "/data").expect("it is complete").identity().cloned();
    assert!(owner.is_some_and(|owner| owner.node == 2.into() && owner.confirmed && owner.has_log));
    let error = restore("/data", 2).expect_err("it is in use now");
    assert!(matches!(error, BackupError::Directory(LogError::NotEmpty { .. })), "{error}");
}

#[test]
fn verifying_a_backup_reports_progress() {
    let disk = SimDisk::new(1).process();
    let size_bytes = open(disk.as_ref(), &backup(200_000)).expect("it is whole").info().size_bytes;
    let reached = Arc::new(AtomicU64::new(0));
    let seen = Arc::clone(&reached);
    let progress = move |position| seen.store(position, Ordering::Relaxed);
    BackupFile::open_on(disk.as_ref(), Path::new(FILE), progress).expect("it is whole");
    assert_eq!(reached.load(Ordering::Relaxed), size_bytes);
}
