//! Random numbers from a seed.

use std::ops::{Deref, DerefMut};

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;

/// A generator of random numbers that can be copied. The original and the copy then return the same numbers.
#[derive(Debug)]
pub struct Dice(ChaCha8Rng);

impl Dice {
    /// The same seed gives the same numbers on every machine.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }
}

impl Deref for Dice {
    type Target = ChaCha8Rng;

    fn deref(&self) -> &ChaCha8Rng {
        &self.0
    }
}

impl DerefMut for Dice {
    fn deref_mut(&mut self) -> &mut ChaCha8Rng {
        &mut self.0
    }
}

impl Clone for Dice {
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
        let mut dice = Dice::from_seed(7);
        for drawn in 0..100_u32 {
            let mut copy = dice.clone();
            assert_eq!(dice.random::<u64>(), copy.random::<u64>(), "after {drawn} draws");
            let _: u32 = dice.random();
        }
    }
}
