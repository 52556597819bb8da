//! The rows that share one key of an index.

use std::sync::Arc;

use crate::collections::StateMap;
use crate::collections::state_map::Range;

/// The keys of an index, each stored once. A write to a clone copies the keys along its path, so they are shared too.
pub(super) type OwnersByKey<I, K> = StateMap<Arc<I>, Owners<K>>;

/// The keys of these rows. It is never empty.
#[derive(Clone)]
pub(super) enum Owners<K> {
    One(K),
    Many(StateMap<K, ()>),
}

impl<K: Ord + Clone> Owners<K> {
    pub(super) fn of(keys: Vec<K>) -> Self {
        match <[K; 1]>::try_from(keys) {
            Ok([key]) => Self::One(key),
            Err(keys) => Self::Many(keys.into_iter().map(|key| (key, ())).collect()),
        }
    }

    pub(super) fn add(&mut self, key: K) {
        match self {
            Self::One(first) => *self = Self::of(vec![first.clone(), key]),
            Self::Many(keys) => _ = keys.insert(key, ()),
        }
    }

    /// Returns whether others are left. If not, this value has to be dropped.
    pub(super) fn remove(&mut self, key: &K) -> bool {
        match self {
            Self::One(only) => only != key,
            Self::Many(keys) => {
                keys.remove(key);
                !keys.is_empty()
            }
        }
    }
}

impl<K: Ord> Owners<K> {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::One(_) => 1,
            Self::Many(keys) => keys.len(),
        }
    }

    pub(super) fn iter(&self) -> OwnersIter<'_, K> {
        match self {
            Self::One(key) => OwnersIter::One(Some(key)),
            Self::Many(keys) => OwnersIter::Many(keys.range::<K, _>(..)),
        }
    }
}

pub(super) enum OwnersIter<'a, K> {
    One(Option<&'a K>),
    Many(Range<'a, K, ()>),
}

impl<K: Ord> OwnersIter<'_, K> {
    pub(super) fn after(self, cursor: &K) -> Self {
        match self {
            Self::One(key) => Self::One(key.filter(|key| *key > cursor)),
            Self::Many(keys) => Self::Many(keys.after(cursor)),
        }
    }

    pub(super) fn before(self, cursor: &K) -> Self {
        match self {
            Self::One(key) => Self::One(key.filter(|key| *key < cursor)),
            Self::Many(keys) => Self::Many(keys.before(cursor)),
        }
    }
}

impl<'a, K> Iterator for OwnersIter<'a, K> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        match self {
            Self::One(key) => key.take(),
            Self::Many(keys) => keys.next().map(|(key, ())| key),
        }
    }
}

impl<K> DoubleEndedIterator for OwnersIter<'_, K> {
    fn next_back(&mut self) -> Option<Self::Item> {
        match self {
            Self::One(key) => key.take(),
            Self::Many(keys) => keys.next_back().map(|(key, ())| key),
        }
    }
}

impl<K> Clone for OwnersIter<'_, K> {
    fn clone(&self) -> Self {
        match self {
            Self::One(key) => Self::One(*key),
            Self::Many(keys) => Self::Many(keys.clone()),
        }
    }
}
