//! Reads the usual tokens of a value in memory, in a fraction of the time of [`Tokens::next`]. A shortcut either does what the long way
//! does, or nothing.

use super::{Dialect, Items, Level, MAP_OF_ONE, NIL, Token, Tokens};

impl<'de> Tokens<'de> {
    /// Returns whether the next value begins in `bytes`, and may borrow from there. With a stream, they are empty.
    fn has_shortcuts(&self) -> bool {
        self.peeked.is_none()
            && self.level.items == Items::Values
            && matches!(self.dialect, Dialect::Plain | Dialect::Record)
    }

    pub(in crate::encoding) fn short_number(&mut self) -> Option<Token<'static, 'static>> {
        let number;
        (number, self.bytes) = match self.bytes {
            _ if !self.has_shortcuts() => return None,
            [number @ 0..=0x7f, rest @ ..] | [0xcc, number, rest @ ..] => (Token::U8(*number), rest),
            [0xcd, high, low, rest @ ..] => (Token::U16(u16::from_be_bytes([*high, *low])), rest),
            [0xce, a, b, c, d, rest @ ..] => (Token::U32(u32::from_be_bytes([*a, *b, *c, *d])), rest),
            _ => return None,
        };
        Some(number)
    }

    pub(in crate::encoding) fn short_text(&mut self) -> Option<&'de str> {
        let (text, rest) = match self.bytes {
            _ if !self.has_shortcuts() => return None,
            [first @ 0xa0..=0xbf, rest @ ..] => rest.split_at_checked(usize::from(first & 0x1f))?,
            [0xd9, length, rest @ ..] => rest.split_at_checked(usize::from(*length))?,
            _ => return None,
        };
        str::from_utf8(text).ok().inspect(|_| self.bytes = rest)
    }

    pub(in crate::encoding) fn short_bytes(&mut self) -> Option<&'de [u8]> {
        let bytes;
        (bytes, self.bytes) = match self.bytes {
            _ if !self.has_shortcuts() => return None,
            [0xc4, length, rest @ ..] => rest.split_at_checked(usize::from(*length))?,
            [0xc5, high, low, rest @ ..] => rest.split_at_checked(u16::from_be_bytes([*high, *low]).into())?,
            _ => return None,
        };
        Some(bytes)
    }

    /// Begins a list or a map of at most 15 items. `empty` is the byte of an empty one.
    pub(in crate::encoding) fn enter_short(&mut self, empty: u8) -> bool {
        let [first, rest @ ..] = self.bytes else { return false };
        let Some(depth_left) = self.level.depth_left.checked_sub(1) else { return false };
        let fits = first & 0xf0 == empty && self.has_shortcuts();
        let count = u32::from(first & 0x0f);
        if fits {
            self.bytes = rest;
            self.level = Level { items: Items::Values, count, left: count, depth_left };
        }
        fits
    }

    /// Returns the first byte of the next value, if an option, a newtype or a variant there begins no level.
    fn plain_start(&self) -> Option<u8> {
        if self.has_shortcuts() && self.dialect == Dialect::Plain { self.bytes.first().copied() } else { None }
    }

    /// Reads the next byte if it is this one, and returns whether it is.
    fn skip_plain(&mut self, byte: u8) -> Option<bool> {
        let is_next = self.plain_start()? == byte;
        self.bytes = &self.bytes[usize::from(is_next)..];
        Some(is_next)
    }

    pub(in crate::encoding) fn is_plain_newtype(&self, name: &str) -> bool {
        name != super::MSGPACK_EXT_STRUCT_NAME && self.plain_start().is_some()
    }

    /// Returns whether an option has content.
    pub(in crate::encoding) fn plain_option(&mut self) -> Option<bool> {
        self.skip_plain(NIL).map(|is_nil| !is_nil)
    }

    /// Returns whether a variant has content.
    pub(in crate::encoding) fn plain_variant(&mut self) -> Option<bool> {
        self.skip_plain(MAP_OF_ONE).filter(|has_content| *has_content || matches!(self.bytes, [0xa0..=0xbf, ..]))
    }
}
