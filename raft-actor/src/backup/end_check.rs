//! Notices a backup that was cut short, without storing it.

use super::format::{PREAMBLE_BYTES, snapshot_offset};
use crate::state_machine::snapshots::{END_BLOCK_BYTES, size_in_end_block};

/// Tells whether the bytes that have passed are a backup to its end. It is meant for a backup that goes into a pipe.
/// [`BackupWriter`](super::BackupWriter) checks every byte.
#[derive(Debug, Default)]
pub struct BackupEndCheck {
    first: Vec<u8>,
    last: Vec<u8>,
    length: u64,
}

impl BackupEndCheck {
    /// Looks at the next bytes of the backup.
    pub fn append(&mut self, bytes: &[u8]) {
        self.first.extend(bytes.iter().take(PREAMBLE_BYTES - self.first.len()));
        self.last.extend(&bytes[bytes.len().saturating_sub(END_BLOCK_BYTES)..]);
        self.last.drain(..self.last.len().saturating_sub(END_BLOCK_BYTES));
        self.length += bytes.len() as u64;
    }

    /// Returns whether the last bytes are the end of a backup, and name the size that it has.
    pub fn is_complete(&self) -> bool {
        let end =
            || snapshot_offset(self.first.first_chunk()?).checked_add(size_in_end_block(self.last.last_chunk()?)?);
        end() == Some(self.length)
    }
}
