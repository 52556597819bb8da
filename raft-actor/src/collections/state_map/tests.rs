use crate::collections::search::CollectionsWithin;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use proptest::collection::vec;
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Bound, StateMap};
use crate::collections::Feed;
use crate::encoding::skipped::{Unread, while_surveying};
use crate::encoding::survey::{Dropped, Survey};
use crate::encoding::{
    Comparison, ValueToHash, check, decode, encode_to_vec, hash_command, hash_in_order, hash_value, read_state,
    write_state,
};

/// Only the first number counts for the order, so the second one shows which of two equal keys a map keeps.
#[derive(Debug, Clone, Copy, Serialize)]
struct Key(u16, u8);

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for Key {}

/// The number of a method, and its arguments.
type Call = (u8, Key, Key, u8);

/// Takes items from both ends, as the bits of `turns` say.
fn from_both_ends<T>(mut items: impl DoubleEndedIterator<Item = T>, turns: u8) -> Vec<T> {
    (0..8).cycle().map_while(|bit| if turns >> bit & 1 == 0 { items.next() } else { items.next_back() }).collect()
}

/// Makes one call on either kind of map, and returns its result as text.
macro_rules! call {
    ($map:ident: $kind:ident, $entry:path, $call:expr) => {{
        use $entry as Entry;
        let (method, key, other, value): Call = $call;
        let bound = |key, kind| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][usize::from(kind % 3)];
        let row = (0..u16::from(value)).map(|step| (Key(key.0 + step / 2, step as u8), value));
        let result: &dyn std::fmt::Debug = match method {
            0 => &$map.insert(key, value),
            1 => &($map.remove(&key), $map.remove_entry(&other)),
            2 => &($map.get(&key), $map.get_key_value(&other), $map.contains_key(&key)),
            3 => &$map.get_mut(&key).map(|stored| std::mem::replace(stored, value)),
            4 => &*$map.entry(key).and_modify(|stored| *stored /= 2).or_insert(value),
            5 => &(*$map.entry(key).or_default(), *$map.entry(other).or_insert_with_key(|key| key.1), $map[&key]),
            6 => &match $map.entry(key) {
                Entry::Occupied(mut entry) => (*entry.key(), entry.insert(value), Some(entry.remove_entry())),
                Entry::Vacant(entry) => (*entry.key(), *entry.insert(value), None),
            },
            7 => &($map.pop_first(), $map.pop_last(), $map.first_key_value(), $map.last_key_value()),
            8 => &($map.first_entry().map(|entry| *entry.get()), $map.last_entry().map(|entry| entry.remove())),
            9 => &$map.retain(|key, stored| {
                *stored = stored.wrapping_add(1);
                key.0 % 256 > u16::from(value)
            }),
            10 => &$map.split_off(&key),
            11 => &{
                let tail = $map.split_off(&key);
                std::mem::replace(&mut $map, tail)
            },
            12 => &{
                let mut more = $kind::from_iter(row.filter(|(key, _)| !$map.contains_key(key)));
                $map.append(&mut more);
                more
            },
            13 => &(from_both_ends($map.iter(), value), $map.keys().last(), $map.values().len()),
            14 => &(from_both_ends($map.clone().into_iter(), value), Vec::from_iter($map.clone().into_values())),
            15..20 if key != other => {
                let range = (bound(key.min(other), key.1), bound(key.max(other), other.1));
                &from_both_ends($map.range(range), value)
            }
            _ => &$map.extend(row),
        };
        format!("{result:?}")
    }};
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn map_behaves_like_a_btree_map_and_its_clones_stay_as_they_were(calls in {
        let key = || (0..1_000_u16, any::<u8>()).prop_map(|(number, mark)| Key(number, mark));
        vec((0..26_u8, key(), key(), any::<u8>()), 0..100)
    }) {
        let mut own = StateMap::<Key, u8>::new();
        let mut model = BTreeMap::<Key, u8>::new();
        let mut clones = Vec::new();
        for call in calls {
            let result = call!(own: StateMap, super::Entry, call);
            prop_assert_eq!(result, call!(model: BTreeMap, std::collections::btree_map::Entry, call));
            prop_assert_eq!(own.len(), model.len());
            if call.3 % 4 == 0 {
                clones.push((own.clone(), model.clone()));
            }
        }
        for (own_clone, model_clone) in clones.into_iter().chain([(own.clone(), model.clone())]) {
            prop_assert_eq!((own_clone.cmp(&own), own_clone == own), (model_clone.cmp(&model), model_clone == model));
            prop_assert_eq!(encode_to_vec(&own_clone).unwrap(), encode_to_vec(&model_clone).unwrap());
        }
    }
}

#[test]
fn clone_copies_no_value_and_a_change_only_its_neighbours() {
    let value = Rc::new(());
    let mut map = StateMap::from_iter((0..10_000).map(|key| (key, Rc::clone(&value))));
    let clone = map.clone();
    assert_eq!(Rc::strong_count(&value), 1 + 10_000);
    map.get_mut(&5_000);
    assert!(Rc::strong_count(&value) <= 1 + 10_000 + 16);
    assert_eq!(clone, map);
}

#[test]
fn range_that_ends_before_its_start_panics_in_both_maps() {
    let model = BTreeMap::from([(1, 1)]);
    let own = StateMap::from(model.clone());
    let bounds = [Bound::Included(1), Bound::Excluded(1), Bound::Included(2), Bound::Excluded(2), Bound::Unbounded];
    for range in bounds.into_iter().flat_map(|start| bounds.map(|end| (start, end))) {
        let count = catch_unwind(AssertUnwindSafe(|| own.range(range).count())).ok();
        assert_eq!(count, catch_unwind(|| model.range(range).count()).ok(), "{range:?}");
    }
}

#[test]
fn text_keys_are_borrowed_and_a_found_key_can_be_removed() {
    let mut map = StateMap::from(["a", "b", "c"].map(|key| (key.to_owned(), 1)));
    map.for_each_mut(|key, value| *value += i32::from(key == "b"));
    if let Some(first) = map.keys().next().cloned() {
        map.remove(first.as_str());
    }
    assert_eq!((map["b"], map.split_off("c").len()), (2, 1));
    let model = BTreeMap::from(map.clone());
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    assert_eq!((format!("{map:?}"), hasher.hash_one(&map)), (format!("{model:?}"), hasher.hash_one(&model)));
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Hall<M> {
    name: String,
    seats: M,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Seat {
    guest: String,
    paid: Option<u32>,
}

fn seats<M: FromIterator<(u32, Seat)>>(count: u32) -> Hall<M> {
    let seat = |number| (number, Seat { guest: format!("guest {number}"), paid: (number % 2 == 0).then_some(number) });
    Hall { name: "main".to_owned(), seats: (0..count).map(seat).collect() }
}

type Own = StateMap<u32, Seat>;
type Model = BTreeMap<u32, Seat>;

fn saved(mut state: impl Serialize + DeserializeOwned + Send) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_state(&mut state, &mut bytes).unwrap();
    bytes
}

#[test]
fn stored_bytes_are_those_of_a_btree_map() {
    assert_eq!(encode_to_vec(&StateMap::from([(2, "b"), (1, "a")])).unwrap(), b"\x82\x01\xa1a\x02\xa1b");
    for count in [0, 1, 16, 5_000] {
        let bytes = saved(seats::<Model>(count));
        assert_eq!(saved(seats::<Own>(count)), bytes);
        assert_eq!(saved(read_state::<Hall<Own>>(&mut &bytes[..]).unwrap()), bytes);
        check::<Hall<Own>>(&mut &bytes[..]).expect("the fingerprints are equal");
    }
    assert_eq!(serde_json::to_string(&seats::<Own>(3)).unwrap(), serde_json::to_string(&seats::<Model>(3)).unwrap());
    let wrong = encode_to_vec(&7).unwrap();
    assert_eq!(decode::<Own>(&wrong).err().unwrap().to_string(), decode::<Model>(&wrong).err().unwrap().to_string());
}

#[test]
fn hashes_are_those_of_a_btree_map() {
    fn hashes(value: &(impl Serialize + Sync)) -> ([u64; 3], serde_json::Value) {
        let mut of_state = serde_json::to_value(ValueToHash::new(value).hash(&|| true).unwrap()).unwrap();
        // This sum over the names of the types only tells two builds that they have to compare field by field.
        of_state.as_object_mut().unwrap().remove("types");
        ([hash_value(value), hash_command(value), hash_in_order(value)].map(Result::unwrap), of_state)
    }
    for count in [0, 1, 300] {
        assert_eq!(hashes(&seats::<Own>(count)), hashes(&seats::<Model>(count)), "{count}");
        assert_eq!(hashes(&seats::<Own>(count).seats), hashes(&seats::<Model>(count).seats), "{count}");
    }
    let earlier = ValueToHash::new(seats::<Model>(300)).hash(&|| true).unwrap();
    let mut changed = seats::<Own>(300);
    changed.seats.entry(7).or_default().guest.clear();
    assert_eq!(ValueToHash::new(changed).hash(&|| true).unwrap().compare(&earlier, false), Comparison::Differs);
}

#[test]
fn empty_map_in_a_new_field_keeps_the_hash_of_a_command() {
    #[derive(Serialize)]
    struct Earlier {
        name: &'static str,
    }
    assert_eq!(hash_command(seats::<Own>(0)).unwrap(), hash_command(Earlier { name: "main" }).unwrap());
}

#[test]
fn skipped_fields_of_values_are_found_as_in_a_btree_map() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Renamed {
        holder: String,
        paid: Option<u32>,
    }
    fn survey<M: Serialize + DeserializeOwned + Send>(stored: &[u8]) -> Dropped {
        let mut survey = Survey::default();
        let read = |survey: &mut Survey, mut bytes: &[u8]| {
            while_surveying(survey, || read_state::<Hall<M>>(&mut bytes)).unwrap()
        };
        let (loaded, unread) = Unread::during(|| read(&mut survey, stored));
        survey.begin_saved_again();
        read(&mut survey, &saved(loaded));
        survey.finish(&unread.skipped)
    }
    let stored = saved(seats::<Model>(20));
    assert_eq!(survey::<Own>(&stored), Dropped::default());
    let dropped = survey::<StateMap<u32, Renamed>>(&stored);
    assert_eq!(dropped, survey::<BTreeMap<u32, Renamed>>(&stored));
    assert!(dropped.fields.contains("guest"));
}

#[test]
#[expect(clippy::disallowed_types, reason = "the search has to find this type")]
fn searches_reach_into_the_values() {
    use crate::attributes::hash_table_within;
    use crate::attributes::support::collection_within;

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Room {
        events: Feed<u8>,
        guests: std::collections::HashMap<u8, u8>,
    }
    assert!(collection_within::<(Own, StateMap<u8, Room>)>().is_some_and(|name| name.contains("Feed")));
    assert!(hash_table_within::<(Own, StateMap<u8, Room>)>().is_some());
    assert_eq!((collection_within::<Hall<Own>>(), hash_table_within::<Hall<Own>>()), (None, None));
    assert!(CollectionsWithin::of(&StateMap::from([(1, Room::default())])).has_feed);
    assert!(!CollectionsWithin::of(&seats::<Own>(3)).has_feed);
}
