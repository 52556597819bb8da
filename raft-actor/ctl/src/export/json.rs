//! Writes the values of a state as JSON, in the forms that `docs/reference/RAFTCTL.md` lists.
//!
//! **Different values of one type have different forms.** JSON lacks some values, and each of them gets a form of its own:
//!
//! - A number that readers would round or refuse becomes a text. A text stays as it is, so that no user's input changes a column's type.
//! - A key that is no text becomes `$` and its JSON. So a text that begins with `$` gets a second one when it is a key.
//! - The other values become objects whose key is `$` and a word. That word is no JSON, so no map has this key.
//!
//! Only keys cause recursion, because a state can be nested more deeply than a stack allows.

use std::io::Write;

use super::error::{ExportError, KEY_BYTES_MAX, KEY_LEVELS_MAX, LEVELS_MAX, Result};
use super::input::{Input, Token};
use super::text::{push_escaped, push_hex};

/// Number of bytes that are collected before they are written.
const FLUSH_BYTES: usize = 256 << 10;
/// The largest integer up to which a reader with 64-bit floats, such as `jq`, keeps all integers.
pub(super) const EXACT_MAX: u64 = 1 << 53;
/// The type of the extension for a nil within `Some`. Its data is the number of `Some`, as a `u16`.
const SOME_AROUND_NIL: i8 = 0x53;

/// A list or a map that has begun and not ended.
#[derive(Clone, Copy)]
struct OpenValue {
    /// The number of items or entries that have not been completed.
    left: usize,
    is_map: bool,
}

/// Collects JSON, and writes it in large pieces. The rest is written only by [`flush`](Self::flush), so an export that fails early
/// prints nothing.
pub(super) struct JsonWriter<'a> {
    out: &'a mut dyn Write,
    buffer: Vec<u8>,
    /// The lists and maps around the innermost one.
    outer: Vec<OpenValue>,
    /// The number of keys around the present value. They stay in the buffer, because they are quoted when they are complete.
    open_keys: usize,
}

impl<'a> JsonWriter<'a> {
    pub(super) fn new(out: &'a mut dyn Write) -> Self {
        Self { out, buffer: Vec::new(), outer: Vec::new(), open_keys: 0 }
    }

    pub(super) fn flush(&mut self) -> Result<()> {
        self.out.write_all(&self.buffer).and_then(|()| self.out.flush()).map_err(ExportError::Write)?;
        self.buffer.clear();
        Ok(())
    }

    #[inline]
    fn flush_if_full(&mut self) -> Result<()> {
        if self.buffer.len() < FLUSH_BYTES { Ok(()) } else { self.flush_unless_in_key() }
    }

    #[cold]
    fn flush_unless_in_key(&mut self) -> Result<()> {
        if self.open_keys == 0 {
            return self.flush();
        }
        if self.buffer.len() > FLUSH_BYTES + KEY_BYTES_MAX { Err(ExportError::OverLimit) } else { Ok(()) }
    }

    /// Appends JSON as it is.
    #[inline]
    pub(super) fn push(&mut self, json: &str) {
        self.buffer.extend_from_slice(json.as_bytes());
    }

    /// Appends a text as it is, whatever it looks like.
    pub(super) fn push_name(&mut self, name: &str) {
        self.push("\"");
        push_escaped(&mut self.buffer, name);
        self.push("\"");
    }

    #[inline]
    pub(super) fn push_number(&mut self, number: impl serde::Serialize) {
        serde_json::to_writer(&mut self.buffer, &number).expect("a vector takes any number");
    }

    /// Shows the JSON of the value that begins with `token` to `look`, and does not print it.
    pub(super) fn look_at<T>(
        &mut self,
        input: &mut Input<'_>,
        token: Token,
        look: impl FnOnce(&[u8]) -> T,
    ) -> Result<T> {
        let start = self.hold_value(input, token)?;
        let seen = look(&self.buffer[start..]);
        self.buffer.truncate(start);
        Ok(seen)
    }

    /// Appends a key as a value, which stays in the buffer. Returns where it begins.
    fn hold_value(&mut self, input: &mut Input<'_>, token: Token) -> Result<usize> {
        if self.open_keys == KEY_LEVELS_MAX {
            return Err(ExportError::OverLimit);
        }
        let start = self.buffer.len();
        self.open_keys += 1;
        self.write_value(input, token)?;
        self.open_keys -= 1;
        Ok(start)
    }

    /// Writes the value that begins with `token`.
    pub(super) fn write_value(&mut self, input: &mut Input<'_>, token: Token) -> Result<()> {
        let Some(mut open) = self.begin_value(input, token)? else { return self.flush_if_full() };
        let levels_outside = self.outer.len();
        loop {
            self.flush_if_full()?;
            if open.is_map {
                self.write_key(input)?;
            }
            let token = input.token()?;
            if let Some(inner) = self.begin_value(input, token)? {
                if self.outer.len() + 2 > LEVELS_MAX {
                    return Err(ExportError::OverLimit);
                }
                self.outer.push(open);
                open = inner;
                continue;
            }
            while open.left == 1 {
                self.buffer.push(if open.is_map { b'}' } else { b']' });
                if self.outer.len() == levels_outside {
                    return Ok(());
                }
                open = self.outer.pop().expect("it has more levels than outside");
            }
            open.left -= 1;
            self.buffer.push(b',');
        }
    }

    /// Writes a value. Of a list or a map with content, it writes only the bracket, and returns what is left.
    #[inline(always)]
    fn begin_value(&mut self, input: &mut Input<'_>, token: Token) -> Result<Option<OpenValue>> {
        match token {
            Token::Text(length) => self.write_text(input, length)?,
            Token::Unsigned(digit @ ..10) => self.buffer.push(b'0' + digit as u8),
            Token::Unsigned(number @ ..=EXACT_MAX) => self.push_number(number),
            Token::Unsigned(number) => self.push_integer(number.into()),
            Token::Signed(number) => self.push_integer(number.into()),
            Token::Float(number) => self.push_float(number),
            Token::Nil => self.push("null"),
            Token::Bool(true) => self.push("true"),
            Token::Bool(false) => self.push("false"),
            Token::Bytes(length) => self.write_bytes(input, length)?,
            Token::Extension(length) => self.write_extension(input, length)?,
            Token::List(0) => self.push("[]"),
            Token::Map(0) => self.push("{}"),
            Token::List(left) => {
                self.buffer.push(b'[');
                return Ok(Some(OpenValue { left, is_map: false }));
            }
            Token::Map(left) => {
                self.buffer.push(b'{');
                return Ok(Some(OpenValue { left, is_map: true }));
            }
        }
        Ok(None)
    }

    /// Writes a key of a map, and its colon.
    #[inline(always)]
    fn write_key(&mut self, input: &mut Input<'_>) -> Result<()> {
        match input.token()? {
            Token::Text(length) => {
                self.buffer.push(b'"');
                if length > 0 && input.peek(1, 1)? == b"$" {
                    self.buffer.push(b'$');
                }
                self.write_characters(input, length)?;
            }
            token => self.write_other_key(input, token)?,
        }
        self.push("\":");
        Ok(())
    }

    /// Writes a key that is no text, except for its last quote.
    fn write_other_key(&mut self, input: &mut Input<'_>, token: Token) -> Result<()> {
        self.push("\"$");
        let start = self.hold_value(input, token)?;
        if self.buffer[start..].contains(&b'"') {
            let json = self.buffer.split_off(start);
            push_escaped(&mut self.buffer, str::from_utf8(&json).expect("JSON is text"));
        }
        Ok(())
    }

    #[inline(always)]
    fn write_text(&mut self, input: &mut Input<'_>, length: usize) -> Result<()> {
        self.buffer.push(b'"');
        self.write_characters(input, length)?;
        self.buffer.push(b'"');
        Ok(())
    }

    /// Writes a text without its quotes.
    fn write_characters(&mut self, input: &mut Input<'_>, mut left: usize) -> Result<()> {
        /// Maximum length of a character.
        const CHARACTER_BYTES_MAX: usize = 4;
        while left > 0 {
            let piece = input.peek(left.min(CHARACTER_BYTES_MAX), left)?;
            // A piece may end within a character, which then begins the next piece.
            let text = piece.utf8_chunks().next().map_or("", |chunk| chunk.valid());
            let valid = text.len();
            if valid == 0 {
                return Err(ExportError::NotSerde);
            }
            push_escaped(&mut self.buffer, text);
            input.advance(valid);
            left -= valid;
            self.flush_if_full()?;
        }
        Ok(())
    }

    fn push_integer(&mut self, number: i128) {
        match i64::try_from(number) {
            Ok(small) if small.unsigned_abs() <= EXACT_MAX => self.push_number(small),
            Ok(_) | Err(_) => {
                self.buffer.push(b'"');
                self.push_number(number);
                self.buffer.push(b'"');
            }
        }
    }

    fn push_float(&mut self, number: f64) {
        if number.is_finite() { self.push_number(number) } else { self.push_name(&number.to_string()) }
    }

    /// An integer of 128 bits is stored like any other 16 bytes, such as a UUID. So those are shown in both ways.
    fn write_bytes(&mut self, input: &mut Input<'_>, mut left: usize) -> Result<()> {
        self.push(r#"{"$hex":""#);
        if left == size_of::<i128>() {
            let bytes = input.take()?;
            push_hex(&mut self.buffer, &bytes);
            self.push(r#"","$i128":"#);
            self.push_integer(i128::from_be_bytes(bytes));
            self.push("}");
            return Ok(());
        }
        while left > 0 {
            let piece = input.peek(1, left)?;
            let length = piece.len();
            push_hex(&mut self.buffer, piece);
            input.advance(length);
            left -= length;
            self.flush_if_full()?;
        }
        self.push(r#""}"#);
        Ok(())
    }

    fn write_extension(&mut self, input: &mut Input<'_>, length: usize) -> Result<()> {
        let kind = i8::from_be_bytes(input.take()?);
        if kind == SOME_AROUND_NIL && length == size_of::<u16>() {
            self.push(r#"{"$some":"#);
            self.push_number(u16::from_be_bytes(input.take()?));
            self.push("}");
        } else {
            self.push(r#"{"$extension":["#);
            self.push_number(kind);
            self.push(",");
            self.write_bytes(input, length)?;
            self.push("]}");
        }
        Ok(())
    }
}
