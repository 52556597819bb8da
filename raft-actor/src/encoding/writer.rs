//! The one encoder of each type. It writes what rmp-serde writes with named fields, and notes constructs that plain MessagePack may lose.
//!
//! rmp-serde writes `Some(x)` as `x`. So `Some(None)` and `Some(())` become a nil, which is read as `None`. There is a
//! second problem with values inside of `flatten`, untagged enums and internally tagged enums. serde holds such a value
//! in memory before it knows its type. From there it reads `IpAddr` and similar types only in their human-readable
//! form, but rmp-serde writes the binary form.

use std::cell::Cell;
use std::io::Write;

use rmp::encode::{self, ValueWriteError};
use rmp_serde::MSGPACK_EXT_STRUCT_NAME;
use rmp_serde::encode::Error;
use serde::ser::{self, Error as _, Serialize, Serializer};

use super::head::{BINARY_8, EMPTY_LIST, EMPTY_MAP, EMPTY_TEXT};

/// Number of bytes that are collected before they go to a stream.
const FLUSH_BYTES: usize = 8 << 10;

/// Type of the MessagePack extension for a `Some` around a nil. Its data is the number of `Some` around the nil, as a
/// big-endian `u16`.
pub(super) const SOME_AROUND_NIL: i8 = 0x53;

/// The ways to write a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EncodingForm {
    /// MessagePack with named fields, as rmp-serde writes it.
    Plain,
    /// Like `Plain`, but with [`SOME_AROUND_NIL`] where plain MessagePack has a nil for a `Some`.
    Exact,
    /// Like `Exact`, but types that have a human-readable form are written in that form.
    Readable,
}

/// The constructs that plain MessagePack may lose, noted while a value was written.
#[derive(Debug, Default)]
pub(super) struct LossyConstructs {
    /// Whether writing stopped because the value is nested deeper than allowed.
    pub(super) is_too_deep: bool,
    /// Whether plain MessagePack has a nil where the value has a `Some`.
    pub(super) has_some_around_nil: bool,
    has_other_doubts: bool,
    /// Whether [`EncodingForm::Plain`] and [`EncodingForm::Readable`] write parts of the value differently. Two values may then
    /// be equal in only one of these forms.
    pub(super) has_two_forms: Cell<bool>,
}

impl LossyConstructs {
    /// Returns whether the value may be read back as another value, or not at all.
    pub(super) fn may_be_lossy(&self) -> bool {
        self.has_some_around_nil || self.has_two_forms.get() || self.has_other_doubts
    }
}

/// A value of any type that can be written.
pub(crate) trait Writable {
    fn write_to(&self, writer: ValueWriter<'_, '_>) -> Result<(), Error>;
}

impl<T: Serialize> Writable for T {
    fn write_to(&self, writer: ValueWriter<'_, '_>) -> Result<(), Error> {
        self.serialize(writer)
    }
}

type Outcome = (LossyConstructs, Result<(), Error>);

/// Appends `value` to `bytes`, in a form. `depth_max`: how deeply calls of `serialize` may be nested.
pub(super) fn write(value: &dyn Writable, form: EncodingForm, depth_max: u16, bytes: &mut Vec<u8>) -> Outcome {
    let mut out = Output { bytes, stream: None, held_from: None, form, notes: LossyConstructs::default() };
    let written = value.write_to(ValueWriter { out: &mut out, depth_left: depth_max, somes: 0 });
    (out.notes, written)
}

/// Like [`write`], to a stream. After an error, the stream has what came before it, except for a list or a map of unknown length.
pub(super) fn write_stream(
    value: &dyn Writable,
    form: EncodingForm,
    depth_max: u16,
    stream: &mut dyn Write,
) -> Outcome {
    super::with_scratch(|bytes| {
        let mut out = Output { bytes, stream: Some(stream), held_from: None, form, notes: LossyConstructs::default() };
        let written = value.write_to(ValueWriter { out: &mut out, depth_left: depth_max, somes: 0 });
        out.bytes.truncate(out.held_from.unwrap_or(usize::MAX));
        let flushed = out.flush(&[]);
        (out.notes, written.and(flushed))
    })
}

struct Output<'a> {
    bytes: &'a mut Vec<u8>,
    stream: Option<&'a mut dyn Write>,
    /// Where the first value begins whose header is not known yet. No bytes go to the stream until it is.
    held_from: Option<usize>,
    form: EncodingForm,
    notes: LossyConstructs,
}

impl Output<'_> {
    /// Appends bytes. If a stream is due to get them, they are not copied.
    fn append(&mut self, content: &[u8]) -> Result<(), Error> {
        if self.stream.is_some() && self.held_from.is_none() && self.bytes.len() + content.len() >= FLUSH_BYTES {
            return self.flush(content);
        }
        self.bytes.extend_from_slice(content);
        Ok(())
    }

    fn flush(&mut self, rest: &[u8]) -> Result<(), Error> {
        let Some(stream) = &mut self.stream else { return Ok(()) };
        let written = stream.write_all(self.bytes).and_then(|()| stream.write_all(rest));
        self.bytes.clear();
        Ok(written.map_err(ValueWriteError::InvalidDataWrite)?)
    }

    fn text(&mut self, text: &str) -> Result<(), Error> {
        match u8::try_from(text.len()) {
            Ok(length @ ..32) => self.bytes.push(EMPTY_TEXT | length),
            _ => _ = encode::write_str_len(self.bytes, header_count(text.len())?)?,
        }
        self.append(text.as_bytes())
    }

    fn too_deep(&mut self) -> Error {
        self.notes.is_too_deep = true;
        Error::custom("it is nested too deeply")
    }

    /// Keeps the next value in memory, because its header comes later.
    fn hold(&mut self) -> Held {
        let held = Held { from: self.bytes.len(), outer: self.held_from };
        self.held_from.get_or_insert(held.from);
        held
    }

    fn header(&mut self, is_map: bool, count: usize) -> Result<(), Error> {
        if let Ok(count @ ..16) = u8::try_from(count) {
            self.bytes.push(count | if is_map { EMPTY_MAP } else { EMPTY_LIST });
            return Ok(());
        }
        let count = header_count(count)?;
        if is_map {
            encode::write_map_len(self.bytes, count)?
        } else {
            encode::write_array_len(self.bytes, count)?
        };
        Ok(())
    }

    /// Replaces a pair of a type and bytes by the extension that it stands for.
    fn end_extension(&mut self, held: Held) -> Result<(), Error> {
        self.held_from = held.outer;
        let pair = self.bytes.split_off(held.from);
        let mut rest = pair.strip_prefix(&[0x92]).unwrap_or_default();
        let (Ok(kind), Ok(length)) = (rmp::decode::read_int(&mut rest), rmp::decode::read_bin_len(&mut rest)) else {
            return Err(Error::InvalidDataModel("expected i8 and bytes"));
        };
        encode::write_ext_meta(self.bytes, length, kind)?;
        self.append(rest)
    }
}

fn header_count(count: usize) -> Result<u32, Error> {
    count.try_into().map_err(|_| Error::InvalidDataModel("a text, a list or a map is longer than 4 294 967 295"))
}

#[derive(Clone, Copy)]
struct Held {
    from: usize,
    /// The earlier value of [`Output::held_from`].
    outer: Option<usize>,
}

/// Writes one value.
pub(crate) struct ValueWriter<'w, 'a> {
    out: &'w mut Output<'a>,
    depth_left: u16,
    /// The number of `Some` directly around the value.
    somes: u16,
}

impl<'w, 'a> ValueWriter<'w, 'a> {
    /// Returns the writer for the content of this value.
    fn nested(self, somes: u16) -> Result<Self, Error> {
        let Some(depth_left) = self.depth_left.checked_sub(1) else { return Err(self.out.too_deep()) };
        // The count of `Some` cannot overflow, because each one also adds to the depth.
        Ok(Self { depth_left, somes: self.somes + somes, ..self })
    }

    fn variant(self, name: &str) -> Result<Self, Error> {
        let content = self.nested(0)?;
        content.out.header(true, 1)?;
        content.out.text(name)?;
        Ok(Self { somes: 0, ..content })
    }

    fn items(self, is_map: bool, count: Option<usize>) -> Result<ItemWriter<'w, 'a>, Error> {
        let Self { out, depth_left, .. } = self;
        let held = match count {
            Some(count) => out.header(is_map, count).map(|()| None)?,
            None => Some(out.hold()),
        };
        Ok(ItemWriter { out, depth_left, is_map, held, count: 0 })
    }

    fn extension(self, pair: &dyn Writable) -> Result<(), Error> {
        let held = self.out.hold();
        pair.write_to(ValueWriter { out: self.out, depth_left: 1, somes: 0 })?;
        self.out.end_extension(held)
    }

    fn unused(self, value: &dyn Writable) -> Result<(), Error> {
        let held = self.out.hold();
        value.write_to(ValueWriter { out: self.out, depth_left: self.depth_left, somes: self.somes })?;
        self.out.held_from = held.outer;
        super::unused::mark(self.out.bytes, held.from);
        Ok(())
    }
}

macro_rules! write_numbers {
    ($write:ident: $($method:ident($type:ty))*) => {$(
        fn $method(self, number: $type) -> Result<(), Error> {
            encode::$write(self.out.bytes, number.into())?;
            Ok(())
        }
    )*};
}

impl<'w, 'a> Serializer for ValueWriter<'w, 'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = ItemWriter<'w, 'a>;
    type SerializeTuple = ItemWriter<'w, 'a>;
    type SerializeTupleStruct = ItemWriter<'w, 'a>;
    type SerializeTupleVariant = ItemWriter<'w, 'a>;
    type SerializeMap = ItemWriter<'w, 'a>;
    type SerializeStruct = ItemWriter<'w, 'a>;
    type SerializeStructVariant = ItemWriter<'w, 'a>;

    write_numbers!(write_uint: serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64));
    write_numbers!(write_sint: serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64));
    write_numbers!(write_f32: serialize_f32(f32));
    write_numbers!(write_f64: serialize_f64(f64));

    /// Notes that the value asks whether the format is human-readable, so it may be written in two ways. Values inside
    /// of `flatten` and tagged enums are read in the human-readable form.
    fn is_human_readable(&self) -> bool {
        self.out.notes.has_two_forms.set(true);
        self.out.form == EncodingForm::Readable
    }

    fn serialize_bool(self, value: bool) -> Result<(), Error> {
        Ok(encode::write_bool(self.out.bytes, value).map_err(ValueWriteError::InvalidMarkerWrite)?)
    }

    fn serialize_i128(self, number: i128) -> Result<(), Error> {
        self.serialize_u128(number.cast_unsigned())
    }

    /// Notes that the value may not be read back, because serde cannot read 128-bit numbers inside of `flatten` and
    /// tagged enums.
    fn serialize_u128(self, number: u128) -> Result<(), Error> {
        self.out.notes.has_other_doubts = true;
        self.serialize_bytes(&number.to_be_bytes())
    }

    fn serialize_char(self, letter: char) -> Result<(), Error> {
        self.out.text(letter.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, text: &str) -> Result<(), Error> {
        self.out.text(text)
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<(), Error> {
        match u8::try_from(bytes.len()) {
            Ok(length) => self.out.bytes.extend_from_slice(&[BINARY_8, length]),
            Err(_) => _ = encode::write_bin_len(self.out.bytes, header_count(bytes.len())?)?,
        }
        self.out.append(bytes)
    }

    fn serialize_unit(self) -> Result<(), Error> {
        self.out.notes.has_some_around_nil |= self.somes > 0;
        if self.somes == 0 || self.out.form == EncodingForm::Plain {
            return Ok(encode::write_nil(self.out.bytes).map_err(ValueWriteError::InvalidMarkerWrite)?);
        }
        encode::write_ext_meta(self.out.bytes, 2, SOME_AROUND_NIL)?;
        self.out.append(&self.somes.to_be_bytes())
    }

    /// In other forms than the plain one, writes a nil instead of rmp-serde's empty list, because serde cannot read
    /// that list back inside of untagged enums.
    fn serialize_unit_struct(self, _: &str) -> Result<(), Error> {
        self.out.notes.has_two_forms.set(true);
        match self.out.form {
            EncodingForm::Plain => self.out.header(false, 0),
            EncodingForm::Exact | EncodingForm::Readable => self.serialize_unit(),
        }
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Result<(), Error> {
        self.out.text(variant)
    }

    fn serialize_none(self) -> Result<(), Error> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        value.serialize(self.nested(1)?)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<(), Error> {
        match name {
            MSGPACK_EXT_STRUCT_NAME => self.extension(&value),
            super::unused::NAME => self.unused(&value),
            _ => value.serialize(self.nested(0)?),
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        name: &str,
        value: &T,
    ) -> Result<(), Error> {
        value.serialize(self.variant(name)?)
    }

    fn serialize_seq(self, count: Option<usize>) -> Result<ItemWriter<'w, 'a>, Error> {
        self.nested(0)?.items(false, count)
    }

    fn serialize_tuple(self, count: usize) -> Result<ItemWriter<'w, 'a>, Error> {
        self.serialize_seq(Some(count))
    }

    fn serialize_tuple_struct(self, _: &str, count: usize) -> Result<ItemWriter<'w, 'a>, Error> {
        self.serialize_seq(Some(count))
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, name: &str, count: usize) -> Result<ItemWriter<'w, 'a>, Error> {
        self.variant(name)?.items(false, Some(count))
    }

    fn serialize_map(self, count: Option<usize>) -> Result<ItemWriter<'w, 'a>, Error> {
        self.nested(0)?.items(true, count)
    }

    fn serialize_struct(self, _: &str, count: usize) -> Result<ItemWriter<'w, 'a>, Error> {
        self.serialize_map(Some(count))
    }

    fn serialize_struct_variant(self, _: &str, _: u32, name: &str, count: usize) -> Result<ItemWriter<'w, 'a>, Error> {
        self.variant(name)?.items(true, Some(count))
    }
}

/// Writes the items of a list, a map or a struct.
pub(crate) struct ItemWriter<'w, 'a> {
    out: &'w mut Output<'a>,
    depth_left: u16,
    is_map: bool,
    /// Set if the length was unknown at the beginning.
    held: Option<Held>,
    /// The number of elements, keys and values so far.
    count: usize,
}

impl<'a> ItemWriter<'_, 'a> {
    fn item(&mut self) -> Result<ValueWriter<'_, 'a>, Error> {
        self.count += 1;
        if self.out.stream.is_some() && self.out.bytes.len() >= FLUSH_BYTES {
            self.out.append(&[])?;
        }
        Ok(ValueWriter { out: self.out, depth_left: self.depth_left, somes: 0 })
    }

    fn field(&mut self, name: &str) -> Result<ValueWriter<'_, 'a>, Error> {
        self.out.text(name)?;
        Ok(ValueWriter { out: self.out, depth_left: self.depth_left, somes: 0 })
    }

    /// Puts the header before the items, unless it is there.
    fn finish(self) -> Result<(), Error> {
        let Self { out, held: Some(held), is_map, count, .. } = self else { return Ok(()) };
        let items_bytes = out.bytes.len() - held.from;
        out.header(is_map, if is_map { count / 2 } else { count })?;
        out.bytes[held.from..].rotate_left(items_bytes);
        out.held_from = held.outer;
        Ok(())
    }
}

macro_rules! write_items {
    ($($kind:ident: $($method:ident => $next:ident($($name:ident)?)),+;)*) => {$(
        impl ser::$kind for ItemWriter<'_, '_> {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<(), Error> {
                value.serialize(self.$next($($name)?)?)
            })+

            fn end(self) -> Result<(), Error> {
                if self.held.is_none() { Ok(()) } else { self.finish() }
            }
        }
    )*};
}

write_items! {
    SerializeSeq: serialize_element => item();
    SerializeTuple: serialize_element => item();
    SerializeTupleStruct: serialize_field => item();
    SerializeTupleVariant: serialize_field => item();
    SerializeMap: serialize_key => item(), serialize_value => item();
    SerializeStruct: serialize_field => field(name);
    SerializeStructVariant: serialize_field => field(name);
}
