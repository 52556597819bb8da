//! Splits MessagePack into tokens. Nothing here has a type parameter, so it is compiled once.
//!
//! Released builds read the plain form with rmp-serde. Two builds must make the same of a committed command, even if its type
//! has changed or ignores errors. So [`Dialect::Plain`] gives a type the same tokens and errors as rmp-serde does, and consumes
//! the same bytes. `oracle_tests` compares the two.
//!
//! There is one difference. rmp-serde counts each list or map whose error a type has ignored as a level of nesting, so it
//! misreads a value with more than a thousand of them. Here they do not count.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::str::{Utf8Error, from_utf8};

use rmp::Marker;
use rmp_serde::MSGPACK_EXT_STRUCT_NAME;
use rmp_serde::decode::Error;
use serde::de::{Error as _, Expected, Unexpected};

use super::head::{BINARY_8, EMPTY_LIST, EXTENSION_OF_TWO, MAP_OF_ONE, NIL, ValueHeader};
use super::skipped;
use super::writer::SOME_AROUND_NIL;

mod floats;
mod lender;
mod shortcuts;

use lender::Lender;
pub(super) use lender::Loans;

/// Number of `Some` directly around a nil that do not count towards [`Tokens::deep_somes_left`].
const SHALLOW_SOMES: u16 = 8;
/// Maximum nesting of lists and maps in the plain form. Options, newtypes and variants do not count there.
const PLAIN_DEPTH_MAX: u16 = 1023;

/// The rules by which bytes are read: those of an [`EncodingForm`](super::writer::EncodingForm), or of the framework's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Plain,
    Exact,
    Readable,
    Record,
}

/// What a type asks for. It may get any other token.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Any,
    /// Like `Any`, for a type that borrows no text or bytes. So a stream need not keep them.
    Owned,
    Number,
    Float32,
    Float64,
    /// A list of numbers may have been written as bytes.
    List,
    /// The fields of a struct or of a variant.
    Fields,
    UnitStruct,
}

impl Wanted {
    fn is_float(self) -> bool {
        matches!(self, Self::Float32 | Self::Float64)
    }

    /// Returns what a visitor with this name wants if it asks for any value, or for text without its ownership.
    ///
    /// `serde_json::Value` asks like that, but borrows nothing, and may be most of a state. If its name changes, that only costs memory.
    pub(super) fn by_visitor(name: &str) -> Self {
        if name.starts_with("serde_json::") || name.starts_with("<serde_json::") { Self::Owned } else { Self::Any }
    }
}

/// A scalar, or the start of a nested value. Each names a method of serde's `Visitor`, because a user's type may accept only one
/// width of numbers, or only borrowed text.
pub(super) enum Token<'de, 'buffer> {
    Nil,
    Bool(bool),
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
    BorrowedText(&'de str),
    Text(&'buffer str),
    OwnedText(&'buffer str),
    // Each of the following begins a `Level`, which the caller has to leave.
    BorrowedBytes(&'de [u8]),
    Bytes(&'buffer [u8]),
    OwnedBytes(&'buffer [u8]),
    Some,
    Extension,
    List,
    Map,
}

/// The innermost value that has begun and not ended.
#[derive(Clone, Copy)]
pub(super) struct Level {
    items: Items,
    count: u32,
    /// How many of its elements or entries have not begun.
    pub(super) left: u32,
    depth_left: u16,
}

/// What a [`Level`] consists of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Items {
    Values,
    /// The bytes in the buffer, each as a number.
    BufferedBytes,
    /// An extension of `count` bytes, which appears as a list of its parts.
    Extension,
    /// The type of that extension, and its bytes.
    ExtensionParts,
}

/// The start of a value.
#[derive(Clone, Copy)]
enum Start {
    Byte(u8),
    /// A nil within this number of `Some`, which is not 0.
    Somes(u16),
}

/// The input, and the position in it.
pub(super) struct Tokens<'de> {
    /// The input, unless there is a stream.
    bytes: &'de [u8],
    stream: Option<Box<BufReader<&'de mut dyn Read>>>,
    lender: Option<Box<Lender<'de>>>,
    buffer: Vec<u8>,
    dialect: Dialect,
    pub(super) level: Level,
    /// The start of the next value, if it has been read.
    peeked: Option<Start>,
    /// Set while a text that is not UTF-8 is offered as bytes.
    invalid_text: Option<Utf8Error>,
    /// Whether reading has stopped at the caller's limit of nesting.
    pub(super) is_too_deep: bool,
    /// How many more deeply nested `Some` may be read where the type does not ask for an option. Four bytes can stand
    /// for thousands of them. Skipping a field visits each one, and an untagged enum allocates memory for each one.
    deep_somes_left: u16,
    /// The input from the last name of a field on. With a stream it is empty, and the name is in the buffer.
    name: Option<&'de [u8]>,
    /// The last name of a field that was read from a stream.
    streamed_name: Vec<u8>,
}

impl<'de> Tokens<'de> {
    /// `depth_max` does not apply to the plain form.
    pub(super) fn new(bytes: &'de [u8], dialect: Dialect, depth_max: u16) -> Self {
        let depth_left = if dialect == Dialect::Plain { PLAIN_DEPTH_MAX } else { depth_max };
        Self {
            bytes,
            stream: None,
            lender: None,
            buffer: Vec::new(),
            dialect,
            level: Level { items: Items::Values, count: 0, left: 0, depth_left },
            peeked: None,
            invalid_text: None,
            is_too_deep: false,
            deep_somes_left: u16::MAX,
            name: None,
            streamed_name: Vec::new(),
        }
    }

    pub(super) fn from_stream(stream: BufReader<&'de mut dyn Read>, dialect: Dialect, depth_max: u16) -> Self {
        Self { stream: Some(Box::new(stream)), ..Self::new(&[], dialect, depth_max) }
    }

    /// Lets a stream lend text and bytes, as a value in memory does.
    pub(super) fn with_loans(self, loans: &'de mut Loans) -> Self {
        // The other forms lend nothing in memory either.
        Self { lender: self.is_plain().then(|| Box::new(Lender::new(loans))), ..self }
    }

    pub(super) fn begin_name(&mut self) {
        self.name = Some(self.bytes);
    }

    pub(super) fn end_name(&mut self) {
        self.streamed_name.clone_from(&self.buffer);
    }

    /// Adds the last name that a stream has read to an error, unless that names a field.
    pub(super) fn name_field_in(&self, error: Error) -> Error {
        let text = error.to_string();
        if self.streamed_name.is_empty() || text.contains("field `") || matches!(error, Error::InvalidDataRead(_)) {
            return error;
        }
        Error::Syntax(format!("{text}, in or after the field `{:.128}`", String::from_utf8_lossy(&self.streamed_name)))
    }

    /// Notes that the type skips the value of the last field.
    pub(super) fn note_skipped(&mut self) {
        let value = self.stream.as_ref().map_or(self.bytes, |stream| stream.buffer());
        let Some(from_name) = self.name.take() else { return };
        if super::unused::is_unused(value) {
            return;
        }
        match &self.stream {
            Some(stream) => skipped::note(&self.buffer, stream.buffer().first().copied()),
            None => {
                skipped::scalars(from_name)
                    .take(1)
                    .for_each(|(_, name)| skipped::note(name, self.bytes.first().copied()));
            }
        }
    }

    /// Notes that the type takes any value, which serde does to buffer it.
    pub(super) fn note_buffered(&self, wanted: Wanted) {
        if wanted == Wanted::Any {
            skipped::note_buffered(self.name.unwrap_or_default(), self.bytes);
        }
    }

    pub(super) fn is_human_readable(&self) -> bool {
        self.dialect == Dialect::Readable || self.level.items != Items::Values
    }

    fn is_plain(&self) -> bool {
        self.dialect == Dialect::Plain
    }

    fn read_exact<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut array = [0; N];
        match &mut self.stream {
            None => self.bytes.read_exact(&mut array)?,
            Some(stream) => stream.read_exact(&mut array)?,
        }
        Ok(array)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        self.read_exact().map_err(Error::InvalidDataRead)
    }

    fn start(&mut self) -> Result<Start, Error> {
        match self.peeked.take() {
            Some(start) => Ok(start),
            None => match self.read_exact().map_err(Error::InvalidMarkerRead)? {
                [EXTENSION_OF_TWO] if !self.is_plain() => self.marked_nil(),
                [first] => Ok(Start::Byte(first)),
            },
        }
    }

    fn marked_nil(&mut self) -> Result<Start, Error> {
        match self.array()? {
            [kind, high, low] if kind.cast_signed() == SOME_AROUND_NIL => {
                Ok(nil_within(u16::from_be_bytes([high, low])))
            }
            [kind, ..] => Err(Error::custom(format_args!("an extension of the unknown type {kind}"))),
        }
    }

    /// Reads the length of a value in bytes, elements or entries. `first` is the value's first byte.
    fn count(&mut self, first: u8) -> Result<u32, Error> {
        let ValueHeader { width, fixed, .. } = ValueHeader::of(first);
        let number = match width {
            0 => 0,
            1 => u32::from(u8::from_be_bytes(self.array()?)),
            2 => u32::from(u16::from_be_bytes(self.array()?)),
            _ => u32::from_be_bytes(self.array()?),
        };
        Ok(number.saturating_add(u32::from(fixed)))
    }

    /// Reads this many bytes. Returns `None` if they come from the stream, and are now in the buffer.
    fn content(&mut self, length: u32) -> Result<Option<&'de [u8]>, Error> {
        let ended = || Error::InvalidDataRead(ErrorKind::UnexpectedEof.into());
        let Some(stream) = &mut self.stream else {
            return self.bytes.split_off(..length as usize).map(Some).ok_or_else(ended);
        };
        // Let the buffer grow with the bytes that arrive, because a damaged length may be huge.
        self.buffer.clear();
        if let Some(content) = stream.buffer().get(..length as usize) {
            self.buffer.extend_from_slice(content);
            stream.consume(length as usize);
            return Ok(None);
        }
        let read = stream.take(length.into()).read_to_end(&mut self.buffer).map_err(Error::InvalidDataRead)?;
        if read == length as usize { Ok(None) } else { Err(ended()) }
    }

    /// Like [`content`](Self::content), but returns the bytes of a stream, too, if the type may borrow them.
    fn content_for(&mut self, wanted: Wanted, length: u32) -> Result<Option<&'de [u8]>, Error> {
        let content = self.content(length)?;
        Ok(match &mut self.lender {
            Some(lender) if wanted != Wanted::Owned => Some(lender.lend(&mut self.buffer)),
            Some(_) | None => content,
        })
    }

    /// Reads the next token.
    pub(super) fn next(&mut self, wanted: Wanted) -> Result<Token<'de, '_>, Error> {
        match self.level.items {
            Items::Values => {}
            Items::BufferedBytes => return Ok(Token::U8(self.buffered_byte())),
            Items::Extension => {
                self.level.items = Items::ExtensionParts;
                self.level.left = 2;
                return Ok(Token::List);
            }
            Items::ExtensionParts if self.level.left > 0 => return Ok(Token::I8(i8::from_be_bytes(self.array()?))),
            Items::ExtensionParts => return self.binary(self.level.count, Wanted::Any),
        }
        let first = match self.start()? {
            Start::Byte(first) => first,
            Start::Somes(somes) => {
                let left = self.deep_somes_left.checked_sub(u16::from(somes > SHALLOW_SOMES));
                self.deep_somes_left =
                    left.ok_or_else(|| Error::custom("too many options are nested in each other"))?;
                self.peeked = Some(nil_within(somes - 1));
                return self.enter(0).map(|()| Token::Some);
            }
        };
        Ok(match first {
            NIL => Token::Nil,
            0x00..=0x7f => Token::U8(first),
            0xe0..=0xff => Token::I8(first.cast_signed()),
            0xc2 | 0xc3 => Token::Bool(first == 0xc3),
            0xcb | 0xce | 0xcf | 0xd2 | 0xd3 if wanted.is_float() => return self.number_for_float(first, wanted),
            0xca => Token::Float32(f32::from_be_bytes(self.array()?)),
            0xcb => Token::Float64(f64::from_be_bytes(self.array()?)),
            0xcc => Token::U8(u8::from_be_bytes(self.array()?)),
            0xcd => Token::U16(u16::from_be_bytes(self.array()?)),
            0xce => Token::U32(u32::from_be_bytes(self.array()?)),
            0xcf => Token::U64(u64::from_be_bytes(self.array()?)),
            0xd0 => Token::I8(i8::from_be_bytes(self.array()?)),
            0xd1 => Token::I16(i16::from_be_bytes(self.array()?)),
            0xd2 => Token::I32(i32::from_be_bytes(self.array()?)),
            0xd3 => Token::I64(i64::from_be_bytes(self.array()?)),
            _ if (wanted == Wanted::Number || wanted.is_float()) && self.is_plain() => return Err(mismatch(first)),
            EMPTY_LIST if wanted == Wanted::UnitStruct => Token::Nil,
            0x80..=0x8f => self.enter(u32::from(first & 0x0f)).map(|()| Token::Map)?,
            0x90..=0x9f => self.enter(u32::from(first & 0x0f)).map(|()| Token::List)?,
            0xdc | 0xdd => self.count(first).and_then(|count| self.enter(count)).map(|()| Token::List)?,
            0xde | 0xdf => self.count(first).and_then(|count| self.enter(count)).map(|()| Token::Map)?,
            0xa0..=0xbf => return self.text(u32::from(first & 0x1f), wanted),
            0xd9..=0xdb => return self.count(first).and_then(|length| self.text(length, wanted)),
            0xc4..=0xc6 => return self.count(first).and_then(|length| self.binary(length, wanted)),
            _ if self.is_plain() => self.enter_extension(first).map(|()| Token::Extension)?,
            _ => return Err(Error::custom(format_args!("no value begins with the byte {first:#x}"))),
        })
    }

    fn text(&mut self, length: u32, wanted: Wanted) -> Result<Token<'de, '_>, Error> {
        let content = self.content_for(wanted, length)?;
        let token = match (self.dialect, content) {
            (Dialect::Plain | Dialect::Record, Some(text)) => from_utf8(text).map(Token::BorrowedText),
            (Dialect::Plain | Dialect::Record, None) => from_utf8(&self.buffer).map(Token::Text),
            (Dialect::Exact | Dialect::Readable, _) => from_utf8(content.unwrap_or(&self.buffer)).map(Token::OwnedText),
        };
        match token {
            Err(error) if self.dialect == Dialect::Plain => {
                self.invalid_text = Some(error);
                self.level.left = 0;
                Ok(content.map_or(Token::Bytes(&self.buffer), Token::BorrowedBytes))
            }
            token => token.map_err(Error::Utf8Error),
        }
    }

    fn binary(&mut self, length: u32, wanted: Wanted) -> Result<Token<'de, '_>, Error> {
        if wanted == Wanted::List || (wanted == Wanted::Fields && self.is_plain()) {
            self.content(length)?.inspect(|content| (*content).clone_into(&mut self.buffer));
            self.level = Level { items: Items::BufferedBytes, count: length, left: length, ..self.level };
            return Ok(Token::List);
        }
        let content = self.content_for(wanted, length)?;
        self.level.left = 0;
        Ok(match self.dialect {
            Dialect::Plain | Dialect::Record => content.map_or(Token::Bytes(&self.buffer), Token::BorrowedBytes),
            Dialect::Exact | Dialect::Readable => Token::OwnedBytes(content.unwrap_or(&self.buffer)),
        })
    }

    /// Returns the element of [`Items::BufferedBytes`] that has just begun.
    fn buffered_byte(&self) -> u8 {
        self.buffer[(self.level.count - self.level.left - 1) as usize]
    }

    /// Begins a level with this number of elements or entries.
    fn enter(&mut self, count: u32) -> Result<(), Error> {
        let Some(depth_left) = self.level.depth_left.checked_sub(1) else {
            self.is_too_deep = !self.is_plain();
            return Err(Error::DepthLimitExceeded);
        };
        self.level = Level { items: Items::Values, count, left: count, depth_left };
        Ok(())
    }

    /// Begins the level of an option, a newtype or a variant.
    fn enter_wrapper(&mut self) -> Result<(), Error> {
        if self.is_plain() { Ok(()) } else { self.enter(0) }
    }

    fn enter_extension(&mut self, first: u8) -> Result<(), Error> {
        if !matches!(first, 0xc7..=0xc9 | 0xd4..=0xd8) {
            return Err(mismatch(first));
        }
        // The first byte of the content is the type.
        self.level = Level { items: Items::Extension, count: self.count(first)? - 1, left: 0, ..self.level };
        Ok(())
    }

    /// Returns to an outer level. `is_accepted`: whether the type has made a value of the inner one. Returns the error that
    /// replaces its result.
    pub(super) fn leave(&mut self, outer: Level, is_accepted: bool) -> Option<Error> {
        let Level { items, count, left, .. } = std::mem::replace(&mut self.level, outer);
        match self.invalid_text.take() {
            Some(error) if !is_accepted => Some(Error::Utf8Error(error)),
            _ => (is_accepted && left > 0 && items == Items::Values).then(|| Error::LengthMismatch(count - left)),
        }
    }

    /// Fails within bytes and extensions, which hold no option, newtype or enum.
    fn check_is_value(&self, expected: &dyn Expected) -> Result<(), Error> {
        let found = match self.level.items {
            Items::Values => return Ok(()),
            Items::BufferedBytes => Unexpected::Unsigned(self.buffered_byte().into()),
            Items::Extension => Unexpected::Seq,
            Items::ExtensionParts => Unexpected::Other("a part of an extension"),
        };
        Err(Error::invalid_type(found, expected))
    }

    /// Returns whether an option has content, and then begins its level.
    pub(super) fn enter_option(&mut self, expected: &dyn Expected) -> Result<bool, Error> {
        self.check_is_value(expected)?;
        self.peeked = Some(match self.start()? {
            Start::Byte(NIL) => return Ok(false),
            Start::Byte(first) => Start::Byte(first),
            Start::Somes(somes) => nil_within(somes - 1),
        });
        self.enter_wrapper().map(|()| true)
    }

    pub(super) fn enter_newtype(&mut self, name: &str, expected: &dyn Expected) -> Result<(), Error> {
        self.check_is_value(expected)?;
        if name == MSGPACK_EXT_STRUCT_NAME
            && self.is_plain()
            && let Start::Byte(first) = self.start()?
        {
            return self.enter_extension(first);
        }
        self.enter_wrapper()
    }

    /// Begins the level of a variant, and returns whether it has content. Then it is a map with one entry, from its name to its
    /// content. Otherwise it is only its name.
    pub(super) fn enter_variant(&mut self, expected: &dyn Expected) -> Result<bool, Error> {
        self.check_is_value(expected)?;
        let start = self.start()?;
        self.peeked = Some(start);
        match start {
            Start::Byte(MAP_OF_ONE) => {}
            Start::Byte(first @ (0x80..=0x8f | 0xde | 0xdf)) if self.is_plain() => match self.count(first) {
                Ok(1) => {}
                Ok(count) => return Err(Error::LengthMismatch(count)),
                // The input has ended, which the reader of the name reports.
                Err(_) => return Ok(false),
            },
            Start::Byte(_) | Start::Somes(_) => return Ok(false),
        }
        self.peeked = None;
        self.enter_wrapper().map(|()| true)
    }

    /// Returns the error for a variant of this kind that was written without content.
    pub(super) fn missing_content(&self, kind: &str) -> Error {
        if self.is_plain() {
            Error::invalid_type(Unexpected::UnitVariant, &kind)
        } else {
            Error::custom("a variant lacks its content")
        }
    }

    /// Reads the content of a variant that needs none, in the plain form. Returns `false` in other forms.
    pub(super) fn plain_nil(&mut self) -> Result<bool, Error> {
        if !self.is_plain() {
            return Ok(false);
        }
        match self.read_exact().map_err(Error::InvalidMarkerRead)? {
            [NIL] => Ok(true),
            [first] => Err(mismatch(first)),
        }
    }

    /// Reads the bits of a 128-bit number. Returns `None` if the type is to get the next token instead.
    pub(super) fn wide_number(&mut self) -> Result<Option<i128>, Error> {
        if self.level.items != Items::Values {
            return Ok(None);
        }
        let first = match self.start()? {
            Start::Byte(first) if self.is_plain() || first == BINARY_8 => first,
            start => {
                self.peeked = Some(start);
                return Ok(None);
            }
        };
        Ok(Some(match first {
            0x00..=0x7f | 0xe0..=0xff => first.cast_signed().into(),
            0xcc => u8::from_be_bytes(self.array()?).into(),
            0xcd => u16::from_be_bytes(self.array()?).into(),
            0xce => u32::from_be_bytes(self.array()?).into(),
            0xcf => u64::from_be_bytes(self.array()?).into(),
            0xd0 => i8::from_be_bytes(self.array()?).into(),
            0xd1 => i16::from_be_bytes(self.array()?).into(),
            0xd2 => i32::from_be_bytes(self.array()?).into(),
            0xd3 => i64::from_be_bytes(self.array()?).into(),
            BINARY_8 | 0x90..=0x9f => {
                let length = self.count(first)?;
                let content = if length != 16 && self.is_plain() { Some(&[][..]) } else { self.content(length)? };
                i128::from_be_bytes(content.unwrap_or(&self.buffer).try_into().map_err(|_| Error::LengthMismatch(16))?)
            }
            _ => return Err(mismatch(first)),
        }))
    }

    /// Begins a struct or a map of the framework's own.
    pub(super) fn enter_record(&mut self) -> Result<(), Error> {
        if let Token::Map = self.next(Wanted::Any)? { Ok(()) } else { Err(Error::custom("a record is no map")) }
    }

    /// Reads the name of a field or of a variant in one of the framework's own values.
    pub(super) fn name(&mut self) -> Result<&'de str, Error> {
        if let Some(name) = self.short_text() {
            return Ok(name);
        }
        if let Token::BorrowedText(name) = self.next(Wanted::Any)? {
            Ok(name)
        } else {
            Err(Error::custom("a name is no text"))
        }
    }
}

fn nil_within(somes: u16) -> Start {
    if somes == 0 { Start::Byte(NIL) } else { Start::Somes(somes) }
}

fn mismatch(first: u8) -> Error {
    Error::TypeMismatch(Marker::from_u8(first))
}
