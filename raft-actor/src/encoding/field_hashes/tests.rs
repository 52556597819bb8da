use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::Comparison::{self, Differs, Same, Unknown};
use super::StateHash;
use crate::encoding::ValueToHash;

fn hash(state: impl Serialize + Send) -> StateHash {
    ValueToHash::new(state).hash(&|| true).expect("it is needed")
}

fn between_builds(old: impl Serialize + Send, new: impl Serialize + Send) -> Comparison {
    let old = hash(old);
    let new = hash(new);
    assert_eq!(old.compare(&new, false), new.compare(&old, false));
    old.compare(&new, false)
}

#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct Old<T> {
    price: T,
}

#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct New<T> {
    added: u8,
    price: T,
}

#[test]
fn added_field_is_no_difference_wherever_it_is() {
    let old = |price: u32| Old { price };
    let new = |price: u32| New { added: 7, price };
    assert_eq!(between_builds(old(1), new(1)), Same);
    assert_eq!(between_builds(vec![old(1), old(2)], vec![new(1), new(2)]), Same);
    assert_eq!(between_builds(BTreeSet::from([old(1)]), BTreeSet::from([new(1)])), Same);
    assert_eq!(between_builds(BTreeMap::from([(old(1), old(2))]), BTreeMap::from([(new(1), new(2))])), Same);
    assert_eq!(between_builds(Some(((old(1), 2), 3)), Some(((new(1), 2), 3))), Same);
    assert_eq!(between_builds(Ok::<_, ()>(old(1)), Ok::<_, ()>(new(1))), Same);
    assert_eq!(hash(old(1)).compare(&hash(new(1)), true), Differs, "one build has one type");
}

#[test]
fn added_field_is_no_difference_in_flattened_structs_and_tagged_enums() {
    #[derive(Serialize)]
    struct Flat<T> {
        #[serde(flatten)]
        inner: T,
    }
    #[derive(Serialize)]
    #[serde(tag = "kind")]
    enum Tagged<A, B> {
        A(A),
        B(B),
    }
    #[derive(Serialize)]
    #[serde(tag = "kind", content = "with")]
    enum Adjacent<A, B> {
        A(A),
        B(B),
    }
    let old = || Old { price: 1 };
    let new = || New { added: 7, price: 1 };
    assert_eq!(between_builds(Flat { inner: old() }, Flat { inner: new() }), Same);
    assert_eq!(between_builds(old(), Flat { inner: new() }), Same);
    assert_eq!(
        between_builds(vec![Tagged::A(new()), Tagged::B(old())], vec![Tagged::A(new()), Tagged::B(new())]),
        Same
    );
    let before = vec![Adjacent::A(new()), Adjacent::B(old())];
    let after = vec![Adjacent::A(new()), Adjacent::B(new())];
    assert_eq!(between_builds(before, after), Same);
    assert_eq!(between_builds(Tagged::<_, ()>::A(old()), Tagged::<(), _>::B(new())), Differs);
}

#[test]
fn options_wider_numbers_and_skipped_defaults_are_no_difference() {
    #[derive(Serialize)]
    struct Skipping {
        #[serde(skip_serializing_if = "Option::is_none")]
        price: Option<u8>,
    }
    assert_eq!(between_builds(Old { price: -1_i8 }, Old { price: Some(-1_i64) }), Same);
    assert_eq!(between_builds(Old { price: 0_u8 }, Old { price: Some(0_u64) }), Same);
    assert_eq!(between_builds(BTreeMap::from([(1_u8, 0.5_f32)]), BTreeMap::from([(1_u64, 0.5_f64)])), Same);
    assert_eq!(between_builds(Old { price: 0 }, Skipping { price: None }), Same);
    assert_eq!(between_builds(Old { price: 1 }, Skipping { price: None }), Unknown, "1 may be what is left out");
    assert_eq!(between_builds((1, 3), (1, 2, 3)), Same, "a digest has gained a part");
}

#[test]
fn other_values_differ_beside_an_added_field() {
    fn compare(old: impl Serialize + Send, new: impl Serialize + Send) -> Comparison {
        between_builds(Old { price: old }, New { added: 7, price: new })
    }
    assert_eq!(compare(990, 950), Differs);
    assert_eq!(compare(Some("milk"), None::<&str>), Differs);
    assert_eq!(compare(Some(Old { price: 0 }), None::<Old<u8>>), Differs);
    assert_eq!(compare(vec![0], Vec::<u8>::new()), Differs);
    assert_eq!(compare(vec![1, 2], vec![2, 1]), Differs);
    assert_eq!(compare(Ok::<u8, u8>(1), Err::<u8, u8>(1)), Differs);
    assert_eq!(compare(BTreeMap::from([("a", 1), ("b", 2)]), BTreeMap::from([("a", 2), ("b", 1)])), Differs);
    assert_eq!(compare(BTreeSet::from([("a", 1), ("b", 2)]), BTreeSet::from([("a", 2), ("b", 1)])), Differs);
}

#[test]
fn opaque_hashes_of_two_builds_prove_no_difference() {
    let compare = |is_same_build| StateHash::opaque(1).compare(&StateHash::opaque(2), is_same_build);
    assert_eq!((compare(false), compare(true)), (Unknown, Differs));
}

#[test]
fn digest_of_another_form_shares_no_field_with_the_old_one() {
    let forms = [hash(990), hash((990, 10)), hash((990, 10, 0)), hash(Old { price: 990 })];
    for (at, old) in forms.iter().enumerate() {
        assert!(forms[at + 1..].iter().all(|new| !new.shares_fields_with(old) && new.compare(old, false) != Differs));
    }
    assert!(hash(New { added: 1, price: 5 }).shares_fields_with(&forms[3]));
}

#[test]
fn value_lost_by_load_is_found() {
    let state = |added, price| hash(New { added, price });
    assert!(state(0, 990).departs_from_both(&state(1, 990), &state(1, 950)));
    assert!(!state(1, 9).departs_from_both(&state(1, 990), &state(1, 8)), "the build converts the price");
}

#[test]
fn option_or_width_behind_a_handwritten_serializer_is_no_difference() {
    #[derive(Serialize)]
    struct State {
        #[serde(serialize_with = "write")]
        form: u8,
    }

    fn write<S: serde::Serializer>(form: &u8, out: S) -> Result<S::Ok, S::Error> {
        match form {
            0 => out.serialize_u32(7),
            1 => out.serialize_some(&7_u32),
            _ => out.serialize_u64(7),
        }
    }

    for form in [1, 2] {
        assert_eq!(hash(State { form: 0 }).compare(&hash(State { form }), false), Comparison::Same);
    }
}

#[test]
fn first_field_beside_a_flattened_map_is_no_difference() {
    #[derive(Serialize)]
    struct Flat<A, B> {
        #[serde(flatten)]
        first: A,
        #[serde(flatten)]
        second: B,
    }
    for map in [&BTreeMap::new(), &BTreeMap::from([("a".to_owned(), 1)])] {
        let old = &Flat { first: map, second: () };
        let added = &Old { price: 7 };
        assert_eq!(between_builds(old, Flat { first: added, second: map }), Same);
        assert_eq!(between_builds(old, Flat { first: map, second: added }), Same);
        assert_eq!(between_builds(old, Flat { first: added, second: BTreeMap::from([("a".to_owned(), 2)]) }), Differs);
    }
}

#[derive(Serialize, Default, PartialEq, Clone, Copy)]
enum Status {
    #[default]
    Open,
    Paid,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Serialize)]
struct Slim<T: Default + PartialEq> {
    #[serde(skip_serializing_if = "is_default")]
    price: T,
}

#[derive(Serialize)]
struct FlatSlim {
    #[serde(skip_serializing_if = "is_default")]
    price: Status,
    #[serde(flatten)]
    rest: (),
}

#[test]
fn value_that_only_one_build_leaves_out_proves_no_difference() {
    #[derive(Serialize, Default, PartialEq)]
    struct Settings {
        status: Status,
    }
    let both = [Status::Open, Status::Paid];
    let old = || Vec::from(both.map(|price| Old { price }));
    assert_eq!(between_builds(old(), Vec::from(both.map(|price| Slim { price }))), Unknown);
    assert_eq!(between_builds(old(), Vec::from(both.map(|price| FlatSlim { price, rest: () }))), Unknown);
    let old = Vec::from(both.map(|status| Old { price: Settings { status } }));
    assert_eq!(between_builds(old, Vec::from(both.map(|status| Slim { price: Settings { status } }))), Unknown);
}

#[test]
fn other_values_differ_beside_one_that_is_left_out() {
    let slim = |prices: [u8; 2]| Vec::from(prices.map(|price| Slim { price }));
    assert_eq!(between_builds(Old { price: slim([0, 1]) }, New { added: 7, price: slim([0, 2]) }), Differs);
    assert_eq!(between_builds((Old { price: Status::Open }, 1), (Slim { price: Status::Open }, 2)), Differs);
}

/// Returns the hash that version 0.1.4 has recorded.
fn released(hash: StateHash) -> StateHash {
    let fields = Some(hash.paths().map(|(path, hash)| (path, hash.values)).collect());
    StateHash { fields, types: hash.types, ..StateHash::opaque(hash.whole) }
}

#[test]
fn order_that_varies_is_no_difference_but_values_are() {
    let state = |price: u8, list: [u8; 2]| hash((price, Vec::from(list)));
    let mut own = state(5, [1, 2]);
    assert_eq!(own.compare(&state(5, [2, 1]), true), Differs);
    own.note_variation(&state(5, [1, 2]), &state(5, [2, 1]));
    assert_eq!(own.compare(&state(5, [2, 1]), true), Same);
    assert_eq!(own.compare(&state(5, [3, 1]), true), Differs);
    assert_eq!(own.compare(&released(state(5, [2, 1])), false), Unknown);
    assert_eq!(own.compare(&released(state(6, [2, 1])), false), Differs);
}

#[test]
fn rename_loses_values_unless_the_new_field_has_them() {
    #[derive(Serialize)]
    struct Renamed {
        cost: u8,
    }
    let old = hash(Old { price: 9 });
    assert_eq!(hash(Renamed { cost: 0 }).has_lost_values_of(&old), Some(true));
    assert_eq!(hash(Renamed { cost: 9 }).has_lost_values_of(&old), Some(false));
    assert_eq!(hash(Renamed { cost: 9 }).has_lost_values_of(&hash(Old { price: 0 })), Some(true));
    assert_eq!(hash(Renamed { cost: 0 }).has_lost_values_of(&hash(Old { price: 0 })), Some(false));
    assert_eq!(hash(New { added: 1, price: 9 }).has_lost_values_of(&old), Some(false));
    assert_eq!(hash(Renamed { cost: 0 }).has_lost_values_of(&StateHash::opaque(1)), None);
}
