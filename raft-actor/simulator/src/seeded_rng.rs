//! Random choices that a seed determines.

use std::ops::RangeInclusive;

use raft_actor::consensus::SeededRng;
use rand::RngExt;

/// A pseudorandom generator. The same seed gives the same choices on every machine.
///
/// ```
/// use raft_simulator::SimRng;
///
/// let mut one = SimRng::new(7);
/// let mut other = SimRng::new(7);
/// assert_eq!(one.between(1..=1000), other.between(1..=1000));
/// ```
#[derive(Debug, Clone)]
pub struct SimRng(SeededRng);

impl SimRng {
    /// Creates a generator from this seed.
    pub fn new(seed: u64) -> Self {
        Self(SeededRng::from_seed(seed))
    }

    /// Creates a generator for one purpose. Each purpose has its own random choices, so more choices for one purpose do
    /// not change those for the others.
    pub(super) fn for_purpose(seed: u64, purpose: u64) -> Self {
        let mut chance = SeededRng::from_seed(seed);
        chance.set_stream(purpose);
        Self(chance)
    }

    /// Returns a random number.
    pub fn number(&mut self) -> u64 {
        self.0.random()
    }

    /// Returns a number of the range. All are equally likely.
    ///
    /// # Panics
    /// If the range is empty.
    pub fn between(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.0.random_range(range)
    }

    /// Returns true with a probability of `parts` in a million.
    pub fn happens(&mut self, parts: u32) -> bool {
        parts > 0 && self.0.random_range(0..1_000_000_u32) < parts
    }

    /// Returns one of these elements. All are equally likely.
    ///
    /// # Panics
    /// If the slice is empty.
    pub fn pick<'a, T>(&mut self, among: &'a [T]) -> &'a T {
        &among[self.0.random_range(0..among.len())]
    }

    pub(super) fn rng(&mut self) -> &mut rand::rngs::ChaCha8Rng {
        &mut self.0
    }
}
