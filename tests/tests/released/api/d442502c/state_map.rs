//! Uses the public items of `raft_actor::collections::state_map`, which d442502c added.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::iter::FusedIterator;
use std::ops::{Index, RangeBounds};

use raft_actor::collections::StateMap;
use raft_actor::collections::state_map::{
    self, Entry, IntoIter, Iter, Keys, OccupiedEntry, Range, VacantEntry, Values,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, take};

fn exact_iterator<T>(_: impl DoubleEndedIterator<Item = T> + ExactSizeIterator) {}

fn fused_iterator<T>(_: impl DoubleEndedIterator<Item = T> + FusedIterator + Debug) {}

fn state_map_api<K, V>() {
    let _: state_map::StateMap<K, V> = StateMap::<K, V>::new();
    let _: usize = StateMap::<K, V>::len(any::<&StateMap<K, V>>());
    let _: bool = StateMap::<K, V>::is_empty(any::<&StateMap<K, V>>());
    StateMap::<K, V>::clear(any::<&mut StateMap<K, V>>());
    implements!(StateMap<K, V>: Clone + Default);
}

fn state_map_reads_api<K: Ord + Borrow<Q>, V, Q: Ord + ?Sized, R: RangeBounds<Q>>(map: &StateMap<K, V>) {
    let _: Option<&V> = map.get::<Q>(any::<&Q>());
    let _: Option<(&K, &V)> = map.get_key_value::<Q>(any::<&Q>());
    let _: bool = map.contains_key::<Q>(any::<&Q>());
    let _: Option<(&K, &V)> = map.first_key_value();
    let _: Option<(&K, &V)> = map.last_key_value();
    let _: Iter<'_, K, V> = map.iter();
    let _: Keys<'_, K, V> = map.keys();
    let _: Values<'_, K, V> = map.values();
    let _: Range<'_, K, V> = map.range::<Q, R>(any::<R>());
    let _: Iter<'_, K, V> = map.into_iter();
    let _: &V = Index::index(map, any::<&Q>());
}

fn state_map_writes_api<K: Ord + Clone + Borrow<Q>, V: Clone, Q: Ord + ?Sized>(map: &mut StateMap<K, V>) {
    let _: Option<&mut V> = map.get_mut::<Q>(any::<&Q>());
    let _: Option<V> = map.insert(any::<K>(), any::<V>());
    let _: Option<V> = map.remove::<Q>(any::<&Q>());
    let _: Option<(K, V)> = map.remove_entry::<Q>(any::<&Q>());
    let _: Entry<'_, K, V> = map.entry(any::<K>());
    let _: Option<OccupiedEntry<'_, K, V>> = map.first_entry();
    let _: Option<OccupiedEntry<'_, K, V>> = map.last_entry();
    let _: Option<(K, V)> = map.pop_first();
    let _: Option<(K, V)> = map.pop_last();
    map.retain(any::<Box<dyn FnMut(&K, &mut V) -> bool>>());
    map.for_each_mut(any::<Box<dyn FnMut(&K, &mut V)>>());
    map.append(any::<&mut StateMap<K, V>>());
    let _: StateMap<K, V> = map.split_off::<Q>(any::<&Q>());
}

fn state_map_conversions_api<K: Ord + Clone, V: Clone>() {
    exact_iterator::<K>(any::<StateMap<K, V>>().into_keys());
    exact_iterator::<V>(any::<StateMap<K, V>>().into_values());
    let _: IntoIter<K, V> = any::<StateMap<K, V>>().into_iter();
    let _: StateMap<K, V> = StateMap::from(any::<[(K, V); 2]>());
    let _: StateMap<K, V> = StateMap::from(any::<BTreeMap<K, V>>());
    let _: BTreeMap<K, V> = BTreeMap::from(any::<StateMap<K, V>>());
    let _: StateMap<K, V> = StateMap::from_iter(any::<Vec<(K, V)>>());
    any::<&mut StateMap<K, V>>().extend(any::<Vec<(K, V)>>());
}

fn state_map_traits_api() {
    implements!(StateMap<u64, u64>: Debug + DeserializeOwned + Eq + Hash + Ord + PartialEq + PartialOrd + Serialize);
    implements!(StateMap<u64, u64>: Extend<(&'static u64, &'static u64)> + Send + Sync);
    implements!(StateMap<u64, f64>: PartialEq + PartialOrd);
}

fn entry_api<K: Ord + Clone, V: Clone + Default>() {
    match any::<Entry<'_, K, V>>() {
        Entry::Vacant(entry) => take::<VacantEntry<'_, K, V>>(entry),
        Entry::Occupied(entry) => take::<OccupiedEntry<'_, K, V>>(entry),
    }
    let _: &K = any::<&Entry<'_, K, V>>().key();
    let _: &mut V = any::<Entry<'_, K, V>>().or_insert(any::<V>());
    let _: &mut V = any::<Entry<'_, K, V>>().or_insert_with(any::<Box<dyn FnOnce() -> V>>());
    let _: &mut V = any::<Entry<'_, K, V>>().or_insert_with_key(any::<Box<dyn FnOnce(&K) -> V>>());
    let _: &mut V = any::<Entry<'_, K, V>>().or_default();
    let _: Entry<'_, K, V> = any::<Entry<'_, K, V>>().and_modify(any::<Box<dyn FnOnce(&mut V)>>());
}

fn vacant_entry_api<K: Ord + Clone, V: Clone>() {
    let _: &K = any::<&VacantEntry<'_, K, V>>().key();
    let _: K = any::<VacantEntry<'_, K, V>>().into_key();
    let _: &mut V = any::<VacantEntry<'_, K, V>>().insert(any::<V>());
}

fn occupied_entry_api<K: Ord + Clone, V: Clone>() {
    let _: &K = any::<&OccupiedEntry<'_, K, V>>().key();
    let _: &V = any::<&OccupiedEntry<'_, K, V>>().get();
    let _: &mut V = any::<&mut OccupiedEntry<'_, K, V>>().get_mut();
    let _: &mut V = any::<OccupiedEntry<'_, K, V>>().into_mut();
    let _: V = any::<&mut OccupiedEntry<'_, K, V>>().insert(any::<V>());
    let _: V = any::<OccupiedEntry<'_, K, V>>().remove();
    let _: (K, V) = any::<OccupiedEntry<'_, K, V>>().remove_entry();
}

fn entry_traits_api<K: Debug, V>() {
    implements!(Entry<'_, K, V>: Debug);
    implements!(VacantEntry<'_, K, V>: Debug);
    implements!(OccupiedEntry<'_, K, V>: Debug);
}

fn iterators_api<K, V>() {
    exact_iterator::<(&K, &V)>(any::<Iter<'_, K, V>>());
    exact_iterator::<&K>(any::<Keys<'_, K, V>>());
    exact_iterator::<&V>(any::<Values<'_, K, V>>());
    fused_iterator::<(&K, &V)>(any::<Range<'_, K, V>>());
    implements!(Iter<'_, K, V>: Clone + Debug + FusedIterator);
    implements!(Keys<'_, K, V>: Clone + Debug + FusedIterator);
    implements!(Values<'_, K, V>: Clone + Debug + FusedIterator);
    implements!(Range<'_, K, V>: Clone);
}

fn into_iter_api<K: Clone, V: Clone>() {
    exact_iterator::<(K, V)>(any::<IntoIter<K, V>>());
    implements!(IntoIter<K, V>: Debug + FusedIterator);
}
