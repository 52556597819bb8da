//! Finds rows through an index.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::iter::FusedIterator;
use std::ops::RangeBounds;
use std::sync::Arc;

use super::index::KeysOf;
use super::owners::{Owners, OwnersByKey, OwnersIter};
use crate::collections::prefix::place_in_range;
use crate::collections::state_map::Range;
use crate::collections::{HasPrefix, StateMap};

/// Rows of a table in the order of an index, whose keys have the type `I`; see [`Table::by`](super::Table::by). Rows with equal keys come
/// in the order of their own keys.
///
/// Each method narrows the selection in O(log n), and none panics. So a range or a cursor may come from a client.
#[must_use = "an iterator does nothing until it is used"]
pub struct Selection<'a, K, V, I, const IS_UNIQUE: bool> {
    rows: &'a StateMap<K, V>,
    /// The selection is `front`, then all rows of the keys in `middle`, and then `back`.
    front: Option<Run<'a, K, I>>,
    middle: Range<'a, Arc<I>, Owners<K>>,
    back: Option<Run<'a, K, I>>,
    keys_of: KeysOf<K, V, I>,
}

/// A key of the index, and some of its rows.
type Run<'a, K, I> = (&'a I, OwnersIter<'a, K>);

fn whole_run<'a, K: Ord, I>((key, owners): (&'a Arc<I>, &'a Owners<K>)) -> Run<'a, K, I> {
    (key, owners.iter())
}

/// A row that an index has found.
pub struct Found<'a, K, V, I> {
    /// Its key in the table.
    pub key: &'a K,
    /// The row.
    pub row: &'a V,
    /// It may be only equal to the row's present key, such as 1.0 for 1.00. Members that have loaded the row since would differ in that.
    kept_key: &'a I,
    keys_of: KeysOf<K, V, I>,
}

const IMPURE_INDEX: &str =
    "an index does not fit its rows, because its method depends on more than the row and its key";

impl<K: Clone, V, I: Ord> Found<'_, K, V, I> {
    /// Returns the row's key in the index, and its key in the table. The next page begins [`after`](Selection::after) this.
    pub fn cursor(&self) -> (I, K) {
        let mut keys = Vec::new();
        (self.keys_of)(self.row, self.key, &mut keys);
        (keys.into_iter().find(|key| key == self.kept_key).expect(IMPURE_INDEX), self.key.clone())
    }
}

impl<K: fmt::Debug, V: fmt::Debug, I> fmt::Debug for Found<'_, K, V, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Found").field("key", self.key).field("row", self.row).finish_non_exhaustive()
    }
}

impl<'a, K: Ord, V, I: Ord, const IS_UNIQUE: bool> Selection<'a, K, V, I, IS_UNIQUE> {
    pub(super) fn new(rows: &'a StateMap<K, V>, owners: &'a OwnersByKey<I, K>, keys_of: KeysOf<K, V, I>) -> Self {
        Self { rows, front: None, middle: owners.range::<I, _>(..), back: None, keys_of }
    }

    fn narrow(self, place: impl Fn(&I) -> Ordering) -> Self {
        let [front, back] = [self.front, self.back].map(|run| run.filter(|(key, _)| place(key).is_eq()));
        Self { front, middle: self.middle.narrow(&|key| place(key)), back, ..self }
    }

    /// Narrows the runs that have this key in the index.
    fn cut(self, at: &I, cut: impl Fn(OwnersIter<'a, K>) -> OwnersIter<'a, K>) -> Self {
        let cut = |(key, owners): Run<'a, K, I>| (key, if key == at { cut(owners) } else { owners });
        Self { front: self.front.map(cut), back: self.back.map(cut), ..self }
    }

    /// Keeps the rows with this key in the index.
    pub fn equal<Q: Ord + ?Sized>(self, wanted: &Q) -> Self
    where
        I: Borrow<Q>,
    {
        self.narrow(|key| key.borrow().cmp(wanted))
    }

    /// Keeps the rows whose key in the index [begins with](HasPrefix) `prefix`.
    pub fn prefix<P: ?Sized>(self, prefix: &P) -> Self
    where
        I: HasPrefix<P>,
    {
        self.narrow(|key| key.compare_prefix(prefix))
    }

    /// Keeps the rows whose key in the index is in a range. A range that starts after its end keeps none.
    pub fn range(self, range: impl RangeBounds<I>) -> Self {
        self.narrow(|key| place_in_range(key, &range))
    }

    /// Keeps the rows after this [cursor](Found::cursor), or all of them for `None`. The cursor's own row may have changed or gone.
    pub fn after<'c>(self, cursor: impl Into<Option<&'c (I, K)>>) -> Self
    where
        (I, K): 'c,
    {
        let Some((at, owner)) = cursor.into() else { return self };
        let mut rest = self.narrow(|key| key.cmp(at).min(Ordering::Equal));
        // Only the first key can be that of the cursor.
        rest.front = rest.front.or_else(|| rest.middle.next().map(whole_run));
        rest.cut(at, |owners| owners.after(owner))
    }

    /// Like [`after`](Self::after), for the rows before it. With `rev`, that pages backwards.
    pub fn before<'c>(self, cursor: impl Into<Option<&'c (I, K)>>) -> Self
    where
        (I, K): 'c,
    {
        let Some((at, owner)) = cursor.into() else { return self };
        let mut rest = self.narrow(|key| key.cmp(at).max(Ordering::Equal));
        rest.back = rest.back.or_else(|| rest.middle.next_back().map(whole_run));
        rest.cut(at, |owners| owners.before(owner))
    }

    fn look_up(&self, (kept_key, key): (&'a I, &K)) -> Found<'a, K, V, I> {
        let (key, row) = self.rows.get_key_value(key).expect(IMPURE_INDEX);
        Found { key, row, kept_key, keys_of: self.keys_of }
    }
}

impl<'a, K: Ord, V, I: Ord> Selection<'a, K, V, I, true> {
    /// Returns the only row with this key in a unique index.
    pub fn get<Q: Ord + ?Sized>(self, wanted: &Q) -> Option<Found<'a, K, V, I>>
    where
        I: Borrow<Q>,
    {
        self.equal(wanted).next()
    }
}

impl<'a, K: Ord, V, I: Ord, const IS_UNIQUE: bool> Iterator for Selection<'a, K, V, I, IS_UNIQUE> {
    type Item = Found<'a, K, V, I>;

    fn next(&mut self) -> Option<Self::Item> {
        let first_of =
            |run: &mut Option<Run<'a, K, I>>| run.as_mut().and_then(|(key, owners)| Some((*key, owners.next()?)));
        let pair = first_of(&mut self.front).or_else(|| {
            self.front = self.middle.next().map(whole_run);
            first_of(&mut self.front).or_else(|| first_of(&mut self.back))
        });
        pair.map(|pair| self.look_up(pair))
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }

    /// Looks no row up.
    fn count(self) -> usize {
        let at_ends: usize = [self.front, self.back].into_iter().flatten().map(|(_, owners)| owners.count()).sum();
        at_ends + self.middle.map(|(_, owners)| owners.len()).sum::<usize>()
    }
}

impl<'a, K: Ord, V, I: Ord, const IS_UNIQUE: bool> DoubleEndedIterator for Selection<'a, K, V, I, IS_UNIQUE> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let last_of =
            |run: &mut Option<Run<'a, K, I>>| run.as_mut().and_then(|(key, owners)| Some((*key, owners.next_back()?)));
        let pair = last_of(&mut self.back).or_else(|| {
            self.back = self.middle.next_back().map(whole_run);
            last_of(&mut self.back).or_else(|| last_of(&mut self.front))
        });
        pair.map(|pair| self.look_up(pair))
    }
}

impl<K: Ord, V, I: Ord, const IS_UNIQUE: bool> FusedIterator for Selection<'_, K, V, I, IS_UNIQUE> {}

impl<K, V, I, const IS_UNIQUE: bool> Clone for Selection<'_, K, V, I, IS_UNIQUE> {
    fn clone(&self) -> Self {
        Self { front: self.front.clone(), middle: self.middle.clone(), back: self.back.clone(), ..*self }
    }
}

impl<K, V, I, const IS_UNIQUE: bool> fmt::Debug for Selection<'_, K, V, I, IS_UNIQUE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Selection").finish_non_exhaustive()
    }
}

impl<K, V, I> Clone for Found<'_, K, V, I> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K, V, I> Copy for Found<'_, K, V, I> {}
