//! Tests the write-ahead log on real files.

use std::fs;
use std::path::{Path, PathBuf};

use raft_actor_core::{HardState, Term};
use tempfile::TempDir;

use super::*;
use crate::log_storage::contract::{self, ExpectedLog, commands};

mod corruption;
mod disk_faults;
mod erasure;
mod faulty_disk;
mod full_disk;
mod random_crashes;
mod recycling;
mod repair;
mod tampered_files;
mod torn_tail;

/// Size of a segment in bytes. It is so small that a new segment starts after a few batches.
const SMALL: u64 = 16 << 10;

pub(super) fn options(segment_bytes: u64) -> WalOptions {
    WalOptions { segment_bytes, repair: false, ..WalOptions::default() }
}

pub(super) fn temp_dir() -> TempDir {
    tempfile::tempdir().expect("the machine has room for a temporary directory")
}

pub(super) fn open(directory: &Path) -> Wal {
    faulty_disk::FaultyDisk::without_syncs().open(directory)
}

/// Opens a log in a new directory.
fn empty_log() -> (TempDir, Wal) {
    let directory = temp_dir();
    let wal = open(directory.path());
    (directory, wal)
}

pub(super) fn append(group: u64, entries: raft_actor_core::Entries) -> GroupWrite {
    GroupWrite { group: group.into(), hard_state: None, log: Some(LogWrite::Append(entries)) }
}

pub(super) fn vote(group: u64, term: u64) -> GroupWrite {
    let hard_state = HardState { term: Term::new(term), vote: Some(3.into()), damage: None };
    GroupWrite { group: group.into(), hard_state: Some(hard_state), log: None }
}

pub(super) fn write_and_sync(wal: &mut Wal, writes: &[GroupWrite]) {
    wal.write(writes).expect("a write succeeds");
    wal.sync().expect("a sync succeeds");
}

/// Writes a batch to the log and to the model, and syncs.
pub(super) fn write(wal: &mut Wal, model: &mut ExpectedLog, writes: &[GroupWrite]) {
    write_and_sync(wal, writes);
    model.write(writes);
}

/// Returns the segments in a directory, oldest first.
pub(super) fn segments(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory).expect("the directory is there");
    let mut found: Vec<_> = files.map(|file| file.expect("it can be listed").path()).collect();
    found.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("segment-")));
    found.sort();
    found
}

/// A record in a segment: its offset and its header.
#[derive(Debug, Clone, Copy)]
pub(super) struct RecordLocation {
    pub(super) offset: usize,
    pub(super) header: RecordHeader,
}

impl RecordLocation {
    /// Returns the offset after the payload.
    pub(super) fn end(&self) -> usize {
        self.offset + record::HEADER_BYTES + self.header.length as usize
    }
}

/// Decodes all records of a segment.
pub(super) fn records(segment: &[u8]) -> Vec<RecordLocation> {
    let mut found = Vec::new();
    let mut offset = 0;
    while let Some(header) = segment.get(offset..).and_then(|rest| RecordHeader::decode(rest, offset as u32)) {
        found.push(RecordLocation { offset, header });
        offset += header.record_bytes() as usize;
    }
    found
}

/// Replaces all segments of a log by one with the given bytes, and opens the log.
pub(super) fn open_with(directory: &Path, segment: &str, bytes: &[u8]) -> Result<Wal, LogError> {
    for path in segments(directory) {
        fs::remove_file(path).expect("a segment can be removed");
    }
    fs::write(directory.join(segment), bytes).expect("a segment can be written");
    Wal::open_on(Arc::new(faulty_disk::FaultyDisk::without_syncs()), directory, options(SMALL))
}

/// Returns the index of the last entry of group 1.
pub(super) fn last_index(wal: &mut Wal) -> u64 {
    let recovered = wal.recover(1.into()).expect("the group can be recovered");
    let last = recovered.log.last().index;
    let read = wal.reader().read(1.into(), LogIndex::new(1), last, u64::MAX).expect("the entries can be read");
    assert_eq!(read.last_position().map(|position| position.index).unwrap_or_default(), last);
    last.get()
}

#[test]
fn wal_keeps_storage_contract() {
    let directory = temp_dir();
    contract::check(|place| {
        Wal::open(directory.path().join(place.to_string()), WalOptions::default()).expect("the log opens")
    });
}

#[test]
fn wal_keeps_storage_contract_with_tiny_segments() {
    let directory = temp_dir();
    contract::check(|place| open(&directory.path().join(place.to_string())));
}

#[test]
fn file_grows_only_once_in_several_batches() {
    let directory = temp_dir();
    let mut wal = Wal::open(directory.path(), WalOptions::default()).expect("the log opens");
    let mut lengths = std::collections::BTreeSet::new();
    // Each batch has about 90 KiB.
    for batch in 0..18 {
        write_and_sync(&mut wal, &[append(1, commands(1, batch * 1_000 + 1..=(batch + 1) * 1_000))]);
        lengths.insert(fs::metadata(&segments(directory.path())[0]).expect("the segment is there").len());
    }
    assert!(lengths.len() <= 3, "{lengths:?}");
}
