//! The random numbers of one command.
//!
//! A replay has to draw the same numbers in each later version of this library, so no method may ever change its output. That is why this
//! type has algorithms of its own, and implements no trait of `rand`: an update of that crate may change a shuffle.

use std::fmt;

use raft_actor_core::LogIndex;
use rand::rngs::ChaCha20Rng;
use rand::{Rng, SeedableRng};
use serde::{Deserialize, Serialize};

/// The secret from which commands draw their numbers. `Debug` does not show it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seed(pub(crate) [u8; 32]);

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed(..)")
    }
}

/// The random numbers of one command; see [`DateAndRandom::random`](crate::date_and_random::DateAndRandom::random).
///
/// They come from ChaCha20, with a secret of the leader as the key, and the command's index as the stream. Later versions of this library
/// draw the same numbers. For another distribution, seed a generator from [`bytes`](Self::bytes), and pin the version of its crate.
pub struct Random(ChaCha20Rng);

impl Random {
    pub(super) fn new(seed: Seed, index: LogIndex) -> Self {
        let mut generator = ChaCha20Rng::from_seed(seed.0);
        generator.set_stream(index.get());
        Self(generator)
    }

    /// Returns any `u64`.
    pub fn u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number from 0 to `end - 1`. All are equally likely.
    ///
    /// # Panics
    /// If `end` is 0.
    #[track_caller]
    pub fn below(&mut self, end: u64) -> u64 {
        assert!(end > 0, "no number is below 0");
        // Without the lowest 2^64 mod `end` numbers, each remainder has equally many.
        let lowest = end.wrapping_neg() % end;
        loop {
            let number = self.u64();
            if number >= lowest {
                return number % end;
            }
        }
    }

    /// Returns random bytes, as in `uuid::Builder::from_random_bytes(ctx.random().bytes())`.
    pub fn bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.u64().to_le_bytes()[..chunk.len()]);
        }
        bytes
    }

    /// Puts the items into a random order (Fisher and Yates).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last as u64 + 1) as usize);
        }
    }
}

impl fmt::Debug for Random {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Random(..)")
    }
}
