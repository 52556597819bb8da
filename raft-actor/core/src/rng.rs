//! Random numbers from a seed.

use std::ops::{Deref, DerefMut};

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;

/// A generator of random numbers that can be copied. The original and the copy then return the same numbers.
#[derive(Debug)]
pub struct SeededRng(ChaCha8Rng);

impl SeededRng {
    /// The same seed gives the same numbers on every machine.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }
}

impl Deref for SeededRng {
    type Target = ChaCha8Rng;

    fn deref(&self) -> &ChaCha8Rng {
        &self.0
    }
}

impl DerefMut for SeededRng {
    fn deref_mut(&mut self) -> &mut ChaCha8Rng {
        &mut self.0
    }
}

impl Clone for SeededRng {
    fn clone(&self) -> Self {
        Self(ChaCha8Rng::deserialize_state(&self.0.serialize_state()))
    }
}

#[cfg(test)]
mod tests {
    use rand::RngExt;

    use super::*;

    #[test]
    fn cloned_rng_yields_same_numbers() {
        let mut rng = SeededRng::from_seed(7);
        for drawn in 0..100_u32 {
            let mut copy = rng.clone();
            assert_eq!(rng.random::<u64>(), copy.random::<u64>(), "after {drawn} draws");
            let _: u32 = rng.random();
        }
    }
}
