//! Reads and writes the payload of a frame: a mix of variable-length numbers and raw bytes.

use super::{DecodeError, ITEMS_MAX};

/// Maximum length of a number in bytes: ten bytes of 7 bits each hold 64 bits.
const VARINT_BYTES_MAX: usize = 10;

/// Appends `value` with seven bits per byte, lowest bits first (LEB128).
pub(super) fn write_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.push(value.to_le_bytes()[0]);
}

/// Fails if `count` exceeds `count_max`, or if `payload` is too short for that many items of at least one byte. Call this
/// before allocating memory for the items, because the sender may have made up the count.
pub(super) fn check_count(payload: &[u8], count: u32, count_max: u32) -> Result<(), DecodeError> {
    if count > count_max || usize::try_from(count).is_ok_and(|count| count > payload.len()) {
        return Err(DecodeError::Payload("it cannot hold as many items as it is said to"));
    }
    Ok(())
}

/// A payload that is read from front to back.
pub(super) struct PayloadReader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> PayloadReader<'a> {
    /// Starts reading `payload`, which should hold `count` items. Fails if it is too short for that.
    pub(super) fn new(payload: &'a [u8], count: u32) -> Result<Self, DecodeError> {
        check_count(payload, count, ITEMS_MAX)?;
        Ok(Self { bytes: payload, at: 0 })
    }

    // A call for each entry costs a twentieth of decoding an append, and a hint alone does not always prevent it.
    #[inline(always)]
    pub(super) fn read_varint(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0_u64;
        for (position, byte) in self.bytes[self.at..].iter().take(VARINT_BYTES_MAX).enumerate() {
            let bits = u64::from(byte & 0x7f);
            let shift = 7 * position;
            if (bits << shift) >> shift != bits {
                break;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                self.at += position + 1;
                return Ok(value);
            }
        }
        Err(DecodeError::Payload("a number is cut off or exceeds 64 bits"))
    }

    pub(super) fn take(&mut self, length: u64) -> Result<&'a [u8], DecodeError> {
        let end = usize::try_from(length).ok().and_then(|length| self.at.checked_add(length));
        let end = end.filter(|end| *end <= self.bytes.len());
        let end = end.ok_or(DecodeError::Payload("an item is longer than what is left"))?;
        let taken = &self.bytes[self.at..end];
        self.at = end;
        Ok(taken)
    }

    /// Returns the number of bytes not yet read.
    pub(super) fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// Fails if bytes are left over: a newer build may have put something there that this one would silently ignore.
    pub(super) fn finish(self) -> Result<(), DecodeError> {
        if self.at == self.bytes.len() { Ok(()) } else { Err(DecodeError::Payload("bytes are left over")) }
    }
}
