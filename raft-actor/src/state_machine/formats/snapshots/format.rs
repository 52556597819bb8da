//! The format of a snapshot file: a header, blocks, and an end. `docs/internals/DISK_FORMAT.md` has the tables.
//!
//! Every part has its own CRC, so the reader never returns bytes that were not written, and never allocates memory for
//! a corrupt length. The last block has a CRC of the whole file, which is also part of the file's name.

use std::io::{self, Write};

use crc32fast::Hasher;
use raft_actor_core::{GroupId, SnapshotMeta};
use serde::{Deserialize, Serialize};

use super::id::SnapshotId;
use crate::builds::Flaw;
use crate::encoding::{decode_record, encode_to_vec};
use crate::log_storage::disk::{DiskFile, GradualSync};
use crate::log_storage::seal_header;
use crate::state_machine::formats::versions::Versions;

const MAGIC: &[u8; 8] = b"raft-sn\n";
/// The first bytes of an unverified snapshot. They differ, because releases up to 0.1.5 would ignore its flaw, and cut their logs.
const MAGIC_OF_UNVERIFIED: &[u8; 8] = b"raft-un\n";
/// The newest format version that this build can read. The formats differ only in this number.
pub(crate) const VERSION: u32 = VERSION_WITH_KEYS;
/// The format version that marks snapshots with idempotency keys. An earlier build would drop the keys when it restores a backup.
pub(crate) const VERSION_WITH_KEYS: u32 = 4;
/// The format version that marks snapshots of groups that use a revision, so that builds which know no revisions refuse them.
const VERSION_WITH_REVISION: u32 = 3;
/// The format version that marks snapshots of groups that use a version of their commands in the same way.
const VERSION_WITH_COMMANDS: u32 = 2;
/// The format version of snapshots of all other groups. All builds can read it.
const VERSION_PLAIN: u32 = 1;
/// Offset of the version in the file.
pub(super) const VERSION_AT: u64 = 8;
/// Size of the magic bytes, the version and the length of the header.
const PREAMBLE_BYTES: usize = 16;
/// Maximum size of the header, which holds the members and their addresses. A longer one is corrupt.
const HEADER_BYTES_MAX: usize = 16 << 20;
/// Size of the CRC, the length and the kind of a block.
const BLOCK_HEADER_BYTES: usize = 12;
/// Number of bytes that this build puts into one block.
const BLOCK_BYTES: usize = 64 << 10;
/// Maximum number of bytes in one block.
const BLOCK_BYTES_MAX: usize = 1 << 20;
/// Size of the last block's content, which holds the size and the CRC of the whole file.
const END_BYTES: usize = 12;

/// Size of the last block.
pub(crate) const END_BLOCK_BYTES: usize = BLOCK_HEADER_BYTES + END_BYTES;
/// Maximum size of one part of a snapshot file, the header or a block, including its length and CRC.
pub(super) const PART_BYTES_MAX: u64 = (PREAMBLE_BYTES + HEADER_BYTES_MAX + 4) as u64;

/// The kinds of blocks.
const KIND_MACHINE: u32 = 2;
const KIND_END: u32 = 3;

/// The header at the beginning of the file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct SnapshotHeader {
    pub(super) group: GroupId,
    pub(super) meta: SnapshotMeta,
    /// `None` unless the snapshot is unverified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) flaw: Option<Flaw>,
}

impl SnapshotHeader {
    fn magic(&self) -> &'static [u8; 8] {
        if self.flaw.is_some() { MAGIC_OF_UNVERIFIED } else { MAGIC }
    }
}

/// Why a file cannot be read.
#[derive(Debug)]
pub(super) enum FormatError {
    Io(io::Error),
    Damaged { offset: u64, what: &'static str },
    Version { found: u32 },
}

impl From<io::Error> for FormatError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Returns the format version of snapshots of a group that uses this version of its commands and this revision.
pub(crate) fn format_version_for(versions: Versions) -> u32 {
    match versions {
        Versions { revision: 1.., .. } => VERSION_WITH_REVISION,
        Versions { commands: 1.., .. } => VERSION_WITH_COMMANDS,
        Versions { .. } => VERSION_PLAIN,
    }
}

/// Writes a snapshot file from beginning to end.
pub(super) struct SnapshotWriter<'a> {
    file: &'a dyn DiskFile,
    meta: SnapshotMeta,
    /// Number of bytes written so far.
    offset: u64,
    pub(super) sync: GradualSync,
    whole: Hasher,
    /// The block being filled: space for its header, then its content.
    block: Vec<u8>,
    /// The error of the disk, if a write has failed.
    pub(super) failed: Option<io::Error>,
}

impl<'a> SnapshotWriter<'a> {
    pub(super) fn begin(file: &'a dyn DiskFile, group: GroupId, meta: &SnapshotMeta, version: u32) -> io::Result<Self> {
        Self::begin_with(file, SnapshotHeader { group, meta: meta.clone(), flaw: None }, version)
    }

    pub(super) fn begin_with(file: &'a dyn DiskFile, header: SnapshotHeader, version: u32) -> io::Result<Self> {
        let encoded = encode_to_vec(&header).map_err(io::Error::other)?;
        let start = seal_header(header.magic(), version, &encoded).map_err(io::Error::other)?;
        let block = vec![0; BLOCK_HEADER_BYTES];
        let meta = header.meta;
        let sync = GradualSync::default();
        let whole = Hasher::new();
        let mut writer = Self { file, meta, offset: 0, sync, whole, block, failed: None };
        writer.write_bytes(&start)?;
        Ok(writer)
    }

    fn write_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.failed.is_some() {
            return Err(io::Error::other("an earlier write failed"));
        }
        let written = self.file.write_at(bytes, self.offset);
        if let Err(error) = written.and_then(|()| self.sync.record_write(self.file, bytes.len())) {
            let kind = error.kind();
            self.failed = Some(error);
            return Err(kind.into());
        }
        self.whole.update(bytes);
        self.offset += bytes.len() as u64;
        Ok(())
    }

    fn write_block(&mut self, kind: u32) -> io::Result<()> {
        let mut block = std::mem::take(&mut self.block);
        let length = u32::try_from(block.len() - BLOCK_HEADER_BYTES).expect("a block is small");
        block[4..8].copy_from_slice(&length.to_le_bytes());
        block[8..BLOCK_HEADER_BYTES].copy_from_slice(&kind.to_le_bytes());
        let crc = block_crc(self.offset, &block[4..]);
        block[..4].copy_from_slice(&crc.to_le_bytes());
        let outcome = self.write_bytes(&block);
        block.truncate(BLOCK_HEADER_BYTES);
        self.block = block;
        outcome
    }

    /// Writes the last bytes and the end of the file. The caller has to sync it.
    pub(super) fn end(mut self) -> io::Result<(SnapshotId, GradualSync)> {
        if self.block.len() > BLOCK_HEADER_BYTES {
            self.write_block(KIND_MACHINE)?;
        }
        let size_bytes = self.offset + END_BLOCK_BYTES as u64;
        let checksum = self.whole.clone().finalize();
        self.block.extend_from_slice(&size_bytes.to_le_bytes());
        self.block.extend_from_slice(&checksum.to_le_bytes());
        self.write_block(KIND_END)?;
        Ok((SnapshotId { position: self.meta.position, size_bytes, checksum }, self.sync))
    }
}

impl Write for SnapshotWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = BLOCK_HEADER_BYTES + BLOCK_BYTES - self.block.len();
        let count = room.min(bytes.len());
        self.block.extend_from_slice(&bytes[..count]);
        if count == room {
            self.write_block(KIND_MACHINE)?;
        }
        Ok(count)
    }

    /// Does nothing. Blocks are written when they are full, and making the file durable is not the purpose of `flush`.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Computes the CRC of a block. It includes the offset, so that a block at the wrong place is detected.
fn block_crc(offset: u64, length_kind_and_content: &[u8]) -> u32 {
    let mut hasher = Hasher::new();
    hasher.update(&offset.to_le_bytes());
    hasher.update(length_kind_and_content);
    hasher.finalize()
}

/// Returns the size of a snapshot file, if these are its last bytes.
pub(crate) fn size_in_end_block(block: &[u8; END_BLOCK_BYTES]) -> Option<u64> {
    let size_bytes = u64::from_le_bytes(*block[BLOCK_HEADER_BYTES..].first_chunk()?);
    let crc = block_crc(size_bytes.checked_sub(END_BLOCK_BYTES as u64)?, &block[4..]);
    (u32_at(block, 0) == crc && u32_at(block, 8) == KIND_END).then_some(size_bytes)
}

/// A block with a valid CRC.
#[derive(Debug)]
pub(super) enum VerifiedBlock {
    /// A block of the state machine's part. [`SnapshotParser::content`] returns its content.
    Machine,
    /// The end of the file. Nothing follows it.
    End(SnapshotId),
}

/// Reads a snapshot file from beginning to end and verifies every part.
#[derive(Debug)]
pub(super) struct SnapshotParser {
    header: SnapshotHeader,
    /// Everything before this offset is valid.
    offset: u64,
    whole: Hasher,
    /// The raw bytes of the header or block that was read last.
    raw: Vec<u8>,
}

impl SnapshotParser {
    /// Reads the header.
    pub(super) fn begin(file: &dyn DiskFile) -> Result<Self, FormatError> {
        let damaged = |offset: usize, what| FormatError::Damaged { offset: offset as u64, what };
        let mut raw = Vec::new();
        fill_buffer(file, 0, &mut raw, PREAMBLE_BYTES)?;
        if !raw.starts_with(MAGIC) && !raw.starts_with(MAGIC_OF_UNVERIFIED) {
            return Err(damaged(0, "this is no snapshot"));
        }
        let length = u32_at(&raw, 12) as usize;
        if length > HEADER_BYTES_MAX {
            return Err(damaged(12, "the length of the header makes no sense"));
        }
        let end = PREAMBLE_BYTES + length;
        fill_buffer(file, 0, &mut raw, end + 4)?;
        if crc32fast::hash(&raw[..end]) != u32_at(&raw, end) {
            return Err(damaged(end, "the checksum of the header does not match"));
        }
        // Check the version only after the CRC, so that a flipped bit is not mistaken for a newer version.
        let version = u32_at(&raw, 8);
        if !(VERSION_PLAIN..=VERSION).contains(&version) {
            return Err(FormatError::Version { found: version });
        }
        let header: SnapshotHeader = decode_record(&raw[PREAMBLE_BYTES..end])
            .map_err(|_| damaged(PREAMBLE_BYTES, "the header cannot be decoded"))?;
        if !raw.starts_with(header.magic()) {
            return Err(damaged(0, "its first bytes do not match its header"));
        }
        let mut whole = Hasher::new();
        whole.update(&raw);
        Ok(Self { header, offset: raw.len() as u64, whole, raw })
    }

    /// Reads the next block.
    pub(super) fn next(&mut self, file: &dyn DiskFile) -> Result<VerifiedBlock, FormatError> {
        let offset = self.offset;
        let damaged = |offset: u64, what| FormatError::Damaged { offset, what };
        self.raw.clear();
        fill_buffer(file, offset, &mut self.raw, BLOCK_HEADER_BYTES)?;
        let length = u32_at(&self.raw, 4) as usize;
        if length > BLOCK_BYTES_MAX {
            return Err(damaged(offset, "the length of the block makes no sense"));
        }
        fill_buffer(file, offset, &mut self.raw, BLOCK_HEADER_BYTES + length)?;
        if block_crc(offset, &self.raw[4..]) != u32_at(&self.raw, 0) {
            return Err(damaged(offset, "the checksum of the block does not match"));
        }
        let before = self.whole.clone();
        self.whole.update(&self.raw);
        self.offset += self.raw.len() as u64;
        match u32_at(&self.raw, 8) {
            KIND_MACHINE => Ok(VerifiedBlock::Machine),
            KIND_END => self.end(file, offset, before).map(VerifiedBlock::End),
            _ => Err(damaged(offset, "the block is of an unknown kind")),
        }
    }

    fn end(&self, file: &dyn DiskFile, offset: u64, before: Hasher) -> Result<SnapshotId, FormatError> {
        let damaged = |offset: u64, what| Err(FormatError::Damaged { offset, what });
        if self.content().len() != END_BYTES {
            return damaged(offset, "the last block has the wrong size");
        }
        let size_bytes = u64::from_le_bytes(self.content()[..8].try_into().expect("eight bytes"));
        let checksum = u32_at(self.content(), 8);
        if size_bytes != self.offset || checksum != before.finalize() {
            return damaged(offset, "the checksum of the whole does not match");
        }
        if file.length()? != size_bytes {
            return damaged(size_bytes, "something stands behind the end");
        }
        Ok(SnapshotId { position: self.header.meta.position, size_bytes, checksum })
    }

    /// Reads and verifies the rest of the file.
    pub(super) fn verify(&mut self, file: &dyn DiskFile) -> Result<SnapshotId, FormatError> {
        loop {
            if let VerifiedBlock::End(id) = self.next(file)? {
                return Ok(id);
            }
        }
    }

    pub(super) fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// Returns the content of the block that was read last.
    pub(super) fn content(&self) -> &[u8] {
        &self.raw[BLOCK_HEADER_BYTES..]
    }

    /// Returns the raw bytes of the header or block that was read last, and the offset at which it ends.
    pub(super) fn raw(&self) -> (&[u8], u64) {
        (&self.raw, self.offset)
    }
}

/// Reads until `buffer` holds the `length` bytes that start at `offset`. Fails if the file has fewer.
fn fill_buffer(file: &dyn DiskFile, offset: u64, buffer: &mut Vec<u8>, length: usize) -> Result<(), FormatError> {
    let done = buffer.len();
    buffer.resize(length, 0);
    let count = file.read_at(&mut buffer[done..], offset + done as u64)?;
    buffer.truncate(done + count);
    if buffer.len() < length {
        return Err(FormatError::Damaged { offset: offset + buffer.len() as u64, what: "the file is cut short" });
    }
    Ok(())
}

fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(bytes[offset..offset + 4].try_into().expect("the slice has four bytes"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use raft_actor_core::{Configuration, LogPosition, NodeId};

    use super::super::memory_disk::MemoryDisk;
    use super::*;
    use crate::fuzz::mutations;
    use crate::log_storage::disk::Disk;
    use crate::tests::sealed_header;

    fn file_with(bytes: &[u8]) -> Box<dyn DiskFile> {
        let file = MemoryDisk::default().create(Path::new("snapshot")).unwrap();
        file.write_at(bytes, 0).unwrap();
        file
    }

    /// Returns the bytes of a snapshot with this header and no state.
    fn written(header: &SnapshotHeader) -> Vec<u8> {
        let file = file_with(&[]);
        let (id, _) = SnapshotWriter::begin(file.as_ref(), header.group, &header.meta, VERSION).unwrap().end().unwrap();
        let mut bytes = vec![0; id.size_bytes as usize];
        file.read_at(&mut bytes, 0).unwrap();
        bytes
    }

    /// Returns a snapshot, and the offset of its only block.
    fn sample_snapshot() -> (Vec<u8>, usize) {
        let configuration = Configuration::of_voters([(NodeId::new(1), "host-1:7101")]);
        let meta = SnapshotMeta { position: LogPosition::ZERO, configuration, configured_at: LogPosition::ZERO };
        let bytes = written(&SnapshotHeader { group: GroupId::new(1), meta, flaw: None });
        let block_at = bytes.len() - BLOCK_HEADER_BYTES - END_BYTES;
        (bytes, block_at)
    }

    #[test]
    fn mutated_headers_are_refused_or_round_trip() {
        let (sample, block_at) = sample_snapshot();
        let mut accepted = 0;
        for content in mutations(&[&sample[PREAMBLE_BYTES..block_at - 4]]) {
            let file = file_with(&sealed_header(&sample, &content));
            let Ok(parser) = SnapshotParser::begin(file.as_ref()) else { continue };
            let file = file_with(&written(parser.header()));
            let again = SnapshotParser::begin(file.as_ref()).unwrap();
            assert_eq!((again.header.group, again.header.meta), (parser.header.group, parser.header.meta));
            accepted += 1;
        }
        assert!(accepted > 0);
    }

    /// Each variant has the right length and checksum of a block.
    #[test]
    fn mutated_last_block_is_refused() {
        let (sample, block_at) = sample_snapshot();
        let original = &sample[block_at + 8..];
        for kind_and_content in mutations(&[original]).chain([original.to_vec()]) {
            let length = u32::try_from(kind_and_content.len().saturating_sub(4)).unwrap().to_le_bytes();
            let block = [&length[..], &kind_and_content[..]].concat();
            let crc = block_crc(block_at as u64, &block).to_le_bytes();
            let file = file_with(&[&sample[..block_at], &crc[..], &block[..]].concat());
            let outcome = SnapshotParser::begin(file.as_ref()).unwrap().verify(file.as_ref());
            assert_eq!(outcome.is_ok(), kind_and_content == original);
        }
    }
}
