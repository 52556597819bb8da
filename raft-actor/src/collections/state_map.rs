//! [`StateMap`], with its entries and iterators.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::{Bound, RangeBounds};

use imbl::OrdMap;

use super::prefix::{HasPrefix, place_in_range};

mod entry;
mod iterators;
mod range;
mod traits;

#[cfg(test)]
mod tests;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use iterators::{IntoIter, Iter, Keys, Values};
pub use range::Range;

/// A sorted map whose clone costs nothing, for a state that grows.
///
/// A member clones its state for supervision, checks and snapshots, and all calls wait meanwhile. A clone of this map shares all entries
/// with the original, whatever their number.
///
/// It has the stored bytes and the digests of [`BTreeMap`](std::collections::BTreeMap). So a field or a message can change from one
/// to the other in a rolling upgrade, without a migration or a version. It also has the common methods of that map, with these differences:
///
/// - Keys and values have to be `Clone`, and `Sync` in a state.
/// - [`for_each_mut`](Self::for_each_mut) takes the place of `iter_mut` and `values_mut`.
/// - The first change of an entry after a clone also clones up to 15 of its neighbours. So keep a large value in an `Arc`, and change it with
///   `Arc::make_mut`, or make it a `StateMap` too.
/// - Clones share their values, so a value must not change through `&self`, as a `Mutex` or an atomic does.
///
/// To serialize an `Arc`, enable the feature `rc` of `serde`. For a new set, use a `StateMap<K, ()>`, which cannot read a stored
/// `BTreeSet`.
///
/// Digests and snapshots still read the whole map, but on other threads. A node that starts, and a member that receives a snapshot,
/// wait until the whole state is loaded.
///
/// # Example
/// ```
/// use raft_actor::collections::StateMap;
///
/// let mut seats = StateMap::from([(7, "ada"), (9, "bob")]);
/// let before = seats.clone();
/// seats.entry(8).or_insert("eve");
/// assert!(seats.range(8..).eq([(&8, &"eve"), (&9, &"bob")]));
/// assert_eq!(before.len(), 2);
/// ```
pub struct StateMap<K, V>(OrdMap<K, V>);

impl<K, V> StateMap<K, V> {
    /// Returns an empty map, which allocates nothing.
    #[must_use]
    pub fn new() -> Self {
        Self(OrdMap::new())
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}

impl<K: Ord, V> StateMap<K, V> {
    /// Returns the value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key)
    }

    /// Returns the stored key and its value.
    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.0.get_key_value(key)
    }

    /// Returns whether the map has this key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.0.contains_key(key)
    }

    /// Returns the entry with the least key.
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.0.get_min().map(|(key, value)| (key, value))
    }

    /// Returns the entry with the greatest key.
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.0.get_max().map(|(key, value)| (key, value))
    }

    /// Returns the entries, in the order of their keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.0.iter())
    }

    /// Returns the keys, in their order.
    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.0.iter())
    }

    /// Returns the values, in the order of their keys.
    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.0.iter())
    }

    /// Returns the entries whose keys are in a range, in their order.
    ///
    /// # Panics
    /// If the map has entries, and the range starts after its end or excludes one key at both ends. `BTreeMap` panics then too.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Range<'_, K, V>
    where
        K: Borrow<Q>,
    {
        // A leader with this map must not let a command pass that halts a member which still has a `BTreeMap`.
        let is_valid = match (range.start_bound(), range.end_bound()) {
            (Bound::Excluded(start), Bound::Excluded(end)) => start < end,
            (Bound::Included(start) | Bound::Excluded(start), Bound::Included(end) | Bound::Excluded(end)) => {
                start <= end
            }
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => true,
        };
        assert!(is_valid || self.is_empty(), "the range of a StateMap starts after its end");
        Range::new(&self.0, self.0.range(range))
    }

    /// Returns the entries whose keys [begin with](HasPrefix) `prefix`, in their order. With keys such as `(tenant, ticket)`,
    /// `prefix(&tenant)` has the tickets of one tenant.
    pub fn prefix<P: ?Sized>(&self, prefix: &P) -> Range<'_, K, V>
    where
        K: HasPrefix<P>,
    {
        self.select(&|key| key.compare_prefix(prefix))
    }

    pub(super) fn select(&self, place: &dyn Fn(&K) -> Ordering) -> Range<'_, K, V> {
        Range::select(&self.0, place)
    }
}

impl<K: Ord + Clone, V: Clone> StateMap<K, V> {
    /// Returns the value of a key, to change it.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.0.get_mut(key)
    }

    /// Sets the value of a key, and returns the previous one. A key that is already stored stays, also if the new one is only equal to it.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.0.get_mut(&key) {
            Some(stored) => Some(std::mem::replace(stored, value)),
            None => self.0.insert(key, value),
        }
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.0.remove(key)
    }

    /// Removes a key, and returns the stored key and its value.
    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        self.0.remove_with_key(key)
    }

    /// Removes the entries whose keys are in a range, and returns them in their order. A range that starts after its end has none.
    pub fn remove_range(&mut self, range: impl RangeBounds<K>) -> Vec<(K, V)> {
        self.remove_selected(&|key| place_in_range(key, &range))
    }

    /// Removes the entries that [`prefix`](Self::prefix) selects, and returns them in their order.
    pub fn remove_prefix<P: ?Sized>(&mut self, prefix: &P) -> Vec<(K, V)>
    where
        K: HasPrefix<P>,
    {
        self.remove_selected(&|key| key.compare_prefix(prefix))
    }

    fn remove_selected(&mut self, place: &dyn Fn(&K) -> Ordering) -> Vec<(K, V)> {
        let keys = Vec::from_iter(self.select(place).map(|(key, _)| key.clone()));
        keys.iter().filter_map(|key| self.remove_entry(key)).collect()
    }

    /// Returns the place of a key, to read, change or fill it.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        if self.0.contains_key(&key) {
            Entry::Occupied(OccupiedEntry { map: self, key })
        } else {
            Entry::Vacant(VacantEntry { map: self, key })
        }
    }

    /// Returns the entry with the least key, to change or remove it.
    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let key = self.first_key_value()?.0.clone();
        Some(OccupiedEntry { map: self, key })
    }

    /// Returns the entry with the greatest key, to change or remove it.
    pub fn last_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let key = self.last_key_value()?.0.clone();
        Some(OccupiedEntry { map: self, key })
    }

    /// Removes the entry with the least key, and returns it.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        self.first_entry().map(OccupiedEntry::remove_entry)
    }

    /// Removes the entry with the greatest key, and returns it.
    pub fn pop_last(&mut self) -> Option<(K, V)> {
        self.last_entry().map(OccupiedEntry::remove_entry)
    }

    /// Keeps only the entries for which `keep` returns true. It sees them in the order of their keys, and may change their values. This
    /// takes O(n log n), and afterwards the map shares nothing with its clones.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        for key in Vec::from_iter(self.keys().cloned()) {
            if self.0.get_mut(&key).is_some_and(|value| !keep(&key, value)) {
                self.0.remove(&key);
            }
        }
    }

    /// Lets `change` change each value, in the order of the keys. This costs as much as [`retain`](Self::retain).
    #[doc(alias("iter_mut", "values_mut", "range_mut"))]
    pub fn for_each_mut(&mut self, mut change: impl FnMut(&K, &mut V)) {
        self.retain(|key, value| {
            change(key, value);
            true
        });
    }

    /// Moves all entries of `other` into this map. They replace the values of equal keys.
    pub fn append(&mut self, other: &mut Self) {
        self.extend(std::mem::take(other));
    }

    /// Removes the entries from this key on, and returns them. Its time grows with the smaller of the two parts.
    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let before = (Bound::Unbounded, Bound::Excluded(key));
        let from = (Bound::Included(key), Bound::Unbounded);
        let smaller_len = self.range::<Q, _>(before).zip(self.range::<Q, _>(from)).count();
        if self.range::<Q, _>(from).nth(smaller_len).is_none() {
            return std::iter::from_fn(|| self.pop_last()).take(smaller_len).collect();
        }
        let head = std::iter::from_fn(|| self.pop_first()).take(smaller_len).collect();
        std::mem::replace(self, head)
    }

    /// Returns the keys, in their order.
    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.into_iter().map(|(key, _)| key)
    }

    /// Returns the values, in the order of their keys.
    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.into_iter().map(|(_, value)| value)
    }
}
