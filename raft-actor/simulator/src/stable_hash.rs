//! A hash that is the same on every machine and in every build.

use std::hash::Hasher;
use std::io::{self, Write};

use serde::Serialize;

const PRIME: u64 = 0x9e37_79b9_7f4a_7c15;

/// Hashes numbers and bytes to 64 bits. It does not resist an adversary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StableHasher(u64);

impl Default for StableHasher {
    fn default() -> Self {
        Self(0x243f_6a88_85a3_08d3)
    }
}

impl Hasher for StableHasher {
    fn finish(&self) -> u64 {
        let mut x = self.0;
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    }

    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word) ^ ((chunk.len() as u64) << 60));
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(PRIME);
    }
}

/// Hashes everything that is written to it.
#[derive(Debug, Default)]
pub(super) struct HashWriter(pub(super) StableHasher);

impl Write for HashWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns a hash of the value. Equal values have equal hashes.
pub(super) fn hash_of(value: &impl Serialize) -> u64 {
    let mut hasher = HashWriter::default();
    // Ignore an encoding error, because the code that sends or stores the value will get the same error.
    let _ = rmp_serde::encode::write(&mut hasher, value);
    hasher.0.finish()
}
