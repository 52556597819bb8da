//! The entities of one type in one shard.
//!
//! They lie densely in chunks, and a hash table has only their positions. So an entity costs little beyond its key and state, and a
//! clone for a snapshot or a backup shares each chunk until that changes. The positions follow from the applied commands alone, so all
//! members save the same bytes, although each hashes in its own way.
#![expect(clippy::disallowed_types, reason = "callers choose the keys, and nothing depends on the order of the hashes")]

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use hashbrown::HashTable;
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::types::Key;

const CHUNK_LENGTH: usize = 128;

type Chunks<E> = Vec<Arc<Vec<(Key, E)>>>;

/// Entities by their keys.
#[derive(Clone, Default)]
pub struct Table<E> {
    chunks: Chunks<E>,
    positions: HashTable<u32>,
    hasher: RandomState,
}

fn entry<E>(chunks: &Chunks<E>, position: u32) -> &(Key, E) {
    &chunks[position as usize / CHUNK_LENGTH][position as usize % CHUNK_LENGTH]
}

impl<E: Clone> Table<E> {
    /// Returns whether there is no entity.
    pub fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    pub(crate) fn length(&self) -> u32 {
        u32::try_from(self.positions.len()).expect("a shard fits into memory")
    }

    pub(crate) fn position(&self, key: &str) -> Option<u32> {
        self.positions.find(self.hasher.hash_one(key), |at| entry(&self.chunks, *at).0 == key).copied()
    }

    /// Loads the entities with these keys into the processor's caches. A single lookup waits for four cache misses in a row. Here each
    /// loop takes one step for all keys, so that their misses overlap.
    pub(crate) fn load_into_caches(&self, keys: &mut dyn Iterator<Item = &str>) {
        let mut hashes = Vec::with_capacity(keys.size_hint().1.unwrap_or(0));
        hashes.extend(keys.map(|key| self.hasher.hash_one(key)));
        let positions: Vec<&u32> =
            hashes.into_iter().filter_map(|hash| self.positions.iter_hash(hash).next()).collect();
        std::hint::black_box(positions.into_iter().map(|at| entry(&self.chunks, *at).0.len()).sum::<usize>());
    }

    pub(crate) fn get(&self, key: &str) -> Option<&E> {
        Some(&entry(&self.chunks, self.position(key)?).1)
    }

    pub(crate) fn at_mut(&mut self, position: u32) -> &mut (Key, E) {
        &mut Arc::make_mut(&mut self.chunks[position as usize / CHUNK_LENGTH])[position as usize % CHUNK_LENGTH]
    }

    pub(crate) fn iter_from(&self, position: u32) -> impl Iterator<Item = &(Key, E)> {
        (position..self.length()).map(|at| entry(&self.chunks, at))
    }

    /// Adds an entity whose key is new, and returns its position.
    pub(crate) fn push(&mut self, key: Key, entity: E) -> u32 {
        let (position, hash) = (self.length(), self.hasher.hash_one(&*key));
        match self.chunks.last_mut().filter(|last| last.len() < CHUNK_LENGTH).map(Arc::make_mut) {
            Some(last) => {
                last.reserve_exact((last.len() + 1).next_power_of_two() - last.len());
                last.push((key, entity));
            }
            None => self.chunks.push(Arc::new(vec![(key, entity)])),
        }
        self.positions.insert_unique(hash, position, |at| self.hasher.hash_one(&*entry(&self.chunks, *at).0));
        position
    }

    /// Removes an entity. The last one takes its position.
    pub(crate) fn remove(&mut self, position: u32) {
        let last = self.length() - 1;
        let [removed, moved] = [position, last].map(|at| self.hasher.hash_one(&*entry(&self.chunks, at).0));
        self.positions.find_entry(removed, |at| *at == position).expect("each entity has a position").remove();
        let entity = self.chunks.last_mut().and_then(|chunk| Arc::make_mut(chunk).pop()).expect("no chunk is empty");
        self.chunks.pop_if(|chunk| chunk.is_empty());
        if let Some(at) = self.positions.find_mut(moved, |at| *at == last) {
            *at = position;
            *self.at_mut(position) = entity;
        }
    }
}

impl<E: Clone + Serialize> Serialize for Table<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.positions.len()))?;
        self.iter_from(0).try_for_each(|entry| list.serialize_element(entry))?;
        list.end()
    }
}

impl<'de, E: Clone + Default + Deserialize<'de>> Deserialize<'de> for Table<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let entries = Vec::<(Key, E)>::deserialize(deserializer)?;
        let mut table = Self { positions: HashTable::with_capacity(entries.len()), ..Self::default() };
        for (key, entity) in entries {
            table.push(key, entity);
        }
        Ok(table)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn table_agrees_with_a_map_and_leaves_its_clones_alone() {
        let (mut table, mut model, mut clones) = (Table::default(), BTreeMap::new(), Vec::new());
        for step in 0..5_000_u32 {
            let key = Key::from(crate::shard_of(&step.to_string(), 520).to_string());
            assert_eq!(table.get(&key), model.get(&key));
            match table.position(&key) {
                Some(position) => _ = (table.remove(position), model.remove(&key)),
                None => _ = (table.push(key.clone(), step), model.insert(key, step)),
            }
            clones.extend((step % 100 == 0).then(|| (table.clone(), model.clone())));
        }
        for (table, model) in clones {
            assert_eq!(table.iter_from(0).cloned().collect::<BTreeMap<_, _>>(), model);
        }
    }
}
