//! A map for a few keys. Each type of `BTreeMap` adds about 5 KB to the program that browsers load.

use serde::{Serialize, Serializer};

/// A sorted list of keys with their values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SmallMap<K, V>(Vec<(K, V)>);

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord, V> SmallMap<K, V> {
    fn position_of(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(known, _)| known.cmp(key))
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.0.get(self.position_of(key).ok()?).map(|(_, value)| value)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let place = self.position_of(key).ok()?;
        self.0.get_mut(place).map(|(_, value)| value)
    }

    /// Sets the value of a key. Returns the old one.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.position_of(&key) {
            Ok(place) => self.0.get_mut(place).map(|(_, old)| std::mem::replace(old, value)),
            Err(place) => {
                self.0.insert(place, (key, value));
                None
            }
        }
    }

    /// Returns the value of a key, after inserting the default if there is none.
    pub(crate) fn entry(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        let place = self.position_of(&key).unwrap_or_else(|place| {
            self.0.insert(place, (key, V::default()));
            place
        });
        &mut self.0[place].1
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        Some(self.0.remove(self.position_of(key).ok()?).1)
    }

    /// Removes and returns all entries whose keys are `key` or greater.
    pub(crate) fn split_off(&mut self, key: &K) -> impl Iterator<Item = (K, V)> {
        let place = self.position_of(key).unwrap_or_else(|place| place);
        self.0.split_off(place).into_iter()
    }

    /// Returns the greatest key that is at most `key`, with its value.
    pub(crate) fn at_or_before(&self, key: &K) -> Option<&(K, V)> {
        let place = self.position_of(key).map_or_else(|place| place, |place| place + 1);
        self.0.get(place.checked_sub(1)?)
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K) -> bool) {
        self.0.retain(|(key, _)| keep(key));
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &(K, V)> {
        self.0.iter()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}

impl<K: Serialize, V: Serialize> Serialize for SmallMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stay_sorted_and_unique() {
        let mut few = SmallMap::default();
        for key in [5, 1, 3, 5, 9] {
            few.insert(key, key * 10);
        }
        assert_eq!(few.insert(5, 0), Some(50));
        assert_eq!(few.iter().copied().collect::<Vec<_>>(), [(1, 10), (3, 30), (5, 0), (9, 90)]);
        assert_eq!((few.get(&3), few.get(&4), few.at_or_before(&4)), (Some(&30), None, Some(&(3, 30))));
        assert_eq!((few.at_or_before(&0), few.at_or_before(&9)), (None, Some(&(9, 90))));
        assert_eq!((few.remove(&1), few.remove(&1)), (Some(10), None));
        assert_eq!(few.split_off(&4).collect::<Vec<_>>(), [(5, 0), (9, 90)]);
        assert_eq!(few.len(), 1);
    }
}
