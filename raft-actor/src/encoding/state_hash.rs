//! Hashes a value by what serde writes for it, so that members can compare their states.
//!
//! A `HashMap` or a `HashSet` has another order in each process, and serde writes a set like a list. So the order counts
//! only where it is known to mean something: in tuples, arrays, slices, `Vec`, `VecDeque` and the events of a feed.
//! A program may still save a `HashMap` through a `Vec`, so a state has a second hash, in which the order of no list counts.

use std::any::{type_name, type_name_of_val};
use std::cell::Cell;
use std::collections::VecDeque;
use std::io;

use serde::de::value::Error;
use serde::ser::{self, Error as _, Serialize, Serializer};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::field_hashes::{SizeInBuild, Spot};
use super::fingerprint::mix_hash;
use super::{DEPTH_MAX, on_large_stack};

mod value_to_hash;

pub(crate) use value_to_hash::ValueToHash;

/// Number of items of a list or a map after which the hasher asks whether its result is still needed.
const ASK_EVERY: u64 = 256;

/// Binary data with a [nested value](crate::internal::nest) has these bytes, the value's [`hash_command`] (u64), and the encoded value.
pub(crate) const NESTED: &[u8] = b"\xc1value";

pub(crate) fn split_nested(data: &[u8]) -> Option<(u64, &[u8])> {
    data.strip_prefix(NESTED)?.split_first_chunk().map(|(hash, encoded)| (u64::from_le_bytes(*hash), encoded))
}

/// Returns the hash of a value.
pub(crate) fn hash_value(value: impl Serialize + Send) -> io::Result<u64> {
    exact(on_large_stack(move || value.serialize(ValueHasher::new(Purpose::State, &|| true)))?)
}

fn exact(hashes: Result<Hashes, Error>) -> io::Result<u64> {
    hashes.map(|hashes| hashes.exact).map_err(io::Error::other)
}

/// Returns the hash by which commands with the same idempotency key are compared. It is stored, so it must never change.
///
/// Fields with the default of a standard type do not count, so that a build with a new field recognises the command of an earlier one.
pub(crate) fn hash_command(value: impl Serialize + Send) -> io::Result<u64> {
    // A shallow value needs no other thread.
    if let Ok(hash) =
        value.serialize(ValueHasher { depth: DEPTH_MAX - 16, ..ValueHasher::new(Purpose::Command, &|| true) })
    {
        return Ok(hash.exact);
    }
    let hash = move || value.serialize(ValueHasher::new(Purpose::Command, &|| true));
    exact(on_large_stack(hash)?)
}

/// Returns a hash in which the order counts, except in hash tables.
pub(crate) fn hash_in_order(value: impl Serialize + Send) -> io::Result<u64> {
    exact(on_large_stack(move || ValueHasher::new(Purpose::Change, &|| true).nested(&value, Hashes::ZERO))?)
}

/// Like [`hash_in_order`] on this stack, for a value that is known to be shallow.
pub(super) fn hash_shallow_in_order(value: &impl Serialize) -> Option<u64> {
    exact(ValueHasher::new(Purpose::Change, &|| true).nested(value, Hashes::ZERO)).ok()
}

fn is_hash_table(type_name: &str) -> bool {
    let name = type_name.split('<').next().and_then(|path| path.rsplit("::").next()).unwrap_or_default();
    ["HashMap", "HashSet", "DashMap", "DashSet"].contains(&name.trim_start_matches("Generic"))
}

/// Returns the hash of the default of a standard type. The value alone would not do, because 0 and `false` differ in an untagged enum.
fn hash_of_default(type_name: &str) -> Option<u64> {
    let path = type_name.trim_start_matches('&').split('<').next()?;
    // A command keeps its hash when one of these maps replaces another.
    let is_own_map =
        matches!(path, "raft_actor::collections::state_map::StateMap" | "raft_actor::collections::table::Table");
    let path = if is_own_map { "alloc::BTreeMap" } else { path };
    let (module, name) = path.rsplit_once("::").unwrap_or(("core", path));
    if !matches!(module.split("::").next()?, "core" | "alloc" | "std") {
        return None;
    }
    Some(xxh3_64(match name {
        "Option" => return Some(0),
        "String" | "str" => b"",
        "bool" | "u8" | "i8" => &[0; 1],
        "u16" | "i16" => &[0; 2],
        "u32" | "i32" | "f32" => &[0; 4],
        "u64" | "i64" | "f64" | "usize" | "isize" => &[0; 8],
        "u128" | "i128" => &[0; 16],
        "Vec" | "VecDeque" | "BTreeSet" | "HashSet" => b"[",
        "BTreeMap" | "HashMap" => b"{",
        _ => return None,
    }))
}

#[derive(Clone, Copy)]
struct Hashes {
    exact: u64,
    /// The order counts only in tuples and arrays.
    any_order: u64,
}

impl Hashes {
    const ZERO: Self = Self::both(0);

    const fn both(hash: u64) -> Self {
        Self { exact: hash, any_order: hash }
    }

    fn seeded(self, seed: Self) -> Self {
        Self {
            exact: xxh3_64_with_seed(&self.exact.to_le_bytes(), seed.exact),
            any_order: mix_hash(seed.any_order, self.any_order),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    State,
    Command,
    Change,
}

#[derive(Clone, Copy)]
struct ValueHasher<'a> {
    depth: u16,
    purpose: Purpose,
    /// Whether the order counts even if the next value is a collection of an unknown type.
    presumes_order: bool,
    /// Whether the value holds the events of a feed in a state. Their order counts, but not in the hashes of fields, because earlier
    /// builds have recorded those without it.
    is_feed: bool,
    is_needed: &'a dyn Fn() -> bool,
    spot: Spot<'a>,
    /// See [`StateHash`](super::StateHash).
    types: Option<&'a Cell<u64>>,
    /// Whether the value is an `Option` of a number, a `bool` or a `String`.
    is_plain_option: bool,
}

/// Hashes the items of a list, a map or a struct.
struct ItemHasher<'a> {
    outer: ValueHasher<'a>,
    is_ordered: bool,
    count: u64,
    sum: Hashes,
    /// In a map, the hash of the key whose value comes next.
    key: Hashes,
    /// What the next field would add to the sum if it had a value that does not count.
    skipped: Option<u64>,
    /// Where the next item is, and where the items after it are.
    next: Spot<'a>,
    inner: Spot<'a>,
    /// Whether this map stands for a struct.
    is_struct: bool,
}

impl<'a> ValueHasher<'a> {
    fn new(purpose: Purpose, is_needed: &'a dyn Fn() -> bool) -> Self {
        Self {
            depth: 0,
            purpose,
            presumes_order: false,
            is_feed: false,
            is_needed,
            spot: Spot::default(),
            types: None,
            is_plain_option: false,
        }
    }

    fn at(self, spot: Spot<'a>) -> Self {
        Self { spot, ..self }
    }

    fn for_type(self, name: &str) -> Self {
        let content = name.trim_start_matches('&').strip_prefix("core::option::Option<");
        let is_plain_option =
            content.is_some_and(|content| content == "alloc::string::String>" || !content.contains(':'));
        let presumes_order = self.purpose == Purpose::Change && !is_hash_table(name);
        let is_feed = self.purpose == Purpose::State && name.starts_with("raft_actor::collections::small::SmallQueue<");
        Self { presumes_order, is_feed, is_plain_option, ..self }
    }

    fn note_name(self, name: &str) {
        self.types.iter().for_each(|sum| sum.set(sum.get().wrapping_add(xxh3_64(name.as_bytes()))));
    }

    fn nested(self, value: &(impl Serialize + ?Sized), seed: Hashes) -> Result<Hashes, Error> {
        self.note_name(type_name_of_val(value));
        if self.depth > DEPTH_MAX {
            return Err(Error::custom("the state is nested too deeply"));
        }
        let hash = value.serialize(Self { depth: self.depth + 1, ..self }.for_type(type_name_of_val(value)))?;
        Ok(hash.seeded(seed))
    }

    fn items(self, name: &str, is_ordered: bool) -> Result<ItemHasher<'a>, Error> {
        let sum = xxh3_64(name.as_bytes());
        let spot = self.spot;
        self.types.iter().for_each(|types| types.set(types.get().wrapping_add(sum ^ u64::from(is_ordered))));
        spot.add(0);
        Ok(ItemHasher {
            outer: self,
            is_ordered,
            count: 0,
            sum: Hashes::both(sum),
            key: Hashes::ZERO,
            skipped: None,
            next: spot,
            inner: spot,
            is_struct: false,
        })
    }

    /// The length is part of the path, because a digest that gains a part in its middle has other values at the later positions.
    fn tuple(self, name: &str, length: usize) -> Result<ItemHasher<'a>, Error> {
        self.spot.inner().add(1);
        self.at(self.spot.part(length as u64)).items(name, true)
    }

    fn fields(self, name: &str) -> Result<ItemHasher<'a>, Error> {
        self.spot.inner().add(1);
        let items = self.at(self.spot.inner()).items(name, false)?;
        Ok(ItemHasher { outer: self, next: self.spot, inner: self.spot, ..items })
    }
}

impl ItemHasher<'_> {
    /// Adds an item, and returns its own hash. `position`: where it is in a tuple, or 0.
    fn add(&mut self, value: &(impl Serialize + ?Sized), position: u64) -> Result<Hashes, Error> {
        self.count += 1;
        if self.count.is_multiple_of(ASK_EVERY) && !(self.outer.is_needed)() {
            return Err(Error::custom("the group has stopped"));
        }
        let exact = if self.is_ordered { self.count ^ self.key.exact } else { self.key.exact };
        let place = Hashes { exact, any_order: position ^ self.key.any_order };
        let hash = self.outer.at(self.next).nested(value, place)?;
        self.add_hash(hash);
        Ok(hash)
    }

    fn add_to_list(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        self.inner.add(1);
        self.next = self.inner.part(0).at(if self.is_ordered && !self.outer.is_feed { self.count } else { 0 });
        self.add(value, 0).map(drop)
    }

    /// The first element counts as the key of the others, because a list of pairs often stands for a map.
    fn add_to_tuple(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        self.next = self.inner.part(self.count);
        if self.count > 0 {
            return self.add(value, self.count).map(drop);
        }
        let before;
        (self.next, before) = self.next.begin_key();
        self.add(value, 0)?;
        self.inner = self.inner.at(self.inner.end_key(before));
        Ok(())
    }

    /// Adds the value of a field or a key. The other fields of a tagged enum belong to its variant, so their paths get the tag.
    fn add_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let hash = self.add(value, 0)?;
        if self.count == 1 && is_name(type_name::<T>()) {
            self.inner = self.inner.part(hash.exact);
        }
        Ok(())
    }

    fn add_hash(&mut self, hash: Hashes) {
        if self.skipped != Some(hash.exact) {
            self.sum.exact = self.sum.exact.wrapping_add(hash.exact);
            self.sum.any_order = self.sum.any_order.wrapping_add(hash.any_order);
        }
    }

    fn begin_field(&mut self, name: &str, type_name: &str) {
        self.outer.note_name(name);
        let key = xxh3_64(name.as_bytes());
        self.key = Hashes::both(key);
        self.next = self.inner.field(key);
        if self.outer.purpose == Purpose::Command {
            self.skipped = hash_of_default(type_name).map(|hash| xxh3_64_with_seed(&hash.to_le_bytes(), key));
        }
    }
}

/// Returns whether a value of this type is a name from the source, which serde writes for a flattened field or a tagged enum.
fn is_name(type_name: &str) -> bool {
    type_name == "str" || type_name.ends_with("AdjacentlyTaggedEnumVariant")
}

/// Returns whether `I` is a reference to a collection of the standard library that keeps its order.
fn keeps_order<I>() -> bool {
    let without_items = |name: &'static str| name.split_inclusive(['<', '[']).next();
    let ordered = [type_name::<&Vec<()>>(), type_name::<&VecDeque<()>>(), type_name::<&[()]>()];
    ordered.map(without_items).contains(&without_items(type_name::<I>()))
}

fn float_bits(value: impl Into<f64>) -> i128 {
    value.into().to_bits().into()
}

macro_rules! hash_numbers {
    ($widen:expr; $($method:ident: $number:ty),*) => {$(
        fn $method(self, value: $number) -> Result<Hashes, Error> {
            // A handwritten `Serialize` may change the width without any name.
            self.note_name(stringify!($number));
            self.spot.add_number($widen(value));
            Ok(Hashes::both(xxh3_64(&value.to_le_bytes())))
        }
    )*};
}

impl<'a> Serializer for ValueHasher<'a> {
    type Ok = Hashes;
    type Error = Error;
    type SerializeSeq = ItemHasher<'a>;
    type SerializeTuple = ItemHasher<'a>;
    type SerializeTupleStruct = ItemHasher<'a>;
    type SerializeTupleVariant = ItemHasher<'a>;
    type SerializeMap = ItemHasher<'a>;
    type SerializeStruct = ItemHasher<'a>;
    type SerializeStructVariant = ItemHasher<'a>;

    hash_numbers!(i128::from; serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64);
    hash_numbers!(i128::from; serialize_i128: i128);
    hash_numbers!(i128::from; serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64);
    hash_numbers!(u128::cast_signed; serialize_u128: u128);
    hash_numbers!(float_bits; serialize_f32: f32, serialize_f64: f64);

    fn serialize_bool(self, value: bool) -> Result<Hashes, Error> {
        self.serialize_u8(value.into())
    }

    fn serialize_char(self, value: char) -> Result<Hashes, Error> {
        self.serialize_u32(value.into())
    }

    fn serialize_str(self, value: &str) -> Result<Hashes, Error> {
        self.serialize_bytes(value.as_bytes())
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<Hashes, Error> {
        if self.purpose == Purpose::Command
            && let Some((hash, _)) = split_nested(value)
        {
            return Ok(Hashes::both(hash));
        }
        let hash = xxh3_64(value);
        self.spot.add_scalar(if value.is_empty() { 0 } else { hash });
        Ok(Hashes::both(hash))
    }

    fn serialize_none(self) -> Result<Hashes, Error> {
        self.spot.add_none();
        Ok(Hashes::ZERO)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Hashes, Error> {
        // The name of a plain option says all about its content, whether or not there is one.
        let types = if self.is_plain_option { None } else { self.types };
        Self { types, ..self }.nested(value, Hashes::ZERO)
    }

    fn serialize_unit(self) -> Result<Hashes, Error> {
        Ok(Hashes::ZERO)
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result<Hashes, Error> {
        if name == ValueToHash::NAME { ValueToHash::hash_inner(self) } else { Ok(Hashes::ZERO) }
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<Hashes, Error> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<Hashes, Error> {
        if name == super::unused::NAME {
            return value.serialize(self);
        }
        if name == SizeInBuild::NAME { self.at(Spot::default()) } else { self }.nested(value, Hashes::ZERO)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        variant: &str,
        value: &T,
    ) -> Result<Hashes, Error> {
        self.at(self.spot.variant(variant)).nested(value, Hashes::both(xxh3_64(variant.as_bytes())))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<ItemHasher<'a>, Error> {
        self.items("[", self.presumes_order || self.is_feed)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, list: I) -> Result<Hashes, Error> {
        let mut items = self.items("[", keeps_order::<I>() || self.for_type(type_name::<I>()).presumes_order)?;
        list.into_iter().try_for_each(|item| items.add_to_list(&item))?;
        Ok(items.sum)
    }

    fn serialize_tuple(self, length: usize) -> Result<ItemHasher<'a>, Error> {
        self.tuple("(", length)
    }

    fn serialize_tuple_struct(self, _: &str, length: usize) -> Result<ItemHasher<'a>, Error> {
        self.tuple("(", length)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &str, length: usize) -> Result<ItemHasher<'a>, Error> {
        self.at(self.spot.variant(variant)).tuple(variant, length)
    }

    fn serialize_map(self, length: Option<usize>) -> Result<ItemHasher<'a>, Error> {
        // Serde gives no length for a struct with a flattened field.
        Ok(ItemHasher { is_struct: length.is_none(), ..self.items("{", self.presumes_order)? })
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(self, map: I) -> Result<Hashes, Error> {
        let mut items = self.for_type(type_name::<I>()).serialize_map(None)?;
        map.into_iter().try_for_each(|(key, value)| ser::SerializeMap::serialize_entry(&mut items, &key, &value))?;
        Ok(items.sum)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<ItemHasher<'a>, Error> {
        self.fields("{")
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &str, _: usize) -> Result<ItemHasher<'a>, Error> {
        self.at(self.spot.variant(variant)).fields(variant)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! hash_items {
    ($add:ident: $($kind:ident::$method:ident($($field:ident)?)),*) => {$(
        impl ser::$kind for ItemHasher<'_> {
            type Ok = Hashes;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($field: &'static str,)? value: &T) -> Result<(), Error> {
                $(self.begin_field($field, type_name::<T>());)?
                self.$add(value)
            }

            $(fn skip_field(&mut self, $field: &'static str) -> Result<(), Error> {
                self.inner.field(xxh3_64($field.as_bytes())).skip();
                Ok(())
            })?

            fn end(self) -> Result<Hashes, Error> {
                Ok(self.sum)
            }
        }
    )*};
}

hash_items!(add_to_list: SerializeSeq::serialize_element());
hash_items!(add_to_tuple: SerializeTuple::serialize_element(), SerializeTupleStruct::serialize_field());
hash_items!(add_to_tuple: SerializeTupleVariant::serialize_field());
hash_items!(add_value: SerializeStruct::serialize_field(field), SerializeStructVariant::serialize_field(field));

impl ser::SerializeMap for ItemHasher<'_> {
    type Ok = Hashes;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        if is_name(type_name::<T>()) {
            // This is a struct with a flattened field.
            self.is_struct |= self.count == 0;
            let name = key.serialize(self.outer.at(Spot::default()))?;
            self.key = self.outer.at(Spot::default()).nested(key, Hashes::ZERO)?;
            self.next = self.inner.field(name.exact);
            self.next.count_flat_field(self.inner);
            return Ok(());
        }
        self.inner.add(1);
        let (spot, before) = self.inner.part(0).begin_key();
        self.key = self.outer.at(spot).nested(key, Hashes::ZERO)?;
        self.next = self.inner.part(1).at(self.inner.end_key(before));
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.add_value(value)
    }

    fn end(self) -> Result<Hashes, Error> {
        self.outer.spot.add(self.is_struct.into());
        if self.is_struct {
            self.inner.count_flat_struct();
        }
        Ok(self.sum)
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "users have such states")]
mod tests {
    use std::collections::{HashMap, HashSet};

    use super::*;

    fn hash(value: impl Serialize + Send) -> u64 {
        ValueToHash::new(value).hash(&|| true).expect("it is needed").whole
    }

    #[test]
    fn order_of_hashed_collections_does_not_count() {
        let state = || {
            let map: HashMap<_, _> = (0..50).map(|key| (key, (0..key).collect::<HashSet<u32>>())).collect();
            (map, (0..50).collect::<imbl::HashSet<i32>>())
        };
        assert_eq!(hash(state()), hash(state()));
    }

    #[test]
    fn order_of_lists_and_places_of_values_count() {
        assert_ne!(hash(vec![1, 2]), hash(vec![2, 1]));
        assert_ne!(hash(VecDeque::from([1, 2])), hash(VecDeque::from([2, 1])));
        assert_ne!(hash(&[1, 2][..]), hash(&[2, 1][..]));
        assert_ne!(hash((1, 2)), hash((2, 1)));
        assert_ne!(hash(1..2), hash(std::ops::Range { start: 2, end: 1 }));
        assert_ne!(hash(HashMap::from([(1, 3), (2, 4)])), hash(HashMap::from([(1, 4), (2, 3)])));
        assert_ne!(hash(Some(None::<u8>)), hash(None::<Option<u8>>));
    }

    #[test]
    fn command_keeps_its_hash_when_it_gains_a_field_with_a_default() {
        #[derive(serde::Serialize)]
        struct Old {
            items: Vec<(u32, Option<&'static str>)>,
        }
        #[derive(serde::Serialize)]
        struct New<T> {
            added: T,
            items: Vec<(u32, Option<&'static str>)>,
        }
        fn with(added: impl Serialize + Send) -> u64 {
            hash_command(New { added, items: vec![(1, None), (2, Some("b"))] }).unwrap()
        }
        let old = hash_command(Old { items: vec![(1, None), (2, Some("b"))] }).unwrap();
        assert_eq!(old, 14_470_045_612_365_864_267, "stored keys depend on it");
        assert_eq!([with(None::<String>), with(false), with(0_usize), with(0_i32), with(String::new())], [old; 5]);
        assert_eq!([with(Vec::<u8>::new()), with(HashMap::<u8, u8>::new()), with(HashSet::<u8>::new())], [old; 3]);
        assert!(![with(Some(0)), with(true), with("["), with(vec![0]), with(serde_json::json!(0))].contains(&old));
    }

    #[test]
    fn hash_that_is_not_needed_ends_early() {
        assert!(ValueToHash::new(vec![0; 5000]).hash(&|| false).is_err());
    }
}
