//! The name of a history, and the origins of the work that leaves it.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use raft_actor_core::Term;

/// Names the history of one group. Each new cluster, each restore and each recovery has another one. Store it beside a position, so
/// that no other history takes that position for its own.
///
/// The number is below 2^53, so it fits JSON and a `BIGINT`. It is 0 until the group uses the
/// [revision with histories](crate::revision::HISTORIES).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HistoryId(u64);

impl HistoryId {
    /// Returns the history with this stored number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number to store.
    pub const fn get(self) -> u64 {
        self.0
    }

    pub(crate) const fn is_unnamed(&self) -> bool {
        self.0 == 0
    }

    pub(crate) fn draw(random: &[u8], seed: u64) -> Self {
        Self((xxh3_64_with_seed(random, seed) >> 11).max(1))
    }

    /// Returns the name of what the leader of this term adds to the history. A recovery can bring back entries that were never committed,
    /// at indexes which the lost members had used for others. But those had another term (§5.3).
    pub(crate) fn in_term(self, term: Term) -> Self {
        if self.is_unnamed() { self } else { Self::draw(&term.get().to_le_bytes(), self.0) }
    }
}
