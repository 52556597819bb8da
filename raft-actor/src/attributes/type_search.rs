//! Searches the types of which a type consists, by pretending to deserialize it. Unlike a walk through a value, that also reaches into
//! empty maps, `None`, and all variants of an enum.
//!
//! Each run follows one path of parts, and ends there with an error. So a field that refuses made-up values hides no other field.

use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

use serde::de::value::{BorrowedStrDeserializer, Error};
use serde::de::{self, DeserializeSeed, Visitor};

use crate::contained_panics::contain_panic;

/// Maximum number of parts that one run makes up, which ends a recursive type.
const BLANKS_MAX: u32 = 256;

/// Returns the name of a wanted type among the parts of the type that `run` [enters](Search::enter).
pub(super) fn find_type(is_wanted: fn(&str) -> bool, run: fn(&mut Search)) -> Option<&'static str> {
    find_from(Vec::new(), is_wanted, |_| false, run)
}

/// Returns the fields of a struct that contain a wanted type, each with its name and its aliases. The search enters no opaque type.
pub(super) fn find_fields(
    is_wanted: fn(&str) -> bool,
    is_opaque: fn(&str) -> bool,
    run: fn(&mut Search),
) -> Vec<Vec<&'static str>> {
    let Some((.., count)) = follow(Vec::new(), run).end else { return Vec::new() };
    let mut fields = BTreeMap::<u64, Vec<&'static str>>::new();
    for number in 0..count {
        if let Some((name, field)) = follow(vec![number], run).outer_field
            && find_from(vec![number], is_wanted, is_opaque, run).is_some()
        {
            fields.entry(field).or_default().push(name);
        }
    }
    fields.into_values().collect()
}

/// The names of the parts of one type.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum NamedParts {
    #[default]
    None,
    Fields(&'static [&'static str]),
    Variants(&'static [&'static str]),
}

/// Returns the parts of the type to which the parts with these numbers lead.
pub(crate) fn named_parts(path: &[usize], run: fn(&mut Search)) -> NamedParts {
    follow(path.to_vec(), run).named_parts
}

fn follow(path: Vec<usize>, run: fn(&mut Search)) -> Search {
    let mut search = Search { path, ..Search::default() };
    // The user's code may panic at the error.
    let _ = contain_panic(|| run(&mut search));
    search
}

fn find_from(
    first: Vec<usize>,
    is_wanted: fn(&str) -> bool,
    is_opaque: fn(&str) -> bool,
    run: fn(&mut Search),
) -> Option<&'static str> {
    let mut paths = vec![first];
    let mut expanded = BTreeSet::new();
    while let Some(path) = paths.pop() {
        let search = follow(path, run);
        match search.met.iter().copied().find(|name| is_opaque(name) || is_wanted(name)) {
            Some(name) if is_opaque(name) => continue,
            Some(name) => return Some(name),
            None => {}
        }
        if let Some((.., parts)) = search.end.filter(|end| expanded.insert(*end)) {
            paths.extend((0..parts).map(|part| [&search.path[..], &[part]].concat()));
        }
    }
    None
}

pub(crate) fn hash_table_within<T: de::DeserializeOwned>() -> Option<&'static str> {
    let names_hash_table = |name: &str| ["::HashMap<", "::HashSet<"].iter().any(|table| name.contains(table));
    find_type(names_hash_table, |search: &mut Search| drop(search.enter(std::marker::PhantomData::<T>)))
}

/// One run.
#[derive(Debug, Default)]
pub(crate) struct Search {
    /// The number of the field, element or variant to enter at each level.
    path: Vec<usize>,
    depth: usize,
    /// Whether it makes up an element of a tuple, in order to reach a later one.
    makes_blank: bool,
    blanks: u32,
    met: Vec<&'static str>,
    /// The variant that was just entered. The visitors of all variants have one name.
    variant: &'static str,
    /// The name by which the path leaves the outermost struct, and a number that a field shares with its aliases.
    outer_field: Option<(&'static str, u64)>,
    /// The visitor at the end of the path, its variant, and the number of its parts.
    end: Option<(&'static str, &'static str, usize)>,
    /// The names of those parts.
    named_parts: NamedParts,
}

fn stop() -> Error {
    de::Error::custom("the library searches this type for collections")
}

impl Search {
    pub(crate) fn enter<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.variant = "";
        self.met.push(type_name::<S::Value>());
        seed.deserialize(self)
    }

    fn note_names(&mut self, parts: NamedParts) {
        if !self.makes_blank && self.depth == self.path.len() && self.end.is_none() {
            self.named_parts = parts;
        }
    }

    /// Chooses one of the parts that this visitor takes. A blank has all of them.
    fn choose(
        &mut self,
        visitor: &'static str,
        count: usize,
        names: &'static [&'static str],
    ) -> Result<Parts<'_>, Error> {
        if self.makes_blank {
            self.blanks += 1;
            return if self.blanks < BLANKS_MAX {
                Ok(Parts { search: self, before: count, names })
            } else {
                Err(stop())
            };
        }
        let Some(&before) = self.path.get(self.depth) else {
            self.end.get_or_insert((visitor, self.variant, count));
            return Err(stop());
        };
        self.depth += 1;
        Ok(Parts { search: self, before, names })
    }
}

macro_rules! blanks {
    ($($($method:ident)* => $visit:ident($($value:expr)?);)*) => {
        $(blanks!(@each $($method)* => $visit($($value)?));)*
    };
    (@each $($method:ident)* => $visit:ident $value:tt) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            if self.makes_blank { visitor.$visit $value } else { Err(stop()) }
        })*
    };
}

impl<'de> de::Deserializer<'de> for &mut Search {
    type Error = Error;

    blanks! {
        deserialize_bool => visit_bool(false);
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
            deserialize_f32 deserialize_f64 => visit_u64(1);
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 => visit_u64(1);
        deserialize_char deserialize_str deserialize_string deserialize_identifier => visit_str("1");
        deserialize_bytes deserialize_byte_buf => visit_bytes(&[1; 16]);
        deserialize_unit deserialize_any deserialize_ignored_any => visit_unit();
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.makes_blank {
            visitor.visit_none()
        } else {
            visitor.visit_some(self.choose(type_name::<V>(), 1, &[])?.search)
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(1, visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let count = usize::from(!self.makes_blank);
        self.deserialize_tuple(count, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Error> {
        self.met.push(type_name::<V::Value>());
        visitor.visit_seq(self.choose(type_name::<V>(), count, &[])?)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        count: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(count, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.choose(type_name::<V>(), 1, &[])?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.met.push(type_name::<V::Value>());
        self.note_names(NamedParts::Fields(fields));
        let parts = self.choose(type_name::<V>(), fields.len(), fields)?;
        if parts.search.makes_blank { visitor.visit_seq(parts) } else { visitor.visit_map(parts) }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.note_names(NamedParts::Variants(variants));
        let count = if self.makes_blank { 0 } else { variants.len() };
        visitor.visit_enum(self.choose(type_name::<V>(), count, variants)?)
    }
}

/// The parts of one value.
struct Parts<'a> {
    search: &'a mut Search,
    /// The number of parts before the chosen one.
    before: usize,
    names: &'static [&'static str],
}

impl<'de> de::SeqAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let is_within_blank = self.search.makes_blank;
        if self.before == 0 {
            return if is_within_blank { Ok(None) } else { self.search.enter(seed).and(Err(stop())) };
        }
        self.before -= 1;
        self.search.makes_blank = true;
        let blank = self.search.enter(seed);
        self.search.makes_blank = is_within_blank;
        blank.map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(&name) = self.names.get(self.before) else { return Ok(None) };
        let field = seed.deserialize(BorrowedStrDeserializer::<Error>::new(name))?;
        if self.search.depth == 1 && !self.search.makes_blank {
            let mut hasher = DefaultHasher::new();
            discriminant(&field).hash(&mut hasher);
            self.search.outer_field = Some((name, hasher.finish()));
        }
        Ok(Some(field))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.search.enter(seed).and(Err(stop()))
    }

    fn next_entry_seed<K: DeserializeSeed<'de>, V: DeserializeSeed<'de>>(
        &mut self,
        _: K,
        value: V,
    ) -> Result<Option<(K::Value, V::Value)>, Error> {
        if self.search.makes_blank { Ok(None) } else { self.search.enter(value).and(Err(stop())) }
    }
}

impl<'de, 'a> de::EnumAccess<'de> for Parts<'a> {
    type Error = Error;
    type Variant = &'a mut Search;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, &'a mut Search), Error> {
        self.search.variant = self.names.get(self.before).ok_or_else(stop)?;
        Ok((seed.deserialize(BorrowedStrDeserializer::<Error>::new(self.search.variant))?, self.search))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Search {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        self.enter(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_tuple(self, count, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_struct(self, "", fields, visitor)
    }
}
