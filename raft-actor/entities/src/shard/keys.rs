//! The keys of a table, and their positions.
//!
//! The keys lie densely in chunks, and a hash table has only their positions. So an entity costs little beyond its key and state. The
//! positions follow from the applied commands alone, so they are the same on all members, although each hashes in its own way.
#![expect(clippy::disallowed_types, reason = "callers choose the keys, and nothing depends on the order of the hashes")]

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use hashbrown::HashTable;

use crate::protocol::Key;

const CHUNK_LENGTH: usize = 128;

/// A list whose clones share each chunk until that changes. A full chunk is one allocation, so a lookup follows one pointer.
#[derive(Clone, Default)]
pub(super) struct Chunks<V> {
    full: Vec<Arc<[V]>>,
    rest: Arc<Vec<V>>,
}

impl<V: Clone> Chunks<V> {
    pub(super) fn at(&self, position: u32) -> &V {
        let chunk = self.full.get(position as usize / CHUNK_LENGTH);
        &chunk.map_or(&**self.rest, |chunk| &**chunk)[position as usize % CHUNK_LENGTH]
    }

    pub(super) fn at_mut(&mut self, position: u32) -> &mut V {
        let chunk = self.full.get_mut(position as usize / CHUNK_LENGTH);
        let chunk = chunk.map_or_else(|| &mut **Arc::make_mut(&mut self.rest), Arc::make_mut);
        &mut chunk[position as usize % CHUNK_LENGTH]
    }

    pub(super) fn push(&mut self, value: V) {
        let rest = Arc::make_mut(&mut self.rest);
        if rest.len() == CHUNK_LENGTH {
            self.full.push(std::mem::take(rest).into());
        }
        rest.reserve_exact((rest.len() + 1).next_power_of_two() - rest.len());
        rest.push(value);
    }

    /// Removes a value. The last one, which is at `last`, takes its position.
    pub(super) fn swap_remove(&mut self, position: u32, last: u32) {
        let rest = Arc::make_mut(&mut self.rest);
        if rest.is_empty() {
            *rest = self.full.pop().expect("the list has a value").to_vec();
        }
        if let Some(moved) = rest.pop()
            && position < last
        {
            *self.at_mut(position) = moved;
        }
    }
}

/// The keys of the entities of one type.
#[derive(Clone, Default)]
pub struct Keys {
    keys: Chunks<Key>,
    positions: HashTable<u32>,
    hasher: RandomState,
}

impl Keys {
    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.positions.len()).expect("a shard fits into memory")
    }

    pub(super) fn at(&self, position: u32) -> &Key {
        self.keys.at(position)
    }

    pub(super) fn position(&self, key: &str) -> Option<u32> {
        self.positions.find(self.hasher.hash_one(key), |at| self.at(*at) == key).copied()
    }

    /// Adds a new key, and returns its position.
    pub(super) fn push(self: &mut Arc<Self>, key: Key) -> u32 {
        let position = self.count();
        let Self { keys, positions, hasher } = Arc::make_mut(self);
        let hash = hasher.hash_one(&*key);
        keys.push(key);
        positions.insert_unique(hash, position, |at| hasher.hash_one(&**keys.at(*at)));
        position
    }

    /// Removes a key. The last one takes its position.
    pub(super) fn swap_remove(self: &mut Arc<Self>, position: u32) {
        let last = self.count() - 1;
        let Self { keys, positions, hasher } = Arc::make_mut(self);
        let [removed, moved] = [position, last].map(|at| hasher.hash_one(&**keys.at(at)));
        positions.find_entry(removed, |at| *at == position).expect("each key has a position").remove();
        positions.find_mut(moved, |at| *at == last).into_iter().for_each(|at| *at = position);
        keys.swap_remove(position, last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_agree_with_a_vector_and_leave_their_clones_alone() {
        let mut keys = Arc::<Keys>::default();
        let mut model = Vec::new();
        let mut clones = Vec::new();
        for step in 0..5_000_u32 {
            let key = Key::from(crate::shard_of(&step.to_string(), 520).to_string());
            assert_eq!(keys.position(&key).map(|at| at as usize), model.iter().position(|other| *other == key));
            match keys.position(&key) {
                Some(position) => _ = (keys.swap_remove(position), model.swap_remove(position as usize)),
                None => _ = (keys.push(key.clone()), model.push(key)),
            }
            clones.extend((step % 100 == 0).then(|| (Arc::clone(&keys), model.clone())));
        }
        for (keys, model) in clones {
            assert!((0..keys.count()).map(|at| keys.at(at)).eq(&model));
        }
    }
}
