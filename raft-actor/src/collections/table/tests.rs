//! Holds a table against a plain map, whose selections are filters.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};

use proptest::prelude::*;
use serde::{Deserialize, Serialize};

use super::{Index, Table, TableError};
use crate as raft_actor;
use crate::attributes::indexes;
use crate::collections::StateMap;
use crate::encoding::{decode, encode_to_vec, hash_command};
use crate::state_machine::Digest;

/// A tenant, and a number.
type Key = (u8, u8);
type IsChosen<'a> = &'a dyn Fn(&Key) -> bool;
type Model = BTreeMap<Key, Ticket>;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Ticket {
    status: u8,
    mail: Option<u8>,
    words: Vec<u8>,
}

#[indexes(key = Key)]
impl Ticket {
    fn by_status(&self, key: &Key) -> (u8, u8) {
        (key.0, self.status)
    }

    #[index(each)]
    fn by_word(&self, key: &Key) -> Vec<(u8, u8)> {
        self.words.iter().map(|word| (key.0, *word)).collect()
    }

    #[index(unique, each)]
    fn by_mail(&self, key: &Key) -> Option<(u8, u8)> {
        Some((key.0, self.mail?))
    }
}

#[derive(Debug, Clone)]
enum Write {
    Insert(Key, Ticket),
    Upsert(Key, Ticket),
    Update(Key, Ticket),
    Remove(Key),
    RemoveTenant(u8),
    RemoveRange(Bounds),
    RemoveWord(Key),
    Reload,
}

type Bounds = (Bound<Key>, Bound<Key>);

/// The parts of a selection. Ranges may start after their ends, and cursors may belong to other tenants.
#[derive(Debug, Clone)]
struct Probe {
    key: Key,
    bounds: Bounds,
    after: Option<(Key, Key)>,
    before: Option<(Key, Key)>,
}

fn key() -> impl Strategy<Value = Key> + Clone {
    (0..3_u8, 0..40_u8)
}

fn bounds() -> impl Strategy<Value = Bounds> {
    let bound =
        || prop_oneof![Just(Bound::Unbounded), key().prop_map(Bound::Included), key().prop_map(Bound::Excluded)];
    (bound(), bound())
}

fn ticket() -> impl Strategy<Value = Ticket> {
    let words = prop::collection::vec(0..40_u8, 0..6);
    (0..3_u8, prop::option::of(0..40_u8), words).prop_map(|(status, mail, words)| Ticket { status, mail, words })
}

fn write() -> impl Strategy<Value = Write> {
    prop_oneof![
        60 => (key(), ticket()).prop_map(|(key, row)| Write::Insert(key, row)),
        30 => (key(), ticket()).prop_map(|(key, row)| Write::Upsert(key, row)),
        30 => (key(), ticket()).prop_map(|(key, row)| Write::Update(key, row)),
        10 => key().prop_map(Write::Remove),
        1 => (0..3_u8).prop_map(Write::RemoveTenant),
        1 => bounds().prop_map(Write::RemoveRange),
        3 => key().prop_map(Write::RemoveWord),
        3 => Just(Write::Reload),
    ]
}

fn probe() -> impl Strategy<Value = Probe> {
    // Half of the cursors lie among the many rows of one status.
    let cursor = || prop::option::of((prop_oneof![key(), (0..3_u8, 0..3_u8)], key()));
    (key(), bounds(), cursor(), cursor()).prop_map(|(key, bounds, after, before)| Probe { key, bounds, after, before })
}

fn put(model: &mut Model, key: Key, row: &Ticket) -> Result<Option<Ticket>, TableError> {
    let is_twin = |(other, its): (&Key, &Ticket)| *other != key && other.0 == key.0 && its.mail == row.mail;
    if row.mail.is_some() && model.iter().any(is_twin) {
        return Err(TableError::Duplicate { index: "by_mail".to_owned() });
    }
    Ok(model.insert(key, row.clone()))
}

fn take(model: &mut Model, is_chosen: impl Fn(&Key, &Ticket) -> bool) -> Vec<(Key, Ticket)> {
    model.extract_if(.., |key, row| is_chosen(key, row)).collect()
}

fn apply(table: &mut Table<Key, Ticket>, model: &mut Model, write: Write) {
    match write {
        Write::Insert(key, row) if model.contains_key(&key) => {
            assert_eq!(table.insert(key, row), Err(TableError::KeyTaken));
        }
        Write::Insert(key, row) => assert_eq!(put(model, key, &row).map(drop), table.insert(key, row)),
        Write::Upsert(key, row) => assert_eq!(put(model, key, &row), table.upsert(key, row)),
        Write::Update(key, row) => {
            let expected = if model.contains_key(&key) { put(model, key, &row) } else { Err(TableError::NotFound) };
            assert_eq!(table.update(&key, |old| Some(std::mem::replace(old, row))), expected);
        }
        Write::Remove(key) => assert_eq!(table.remove(&key), model.remove(&key)),
        Write::RemoveTenant(tenant) => {
            let mut map = StateMap::from(table.clone());
            let expected = take(model, |key, _| key.0 == tenant);
            assert_eq!([table.remove_prefix(&tenant), map.remove_prefix(&tenant)], [expected.clone(), expected]);
            assert!(map.iter().eq(&*model));
        }
        Write::RemoveRange(bounds) => {
            let mut map = StateMap::from(table.clone());
            let expected = take(model, |key, _| bounds.contains(key));
            assert_eq!([table.remove_range(bounds), map.remove_range(bounds)], [expected.clone(), expected]);
            assert!(map.iter().eq(&*model));
        }
        Write::RemoveWord((tenant, word)) => assert_eq!(
            table.remove_by(Ticket::BY_WORD, |all| all.equal(&(tenant, word))),
            take(model, |key, row| key.0 == tenant && row.words.contains(&word))
        ),
        Write::Reload => *table = decode(&encode_to_vec(model).unwrap()).unwrap(),
    }
}

fn assert_both_ways<T: PartialEq + std::fmt::Debug>(
    found: impl DoubleEndedIterator<Item = T> + Clone,
    expected: Vec<T>,
) {
    assert_eq!(Vec::from_iter(found.clone()), expected);
    assert!(found.rev().eq(expected.into_iter().rev()));
}

fn check_index<const IS_UNIQUE: bool>(
    (table, model): (&Table<Key, Ticket>, &Model),
    index: Index<Key, Ticket, Key, IS_UNIQUE>,
    keys_of: impl Fn(&Ticket) -> Vec<u8>,
    Probe { key, bounds, after, before }: &Probe,
) {
    let pairs_of =
        |(key, row): (&Key, &Ticket)| Vec::from_iter(keys_of(row).into_iter().map(|its| ((key.0, its), *key)));
    let pairs = BTreeSet::from_iter(model.iter().flat_map(pairs_of));
    let selections: [(_, IsChosen<'_>); 4] = [
        (table.by(index), &|_| true),
        (table.by(index).equal(key), &|its| its == key),
        (table.by(index).prefix(&key.0), &|its| its.0 == key.0),
        (table.by(index).prefix(&key.0).range(*bounds), &|its| its.0 == key.0 && bounds.contains(its)),
    ];
    for (selection, is_chosen) in selections {
        let is_on_page = |pair: &&(Key, Key)| after.is_none_or(|at| **pair > at) && before.is_none_or(|at| **pair < at);
        let expected = pairs.iter().filter(|pair| is_chosen(&pair.0)).filter(is_on_page);
        // A selection that is partly used up can still be narrowed.
        let mut inner = selection.clone();
        let ends = [inner.next(), inner.next_back()].map(|found| found.map(|found| found.cursor()));
        let inner = inner.before(before.as_ref()).after(after.as_ref());
        assert_eq!(inner.count(), expected.clone().filter(|pair| !ends.contains(&Some(**pair))).count());
        assert_both_ways(
            selection.after(after.as_ref()).before(before.as_ref()).map(|found| (found.cursor(), found.key, found.row)),
            expected.map(|pair| (*pair, &pair.1, &model[&pair.1])).collect(),
        );
    }
}

fn check(table: &Table<Key, Ticket>, model: &Model, probe: &Probe) {
    let Probe { key, bounds, .. } = probe;
    let [after, before] = [probe.after, probe.before].map(|cursor| cursor.map(|(key, _)| key));
    let page = |is_chosen: IsChosen<'_>| {
        let is_on_page = |key: &Key| after.is_none_or(|at| *key > at) && before.is_none_or(|at| *key < at);
        Vec::from_iter(model.iter().filter(|(key, _)| is_chosen(key) && is_on_page(key)))
    };
    assert_both_ways(table.prefix(&key.0).after(after.as_ref()).before(before.as_ref()), page(&|its| its.0 == key.0));
    assert_both_ways(
        table.range(*bounds).before(before.as_ref()).after(after.as_ref()),
        page(&|its| bounds.contains(its)),
    );
    check_index((table, model), Ticket::BY_STATUS, |row| vec![row.status], probe);
    check_index((table, model), Ticket::BY_WORD, |row| row.words.clone(), probe);
    check_index((table, model), Ticket::BY_MAIL, |row| Vec::from_iter(row.mail), probe);
    let owner = model.iter().find(|(its, row)| (its.0, row.mail) == (key.0, Some(key.1)));
    assert_eq!(table.by(Ticket::BY_MAIL).get(key).map(|found| (found.key, found.row)), owner);
}

#[derive(Serialize)]
struct Holder<T> {
    tickets: T,
}

fn stored_forms<T: Serialize + Clone + Send + 'static>(map: &T) -> (Vec<u8>, u64, u64) {
    let holder = || Holder { tickets: map.clone() };
    let digest = Digest::of(holder()).compute(&|| true).unwrap();
    (encode_to_vec(&holder()).unwrap(), digest.whole, hash_command(holder()).unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn table_is_a_filtered_map(steps in prop::collection::vec((write(), probe()), 0..200)) {
        let mut table = Table::new();
        let mut model = Model::new();
        prop_assert_eq!(stored_forms(&table), stored_forms(&model));
        for (write, probe) in steps {
            let earlier = (table.clone(), model.clone());
            apply(&mut table, &mut model, write);
            check(&table, &model, &probe);
            check(&earlier.0, &earlier.1, &probe);
        }
        prop_assert_eq!(stored_forms(&table), stored_forms(&model));
    }
}

#[test]
fn stored_duplicates_name_the_index_and_two_rows() {
    let row = |mail| Ticket { status: 0, mail, words: Vec::new() };
    let rows =
        Model::from([((1, 5), row(Some(7))), ((1, 6), row(None)), ((1, 9), row(Some(7))), ((2, 1), row(Some(7)))]);
    let error = decode::<Table<Key, Ticket>>(&encode_to_vec(&rows).unwrap()).unwrap_err().to_string();
    assert!(error.contains("the rows [1,5] and [1,9] have the same key in the unique index by_mail of"), "{error}");
    assert_eq!(Table::try_from(StateMap::from(rows)), Err(TableError::Duplicate { index: "by_mail".to_owned() }));
}

#[test]
fn text_is_a_prefix_of_texts_but_only_equals_a_part_of_a_tuple() {
    let texts = StateMap::from(["a", "ab", "abc", "ac", "äb"].map(|text| (text.to_owned(), ())));
    assert_eq!(["", "ab", "ä", "abcd"].map(|prefix| texts.prefix(prefix).count()), [5, 2, 1, 0]);
    let pairs = StateMap::from_iter(texts.keys().map(|text| ((text.clone(), 1, 2), ())));
    assert_eq!([pairs.prefix("ab").count(), pairs.prefix(&("ab".to_owned(), 1)).count()], [1, 1]);
}

/// Is equal to each other one.
#[derive(Debug, Clone)]
struct Alike(u8);

impl PartialEq for Alike {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Alike {}

impl PartialOrd for Alike {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Alike {
    fn cmp(&self, _: &Self) -> std::cmp::Ordering {
        std::cmp::Ordering::Equal
    }
}

#[indexes(key = u8)]
impl Alike {
    fn by_itself(&self) -> Self {
        self.clone()
    }
}

#[test]
fn cursor_has_the_present_key_of_its_row_as_after_a_load() {
    let mut table = Table::new();
    table.insert(7, Alike(1)).unwrap();
    table.upsert(7, Alike(2)).unwrap();
    assert_eq!(table.by(Alike::BY_ITSELF).next().unwrap().cursor().0.0, 2);
}
