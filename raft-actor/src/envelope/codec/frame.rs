//! The frame around each message, for every transport that sends bytes.
//!
//! ```text
//! u32 length | u8 version | u8 kind | u32 header length | header | payload | u32 crc
//! ```
//!
//! Numbers are big-endian. `length` counts the bytes after it. The checksum is CRC-32 (IEEE) over everything from
//! `version` to the end of the payload. The length comes first, so that a reader can refuse a frame that is too large
//! before it allocates memory.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::encoding::decode_record;

/// Bytes of the length field before the frame.
pub const LENGTH_BYTES: usize = 4;
/// Bytes of version, kind and header length together.
const PREFIX_BYTES: usize = 6;
const CRC_BYTES: usize = 4;
/// Bytes of the smallest frame, without its length field.
pub const FRAME_BYTES_MIN: usize = PREFIX_BYTES + CRC_BYTES;

/// A frame in a buffer. Its lengths and its checksum have been verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The kind of message.
    pub kind: u8,
    /// The header of the message, in MessagePack with named fields.
    pub header: &'a [u8],
    /// The payload of the message: raw bytes that the header describes.
    pub payload: &'a [u8],
}

/// Why bytes are not a valid frame. The rest of the stream cannot be trusted after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The frame's version is not the one that the two hosts agreed on.
    #[error("frame of version {found}, expected {expected}")]
    Version {
        /// The format version that the two hosts agreed on.
        expected: u8,
        /// The version in the frame.
        found: u8,
    },
    /// The frame is shorter than the smallest frame, or than its own header.
    #[error("frame of {bytes} bytes is too short for what it announces")]
    TooShort {
        /// The frame's length.
        bytes: usize,
    },
    /// The bytes changed on the way.
    #[error("frame has checksum {found:08x}, its bytes {expected:08x}")]
    Checksum {
        /// The checksum of the received bytes.
        expected: u32,
        /// The checksum in the frame.
        found: u32,
    },
}

/// A frame would exceed the size limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a frame of {bytes} bytes or more exceeds the limit of {bytes_max}")]
pub struct TooLarge {
    /// A lower bound for the size that the frame would have, in bytes.
    pub bytes: usize,
    /// The size limit.
    pub bytes_max: u32,
}

impl<'a> Frame<'a> {
    /// Verifies `bytes`, a frame without its length field.
    ///
    /// # Errors
    /// If `bytes` is not a valid frame of this version.
    pub fn parse(bytes: &'a [u8], version: u8) -> Result<Self, FrameError> {
        let too_short = FrameError::TooShort { bytes: bytes.len() };
        let (covered, crc) = bytes.split_last_chunk::<CRC_BYTES>().ok_or(too_short)?;
        let (prefix, rest) = covered.split_first_chunk::<PREFIX_BYTES>().ok_or(too_short)?;
        let [found, kind, header_bytes @ ..] = *prefix;
        if found != version {
            return Err(FrameError::Version { expected: version, found });
        }
        let found = u32::from_be_bytes(*crc);
        let expected = crc32fast::hash(covered);
        if found != expected {
            return Err(FrameError::Checksum { expected, found });
        }
        let header_bytes = usize::try_from(u32::from_be_bytes(header_bytes)).unwrap_or(usize::MAX);
        let (header, payload) = rest.split_at_checked(header_bytes).ok_or(too_short)?;
        Ok(Self { kind, header, payload })
    }

    /// Decodes the header. Fields that `H` does not have are skipped.
    ///
    /// # Errors
    /// If the header is not an `H`.
    pub fn header<H: DeserializeOwned>(&self) -> Result<H, rmp_serde::decode::Error> {
        decode_record(self.header)
    }
}

/// Appends one frame to a buffer. If [`finish`](Self::finish) is not called or fails, the buffer is restored.
#[derive(Debug)]
pub struct FrameWriter<'a> {
    out: &'a mut Vec<u8>,
    start: usize,
    bytes_max: u32,
    finished: bool,
}

impl<'a> FrameWriter<'a> {
    /// Starts a frame of at most `bytes_max` bytes, not counting the length field.
    ///
    /// # Panics
    /// If `header` refuses to be serialized, which derived implementations never do.
    pub fn begin<H: Serialize>(out: &'a mut Vec<u8>, version: u8, kind: u8, header: &H, bytes_max: u32) -> Self {
        let start = out.len();
        out.extend_from_slice(&[0, 0, 0, 0, version, kind, 0, 0, 0, 0]);
        let header_start = out.len();
        crate::encoding::encode_into(header, out).expect("our own header, into memory, has nothing to fail at");
        // A header of 4 GiB or more makes a frame that `finish` refuses.
        let header_bytes = u32::try_from(out.len() - header_start).unwrap_or(u32::MAX);
        out[header_start - 4..header_start].copy_from_slice(&header_bytes.to_be_bytes());
        Self { out, start, bytes_max, finished: false }
    }

    /// Reserves space for `payload_bytes` more bytes. If the frame would be too large, this fails before the bytes are
    /// copied.
    ///
    /// # Errors
    /// If the payload does not fit into the frame.
    pub fn reserve(&mut self, payload_bytes: usize) -> Result<(), TooLarge> {
        self.checked_length(payload_bytes)?;
        self.out.reserve(payload_bytes);
        Ok(())
    }

    /// Returns the buffer, so that the caller can append the payload.
    pub fn payload(&mut self) -> &mut Vec<u8> {
        self.out
    }

    /// Completes the frame.
    ///
    /// # Errors
    /// If the frame exceeds its maximum size.
    pub fn finish(mut self) -> Result<(), TooLarge> {
        let bytes = self.checked_length(0)?;
        let covered = self.start + LENGTH_BYTES;
        let crc = crc32fast::hash(&self.out[covered..]);
        self.out.extend_from_slice(&crc.to_be_bytes());
        self.out[self.start..covered].copy_from_slice(&bytes.to_be_bytes());
        self.finished = true;
        Ok(())
    }

    /// Returns the length of the frame with `more` bytes and its checksum, if that is within the limit.
    fn checked_length(&self, more: usize) -> Result<u32, TooLarge> {
        let bytes = (self.out.len() - self.start - LENGTH_BYTES).saturating_add(more).saturating_add(CRC_BYTES);
        let too_large = TooLarge { bytes, bytes_max: self.bytes_max };
        u32::try_from(bytes).ok().filter(|bytes| *bytes <= self.bytes_max).ok_or(too_large)
    }
}

impl Drop for FrameWriter<'_> {
    fn drop(&mut self) {
        if !self.finished {
            self.out.truncate(self.start);
        }
    }
}
