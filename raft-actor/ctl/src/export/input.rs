//! Reads an encoded state token by token. `docs/internals/DISK_FORMAT.md` describes the encoding.

use std::io;

use super::error::{ExportError, Result};

/// The first byte of a state that is not plain MessagePack. The number of its form follows.
const NOT_PLAIN: u8 = 0xc1;
/// The forms that differ from plain MessagePack only in some values.
const EXTENDED_FORMS: [u8; 2] = [1, 2];
/// The form of a state that declares a schema. The schema follows as a `u32`, and then the state in any other form.
const WITH_SCHEMA: u8 = 3;
const SQLITE_MAGIC: &[u8] = b"SQLite format 3\0";

/// A small value, or the beginning of a larger one with the number of bytes, items or entries that follow.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Token {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Text(usize),
    Bytes(usize),
    /// An extension of MessagePack. One byte for its type comes before its data.
    Extension(usize),
    List(usize),
    Map(usize),
}

/// A state that arrives in pieces. No length that it names is ever allocated.
pub(super) struct Input<'a> {
    pieces: &'a mut dyn Iterator<Item = io::Result<Vec<u8>>>,
    buffer: Vec<u8>,
    /// The number of bytes of `buffer` that were read.
    at: usize,
    /// The number of bytes before the buffer.
    passed: u64,
}

impl<'a> Input<'a> {
    /// Reads what comes before the MessagePack of a state.
    pub(super) fn open(pieces: &'a mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<Self> {
        let mut input = Self { pieces, buffer: Vec::new(), at: 0, passed: 0 };
        input.fill(SQLITE_MAGIC.len())?;
        if input.buffered().starts_with(SQLITE_MAGIC) {
            return Err(ExportError::Sqlite);
        }
        if input.buffered().starts_with(&[NOT_PLAIN, WITH_SCHEMA]) {
            input.take::<6>()?;
        }
        if let [NOT_PLAIN, form, ..] = *input.buffered() {
            if !EXTENDED_FORMS.contains(&form) {
                return Err(ExportError::UnknownForm(form));
            }
            input.advance(2);
        }
        Ok(input)
    }

    /// Fails if any byte is left.
    pub(super) fn expect_end(&mut self) -> Result<()> {
        self.fill(1)?;
        if self.buffered().is_empty() { Ok(()) } else { Err(ExportError::NotSerde) }
    }

    /// Returns the number of bytes that were read.
    pub(super) fn offset(&self) -> u64 {
        self.passed + self.at as u64
    }

    /// Returns the next bytes, as far as they have arrived.
    #[inline]
    pub(super) fn buffered(&self) -> &[u8] {
        &self.buffer[self.at..]
    }

    /// Passes over bytes that have arrived.
    #[inline]
    pub(super) fn advance(&mut self, bytes: usize) {
        self.at += bytes;
    }

    /// Waits until this many bytes have arrived, or the state has ended.
    #[cold]
    fn fill(&mut self, bytes: usize) -> Result<()> {
        while self.buffered().len() < bytes
            && let Some(piece) = self.pieces.next()
        {
            let piece = piece.map_err(ExportError::Read)?;
            self.buffer.drain(..self.at);
            self.passed += self.at as u64;
            self.at = 0;
            if self.buffer.is_empty() {
                self.buffer = piece;
            } else {
                self.buffer.extend_from_slice(&piece);
            }
        }
        Ok(())
    }

    /// Returns at least `least` and at most `most` of the next bytes, and does not pass over them.
    #[inline]
    pub(super) fn peek(&mut self, least: usize, most: usize) -> Result<&[u8]> {
        if self.buffered().len() < least {
            self.fill(least)?;
        }
        let buffered = self.buffered();
        if buffered.len() < least { Err(ExportError::NotSerde) } else { Ok(&buffered[..most.min(buffered.len())]) }
    }

    #[inline]
    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let bytes = *self.peek(N, N)?.first_chunk().expect("it has that length");
        self.advance(N);
        Ok(bytes)
    }

    /// Reads a big-endian number of `N` bytes.
    #[inline]
    fn unsigned<const N: usize>(&mut self) -> Result<u64> {
        let mut wide = [0; 8];
        wide[8 - N..].copy_from_slice(&self.take::<N>()?);
        Ok(u64::from_be_bytes(wide))
    }

    #[inline]
    fn length<const N: usize>(&mut self) -> Result<usize> {
        usize::try_from(self.unsigned::<N>()?).map_err(|_| ExportError::NotSerde)
    }

    /// It is always inlined, so that the caller's `match` merges with this one.
    #[inline(always)]
    pub(super) fn token(&mut self) -> Result<Token> {
        let [first] = self.take()?;
        Ok(match first {
            0xa0..=0xbf => Token::Text(usize::from(first & 0x1f)),
            0x00..=0x7f => Token::Unsigned(first.into()),
            0x80..=0x8f => Token::Map(usize::from(first & 0x0f)),
            0x90..=0x9f => Token::List(usize::from(first & 0x0f)),
            0xe0..=0xff => Token::Signed(first.cast_signed().into()),
            0xc0 => Token::Nil,
            NOT_PLAIN => return Err(ExportError::NotSerde),
            0xc2 => Token::Bool(false),
            0xc3 => Token::Bool(true),
            0xc4 => Token::Bytes(self.length::<1>()?),
            0xc5 => Token::Bytes(self.length::<2>()?),
            0xc6 => Token::Bytes(self.length::<4>()?),
            0xc7 => Token::Extension(self.length::<1>()?),
            0xc8 => Token::Extension(self.length::<2>()?),
            0xc9 => Token::Extension(self.length::<4>()?),
            0xca => Token::Float(f32::from_be_bytes(self.take()?).into()),
            0xcb => Token::Float(f64::from_be_bytes(self.take()?)),
            0xcc => Token::Unsigned(self.unsigned::<1>()?),
            0xcd => Token::Unsigned(self.unsigned::<2>()?),
            0xce => Token::Unsigned(self.unsigned::<4>()?),
            0xcf => Token::Unsigned(self.unsigned::<8>()?),
            0xd0 => Token::Signed(i8::from_be_bytes(self.take()?).into()),
            0xd1 => Token::Signed(i16::from_be_bytes(self.take()?).into()),
            0xd2 => Token::Signed(i32::from_be_bytes(self.take()?).into()),
            0xd3 => Token::Signed(i64::from_be_bytes(self.take()?)),
            0xd4..=0xd8 => Token::Extension(1 << (first - 0xd4)),
            0xd9 => Token::Text(self.length::<1>()?),
            0xda => Token::Text(self.length::<2>()?),
            0xdb => Token::Text(self.length::<4>()?),
            0xdc => Token::List(self.length::<2>()?),
            0xdd => Token::List(self.length::<4>()?),
            0xde => Token::Map(self.length::<2>()?),
            0xdf => Token::Map(self.length::<4>()?),
        })
    }

    /// Passes over this many values. A key counts as a value.
    pub(super) fn skip_values(&mut self, mut values: u64) -> Result<()> {
        while values > 0 {
            let token = self.token()?;
            values = (values - 1).saturating_add(self.enter(token)?);
        }
        Ok(())
    }

    /// Passes over the bytes that belong to a token, and returns the number of values that belong to it.
    #[inline(always)]
    pub(super) fn enter(&mut self, token: Token) -> Result<u64> {
        let mut bytes = match token {
            Token::List(items) => return Ok(items as u64),
            Token::Map(entries) => return Ok(2 * entries as u64),
            Token::Text(bytes) | Token::Bytes(bytes) => bytes,
            Token::Extension(bytes) => bytes.saturating_add(1),
            Token::Nil | Token::Bool(_) | Token::Unsigned(_) | Token::Signed(_) | Token::Float(_) => 0,
        };
        while bytes > 0 {
            let arrived = self.peek(1, bytes)?.len();
            self.advance(arrived);
            bytes -= arrived;
        }
        Ok(0)
    }
}
