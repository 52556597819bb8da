//! A concurrent map that returns clones, never guards.

use std::collections::BTreeSet;
use std::hash::Hash;

use dashmap::DashMap;
use rustc_hash::FxBuildHasher;

/// A concurrent map that returns clones of its values. It never returns a guard of the `DashMap`: holding one across an
/// `await` can deadlock the thread, and the compiler does not warn about that.
#[derive(Debug)]
pub(crate) struct Registry<K: Eq + Hash, V> {
    // The keys are ids that the application has chosen, so the hash needs no protection against an attacker.
    map: DashMap<K, V, FxBuildHasher>,
}

impl<K: Eq + Hash, V> Default for Registry<K, V> {
    fn default() -> Self {
        // Two shards are enough for a few entries that are rarely written. More would only cost memory.
        Self { map: DashMap::with_hasher_and_shard_amount(FxBuildHasher, 2) }
    }
}

impl<K: Eq + Hash + Ord + Clone, V: Clone> Registry<K, V> {
    pub(crate) fn get(&self, key: &K) -> Option<V> {
        self.map.get(key).map(|entry| entry.value().clone())
    }

    /// Calls `work` with a value that is expensive to clone. `work` must be quick and must not use this map, or it may
    /// deadlock.
    pub(crate) fn with<T>(&self, key: &K, work: impl FnOnce(&V) -> T) -> Option<T> {
        Some(work(self.map.get(key)?.value()))
    }

    pub(crate) fn len(&self) -> usize {
        self.map.len()
    }

    pub(crate) fn insert(&self, key: K, value: V) -> Option<V> {
        self.map.insert(key, value)
    }

    pub(crate) fn remove(&self, key: &K) -> Option<V> {
        self.map.remove(key).map(|(_, value)| value)
    }

    pub(crate) fn remove_if(&self, key: &K, condition: impl FnOnce(&V) -> bool) -> Option<V> {
        self.map.remove_if(key, |_, value| condition(value)).map(|(_, value)| value)
    }

    /// If there are `len_max` entries or more, removes those whose keys `kept` does not return.
    pub(crate) fn make_space(&self, len_max: usize, kept: impl FnOnce() -> BTreeSet<K>) {
        if self.len() >= len_max {
            let kept = kept();
            self.map.retain(|key, _| kept.contains(key));
        }
    }

    /// Returns the values in the order of their keys, so that each iteration has the same order.
    pub(crate) fn values(&self) -> Vec<V> {
        self.entries().into_iter().map(|(_, value)| value).collect()
    }

    /// Like [`values`](Self::values), with the keys.
    pub(crate) fn entries(&self) -> Vec<(K, V)> {
        let mut all: Vec<(K, V)> = self.map.iter().map(|entry| (entry.key().clone(), entry.value().clone())).collect();
        all.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        all
    }
}
