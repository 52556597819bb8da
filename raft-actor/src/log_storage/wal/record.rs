//! The format of one record on disk.
//!
//! All numbers are little-endian. A record begins at a multiple of eight bytes.
//!
//! ```text
//!  0  u32  CRC of the rest of this header, seeded with the record's offset in the file
//!  4  u32  CRC of the payload
//!  8  u32  length of the payload in bytes
//! 12  u32  number of the segment it was written to: its epoch
//! 16  u32  number of its batch, counted from the segment's first
//! 20  u8   kind
//! 21  u8   flags
//! 22  u16  zero
//! 24  u64  group
//! 32  u64  term
//! 40  u64  index
//! 48       payload, then zeros up to a multiple of eight
//! ```
//!
//! The header has a CRC of its own, so that its length can be trusted before the payload is read or memory is allocated
//! for it. That CRC also covers the record's offset and the number of its segment, so a record is valid only where it
//! was written. Records that are left from an earlier use of the file are not valid, nor are copies of records that a
//! user has stored in a command.

use crc32fast::Hasher;

/// Size of a record's header in bytes.
pub(super) const HEADER_BYTES: usize = 48;

/// The kinds of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum RecordKind {
    /// Starts a segment. Holds the format version, the end of the previous segment, and the number of the first batch.
    Segment = 1,
    /// The state of a group's log without its entries. After `Segment`, there is one of these for each group.
    GroupState = 2,
    /// The hard state of a group. The header's `term` is the term. With [`VOTED`], its `index` is the node that got the
    /// vote. With [`DAMAGED`], the payload is the number of the damage, in eight bytes.
    HardState = 3,
    /// An entry without a payload.
    Noop = 4,
    /// An entry with a command.
    Command = 5,
    /// An entry with a configuration, as MessagePack with named fields.
    Configuration = 6,
    /// Removes all entries above `index`.
    Truncate = 7,
    /// Removes all entries. The log continues after `term` and `index`.
    Reset = 8,
    /// Removes all entries through `index`.
    Compact = 9,
    /// Shows that the batches before it were durable. `index` is the number of hard states that follow in the same
    /// batch: 0, or one for each group.
    Barrier = 10,
    /// The log continues in the next segment, which must exist.
    Seal = 11,
}

impl RecordKind {
    const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Segment,
            2 => Self::GroupState,
            3 => Self::HardState,
            4 => Self::Noop,
            5 => Self::Command,
            6 => Self::Configuration,
            7 => Self::Truncate,
            8 => Self::Reset,
            9 => Self::Compact,
            10 => Self::Barrier,
            11 => Self::Seal,
            _ => return None,
        })
    }
}

/// Flag: this is the last record of its batch.
pub(super) const LAST: u8 = 1;
/// Flag of an entry: this is a copy, made so that the entry's old segment can be removed.
pub(super) const MOVED: u8 = 2;
/// Flag of a hard state: it contains a vote.
pub(super) const VOTED: u8 = 4;
/// Flag of a hard state: a part of the group's log was lost and has not been restored yet.
pub(super) const DAMAGED: u8 = 8;

/// The header of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordHeader {
    pub(super) payload_crc: u32,
    pub(super) length: u32,
    pub(super) epoch: u32,
    pub(super) batch: u32,
    pub(super) kind: RecordKind,
    pub(super) flags: u8,
    pub(super) group: u64,
    pub(super) term: u64,
    pub(super) index: u64,
}

impl RecordHeader {
    /// Encodes the header of a record at `offset`.
    pub(super) fn encode(&self, offset: u32) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        write_at(&mut bytes, 4, self.payload_crc.to_le_bytes());
        write_at(&mut bytes, 8, self.length.to_le_bytes());
        write_at(&mut bytes, 12, self.epoch.to_le_bytes());
        write_at(&mut bytes, 16, self.batch.to_le_bytes());
        bytes[20] = self.kind as u8;
        bytes[21] = self.flags;
        write_at(&mut bytes, 24, self.group.to_le_bytes());
        write_at(&mut bytes, 32, self.term.to_le_bytes());
        write_at(&mut bytes, 40, self.index.to_le_bytes());
        let crc = header_crc(&bytes, offset);
        write_at(&mut bytes, 0, crc.to_le_bytes());
        bytes
    }

    /// Decodes the header at the beginning of `bytes`, which were read at `offset`. Returns `None` if it is not valid.
    pub(super) fn decode(bytes: &[u8], offset: u32) -> Option<Self> {
        let header = Self::decode_trusted(bytes)?;
        (read_u32(bytes, 0) == header_crc(bytes, offset)).then_some(header)
    }

    /// Like [`decode`](Self::decode), for bytes that were just encoded. Does not verify the CRC.
    pub(super) fn decode_trusted(bytes: &[u8]) -> Option<Self> {
        if bytes.len() < HEADER_BYTES {
            return None;
        }
        Some(Self {
            payload_crc: read_u32(bytes, 4),
            length: read_u32(bytes, 8),
            epoch: read_u32(bytes, 12),
            batch: read_u32(bytes, 16),
            kind: RecordKind::from_byte(bytes[20])?,
            flags: bytes[21],
            group: read_u64(bytes, 24),
            term: read_u64(bytes, 32),
            index: read_u64(bytes, 40),
        })
    }

    /// Returns whether `payload` is the one that this header was written with.
    pub(super) fn matches_payload(&self, payload: &[u8]) -> bool {
        payload.len() == self.length as usize && crc32fast::hash(payload) == self.payload_crc
    }

    pub(super) const fn is_last(&self) -> bool {
        self.flags & LAST != 0
    }

    /// Returns the number of bytes from the beginning of this record to the next one.
    pub(super) const fn record_bytes(&self) -> u64 {
        record_bytes(self.length)
    }
}

/// Returns the size of a record with a payload of this length, in bytes, including the padding.
pub(super) const fn record_bytes(length: u32) -> u64 {
    HEADER_BYTES as u64 + (length as u64).next_multiple_of(8)
}

/// Returns whether a header of segment number `epoch` could begin here. This is much faster than verifying the CRC.
pub(super) fn may_be_header(bytes: &[u8], epoch: u32) -> bool {
    bytes.len() >= HEADER_BYTES && read_u32(bytes, 12) == epoch && RecordKind::from_byte(bytes[20]).is_some()
}

/// Stores `value` at `at`. An array of known size costs one instruction, and a slice may cost a call of `memcpy`.
fn write_at<const N: usize>(bytes: &mut [u8; HEADER_BYTES], at: usize, value: [u8; N]) {
    *bytes[at..].first_chunk_mut().expect("a field is inside of the header") = value;
}

fn header_crc(bytes: &[u8], offset: u32) -> u32 {
    let mut hasher = Hasher::new_with_initial(offset);
    hasher.update(&bytes[4..HEADER_BYTES]);
    hasher.finalize()
}

fn read_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("the slice has four bytes"))
}

fn read_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("the slice has eight bytes"))
}
