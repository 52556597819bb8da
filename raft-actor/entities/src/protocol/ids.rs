//! Identifies entities, and maps their keys to shards.

use std::collections::BTreeSet;

use raft_actor::NodeId;
use serde::Serialize;

/// The key of an entity, or the name of its type. Up to 24 bytes need no allocation.
pub(crate) type Key = compact_str::CompactString;

/// Returns the shard of a key: the XXH3 hash (64 bits, seed 0) of its bytes, modulo the number of shards. This never changes,
/// because stored data depends on it. Entities of different types with the same key share a shard.
///
/// # Panics
/// If `shards` is 0.
pub fn shard_of(key: &str, shards: u32) -> u32 {
    KeyHash::of(key).shard(shards)
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyHash(u64);

impl KeyHash {
    pub(crate) fn of(key: &str) -> Self {
        Self(xxhash_rust::xxh3::xxh3_64(key.as_bytes()))
    }

    pub(crate) fn shard(self, shards: u32) -> u32 {
        (self.0 % u64::from(shards)) as u32
    }
}

/// Identifies an entity by a hash of its type and its key. Stored data depends on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, serde::Deserialize)]
pub(crate) struct EntityId(pub(crate) u64, pub(crate) u64);

impl EntityId {
    pub(crate) fn of(name: &str, key: &str) -> Self {
        let hash = xxhash_rust::xxh3::xxh3_128_with_seed(key.as_bytes(), KeyHash::of(name).0);
        Self(hash as u64, (hash >> 64) as u64)
    }
}

pub(crate) type Hosts = BTreeSet<NodeId>;
