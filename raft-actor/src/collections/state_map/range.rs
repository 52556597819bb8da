//! Selects neighbouring entries of a [`StateMap`]. Each step only narrows a selection, so no cursor can leave it, and none panics.

use std::cmp::Ordering;
use std::fmt;
use std::iter::FusedIterator;

use equivalent::{Comparable, Equivalent};
use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{OrdMap, ordmap};

/// Some entries of a map or a table, in the order of their keys; see [`StateMap::prefix`](super::StateMap::prefix).
///
/// A page costs O(log n) plus its length. The next one begins [`after`](Self::after) the last key of this one:
///
/// ```
/// use raft_actor::collections::StateMap;
///
/// let tickets = StateMap::from_iter((1..=5).map(|id| (("acme", id), ())));
/// let ids = |page: &mut dyn Iterator<Item = (&(&str, u32), &())>| Vec::from_iter(page.take(2).map(|(key, _)| key.1));
/// assert_eq!(ids(&mut tickets.prefix(&"acme").after(None)), [1, 2]);
/// assert_eq!(ids(&mut tickets.prefix(&"acme").after(&("acme", 2))), [3, 4]);
/// assert_eq!(ids(&mut tickets.prefix(&"acme").before(&("acme", 3)).rev()), [2, 1]);
/// ```
#[must_use = "an iterator does nothing until it is used"]
pub struct Range<'a, K, V> {
    map: &'a OrdMap<K, V>,
    /// `None` if the selection is known to be empty.
    entries: Option<ordmap::RangedIter<'a, K, V, DefaultSharedPtr>>,
}

/// A place between two keys.
struct Edge<'a, K> {
    /// Returns whether a key comes before this place.
    comes_before: &'a dyn Fn(&K) -> bool,
}

impl<K> Equivalent<K> for Edge<'_, K> {
    fn equivalent(&self, _: &K) -> bool {
        false
    }
}

impl<K> Comparable<K> for Edge<'_, K> {
    fn compare(&self, key: &K) -> Ordering {
        if (self.comes_before)(key) { Ordering::Greater } else { Ordering::Less }
    }
}

impl<'a, K: Ord, V> Range<'a, K, V> {
    pub(super) fn new(map: &'a OrdMap<K, V>, entries: ordmap::RangedIter<'a, K, V, DefaultSharedPtr>) -> Self {
        Self { map, entries: Some(entries) }
    }

    /// Selects the keys for which `place` returns `Equal`. It must not fall as the keys rise.
    pub(super) fn select(map: &'a OrdMap<K, V>, place: &dyn Fn(&K) -> Ordering) -> Self {
        let is_before_start = |key: &K| place(key).is_lt();
        let is_before_end = |key: &K| place(key).is_le();
        let start = || Edge { comes_before: &is_before_start };
        let end = Edge { comes_before: &is_before_end };
        let has_entries = map.range(start()..).next().is_some_and(|(first, _)| place(first).is_eq());
        Self { map, entries: has_entries.then(|| map.range(start()..end)) }
    }

    /// Like [`select`](Self::select), among the entries that are left.
    pub(in crate::collections) fn narrow(self, place: &dyn Fn(&K) -> Ordering) -> Self {
        let mut rest = self.clone();
        let Some((first, _)) = rest.next() else { return self };
        let last = rest.next_back().map_or(first, |(last, _)| last);
        Self::select(self.map, &|key| match (key < first, key > last) {
            (true, _) => Ordering::Less,
            (_, true) => Ordering::Greater,
            (false, false) => place(key),
        })
    }

    /// Keeps the entries whose keys are greater than `cursor`, or all of them for `None`. The cursor need not be in the map, and may come
    /// from a client: it never adds an entry to the selection.
    pub fn after<'c>(self, cursor: impl Into<Option<&'c K>>) -> Self
    where
        K: 'c,
    {
        let Some(cursor) = cursor.into() else { return self };
        self.narrow(&|key| if key > cursor { Ordering::Equal } else { Ordering::Less })
    }

    /// Like [`after`](Self::after), for the keys that are less. With `rev`, that pages backwards.
    pub fn before<'c>(self, cursor: impl Into<Option<&'c K>>) -> Self
    where
        K: 'c,
    {
        let Some(cursor) = cursor.into() else { return self };
        self.narrow(&|key| if key < cursor { Ordering::Equal } else { Ordering::Greater })
    }
}

impl<'a, K, V> Iterator for Range<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        self.entries.as_mut()?.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.entries.as_ref().map_or((0, Some(0)), Iterator::size_hint)
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }

    fn min(mut self) -> Option<Self::Item> {
        self.next()
    }

    fn max(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for Range<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.entries.as_mut()?.next_back()
    }
}

impl<K, V> FusedIterator for Range<'_, K, V> {}

impl<K, V> Clone for Range<'_, K, V> {
    fn clone(&self) -> Self {
        Self { map: self.map, entries: self.entries.clone() }
    }
}

impl<K, V> fmt::Debug for Range<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Range").finish_non_exhaustive()
    }
}
