//! Every value that serde can express is read back unchanged, in every way of encoding it. What plain MessagePack keeps
//! is still written as released builds write it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::marker::PhantomData;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use proptest::prelude::*;
use serde::Deserialize;

use super::*;

trait Value: Serialize + DeserializeOwned + Send + 'static {}

impl<T: Serialize + DeserializeOwned + Send + 'static> Value for T {}

/// Returns the encoded value, after checking that every way of encoding reads it back unchanged.
#[track_caller]
fn assert_round_trip<T: Value + Clone + Debug + PartialEq>(value: T) -> Vec<u8> {
    let mut request = Vec::new();
    encode_request(value.clone(), &mut request).unwrap_or_else(|error| panic!("{value:?}: {error}"));
    assert_eq!(decode::<T>(&request).expect("it was read before"), value);
    assert_eq!(encode_answer(&mut value.clone()).expect("as before"), request, "{value:?}");
    let mut state = Vec::new();
    write_state(&mut value.clone(), &mut state).expect("as before");
    assert_eq!(state, request, "{value:?}");
    assert_eq!(read_state::<T>(&mut state.as_slice()).expect("as before"), value);
    check::<T>(&mut state.as_slice()).unwrap_or_else(|error| panic!("{value:?}: {error}"));
    request
}

/// Checks that a value is read back unchanged, and is written in plain MessagePack as released builds wrote it.
#[track_caller]
fn plain<T: Value + Clone + Debug + PartialEq>(value: T) {
    assert_eq!(assert_round_trip(value.clone()), rmp_serde::to_vec_named(&value).unwrap(), "{value:?}");
}

/// Checks a value that plain MessagePack loses.
#[track_caller]
fn lost<T: Value + Clone + Debug + PartialEq>(value: T) {
    let read = rmp_serde::from_slice::<T>(&rmp_serde::to_vec_named(&value).unwrap());
    assert!(read.is_err() || read.unwrap() != value, "{value:?} was not lost");
    assert_eq!(assert_round_trip(value)[0], NOT_PLAIN);
}

/// Checks that every way of encoding refuses a value that serde itself cannot read back. Returns the error.
#[track_caller]
fn refused<T: Value + Clone + Debug>(value: T) -> String {
    let mut out = b"before".to_vec();
    let error = encode_request(value.clone(), &mut out).expect_err("it cannot be read");
    assert!(write_state(&mut value.clone(), &mut Vec::new()).is_err(), "{value:?}");
    error.to_string()
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Unit;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Newtype<T>(T);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Pair<T> {
    first: T,
    second: u8,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum External<T> {
    Unit,
    Newtype(T),
    Tuple(T, u8),
    Struct { value: T },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Internal<T> {
    Unit,
    Newtype(Pair<T>),
    Struct { value: T },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "content")]
enum Adjacent<T> {
    Unit,
    Newtype(T),
    Tuple(T, u8),
    Struct { value: T },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged<T> {
    Struct { value: T },
    Tuple(T, u8),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Flattened<T> {
    id: u32,
    #[serde(flatten)]
    rest: Pair<T>,
}

/// Returns a value that contains `value` in tuples, options, lists, maps, structs and enum variants.
fn direct<T: Value + Clone + Debug + Ord>(value: T) -> impl Value + Clone + Debug + PartialEq {
    (
        (value.clone(), Newtype(value.clone()), Some(value.clone()), vec![value.clone(); 2]),
        BTreeMap::from([(value.clone(), Pair { first: value.clone(), second: 1 })]),
        [
            External::Newtype(value.clone()),
            External::Tuple(value.clone(), 1),
            External::Struct { value: value.clone() },
        ],
        [Adjacent::Newtype(value.clone()), Adjacent::Tuple(value.clone(), 1), Adjacent::Struct { value }],
    )
}

/// Wraps the value in every kind of type that serde buffers before it knows the content's type, such as untagged enums.
fn in_buffering_types<T: Value + Clone + Debug + PartialEq>(value: T) -> impl Value + Clone + Debug + PartialEq {
    let pair = |first: T| Pair { first, second: 1 };
    (
        [Internal::Newtype(pair(value.clone())), Internal::Struct { value: value.clone() }],
        [Untagged::Tuple(value.clone(), 1), Untagged::Struct { value: value.clone() }],
        [Flattened { id: 7, rest: pair(value) }],
    )
}

// Each test checks many values at once, because each type that is checked takes long to compile.

#[test]
fn plain_values_encode_as_in_released_builds() {
    let several = (
        (true, -1_i8, i64::MIN, u64::MAX, 'ß', "text".to_owned(), String::new()),
        (Bytes::from_static(b"\x00\xc1\xff"), vec![0_u8, 200], Vec::<u8>::new(), [1_u16; 20]),
        (Some(3), None::<u8>, External::Newtype(3), External::<u8>::Unit, Err::<u8, String>("no".to_owned())),
        (BTreeMap::from([((1_u8, true), -5_i32)]), BTreeMap::<u8, u8>::new(), BTreeSet::from([Some(2), None])),
        (Duration::new(5, 7), SystemTime::UNIX_EPOCH + Duration::from_nanos(1_234_567_891)),
    );
    plain(in_buffering_types((1.5_f32, f64::INFINITY, Internal::<u8>::Unit, Adjacent::<u8>::Unit, several.clone())));
    let address = IpAddr::from([10, 0, 0, 1]);
    // Plain MessagePack keeps these values if serde reads them without buffering, because serde can then ask for their
    // binary form.
    plain(direct((several, Unit, PhantomData::<u8>, address, SocketAddr::from((address, 7)), u128::MAX, i128::MIN)));
    let json = serde_json::json!({"a": [1, -2.5, "b", true, null, {}], "b": null, "c": "long ".repeat(100)});
    plain((Some(Unit), (), None::<()>, None::<Option<()>>, Arc::new(5), json));
}

#[test]
fn some_none_and_some_unit_round_trip() {
    let several = (
        (Some(()), Some(Some(None::<u8>)), Newtype(Some(Newtype(Newtype(None::<u8>))))),
        ([Some(None), None, Some(Some(1))], BTreeMap::from([(Some(None), 1), (None, 2), (Some(Some('a')), 3)])),
    );
    lost(direct(several.clone()));
    lost(in_buffering_types((several, Some(serde_json::Value::Null), Some(Box::new(None::<String>)))));
    for value in [Some(None), Some(Some(None))] {
        lost::<Option<Option<Option<u8>>>>(value);
    }
    lost(Some(()));
    lost(in_buffering_types((Unit, Some(Unit), PhantomData::<u8>)));
}

#[test]
fn human_readable_types_survive_flatten_and_tags() {
    let address = IpAddr::from([10, 0, 0, 1]);
    lost(in_buffering_types(address));
    lost(in_buffering_types(BTreeMap::from([(address, (Some(()), Some(SocketAddr::from((address, 7)))))])));
}

#[test]
fn unreadable_128_bit_numbers_are_refused() {
    for error in [
        refused(Flattened { id: 7, rest: Pair { first: 1_u128, second: 1 } }),
        refused(Internal::Struct { value: -1_i128 }),
        refused(Untagged::Struct { value: 1_u128 }),
    ] {
        assert!(error.contains("serde cannot read it back"), "{error}");
    }
}

#[test]
fn nan_keeps_every_bit() {
    for bits in [0x7fc0_0001_u32, 0xff80_0001, 0x7fff_ffff] {
        let mut out = Vec::new();
        encode_request(Flattened { id: 7, rest: Pair { first: f32::from_bits(bits), second: 1 } }, &mut out).unwrap();
        assert_eq!(decode::<Flattened<f32>>(&out).unwrap().rest.first.to_bits(), bits);
    }
}

/// Logs, snapshots and messages contain these bytes, so later builds have to read and write them.
#[test]
fn bytes_of_extended_encodings_are_stable() {
    let marked = [0xc1, 1, 0xd5, 0x53, 0, 1];
    assert_eq!(assert_round_trip(Some(None::<u8>)), marked);
    let flat = Flattened { id: 7, rest: Pair { first: IpAddr::from([10, 0, 0, 1]), second: 1 } };
    assert_eq!(assert_round_trip(flat), b"\xc1\x02\x83\xa2id\x07\xa5first\xa810.0.0.1\xa6second\x01");
    // A remembered answer, followed by its length in plain MessagePack.
    let mut answer = Some(None::<u8>);
    let encoded = encode_answer(&mut answer);
    let remembered = bytes_to_remember(&mut answer, encoded);
    assert_eq!(remembered, [&marked[..], &[1, 0, 0, 0, 0, 0, 0, 0]].concat());
    assert_eq!((accounted_answer_size(&remembered), decode(&remembered).unwrap()), (1, answer));
}

#[test]
fn unreadable_answer_keeps_its_released_size() {
    let mut answer = Internal::Struct { value: 1_u128 };
    let encoded = encode_answer(&mut answer);
    let remembered = bytes_to_remember(&mut answer, encoded);
    assert_eq!(accounted_answer_size(&remembered), rmp_serde::to_vec_named(&answer).unwrap().len() as u64);
    assert!(decode::<Internal<u128>>(&remembered).is_err());
}

/// serde chooses an untagged variant by the bytes. So two variants that are equal in plain MessagePack need another
/// form.
#[test]
fn ambiguous_variants_stay_distinct() {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Which {
        All(Unit),
        Only(Vec<String>),
        Host(std::net::Ipv4Addr),
        Raw([u8; 4]),
    }
    lost(vec![Which::All(Unit)]);
    lost(vec![Which::Host([10, 0, 0, 1].into())]);
    plain(vec![Which::Only(Vec::new()), Which::Raw([10, 0, 0, 1])]);
}

/// The writer counts a variant with fields as one level, the reader as two.
#[test]
fn struct_variants_nest_as_deeply_as_others() {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    enum Tree {
        Leaf(Option<Option<u8>>),
        Node { child: Box<Tree> },
    }
    for levels in [20, 40, 60, 80, 200] {
        lost((0..levels).fold(Tree::Leaf(Some(None)), |child, _| Tree::Node { child: Box::new(child) }));
    }
}

/// Every kind of value, nested in each other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum AnyValue {
    Nothing,
    Unit(()),
    Maybe(Option<Option<Box<AnyValue>>>),
    Done(Option<()>),
    Number(i64),
    Wide(i128),
    Text(String, char),
    Bytes(Bytes),
    Address(IpAddr),
    List(Vec<AnyValue>),
    Map(BTreeMap<Option<Box<AnyValue>>, AnyValue>),
    Flat {
        #[serde(skip_serializing_if = "Option::is_none", default)]
        left_out: Option<Box<AnyValue>>,
        #[serde(flatten)]
        rest: BTreeMap<String, Option<AnyValue>>,
    },
}

pub(super) fn sample_values() -> impl Strategy<Value = AnyValue> {
    let leaf = prop_oneof![
        Just(AnyValue::Nothing),
        Just(AnyValue::Unit(())),
        prop::option::of(Just(())).prop_map(AnyValue::Done),
        any::<i64>().prop_map(AnyValue::Number),
        any::<i128>().prop_map(AnyValue::Wide),
        any::<(String, char)>().prop_map(|(text, character)| AnyValue::Text(text, character)),
        any::<Vec<u8>>().prop_map(|bytes| AnyValue::Bytes(bytes.into())),
        any::<IpAddr>().prop_map(AnyValue::Address),
    ];
    leaf.prop_recursive(6, 40, 6, |inner| {
        let maybe = prop::option::of(inner.clone().prop_map(Box::new));
        let name = "[a-c]".prop_map(|name: String| name);
        prop_oneof![
            prop::option::of(maybe.clone()).prop_map(AnyValue::Maybe),
            prop::collection::vec(inner.clone(), 0..6).prop_map(AnyValue::List),
            prop::collection::btree_map(maybe.clone(), inner.clone(), 0..4).prop_map(AnyValue::Map),
            (maybe, prop::collection::btree_map(name, prop::option::of(inner), 0..3))
                .prop_map(|(left_out, rest)| AnyValue::Flat { left_out, rest }),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    /// A value keeps the bytes of released builds if those could read it back.
    #[test]
    fn any_value_round_trips_and_keeps_released_bytes(value in sample_values()) {
        let released = rmp_serde::to_vec_named(&value).unwrap();
        let was_kept = rmp_serde::from_slice::<AnyValue>(&released).is_ok_and(|read| read == value);
        let mut out = Vec::new();
        match encode_request(value.clone(), &mut out) {
            Ok(()) => {
                prop_assert_eq!(&decode::<AnyValue>(&out).unwrap(), &value);
                prop_assert_eq!(out == released, was_kept);
                prop_assert!(check::<AnyValue>(&mut out.as_slice()).is_ok());
            }
            // 128-bit numbers inside of `flatten`.
            Err(error) => {
                prop_assert!(!was_kept, "{}", error);
                prop_assert!(error.to_string().contains("128"), "{}", error);
            }
        }
    }

    /// Single bytes take none of the shortcuts.
    #[test]
    fn fingerprint_does_not_depend_on_the_pieces(value in sample_values(), texts: Vec<(String, u64, i8)>) {
        let bytes = rmp_serde::to_vec_named(&[(texts, value)]).unwrap();
        let [by_bytes, whole] = [1, bytes.len()].map(|piece_bytes| {
            let mut fingerprint = Fingerprint::with_fields();
            bytes.chunks(piece_bytes).for_each(|piece| fingerprint.write_all(piece).unwrap());
            fingerprint.end()
        });
        prop_assert!(whole.is_some());
        prop_assert_eq!(whole, by_bytes);
    }

    #[test]
    fn arbitrary_bytes_never_panic_the_decoder(bytes: Vec<u8>, form in 0..4_u8) {
        let _ = decode::<AnyValue>(&bytes);
        let _ = decode::<AnyValue>(&[&[NOT_PLAIN, form], &bytes[..]].concat());
        let _ = Fingerprint::new().write_all(&bytes);
    }
}

#[test]
fn endless_nesting_is_refused() {
    #[derive(Debug, Serialize, Deserialize)]
    enum Formula {
        Not(Box<Formula>),
        Value,
    }
    /// A recursive type: reading it goes deeper and deeper until it meets a nil.
    #[derive(Debug, Serialize, Deserialize)]
    struct RecursiveType(Option<Box<RecursiveType>>);

    let not = rmp_serde::to_vec_named(&Formula::Not(Box::new(Formula::Value))).unwrap();
    let not = &not[..not.len() - "Value".len() - 1];
    assert!(decode::<Formula>(&not.repeat(100_000)).is_err());
    assert!(decode::<Formula>(&[&[NOT_PLAIN, EXACT], &not.repeat(100_000)[..]].concat()).is_err());
    assert!(decode::<serde_json::Value>(&[0x91; 100_000]).is_err());
    assert!(decode::<RecursiveType>(&[NOT_PLAIN, EXACT, 5]).is_err());
}

#[test]
fn large_state_is_streamed_and_may_be_reordered() {
    #[expect(clippy::disallowed_types, reason = "its order differs from run to run")]
    type Unordered = std::collections::HashMap<Vec<String>, std::collections::HashSet<Option<Option<u32>>>>;

    let state: Unordered = (0..3_000_u32)
        .map(|n| (vec!["x".repeat(n as usize % 40), n.to_string()], [Some(Some(n)), Some(None), None].into()))
        .collect();
    for mut state in [state.clone(), state.into_keys().map(|key| (key, [None].into())).collect()] {
        let mut out = Vec::new();
        write_state(&mut state, &mut out).unwrap();
        assert!(out.len() > 70_000);
        assert!(read_state::<Unordered>(&mut out.as_slice()).unwrap() == state);
        check::<Unordered>(&mut out.as_slice()).unwrap();
        assert!(check::<Unordered>(&mut &out[..out.len() - 1]).is_err());
    }
}

#[test]
fn deeply_nested_options_are_limited_in_total() {
    let is_read = |count: u16, somes: u8| {
        let mut bytes = vec![NOT_PLAIN, EXACT, 0xdc];
        bytes.extend(count.to_be_bytes());
        bytes.extend([0xd5_u8, 0x53, 0, somes].repeat(usize::from(count)));
        decode::<serde::de::IgnoredAny>(&bytes).is_ok()
    };
    assert!(is_read(10_000, 8), "eight levels do not count");
    // Of 23 levels, 15 count. 4 369 times 15 is 65 535.
    assert!(is_read(4_369, 23));
    assert!(!is_read(4_370, 23));
}

#[test]
fn mutated_value_is_read_alike_from_memory_and_stream() {
    let sample = assert_round_trip(AnyValue::List(vec![
        AnyValue::Done(Some(())),
        AnyValue::Wide(i128::MAX),
        AnyValue::Text("some text".to_owned(), 'x'),
        AnyValue::Bytes(Bytes::from_static(b"some bytes")),
        AnyValue::Map(BTreeMap::from([(None, AnyValue::Number(-300))])),
    ]));
    assert!(sample.starts_with(&[NOT_PLAIN, EXACT]));
    let mut accepted = 0;
    for bytes in crate::fuzz::mutations(&[&sample[2..]]) {
        let mut input = bytes.as_slice();
        let streamed = AnyValue::deserialize(&mut Reader::<true>(Tokens::from_stream(
            std::io::BufReader::new(&mut input),
            Dialect::Exact,
            SHALLOW,
        )))
        .ok();
        let in_memory = AnyValue::deserialize(&mut Reader::<true>(Tokens::new(&bytes, Dialect::Exact, SHALLOW))).ok();
        assert_eq!(streamed, in_memory);
        accepted += usize::from(in_memory.is_some());
    }
    assert!(accepted > 0);
}
