//! Compares the plain form with rmp-serde, with which released builds write it, and read it from memory and from streams.

use std::cell::{Cell, RefCell};
use std::fmt::{self, Debug};
use std::io::BufReader;

use proptest::prelude::*;
use rmp_serde::MSGPACK_EXT_STRUCT_NAME;
use serde::de::{DeserializeSeed, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serializer};

use super::tests::{AnyValue, sample_values};
use super::*;

/// Stands for any type. Its choices say what it asks for and what it refuses, and it records all that it gets.
#[derive(Default)]
struct Probe {
    choices: RefCell<Vec<u8>>,
    seen: RefCell<Vec<String>>,
    /// Set within the name of a variant. No type ignores an error there, because it could not choose the variant.
    is_in_name: Cell<bool>,
}

impl Probe {
    fn choose(&self, count: u8) -> u8 {
        self.choices.borrow_mut().pop().unwrap_or(0) % count
    }

    fn record<E: Error>(&self, call: impl Debug) -> Result<(), E> {
        self.seen.borrow_mut().push(format!("{call:?}"));
        if self.choose(32) == 1 { Err(E::custom("refused")) } else { Ok(()) }
    }

    fn run<'de>(choices: &[u8], decoder: impl Deserializer<'de>) -> Vec<String> {
        let probe = Self { choices: choices.to_vec().into(), ..Self::default() };
        drop(DeserializeSeed::deserialize(&probe, decoder));
        probe.seen.into_inner()
    }
}

impl<'de> DeserializeSeed<'de> for &Probe {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, decoder: D) -> Result<(), D::Error> {
        // Only the parts of bytes and of extensions count as readable. Derived types take no option or newtype from them.
        let is_part = decoder.is_human_readable();
        let outcome = match self.choose(if is_part { 10 } else { 24 }) {
            1 => decoder.deserialize_u16(self),
            2 => decoder.deserialize_bool(self),
            3 => decoder.deserialize_string(self),
            4 => decoder.deserialize_seq(self),
            5 => decoder.deserialize_tuple(2, self),
            6 => decoder.deserialize_struct("", &[], self),
            7 => decoder.deserialize_map(self),
            8 => decoder.deserialize_unit_struct("", self),
            9 => decoder.deserialize_identifier(self),
            10 => decoder.deserialize_option(self),
            11 => decoder.deserialize_newtype_struct("", self),
            12 => decoder.deserialize_newtype_struct(MSGPACK_EXT_STRUCT_NAME, self),
            13 => decoder.deserialize_i128(self),
            14 => decoder.deserialize_u128(self),
            15..=17 => decoder.deserialize_enum("", &[], self),
            _ => decoder.deserialize_any(self),
        };
        self.record((is_part, &outcome))?;
        // Some types take their default after an error. The next value then begins where the decoder has stopped.
        if !is_part && !self.is_in_name.get() && self.choose(2) == 1 { Ok(()) } else { outcome }
    }
}

macro_rules! record_scalars {
    ($($method:ident($($value:ident: $type:ty)?))*) => {$(
        fn $method<E: Error>(self, $($value: $type)?) -> Result<(), E> {
            self.record((stringify!($method), $($value)?))
        }
    )*};
}

impl<'de> Visitor<'de> for &Probe {
    type Value = ();

    record_scalars!(visit_unit() visit_none() visit_bool(v: bool) visit_f32(v: f32) visit_f64(v: f64));
    record_scalars!(visit_u8(v: u8) visit_u16(v: u16) visit_u32(v: u32) visit_u64(v: u64) visit_u128(v: u128));
    record_scalars!(visit_i8(v: i8) visit_i16(v: i16) visit_i32(v: i32) visit_i64(v: i64) visit_i128(v: i128));
    record_scalars!(visit_borrowed_str(v: &'de str) visit_str(v: &str) visit_string(v: String));
    record_scalars!(visit_borrowed_bytes(v: &'de [u8]) visit_bytes(v: &[u8]) visit_byte_buf(v: Vec<u8>));

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("anything")
    }

    fn visit_some<D: Deserializer<'de>>(self, decoder: D) -> Result<(), D::Error> {
        self.record("some").and_then(|()| self.deserialize(decoder))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, decoder: D) -> Result<(), D::Error> {
        self.record("newtype").and_then(|()| self.deserialize(decoder))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.record("list")?;
        while self.choose(16) != 1 && list.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.record(("map", map.size_hint()))?;
        while self.choose(16) != 1 && map.next_entry_seed(self, self)?.is_some() {}
        Ok(())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, name: A) -> Result<(), A::Error> {
        let outer = self.is_in_name.replace(true);
        let named = name.variant_seed(self);
        self.is_in_name.set(outer);
        let ((), variant) = named?;
        match self.choose(4) {
            0 => variant.newtype_variant_seed(self),
            1 => variant.unit_variant(),
            2 => variant.tuple_variant(2, self),
            _ => variant.struct_variant(&[], self),
        }
    }
}

fn in_memory(bytes: &[u8]) -> Reader<'_> {
    Reader(Tokens::new(bytes, Dialect::Plain, 0))
}

/// Returns encoded values of which some bytes are changed, and bytes that are rich in headers and short lengths.
fn inputs() -> impl Strategy<Value = Vec<u8>> {
    let byte = || prop_oneof![0..4_u8, 0x80..0x84_u8, 0x90..0x94_u8, 0xa0..0xa4_u8, 0xc0..0xe1_u8];
    let changed = (sample_values(), prop::collection::vec((any::<prop::sample::Index>(), byte()), 0..3)).prop_map(
        |(value, changes)| {
            let mut bytes = rmp_serde::to_vec_named(&value).unwrap();
            changes.into_iter().for_each(|(place, byte)| *place.get_mut(&mut bytes) = byte);
            bytes
        },
    );
    prop_oneof![1 => changed, 3 => prop::collection::vec(byte(), 0..40)]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_type_gets_the_tokens_and_errors_of_rmp_serde(bytes in inputs(), choices: Vec<u8>) {
        let released = Probe::run(&choices, &mut rmp_serde::Deserializer::from_read_ref(&bytes));
        prop_assert_eq!(Probe::run(&choices, &mut in_memory(&bytes)), released);

        let released = Probe::run(&choices, &mut rmp_serde::Deserializer::new(BufReader::new(&bytes[..])));
        let mut stream = &bytes[..];
        let tokens = Tokens::from_stream(BufReader::new(&mut stream), Dialect::Plain, 0);
        prop_assert_eq!(Probe::run(&choices, &mut Reader::<true>(tokens)), released);

        assert_read_alike::<AnyValue>(&bytes);
    }
}

#[track_caller]
fn assert_read_alike<T: DeserializeOwned + Debug>(bytes: &[u8]) {
    let read = T::deserialize(&mut in_memory(bytes));
    let released = rmp_serde::from_slice::<T>(bytes);
    assert_eq!(format!("{read:?}"), format!("{released:?}"));
}

#[test]
fn bytes_hold_no_options_and_lists_nest_1023_levels() {
    assert_read_alike::<Vec<Option<u8>>>(&[0xc4, 1, 7]);
    for levels in [1023, 1024] {
        on_large_stack(|| assert_read_alike::<serde::de::IgnoredAny>(&[vec![0x91; levels], vec![0]].concat())).unwrap();
    }
}

/// A list that does not tell its length in advance.
struct Uncounted<T>(Vec<T>);

impl<T: Serialize> Serialize for Uncounted<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().filter(|_| true))
    }
}

#[test]
fn extensions_and_uncounted_lists_are_written_as_by_rmp_serde() {
    #[derive(Serialize, Deserialize)]
    #[serde(rename = "_ExtStruct")]
    struct Extension((i8, Bytes));

    let list = |count| Uncounted((0..count).map(|length| Extension((-40, vec![7; length].into()))).collect());
    let value = (vec![300; 9_000], Uncounted([1, 0, 300, 16].map(list).into()), "long".repeat(9_000), list(3));
    let released = rmp_serde::to_vec_named(&value).unwrap();
    let mut streamed = Vec::new();
    write_stream(&value, EncodingForm::Plain, SHALLOW, &mut streamed).1.unwrap();
    assert!(streamed == released && encode_to_vec(&value).unwrap() == released);
}
