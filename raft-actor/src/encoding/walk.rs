//! Walks through a value as serde sees it, and shows its enum variants and the types of its parts. It writes nothing.

use std::any::type_name;
use std::fmt::{Display, Error};

use serde::ser::{self, Serialize, Serializer};

use super::head::{EMPTY_LIST, EMPTY_MAP, EMPTY_TEXT, NIL};
use super::writer::Writable;

/// Maximum number of steps from a value to a part that is shown, unless the visitor asks for more.
const DEPTH_MAX: u8 = 16;
/// Maximum number of elements of a tuple that are shown.
const ELEMENTS_MAX: usize = 8;

/// The shortest MessagePack value of each kind. A *blank* is the one that can stand in for a given value.
pub(super) const FALSE: u8 = 0xc2;
pub(super) const ZERO: u8 = 0;

/// Receives what [`walk`] finds.
pub(crate) trait Visitor {
    /// Returns the maximum number of steps from the value to a part that is shown.
    fn depth_max(&self) -> u8 {
        DEPTH_MAX
    }

    /// The place holds this variant of an enum.
    fn variant(&mut self, _: &Place<'_>, _name: &'static str) {}

    /// The place is the first field of a struct, and holds this text. An enum with `#[serde(tag = "..")]` looks like that.
    fn first_text(&mut self, _: &Place<'_>, _text: &str) {}

    /// The same for a variant without content. An enum with `#[serde(tag = "..", content = "..")]` looks like that.
    fn first_variant(&mut self, _: &Place<'_>, _enum_name: &'static str, _name: &'static str) {}

    /// The walk has passed this element of a tuple, whose elements are at this depth.
    fn element(&mut self, _depth: u8, _is_first: bool, _: &dyn Writable) {}

    /// The value, or a part of it, has the type with this name.
    fn part(&mut self, _type_name: &'static str) {}

    /// The last part is a struct with this name, or this variant with named fields. Returns whether the next two calls are wanted for it.
    fn wants_fields(&mut self, _: &Place<'_>, _name: &'static str, _variant: Option<&'static str>) -> bool {
        false
    }

    /// The struct writes this field, unless `skip_serializing_if` leaves it out.
    fn field(&mut self, _name: &'static str) {}

    /// The struct at this place has no further fields.
    fn end_of_fields(&mut self, _: &Place<'_>) {}
}

/// Shows the parts of a value to a visitor.
pub(crate) fn walk<T: Serialize, V: Visitor + ?Sized>(value: &T, visitor: &mut V) {
    // A value that cannot be serialized has no further parts to show.
    let _ = Walker { place: Place { last: None, depth: 0 }, visitor }.show(value);
}

/// Like [`walk`], but the compiler generates the code for a state only once for all visitors.
pub(crate) fn walk_state<T: Serialize>(state: &T, visitor: &mut dyn Visitor) {
    walk(state, visitor);
}

/// The way from a value to one of its parts. Apart from the keys of maps, it contains only names from the source.
#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    last: Option<(&'a Place<'a>, Step<'a>)>,
    depth: u8,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Variant(&'static str),
    /// A field, and whether it is the first of its struct.
    Field(&'static str, bool),
    /// An element of a list, or of a tuple whose earlier elements have these blanks.
    Element(&'a [u8]),
    Key,
    /// A value in a map whose key has this blank. Serde does not always show the key together with it.
    Value(u8, Option<&'a dyn Writable>),
}

impl Place<'_> {
    fn then<'a>(&'a self, step: Step<'a>) -> Place<'a> {
        Place { last: Some((self, step)), depth: self.depth + 1 }
    }

    pub(super) fn depth(&self) -> u8 {
        self.depth
    }

    fn is_first_field(&self) -> bool {
        matches!(self.last, Some((_, Step::Field(_, true))))
    }

    /// Returns the name of the innermost field or variant on the way, or an empty text.
    pub(super) fn last_name(&self) -> &'static str {
        match self.last {
            None => "",
            Some((_, Step::Variant(name) | Step::Field(name, _))) => name,
            Some((outer, Step::Element(_) | Step::Key | Step::Value(..))) => outer.last_name(),
        }
    }

    /// Returns a number that identifies this place and a name within this process. It is quick, because it uses the
    /// addresses of the names.
    pub(crate) fn key(&self, name: &'static str) -> u64 {
        let mut key = address(name);
        let mut place = self;
        while let Some((outer, step)) = place.last {
            key = mix(
                key,
                match step {
                    Step::Variant(name) | Step::Field(name, _) => address(name),
                    Step::Element(before) => 2 + before.len() as u64,
                    Step::Key => 0,
                    Step::Value(..) => 1,
                },
            );
            place = outer;
        }
        key
    }

    /// Like [`key`](Self::key), for a text that may be anywhere in memory.
    pub(crate) fn key_of_text(&self, text: &str) -> u64 {
        text.bytes().fold(mix(self.key(""), 0), |key, byte| mix(key, byte.into()))
    }

    /// Returns the beginning of an encoded value that leads straight to this place, and has this name there.
    pub(crate) fn encode(&self, name: &str) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode_steps(None, &mut out);
        encode_name(name, &mut out);
        out
    }

    /// Returns the beginning of an encoded value that leads straight to this place. It has the real keys, because not every type of
    /// key accepts a blank. `earlier` may have real bytes for each depth too: the first field of a struct, or the earlier elements of a tuple.
    pub(super) fn encode_with_keys(&self, earlier: &[Vec<u8>]) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode_steps(Some(earlier), &mut out);
        out
    }

    fn encode_steps(&self, real: Option<&[Vec<u8>]>, out: &mut Vec<u8>) {
        let Some((outer, step)) = self.last else { return };
        outer.encode_steps(real, out);
        let earlier = real.and_then(|real| real.get(usize::from(self.depth))).map_or(&[][..], Vec::as_slice);
        match step {
            Step::Field(name, false) if !earlier.is_empty() => {
                out.push(EMPTY_MAP + 2);
                out.extend_from_slice(earlier);
                encode_name(name, out);
            }
            Step::Variant(name) | Step::Field(name, _) => {
                out.push(EMPTY_MAP + 1);
                encode_name(name, out);
            }
            Step::Element(blanks) => {
                out.push(EMPTY_LIST + u8::try_from(blanks.len() + 1).expect("there are at most ELEMENTS_MAX"));
                out.extend_from_slice(if blanks.is_empty() || earlier.is_empty() { blanks } else { earlier });
            }
            Step::Key => out.push(EMPTY_MAP + 1),
            Step::Value(_, Some(key)) if real.is_some() => {
                out.push(EMPTY_MAP + 1);
                // A key that cannot be encoded only leads to no place.
                drop(super::encode_into(key, out));
            }
            Step::Value(blank, _) => out.extend([EMPTY_MAP + 1, blank]),
        }
    }
}

pub(super) fn encode_name(name: &str, out: &mut Vec<u8>) {
    super::encode_into(&name, out).expect("a text can be written to memory");
}

fn address(name: &'static str) -> u64 {
    mix(name.as_ptr().addr() as u64, name.len() as u64)
}

fn mix(key: u64, number: u64) -> u64 {
    (key.rotate_left(23) ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Walks through the value at a place, and returns its blank.
struct Walker<'a, V: ?Sized> {
    place: Place<'a>,
    visitor: &'a mut V,
}

impl<'a, V: Visitor + ?Sized> Walker<'a, V> {
    fn show<T: Serialize + ?Sized>(self, value: &T) -> Result<u8, Error> {
        self.visitor.part(type_name::<T>());
        if self.place.depth < self.visitor.depth_max() { value.serialize(self) } else { Ok(NIL) }
    }

    /// Shows the content of an `Option` or a newtype, which MessagePack writes in its place.
    fn show_content<T: Serialize + ?Sized>(mut self, value: &T) -> Result<u8, Error> {
        self.place.depth += 1;
        self.show(value)
    }

    fn parts(self, variant: Option<&'static str>) -> Result<Parts<'a, V>, Error> {
        if let Some(name) = variant {
            self.visitor.variant(&self.place, name);
        }
        Ok(Parts { whole: self, variant, blanks: [NIL; ELEMENTS_MAX], count: 0, shows_fields: false })
    }

    fn fields(self, name: &'static str, variant: Option<&'static str>) -> Result<Parts<'a, V>, Error> {
        let shows_fields = self.visitor.wants_fields(&self.place, name, variant);
        Ok(Parts { shows_fields, ..self.parts(variant)? })
    }
}

macro_rules! blanks {
    ($($method:ident($type:ty) => $blank:expr,)*) => {
        $(fn $method(self, _: $type) -> Result<u8, Error> {
            Ok($blank)
        })*
    };
}

impl<'a, V: Visitor + ?Sized> Serializer for Walker<'a, V> {
    type Ok = u8;
    type Error = Error;
    type SerializeSeq = Parts<'a, V>;
    type SerializeTuple = Parts<'a, V>;
    type SerializeTupleStruct = Parts<'a, V>;
    type SerializeTupleVariant = Parts<'a, V>;
    type SerializeMap = Parts<'a, V>;
    type SerializeStruct = Parts<'a, V>;
    type SerializeStructVariant = Parts<'a, V>;

    blanks! {
        serialize_bool(bool) => FALSE,
        serialize_i8(i8) => ZERO,
        serialize_i16(i16) => ZERO,
        serialize_i32(i32) => ZERO,
        serialize_i64(i64) => ZERO,
        serialize_i128(i128) => ZERO,
        serialize_u8(u8) => ZERO,
        serialize_u16(u16) => ZERO,
        serialize_u32(u32) => ZERO,
        serialize_u64(u64) => ZERO,
        serialize_u128(u128) => ZERO,
        serialize_f32(f32) => ZERO,
        serialize_f64(f64) => ZERO,
        serialize_char(char) => EMPTY_TEXT,
        serialize_bytes(&[u8]) => EMPTY_TEXT,
        serialize_unit_struct(&'static str) => EMPTY_LIST,
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_str(self, text: &str) -> Result<u8, Error> {
        if self.place.is_first_field() {
            self.visitor.first_text(&self.place, text);
        }
        Ok(EMPTY_TEXT)
    }

    fn collect_str<T: Display + ?Sized>(self, _: &T) -> Result<u8, Error> {
        Ok(EMPTY_TEXT)
    }

    fn serialize_unit(self) -> Result<u8, Error> {
        Ok(NIL)
    }

    fn serialize_none(self) -> Result<u8, Error> {
        Ok(NIL)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u8, Error> {
        self.show_content(value).map(|_| NIL)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<u8, Error> {
        self.show_content(value)
    }

    fn serialize_unit_variant(self, enum_name: &'static str, _: u32, name: &'static str) -> Result<u8, Error> {
        self.visitor.variant(&self.place, name);
        if self.place.is_first_field() {
            self.visitor.first_variant(&self.place, enum_name, name);
        }
        Ok(NIL)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        value: &T,
    ) -> Result<u8, Error> {
        self.visitor.variant(&self.place, name);
        Walker { place: self.place.then(Step::Variant(name)), visitor: self.visitor }.show(value).map(|_| NIL)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts<'a, V>, Error> {
        self.parts(None)
    }

    fn serialize_tuple(self, _: usize) -> Result<Parts<'a, V>, Error> {
        self.parts(None)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Parts<'a, V>, Error> {
        self.parts(None)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Parts<'a, V>, Error> {
        self.parts(Some(name))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Parts<'a, V>, Error> {
        self.parts(None)
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Parts<'a, V>, Error> {
        self.fields(name, None)
    }

    fn serialize_struct_variant(
        self,
        enum_name: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Parts<'a, V>, Error> {
        self.fields(enum_name, Some(name))
    }
}

/// Walks through the parts of a list, a tuple, a map or a struct.
struct Parts<'a, V: ?Sized> {
    whole: Walker<'a, V>,
    /// The variant whose parts these are, if they belong to an enum.
    variant: Option<&'static str>,
    /// The blanks of a tuple's elements so far, or that of a map's last key.
    blanks: [u8; ELEMENTS_MAX],
    /// Number of elements of a tuple, or fields of a struct, so far.
    count: usize,
    /// Whether the visitor [wants the fields](Visitor::wants_fields) of this struct.
    shows_fields: bool,
}

impl<V: Visitor + ?Sized> Parts<'_, V> {
    fn show<T: Serialize + ?Sized>(&mut self, step: Step<'_>, value: &T) -> Result<u8, Error> {
        let whole = self.variant.map_or(self.whole.place, |name| self.whole.place.then(Step::Variant(name)));
        Walker { place: whole.then(step), visitor: &mut *self.whole.visitor }.show(value)
    }

    fn show_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let blanks = self.blanks;
        let count = self.count;
        if count < ELEMENTS_MAX {
            self.blanks[count] = self.show(Step::Element(&blanks[..count]), value)?;
            self.count += 1;
            let depth = self.whole.place.depth + 1 + u8::from(self.variant.is_some());
            self.whole.visitor.element(depth, count == 0, &value);
        }
        Ok(())
    }

    fn show_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
        self.count += 1;
        self.show_name(name);
        self.show(Step::Field(name, self.count == 1), value).map(drop)
    }

    fn show_name(&mut self, name: &'static str) {
        if self.shows_fields {
            self.whole.visitor.field(name);
        }
    }

    fn show_end(self) {
        if self.shows_fields {
            let Walker { place, visitor } = self.whole;
            visitor.end_of_fields(&self.variant.map_or(place, |name| place.then(Step::Variant(name))));
        }
    }
}

/// Implements one of serde's traits for the parts of a value.
macro_rules! parts {
    ($kind:ident, $blank:expr, { $($methods:tt)* }) => {
        impl<V: Visitor + ?Sized> ser::$kind for Parts<'_, V> {
            type Ok = u8;
            type Error = Error;

            $($methods)*

            fn end(self) -> Result<u8, Error> {
                self.show_end();
                Ok($blank)
            }
        }
    };
}

parts!(SerializeSeq, EMPTY_LIST, {
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.show(Step::Element(&[]), value).map(drop)
    }
});

parts!(SerializeTuple, EMPTY_LIST, {
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.show_element(value)
    }
});

parts!(SerializeTupleStruct, EMPTY_LIST, {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.show_element(value)
    }
});

parts!(SerializeTupleVariant, NIL, {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.show_element(value)
    }
});

parts!(SerializeStruct, EMPTY_MAP, {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
        self.show_field(name, value)
    }

    fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
        self.show_name(name);
        Ok(())
    }
});

parts!(SerializeStructVariant, NIL, {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
        self.show_field(name, value)
    }

    fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
        self.show_name(name);
        Ok(())
    }
});

parts!(SerializeMap, EMPTY_MAP, {
    fn serialize_key<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.show(Step::Key, value).map(|blank| self.blanks[0] = blank)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.show(Step::Value(self.blanks[0], None), value).map(drop)
    }

    fn serialize_entry<K: Serialize + ?Sized, T: Serialize + ?Sized>(
        &mut self,
        key: &K,
        value: &T,
    ) -> Result<(), Error> {
        let blank = self.show(Step::Key, key)?;
        self.show(Step::Value(blank, Some(&key)), value).map(drop)
    }
});
