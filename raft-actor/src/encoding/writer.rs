//! Writes a value with rmp-serde, and notes constructs that plain MessagePack may lose.
//!
//! rmp-serde writes `Some(x)` as `x`. So `Some(None)` and `Some(())` become a nil, which is read as `None`. There is a
//! second problem with values inside of `flatten`, untagged enums and internally tagged enums. serde holds such a value
//! in memory before it knows its type. From there it reads `IpAddr` and similar types only in their human-readable
//! form, but rmp-serde writes the binary form.
//!
//! [`LossDetector`] passes everything on to rmp-serde's serializer and notes such constructs on the way. Values without them
//! cost nothing more.

use std::cell::Cell;
use std::io::Write;

use rmp_serde::MSGPACK_EXT_STRUCT_NAME;
use rmp_serde::encode::Error;
use serde::ser::{
    Error as _, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

/// Type of the MessagePack extension for a `Some` around a nil. Its data is the number of `Some` around the nil, as a
/// big-endian `u16`.
pub(super) const SOME_AROUND_NIL: i8 = 0x53;

/// The ways to write a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EncodingForm {
    /// MessagePack with named fields, as rmp-serde writes it.
    Plain,
    /// Like `Plain`, but with [`SOME_AROUND_NIL`] where plain MessagePack has a nil for a `Some`.
    Marked,
    /// Like `Marked`, but types that have a human-readable form are written in that form.
    Readable,
}

/// The constructs that plain MessagePack may lose, noted while a value was written.
#[derive(Debug)]
pub(super) struct LossyConstructs {
    form: EncodingForm,
    /// How deeply calls of `serialize` may be nested.
    depth_max: u16,
    is_too_deep: Cell<bool>,
    has_some_around_nil: Cell<bool>,
    has_other_doubts: Cell<bool>,
    has_two_forms: Cell<bool>,
}

impl LossyConstructs {
    /// Returns whether writing stopped because the value is nested deeper than allowed.
    pub(super) fn is_too_deep(&self) -> bool {
        self.is_too_deep.get()
    }

    /// Returns whether plain MessagePack has a nil where the value has a `Some`.
    pub(super) fn has_some_around_nil(&self) -> bool {
        self.has_some_around_nil.get()
    }

    /// Returns whether [`EncodingForm::Plain`] and [`EncodingForm::Readable`] write parts of the value differently. Two values may then
    /// be equal in only one of these forms.
    pub(super) fn has_two_forms(&self) -> bool {
        self.has_two_forms.get()
    }

    /// Returns whether the value may be read back as another value, or not at all.
    pub(super) fn may_be_lossy(&self) -> bool {
        self.has_some_around_nil.get() || self.has_two_forms.get() || self.has_other_doubts.get()
    }
}

/// Writes `value` in a form. After an error, `out` still contains what was written before it.
pub(super) fn write<T, W>(
    value: &T,
    form: EncodingForm,
    depth_max: u16,
    out: &mut W,
) -> (LossyConstructs, Result<(), Error>)
where
    T: Serialize + ?Sized,
    W: Write + ?Sized,
{
    let notes = LossyConstructs {
        form,
        depth_max,
        is_too_deep: Cell::new(false),
        has_some_around_nil: Cell::new(false),
        has_other_doubts: Cell::new(false),
        has_two_forms: Cell::new(false),
    };
    let mut inner = rmp_serde::Serializer::new(out).with_struct_map();
    let outcome = value.serialize(LossDetector { inner: &mut inner, notes: &notes, depth: 0, somes: 0 });
    (notes, outcome)
}

/// Wraps a serializer of rmp-serde and notes constructs that may be lost.
struct LossDetector<'a, S> {
    inner: S,
    notes: &'a LossyConstructs,
    /// The nesting depth: the number of `serialize` calls that enclose the current one.
    depth: u16,
    /// The number of `Some` directly around the next value.
    somes: u16,
}

impl<'a, S: Serializer> LossDetector<'a, S> {
    /// Returns the depth of the parts of this value.
    #[inline]
    fn child_depth(&self) -> Result<u16, S::Error> {
        if self.depth < self.notes.depth_max {
            return Ok(self.depth + 1);
        }
        self.notes.is_too_deep.set(true);
        Err(S::Error::custom("it is nested too deeply"))
    }

    #[inline]
    fn watch_element<'v, T: ?Sized>(&self, value: &'v T) -> Result<LossCheckedElement<'v, 'a, T>, S::Error> {
        Ok(LossCheckedElement { value, notes: self.notes, depth: self.child_depth()? })
    }

    fn write_nil(self) -> Result<S::Ok, S::Error> {
        if self.somes == 0 {
            return self.inner.serialize_unit();
        }
        self.notes.has_some_around_nil.set(true);
        match self.notes.form {
            EncodingForm::Plain => self.inner.serialize_unit(),
            EncodingForm::Marked | EncodingForm::Readable => {
                let data = TwoByteBinary(self.somes.to_be_bytes());
                self.inner.serialize_newtype_struct(MSGPACK_EXT_STRUCT_NAME, &(SOME_AROUND_NIL, data))
            }
        }
    }
}

/// Two bytes that are written as binary data, not as a list of numbers.
struct TwoByteBinary([u8; 2]);

impl Serialize for TwoByteBinary {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

/// An element or field. rmp-serde calls its `serialize` with a serializer, which is then wrapped as well.
struct LossCheckedElement<'v, 'a, T: ?Sized> {
    value: &'v T,
    notes: &'a LossyConstructs,
    depth: u16,
}

impl<T: Serialize + ?Sized> Serialize for LossCheckedElement<'_, '_, T> {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(LossDetector { inner: serializer, notes: self.notes, depth: self.depth, somes: 0 })
    }
}

/// A list, map or structure of rmp-serde whose elements are wrapped.
struct LossCheckedCompound<'a, C> {
    inner: C,
    notes: &'a LossyConstructs,
    depth: u16,
}

macro_rules! pass_on {
    ($($method:ident($($argument:ident: $type:ty),*);)*) => {$(
        #[inline]
        fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        }
    )*};
}

macro_rules! pass_on_with_parts {
    ($($method:ident($($argument:ident: $type:ty),*) -> $parts:ident;)*) => {$(
        #[inline]
        fn $method(self, $($argument: $type),*) -> Result<Self::$parts, S::Error> {
            let (depth, notes) = (self.child_depth()?, self.notes);
            Ok(LossCheckedCompound { inner: self.inner.$method($($argument),*)?, notes, depth })
        }
    )*};
}

impl<'a, S: Serializer> Serializer for LossDetector<'a, S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = LossCheckedCompound<'a, S::SerializeSeq>;
    type SerializeTuple = LossCheckedCompound<'a, S::SerializeTuple>;
    type SerializeTupleStruct = LossCheckedCompound<'a, S::SerializeTupleStruct>;
    type SerializeTupleVariant = LossCheckedCompound<'a, S::SerializeTupleVariant>;
    type SerializeMap = LossCheckedCompound<'a, S::SerializeMap>;
    type SerializeStruct = LossCheckedCompound<'a, S::SerializeStruct>;
    type SerializeStructVariant = LossCheckedCompound<'a, S::SerializeStructVariant>;

    /// Notes that the value asks whether the format is human-readable, so it may be written in two ways. Values inside
    /// of `flatten` and tagged enums are read in the human-readable form.
    #[inline]
    fn is_human_readable(&self) -> bool {
        self.notes.has_two_forms.set(true);
        self.notes.form == EncodingForm::Readable
    }

    pass_on! {
        serialize_bool(v: bool);
        serialize_i8(v: i8);
        serialize_i16(v: i16);
        serialize_i32(v: i32);
        serialize_i64(v: i64);
        serialize_u8(v: u8);
        serialize_u16(v: u16);
        serialize_u32(v: u32);
        serialize_u64(v: u64);
        serialize_f32(v: f32);
        serialize_f64(v: f64);
        serialize_char(v: char);
        serialize_str(v: &str);
        serialize_bytes(v: &[u8]);
        serialize_unit_variant(name: &'static str, index: u32, variant: &'static str);
    }

    /// Notes that the value may not be read back, because serde cannot read 128-bit numbers inside of `flatten` and
    /// tagged enums.
    #[inline]
    fn serialize_i128(self, v: i128) -> Result<S::Ok, S::Error> {
        self.notes.has_other_doubts.set(true);
        self.inner.serialize_i128(v)
    }

    #[inline]
    fn serialize_u128(self, v: u128) -> Result<S::Ok, S::Error> {
        self.notes.has_other_doubts.set(true);
        self.inner.serialize_u128(v)
    }

    /// In other forms than the plain one, writes a nil instead of rmp-serde's empty list, because serde cannot read
    /// that list back inside of untagged enums.
    fn serialize_unit_struct(self, name: &'static str) -> Result<S::Ok, S::Error> {
        self.notes.has_two_forms.set(true);
        match self.notes.form {
            EncodingForm::Plain => self.inner.serialize_unit_struct(name),
            EncodingForm::Marked | EncodingForm::Readable => self.write_nil(),
        }
    }

    #[inline]
    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        self.write_nil()
    }

    #[inline]
    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        self.write_nil()
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        let depth = self.child_depth()?;
        // The count of `Some` cannot overflow, because each one also adds to the depth, which is limited.
        value.serialize(LossDetector { somes: self.somes + 1, depth, ..self })
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<S::Ok, S::Error> {
        if name == MSGPACK_EXT_STRUCT_NAME {
            return self.inner.serialize_newtype_struct(name, value);
        }
        // rmp-serde writes only the content of a newtype.
        let depth = self.child_depth()?;
        value.serialize(LossDetector { depth, ..self })
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let part = self.watch_element(value)?;
        self.inner.serialize_newtype_variant(name, index, variant, &part)
    }

    pass_on_with_parts! {
        serialize_seq(length: Option<usize>) -> SerializeSeq;
        serialize_tuple(length: usize) -> SerializeTuple;
        serialize_tuple_struct(name: &'static str, length: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: &'static str, index: u32, variant: &'static str, length: usize)
            -> SerializeTupleVariant;
        serialize_map(length: Option<usize>) -> SerializeMap;
        serialize_struct(name: &'static str, length: usize) -> SerializeStruct;
        serialize_struct_variant(name: &'static str, index: u32, variant: &'static str, length: usize)
            -> SerializeStructVariant;
    }
}

macro_rules! watch_parts {
    ($($kind:ident: $($method:ident($($key:ident)?),)+;)*) => {$(
        impl<C: $kind> $kind for LossCheckedCompound<'_, C> {
            type Ok = C::Ok;
            type Error = C::Error;

            $(#[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($key: &'static str,)? value: &T) -> Result<(), C::Error> {
                self.inner.$method($($key,)? &LossCheckedElement { value, notes: self.notes, depth: self.depth })
            })+

            #[inline]
            fn end(self) -> Result<C::Ok, C::Error> {
                self.inner.end()
            }
        }
    )*};
}

watch_parts! {
    SerializeSeq: serialize_element(),;
    SerializeTuple: serialize_element(),;
    SerializeTupleStruct: serialize_field(),;
    SerializeTupleVariant: serialize_field(),;
    SerializeMap: serialize_key(), serialize_value(),;
    SerializeStruct: serialize_field(key),;
    SerializeStructVariant: serialize_field(key),;
}
