//! Reads the snapshots on a simulated disk, independently of the code that writes them, according to
//! `docs/internals/DISK_FORMAT.md`.

use std::path::{Path, PathBuf};

use crc32fast::Hasher;
use raft_actor::consensus::{Configuration, GroupId, LogIndex, LogPosition, Term};
use raft_actor::internal::sim_disk::SimDisk;
use serde::Deserialize;

use super::segment_reader::SegmentFormatError;
use super::{DiskFormatError, damage_at};

const MAGIC: &[u8; 8] = b"raft-sn\n";
/// The versions of the snapshot format. Version 2 marks snapshots of Raft groups whose commands are versioned, and
/// version 3 those of groups with a revision. Version 4 has idempotency keys.
const FORMAT_VERSIONS: std::ops::RangeInclusive<u32> = 1..=4;
/// Size of the magic number, the version and the length of the header.
const BEFORE_HEADER_BYTES: usize = 16;
const HEADER_BYTES_MAX: usize = 16 << 20;
/// Size of the CRC, the length and the kind of a block.
const BEFORE_BLOCK_BYTES: usize = 12;
const BLOCK_BYTES_MAX: usize = 1 << 20;

const FRAMEWORK: u32 = 1;
const STATE: u32 = 2;
const END: u32 = 3;

/// A snapshot that would survive a power loss now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DurableSnapshot {
    /// The last log entry that the snapshot covers.
    pub position: LogPosition,
    /// The configuration in force at that entry.
    pub configuration: Configuration,
    /// The position of that configuration in the log.
    pub configured_at: LogPosition,
    /// The remembered answers to clients with sessions, in MessagePack.
    pub sessions: Vec<u8>,
    /// The state, as the state machine saved it.
    pub machine: Vec<u8>,
}

/// The content of a snapshot file's header.
#[derive(Debug, Deserialize)]
struct SnapshotHeader {
    group: GroupId,
    meta: HeaderMeta,
}

#[derive(Debug, Deserialize)]
struct HeaderMeta {
    position: LogPosition,
    configuration: Configuration,
    configured_at: LogPosition,
}

/// The parts of a snapshot's file name: last index and its term, size of the file, CRC-32.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SnapshotName {
    position: LogPosition,
    size_bytes: u64,
    checksum: u32,
}

/// Reads the durable snapshots of one group on one node, and follows their changes.
#[derive(Debug)]
pub(crate) struct SnapshotReader {
    disk: SimDisk,
    directory: PathBuf,
    group: GroupId,
    version: u64,
    newest: Option<(PathBuf, DurableSnapshot)>,
}

impl SnapshotReader {
    /// Creates a reader for the snapshots in `directory`, which need not exist yet. It has read nothing.
    pub(crate) fn new(disk: SimDisk, directory: impl Into<PathBuf>, group: GroupId) -> Self {
        Self { disk, directory: directory.into(), group, version: 0, newest: None }
    }

    /// Returns the newest durable snapshot, as it was last read.
    pub(crate) fn newest(&self) -> Option<&DurableSnapshot> {
        self.newest.as_ref().map(|(_, snapshot)| snapshot)
    }

    /// Returns the file of the newest durable snapshot.
    pub(crate) fn newest_file(&self) -> Option<&Path> {
        self.newest.as_ref().map(|(path, _)| &**path)
    }

    /// Returns whether the newest durable snapshot, if any, is unchanged since it was read.
    pub(crate) fn is_sound(&self) -> bool {
        let is_same = |path: &Path, bytes: &[u8], known| decode_snapshot(path, bytes, self.group).as_ref() == Ok(known);
        self.newest.as_ref().is_none_or(|(path, known)| {
            self.disk.with_durable(path, |bytes| is_same(path, bytes, known)).unwrap_or(false)
        })
    }

    /// Reads what has become durable since the last call. Returns whether there is another newest snapshot.
    ///
    /// # Errors
    /// If a file has the name of a complete snapshot, but does not contain one.
    pub(crate) fn follow(&mut self) -> Result<bool, DiskFormatError> {
        let synced = self.disk.synced_since(self.version);
        self.version = synced.version;
        if !synced.names && !synced.emptied && !synced.files.iter().any(|path| self.is_complete_snapshot(path)) {
            return Ok(false);
        }
        let newest = self.newest_name();
        let is_known = newest.as_ref() == self.newest.as_ref().map(|(path, _)| path);
        // Do not read the newest snapshot a second time, because it may be damaged by now. This also holds if an older
        // snapshot was completed in the meantime.
        if is_known && newest.as_ref().is_none_or(|path| !synced.files.contains(path)) {
            return Ok(false);
        }
        self.newest = match newest {
            Some(path) => {
                let read = self.disk.with_durable(&path, |bytes| decode_snapshot(&path, bytes, self.group));
                let read = read.unwrap_or(Err((0, "the snapshot vanished while it was read")));
                let snapshot = read.map_err(|fault| damage_at(&path, fault))?;
                Some((path, snapshot))
            }
            None => None,
        };
        Ok(true)
    }

    /// Returns the last entry of the newest unverified snapshot that is durable now, or zero.
    pub(crate) fn unverified_end(&self) -> LogIndex {
        let mut names = Vec::new();
        for path in self.disk.files().iter().filter(|path| path.parent() == Some(&self.directory)) {
            let Some(name) = parse_name(path, ".unverified") else { continue };
            if self.disk.with_durable(path, |bytes| bytes.len() as u64) == Some(name.size_bytes) {
                names.push(name);
            }
        }
        names.iter().map(|name| name.position.index).max().unwrap_or(LogIndex::ZERO)
    }

    fn is_complete_snapshot(&self, path: &Path) -> bool {
        path.parent() == Some(&self.directory) && parse_snapshot_name(path).is_some()
    }

    /// A crash may leave two snapshots. The one with the higher index counts.
    fn newest_name(&self) -> Option<PathBuf> {
        let mut found = self.disk.files();
        found.retain(|path| self.is_complete_snapshot(path));
        found.into_iter().max_by_key(|path| parse_snapshot_name(path).map(|name| name.position.index))
    }
}

/// Parses the name of a complete snapshot. Returns `None` for other files.
fn parse_snapshot_name(path: &Path) -> Option<SnapshotName> {
    parse_name(path, ".snapshot")
}

fn parse_name(path: &Path, ending: &str) -> Option<SnapshotName> {
    let stem = path.file_name()?.to_str()?.strip_suffix(ending)?;
    let parts: Vec<&str> = stem.split('-').collect();
    let [index, term, size, checksum] = parts[..] else { return None };
    Some(SnapshotName {
        position: LogPosition::new(Term::new(term.parse().ok()?), LogIndex::new(index.parse().ok()?)),
        size_bytes: size.parse().ok()?,
        checksum: u32::from_str_radix(checksum, 16).ok()?,
    })
}

fn u32_at(bytes: &[u8], at: usize) -> Result<u32, SegmentFormatError> {
    let four = bytes.get(at..at + 4).ok_or((at, "the snapshot ends too early"))?;
    Ok(u32::from_le_bytes(four.try_into().expect("four bytes are four bytes")))
}

/// Decodes a snapshot, and checks all of its bytes.
fn decode_snapshot(path: &Path, bytes: &[u8], group: GroupId) -> Result<DurableSnapshot, SegmentFormatError> {
    let name = parse_snapshot_name(path).ok_or((0, "the name of the file is invalid"))?;
    if bytes.len() as u64 != name.size_bytes {
        return Err((bytes.len(), "the snapshot has another length than its name says"));
    }
    let (meta, mut at) = read_header(bytes, group)?;
    if meta.position != name.position {
        return Err((0, "the snapshot covers another entry than its name says"));
    }
    let mut state = Vec::new();
    loop {
        let (kind, content, end) = read_block(bytes, at)?;
        match kind {
            FRAMEWORK => {}
            STATE => state.extend_from_slice(content),
            END => {
                check_final_block(bytes, at, content, name)?;
                if end != bytes.len() {
                    return Err((end, "there is data after the end"));
                }
                let HeaderMeta { position, configuration, configured_at } = meta;
                let (sessions, machine) = split_state(state).ok_or((at, "the answers to clients are incomplete"))?;
                return Ok(DurableSnapshot { position, configuration, configured_at, sessions, machine });
            }
            _ => return Err((at, "a block has an unknown kind")),
        }
        at = end;
    }
}

/// Returns the content of the header, and the offset of the first block.
fn read_header(bytes: &[u8], group: GroupId) -> Result<(HeaderMeta, usize), SegmentFormatError> {
    if bytes.get(..8) != Some(MAGIC) {
        return Err((0, "the file is not a snapshot"));
    }
    if !FORMAT_VERSIONS.contains(&u32_at(bytes, 8)?) {
        return Err((8, "the snapshot has a format that this reader does not know"));
    }
    let length = u32_at(bytes, 12)? as usize;
    let end = BEFORE_HEADER_BYTES + length;
    if length > HEADER_BYTES_MAX || u32_at(bytes, end)? != crc32fast::hash(&bytes[..end]) {
        return Err((BEFORE_HEADER_BYTES, "the header is damaged"));
    }
    let header: SnapshotHeader = rmp_serde::from_slice(&bytes[BEFORE_HEADER_BYTES..end])
        .map_err(|_| (BEFORE_HEADER_BYTES, "the header cannot be decoded"))?;
    if header.group != group {
        return Err((BEFORE_HEADER_BYTES, "the snapshot belongs to another group"));
    }
    Ok((header.meta, end + 4))
}

/// Splits the state into the answers to clients and the state of the state machine.
fn split_state(mut state: Vec<u8>) -> Option<(Vec<u8>, Vec<u8>)> {
    let (length, _) = state.split_first_chunk::<8>()?;
    let end = usize::try_from(u64::from_le_bytes(*length)).ok()?.checked_add(8)?;
    if end > state.len() {
        return None;
    }
    let machine = state.split_off(end);
    state.drain(..8);
    Some((state, machine))
}

/// Returns the kind and the content of the block at `at`, and its end.
fn read_block(bytes: &[u8], at: usize) -> Result<(u32, &[u8], usize), SegmentFormatError> {
    let length = u32_at(bytes, at + 4)? as usize;
    let kind = u32_at(bytes, at + 8)?;
    let begin = at + BEFORE_BLOCK_BYTES;
    let content = if length <= BLOCK_BYTES_MAX { bytes.get(begin..begin + length) } else { None };
    let content = content.ok_or((at, "a block is incomplete"))?;
    let mut hasher = Hasher::new();
    hasher.update(&(at as u64).to_le_bytes());
    hasher.update(&bytes[at + 4..begin + length]);
    if hasher.finalize() != u32_at(bytes, at)? {
        return Err((at, "a block is damaged"));
    }
    Ok((kind, content, begin + length))
}

/// Checks the last block at `at` against the name and the content of the file.
fn check_final_block(bytes: &[u8], at: usize, content: &[u8], name: SnapshotName) -> Result<(), SegmentFormatError> {
    let told = content.split_first_chunk::<8>().filter(|(_, rest)| rest.len() == 4);
    let (size, _) = told.ok_or((at, "the last block has the wrong length"))?;
    let checksum = crc32fast::hash(&bytes[..at]);
    let is_so = u64::from_le_bytes(*size) == name.size_bytes && u32_at(content, 8)? == checksum;
    if is_so && checksum == name.checksum { Ok(()) } else { Err((at, "the last block belongs to another snapshot")) }
}

#[cfg(test)]
mod tests;
