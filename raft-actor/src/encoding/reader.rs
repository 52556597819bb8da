//! Reads MessagePack: the framework's own records, and the forms of values that rmp-serde does not know (see
//! [`EncodingForm`](super::writer::EncodingForm)).
//!
//! The compiler generates a reader's generic functions again for each type that is read. So [`Reader::token`], which
//! has no type parameter, interprets the bytes, and the generic functions are small.

use std::borrow::Cow;
use std::io::{ErrorKind, Read};

use rmp_serde::decode::Error;
use serde::de::value::SeqDeserializer;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess, Visitor,
};
use serde::forward_to_deserialize_any;

use super::head::{ContentKind, ValueHeader};
use super::writer::SOME_AROUND_NIL;

const NIL: u8 = 0xc0;
const BINARY_8: u8 = 0xc4;
const EXTENSION_OF_TWO: u8 = 0xd5;
const EMPTY_LIST: u8 = 0x90;
const MAP_OF_ONE: u8 = 0x81;

/// Number of `Some` directly around a nil that do not count towards [`Reader::deep_somes_left`].
const SHALLOW_SOMES: u16 = 8;

/// Reads values one after another. Never reads further than the end of a value.
///
/// `OF_USER`: whether the values have types of the user. Their `Visitor`s may accept only one width of numbers, or only
/// owned text and bytes. The framework's own types need fewer cases, for which the compiler generates much less code.
pub(super) struct Reader<'a, const OF_USER: bool> {
    /// The input that is already in memory. It is read before the input from `stream`.
    bytes: &'a [u8],
    /// A trait object instead of a type parameter, so that the users' types are not compiled for each kind of stream.
    stream: Option<&'a mut dyn Read>,
    is_readable: bool,
    /// How many more levels of nesting the next value may have.
    depth_left: u16,
    is_too_deep: bool,
    /// How many more deeply nested `Some` may be read where the type does not ask for an option. Four bytes can stand
    /// for thousands of them. Skipping a field visits each one, and an untagged enum allocates memory for each one.
    deep_somes_left: u16,
    /// The start of the next value, if it has been read.
    next: Option<NextToken>,
}

#[derive(Debug, Clone, Copy)]
enum NextToken {
    Nil {
        somes: u16,
    },
    /// The first byte of a value that is not a nil.
    Byte(u8),
}

/// A MessagePack token: a scalar value, or the start of a list or map.
enum Token<'a> {
    Nil,
    /// A `Some`. Its content comes next.
    Some,
    Bool(bool),
    // One variant for each width, because the `Visitor` of a user's type may accept only one of them.
    U8(u8),
    U16(u16),
    U32(u32),
    U64(u64),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    Float32(f32),
    Float64(f64),
    Text(&'a str),
    LongText(String),
    Bytes(Cow<'a, [u8]>),
    /// A list with this number of elements.
    List(u32),
    /// A map with this number of entries.
    Map(u32),
}

impl<'a> Reader<'a, false> {
    /// Returns a reader for a plain value of the framework's own.
    pub(super) fn new(bytes: &'a [u8], depth_max: u16) -> Self {
        Self::from_bytes(bytes, depth_max)
    }
}

impl<'a> Reader<'a, true> {
    /// Returns a reader for a value of a user's type in the form `Readable` or `Marked`.
    pub(super) fn for_user_value(bytes: &'a [u8], is_readable: bool, depth_max: u16) -> Self {
        Self { is_readable, ..Self::from_bytes(bytes, depth_max) }
    }

    /// Like [`for_user_value`](Self::for_user_value), from a stream. The stream should be buffered.
    pub(super) fn from_stream(stream: &'a mut dyn Read, is_readable: bool, depth_max: u16) -> Self {
        Self { stream: Some(stream), ..Self::for_user_value(&[], is_readable, depth_max) }
    }
}

impl<'a, const OF_USER: bool> Reader<'a, OF_USER> {
    fn from_bytes(bytes: &'a [u8], depth_max: u16) -> Self {
        Self {
            bytes,
            stream: None,
            is_readable: false,
            depth_left: depth_max,
            is_too_deep: false,
            deep_somes_left: u16::MAX,
            next: None,
        }
    }

    /// Returns whether reading stopped because the value is nested deeper than allowed.
    pub(super) fn is_too_deep(&self) -> bool {
        self.is_too_deep
    }

    /// Reads the next `N` bytes.
    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        if let Some((array, rest)) = self.bytes.split_first_chunk() {
            self.bytes = rest;
            return Ok(*array);
        }
        let mut array = [0; N];
        let stream = self.stream.as_mut().ok_or_else(ended)?;
        stream.read_exact(&mut array).map_err(Error::InvalidDataRead)?;
        Ok(array)
    }

    fn next(&mut self) -> Result<NextToken, Error> {
        if let Some(next) = self.next.take() {
            return Ok(next);
        }
        match self.read_array::<1>()? {
            [NIL] => Ok(NextToken::Nil { somes: 0 }),
            [EXTENSION_OF_TWO] => match self.read_array()? {
                [kind, high, low] if kind == SOME_AROUND_NIL.to_be_bytes()[0] => {
                    Ok(NextToken::Nil { somes: u16::from_be_bytes([high, low]) })
                }
                [kind, ..] => Err(Error::custom(format_args!("an extension of the unknown type {kind}"))),
            },
            [byte] => Ok(NextToken::Byte(byte)),
        }
    }

    /// Reads the length of a value in bytes, elements or entries. `first` is the value's first byte.
    fn count(&mut self, first: u8) -> Result<u32, Error> {
        let ValueHeader { width, fixed, .. } = ValueHeader::of(first);
        let number = match width {
            0 => 0,
            1 => u32::from(u8::from_be_bytes(self.read_array()?)),
            2 => u32::from(u16::from_be_bytes(self.read_array()?)),
            _ => u32::from_be_bytes(self.read_array()?),
        };
        Ok(number.saturating_add(u32::from(fixed)))
    }

    /// Reads the content of a text or binary value. `first` is the value's first byte.
    fn content(&mut self, first: u8) -> Result<Cow<'a, [u8]>, Error> {
        let length = self.count(first)?;
        let in_memory = usize::try_from(length).ok().and_then(|length| self.bytes.split_at_checked(length));
        if let Some((content, rest)) = in_memory {
            self.bytes = rest;
            return Ok(if OF_USER { Cow::Owned(content.to_vec()) } else { Cow::Borrowed(content) });
        }
        let stream = self.stream.as_mut().ok_or_else(ended)?;
        // Let the buffer grow with the bytes that arrive, because a damaged length may be huge.
        let mut content = Vec::new();
        let read = stream.take(u64::from(length)).read_to_end(&mut content).map_err(Error::InvalidDataRead)?;
        if read as u64 == u64::from(length) { Ok(Cow::Owned(content)) } else { Err(ended()) }
    }

    /// Returns the next token if it is in memory and its first byte holds its value or length. This is the fast path
    /// for most tokens.
    #[inline]
    fn try_short_token(&mut self) -> Result<Option<Token<'a>>, Error> {
        let (None, Some((&first, rest))) = (self.next, self.bytes.split_first()) else { return Ok(None) };
        let (token, rest) = match first {
            0x00..=0x7f => (Token::U8(first), rest),
            0x80..=0x8f => (Token::Map(u32::from(first & 0x0f)), rest),
            0x90..=0x9f => (Token::List(u32::from(first & 0x0f)), rest),
            0xa0..=0xbf if !OF_USER => match rest.split_at_checked(usize::from(first & 0x1f)) {
                Some((text, rest)) => (Token::Text(std::str::from_utf8(text).map_err(Error::Utf8Error)?), rest),
                None => return Ok(None),
            },
            _ => return Ok(None),
        };
        self.bytes = rest;
        Ok(Some(token))
    }

    fn token(&mut self) -> Result<Token<'a>, Error> {
        if let Some(token) = self.try_short_token()? {
            return Ok(token);
        }
        let first = match self.next()? {
            NextToken::Nil { somes: 0 } => return Ok(Token::Nil),
            NextToken::Nil { somes } => {
                let left = self.deep_somes_left.checked_sub(u16::from(somes > SHALLOW_SOMES));
                self.deep_somes_left =
                    left.ok_or_else(|| Error::custom("too many options are nested in each other"))?;
                self.next = Some(NextToken::Nil { somes: somes - 1 });
                return Ok(Token::Some);
            }
            NextToken::Byte(first) => first,
        };
        Ok(match first {
            0x00..=0x7f => Token::U8(first),
            0xe0..=0xff => Token::I8(i8::from_be_bytes([first])),
            0xc2 | 0xc3 => Token::Bool(first == 0xc3),
            0xca => Token::Float32(f32::from_be_bytes(self.read_array()?)),
            0xcb => Token::Float64(f64::from_be_bytes(self.read_array()?)),
            0xcc => Token::U8(u8::from_be_bytes(self.read_array()?)),
            0xcd => Token::U16(u16::from_be_bytes(self.read_array()?)),
            0xce => Token::U32(u32::from_be_bytes(self.read_array()?)),
            0xcf => Token::U64(u64::from_be_bytes(self.read_array()?)),
            0xd0 => Token::I8(i8::from_be_bytes(self.read_array()?)),
            0xd1 => Token::I16(i16::from_be_bytes(self.read_array()?)),
            0xd2 => Token::I32(i32::from_be_bytes(self.read_array()?)),
            0xd3 => Token::I64(i64::from_be_bytes(self.read_array()?)),
            0xa0..=0xbf | 0xd9..=0xdb => match self.content(first)? {
                Cow::Borrowed(text) => Token::Text(std::str::from_utf8(text).map_err(Error::Utf8Error)?),
                Cow::Owned(text) => {
                    Token::LongText(String::from_utf8(text).map_err(|error| Error::Utf8Error(error.utf8_error()))?)
                }
            },
            0xc4..=0xc6 => Token::Bytes(self.content(first)?),
            0x80..=0x9f | 0xdc..=0xdf => match (self.count(first)?, ValueHeader::of(first).content) {
                (count, ContentKind::Entries) => Token::Map(count),
                (count, ContentKind::Elements | ContentKind::Bytes) => Token::List(count),
            },
            0xc0 | 0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => {
                return Err(Error::custom(format_args!("no value begins with the byte {first:#x}")));
            }
        })
    }

    /// Enters a nested value, and fails if it is nested too deeply. [`leave_nested`](Self::leave_nested) ends it.
    fn enter_nested(&mut self) -> Result<(), Error> {
        let Some(depth_left) = self.depth_left.checked_sub(1) else {
            self.is_too_deep = true;
            return Err(Error::DepthLimitExceeded);
        };
        self.depth_left = depth_left;
        Ok(())
    }

    fn leave_nested<T>(&mut self, outcome: Result<T, Error>) -> Result<T, Error> {
        self.depth_left += 1;
        outcome
    }

    fn read_some<'de, V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        self.enter_nested()?;
        let value = visitor.visit_some(&mut *self);
        self.leave_nested(value)
    }

    fn any<'de, V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        match self.token()? {
            Token::Nil => visitor.visit_unit(),
            Token::Some => self.read_some(visitor),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::U8(value) => visitor.visit_u8(value),
            Token::U16(value) => visitor.visit_u16(value),
            Token::U32(value) => visitor.visit_u32(value),
            Token::U64(value) => visitor.visit_u64(value),
            Token::I8(value) => visitor.visit_i8(value),
            Token::I16(value) => visitor.visit_i16(value),
            Token::I32(value) => visitor.visit_i32(value),
            Token::I64(value) => visitor.visit_i64(value),
            Token::Float32(value) => visitor.visit_f32(value),
            Token::Float64(value) => visitor.visit_f64(value),
            Token::Text(text) => visitor.visit_str(text),
            Token::LongText(text) => visitor.visit_string(text),
            Token::Bytes(Cow::Borrowed(bytes)) => visitor.visit_bytes(bytes),
            Token::Bytes(Cow::Owned(bytes)) => visitor.visit_byte_buf(bytes),
            Token::List(count) => self.read_elements(count, visitor),
            Token::Map(count) => self.entries(count, visitor),
        }
    }

    fn read_elements<'de, V: Visitor<'de>>(&mut self, count: u32, visitor: V) -> Result<V::Value, Error> {
        self.enter_nested()?;
        let mut items = ListOrMapAccess { reader: self, left: count };
        let value = visitor.visit_seq(&mut items);
        items.end(count, value)
    }

    fn entries<'de, V: Visitor<'de>>(&mut self, count: u32, visitor: V) -> Result<V::Value, Error> {
        self.enter_nested()?;
        let mut items = ListOrMapAccess { reader: self, left: count };
        let value = visitor.visit_map(&mut items);
        items.end(count, value)
    }

    /// Reads a struct or a map. The framework writes its own structs as maps.
    fn read_fields<'de, V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        if OF_USER {
            return self.any(visitor);
        }
        let count = self.read_map_length()?;
        self.entries(count, visitor)
    }

    fn read_map_length(&mut self) -> Result<u32, Error> {
        let Token::Map(count) = self.token()? else { return Err(Error::custom("a record is no map")) };
        Ok(count)
    }

    /// Reads the name of a field or of a variant in one of the framework's own values.
    fn name(&mut self) -> Result<&'a str, Error> {
        let Token::Text(name) = self.token()? else { return Err(Error::custom("a name is no text")) };
        Ok(name)
    }

    /// Reads a list. A list of numbers may have been written as bytes.
    fn list<'de, V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        match self.next()? {
            NextToken::Byte(first @ 0xc4..=0xc6) => {
                visitor.visit_seq(SeqDeserializer::new(self.content(first)?.iter().copied()))
            }
            next => {
                self.next = Some(next);
                self.any(visitor)
            }
        }
    }

    /// Reads the bytes of a 128-bit number. Returns `None` if it was written as a smaller number.
    fn read_128_bits(&mut self) -> Result<Option<[u8; 16]>, Error> {
        match self.next()? {
            NextToken::Byte(first @ BINARY_8) => {
                self.content(first)?.as_ref().try_into().map(Some).map_err(|_| Error::LengthMismatch(16))
            }
            next => {
                self.next = Some(next);
                Ok(None)
            }
        }
    }
}

fn ended() -> Error {
    Error::InvalidDataRead(ErrorKind::UnexpectedEof.into())
}

impl<'de, const OF_USER: bool> Deserializer<'de> for &mut Reader<'_, OF_USER> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        self.is_readable
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.next()? {
            NextToken::Nil { somes: 0 } => return visitor.visit_none(),
            NextToken::Nil { somes } => self.next = Some(NextToken::Nil { somes: somes - 1 }),
            next @ NextToken::Byte(_) => self.next = Some(next),
        }
        self.read_some(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        self.enter_nested()?;
        let value = visitor.visit_newtype_struct(&mut *self);
        self.leave_nested(value)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        match self.next()? {
            NextToken::Byte(EMPTY_LIST) => visitor.visit_unit(),
            next => {
                self.next = Some(next);
                self.any(visitor)
            }
        }
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.read_128_bits()? {
            Some(bytes) => visitor.visit_i128(i128::from_be_bytes(bytes)),
            None => self.any(visitor),
        }
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.read_128_bits()? {
            Some(bytes) => visitor.visit_u128(u128::from_be_bytes(bytes)),
            None => self.any(visitor),
        }
    }

    /// A variant with content is written as a map with one entry, from the variant's name to its content. A variant
    /// without content is only its name.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.next()? {
            NextToken::Byte(MAP_OF_ONE) => {
                self.enter_nested()?;
                let value = visitor.visit_enum(VariantReader { reader: self, has_content: true });
                self.leave_nested(value)
            }
            next => {
                self.next = Some(next);
                visitor.visit_enum(VariantReader { reader: self, has_content: false })
            }
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.list(visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.list(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.list(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.read_fields(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.read_fields(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if OF_USER { self.any(visitor) } else { visitor.visit_str(self.name()?) }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit ignored_any
    }
}

/// The elements of a list, or the entries of a map.
struct ListOrMapAccess<'r, 'a, const OF_USER: bool> {
    reader: &'r mut Reader<'a, OF_USER>,
    left: u32,
}

impl<const OF_USER: bool> ListOrMapAccess<'_, '_, OF_USER> {
    /// Ends a list or map that had `count` items. Fails if the visitor has not read all of them.
    fn end<T>(self, count: u32, value: Result<T, Error>) -> Result<T, Error> {
        let value = self.reader.leave_nested(value)?;
        if self.left == 0 { Ok(value) } else { Err(Error::LengthMismatch(count - self.left)) }
    }
}

impl<'de, const OF_USER: bool> SeqAccess<'de> for &mut ListOrMapAccess<'_, '_, OF_USER> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        seed.deserialize(&mut *self.reader).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        self.left.try_into().ok()
    }
}

impl<'de, const OF_USER: bool> MapAccess<'de> for &mut ListOrMapAccess<'_, '_, OF_USER> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.reader)
    }

    fn size_hint(&self) -> Option<usize> {
        self.left.try_into().ok()
    }
}

/// A variant of an enum. Its name comes next.
struct VariantReader<'r, 'a, const OF_USER: bool> {
    reader: &'r mut Reader<'a, OF_USER>,
    has_content: bool,
}

impl<const OF_USER: bool> VariantReader<'_, '_, OF_USER> {
    fn content(&mut self) -> Result<&mut Self, Error> {
        if self.has_content { Ok(self) } else { Err(Error::custom("a variant lacks its content")) }
    }
}

impl<'de, const OF_USER: bool> EnumAccess<'de> for VariantReader<'_, '_, OF_USER> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de, const OF_USER: bool> VariantAccess<'de> for VariantReader<'_, '_, OF_USER> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        if self.has_content { Deserialize::deserialize(self.reader) } else { Ok(()) }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(mut self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(&mut *self.content()?.reader)
    }

    fn tuple_variant<V: Visitor<'de>>(mut self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.content()?.reader.any(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(mut self, _: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        self.content()?.reader.read_fields(visitor)
    }
}
