//! The beginning of a backup file. The file of a snapshot follows it, as the node has it on its disk. So a backup is
//! made and checked at the speed of a copy, and the format of the state is described only once, in
//! `docs/internals/DISK_FORMAT.md`.

use std::path::Path;

use raft_actor_core::{Configuration, GroupId};
use serde::{Deserialize, Serialize};

use super::error::{BackupError, io_error};
use crate::encoding::{decode_record, encode_to_vec};
use crate::log_storage::disk::DiskFile;
use crate::log_storage::seal_header;
use crate::state_machine::snapshots::{SNAPSHOT_FORMAT, SnapshotId};

const MAGIC: &[u8; 8] = b"raft-bk\n";
/// The newest format version that this build can read. Its header does not identify the snapshot, so that it can be sent
/// before the snapshot is written.
pub(super) const VERSION: u32 = 2;
/// The format version of backups whose header identifies the snapshot. All builds with backups can read it.
const VERSION_WITH_ID: u32 = 1;
/// Size of the magic bytes, the version and the length of the header.
pub(super) const PREAMBLE_BYTES: usize = 16;
/// Maximum size of the header, which holds the members and their addresses. A longer one is corrupt.
const HEADER_BYTES_MAX: usize = 16 << 20;
/// Maximum size of everything before the snapshot.
pub(super) const BEGINNING_BYTES_MAX: u64 = (PREAMBLE_BYTES + HEADER_BYTES_MAX + 4) as u64;

/// The header of a backup file. It describes the snapshot that follows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct BackupHeader {
    /// The name and the version of the program that wrote the file.
    pub(super) written_by: String,
    pub(super) cluster: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) program: Option<String>,
    pub(super) group: GroupId,
    /// The members at the last entry that the state contains.
    pub(super) configuration: Configuration,
    /// The format version of the snapshot.
    pub(super) snapshot_format: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) snapshot: Option<SnapshotId>,
    /// Whether no leader has confirmed that the state contains every acknowledged write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) may_be_old: bool,
}

/// The name of the program that wrote a backup. It is the only field that a header has in every version of the format.
#[derive(Deserialize)]
struct WrittenBy {
    #[serde(default)]
    written_by: String,
}

/// Encodes everything before the snapshot.
pub(super) fn encode(header: &BackupHeader) -> Vec<u8> {
    let version = if header.snapshot.is_some() { VERSION_WITH_ID } else { VERSION };
    let header = encode_to_vec(header).expect("a header has only fields that MessagePack can hold");
    seal_header(MAGIC, version, &header).expect("a header is small")
}

/// Reads everything before the snapshot. Returns the header, and the offset at which the snapshot begins.
pub(super) fn read(file: &dyn DiskFile, path: &Path) -> Result<(BackupHeader, u64), BackupError> {
    let damaged = |offset: usize, what| BackupError::Damaged { path: path.to_owned(), offset: offset as u64, what };
    let read = |length: usize| {
        let mut bytes = vec![0; length];
        let count = file.read_at(&mut bytes, 0).map_err(io_error("read", path))?;
        bytes.truncate(count);
        Ok::<_, BackupError>(bytes)
    };
    let preamble = read(PREAMBLE_BYTES)?;
    let magic = &preamble[..preamble.len().min(MAGIC.len())];
    if magic.is_empty() || !MAGIC.starts_with(magic) {
        return Err(BackupError::NoBackup { path: path.to_owned() });
    }
    if preamble.len() < PREAMBLE_BYTES {
        return Err(damaged(preamble.len(), "the file is cut short"));
    }
    let length = u32_at(&preamble, 12) as usize;
    if length > HEADER_BYTES_MAX {
        return Err(damaged(12, "the length of the header makes no sense"));
    }
    let end = PREAMBLE_BYTES + length;
    let start = read(end + 4)?;
    if start.len() < end + 4 {
        return Err(damaged(start.len(), "the file is cut short"));
    }
    if crc32fast::hash(&start[..end]) != u32_at(&start, end) {
        return Err(damaged(end, "the checksum of the header does not match"));
    }
    let version = u32_at(&start, 8);
    let header = &start[PREAMBLE_BYTES..end];
    let newer =
        |found, supported, written_by| BackupError::Version { path: path.to_owned(), found, supported, written_by };
    if !(VERSION_WITH_ID..=VERSION).contains(&version) {
        let author = decode_record(header).map_or_else(|_| String::new(), |WrittenBy { written_by }| written_by);
        let author = if author.is_empty() { "a newer build".to_owned() } else { author };
        return Err(newer(version, VERSION, author));
    }
    let header: BackupHeader =
        decode_record(header).map_err(|_| damaged(PREAMBLE_BYTES, "the header cannot be decoded"))?;
    if header.snapshot_format > SNAPSHOT_FORMAT {
        return Err(newer(header.snapshot_format, SNAPSHOT_FORMAT, header.written_by));
    }
    Ok((header, (end + 4) as u64))
}

/// Returns the offset at which the snapshot begins, given the first bytes of a backup.
pub(super) fn snapshot_offset(preamble: &[u8; PREAMBLE_BYTES]) -> u64 {
    PREAMBLE_BYTES as u64 + u64::from(u32_at(preamble, 12)) + 4
}

fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(bytes[offset..offset + 4].try_into().expect("the slice has four bytes"))
}
