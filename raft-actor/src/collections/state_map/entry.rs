//! The place of one key in a [`StateMap`].

use std::fmt;

use super::StateMap;

const IS_STORED: &str = "the entry borrows the map, so its key stays there";

/// The place of a key, which [`StateMap::entry`] returns.
pub enum Entry<'a, K, V> {
    /// The map lacks the key.
    Vacant(VacantEntry<'a, K, V>),
    /// The map has the key.
    Occupied(OccupiedEntry<'a, K, V>),
}

/// The place of a key that the map lacks.
pub struct VacantEntry<'a, K, V> {
    pub(super) map: &'a mut StateMap<K, V>,
    pub(super) key: K,
}

/// The place of a key that the map has.
pub struct OccupiedEntry<'a, K, V> {
    pub(super) map: &'a mut StateMap<K, V>,
    pub(super) key: K,
}

impl<'a, K: Ord + Clone, V: Clone> Entry<'a, K, V> {
    /// Returns the key.
    pub fn key(&self) -> &K {
        match self {
            Self::Vacant(entry) => entry.key(),
            Self::Occupied(entry) => entry.key(),
        }
    }

    /// Returns the value, which is `default` if there was none.
    pub fn or_insert(self, default: V) -> &'a mut V {
        self.or_insert_with_key(|_| default)
    }

    /// Returns the value, which `default` makes if there was none.
    pub fn or_insert_with(self, default: impl FnOnce() -> V) -> &'a mut V {
        self.or_insert_with_key(|_| default())
    }

    /// Returns the value, which `default` makes from the key if there was none.
    pub fn or_insert_with_key(self, default: impl FnOnce(&K) -> V) -> &'a mut V {
        match self {
            Self::Occupied(entry) => entry.into_mut(),
            Self::Vacant(entry) => {
                let value = default(entry.key());
                entry.insert(value)
            }
        }
    }

    /// Returns the value, which is the default of its type if there was none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with_key(|_| V::default())
    }

    /// Changes the value, if there is one.
    pub fn and_modify(mut self, change: impl FnOnce(&mut V)) -> Self {
        if let Self::Occupied(entry) = &mut self {
            change(entry.get_mut());
        }
        self
    }
}

impl<'a, K: Ord + Clone, V: Clone> VacantEntry<'a, K, V> {
    /// Returns the key.
    pub fn key(&self) -> &K {
        &self.key
    }

    /// Returns the key, and inserts nothing.
    pub fn into_key(self) -> K {
        self.key
    }

    /// Inserts the value, and returns it.
    pub fn insert(self, value: V) -> &'a mut V {
        self.map.0.insert(self.key.clone(), value);
        self.map.get_mut(&self.key).expect(IS_STORED)
    }
}

impl<'a, K: Ord + Clone, V: Clone> OccupiedEntry<'a, K, V> {
    /// Returns the stored key.
    pub fn key(&self) -> &K {
        self.map.get_key_value(&self.key).expect(IS_STORED).0
    }

    /// Returns the value.
    pub fn get(&self) -> &V {
        self.map.get(&self.key).expect(IS_STORED)
    }

    /// Returns the value, to change it.
    pub fn get_mut(&mut self) -> &mut V {
        self.map.get_mut(&self.key).expect(IS_STORED)
    }

    /// Like [`get_mut`](Self::get_mut), for as long as the map is borrowed.
    pub fn into_mut(self) -> &'a mut V {
        self.map.get_mut(&self.key).expect(IS_STORED)
    }

    /// Replaces the value, and returns the previous one.
    pub fn insert(&mut self, value: V) -> V {
        std::mem::replace(self.get_mut(), value)
    }

    /// Removes the entry, and returns its value.
    pub fn remove(self) -> V {
        self.remove_entry().1
    }

    /// Removes the entry, and returns it.
    pub fn remove_entry(self) -> (K, V) {
        self.map.remove_entry(&self.key).expect(IS_STORED)
    }
}

impl<K: fmt::Debug, V> fmt::Debug for Entry<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vacant(entry) => entry.fmt(f),
            Self::Occupied(entry) => entry.fmt(f),
        }
    }
}

impl<K: fmt::Debug, V> fmt::Debug for VacantEntry<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("VacantEntry").field(&self.key).finish()
    }
}

impl<K: fmt::Debug, V> fmt::Debug for OccupiedEntry<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OccupiedEntry").field(&self.key).finish()
    }
}
