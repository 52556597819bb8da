//! Appends texts and bytes to JSON, piece by piece.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

use crate::user_text::PrintableJson;

/// Leaves out the quotes around a text, because it may be only a piece.
struct WithoutQuotes;

impl Formatter for WithoutQuotes {
    fn begin_string<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        Ok(())
    }

    fn end_string<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        Ok(())
    }

    fn write_string_fragment<W: ?Sized + Write>(&mut self, out: &mut W, text: &str) -> io::Result<()> {
        PrintableJson.write_string_fragment(out, text)
    }
}

/// Appends a text without quotes around it. It escapes all control characters, so that a client's text cannot steer a terminal.
pub(super) fn push_escaped(out: &mut Vec<u8>, text: &str) {
    text.serialize(&mut Serializer::with_formatter(out, WithoutQuotes)).expect("a vector takes any text");
}

/// Appends two hexadecimal digits for each byte.
pub(super) fn push_hex(out: &mut Vec<u8>, bytes: &[u8]) {
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    hex::encode_to_slice(bytes, &mut out[start..]).expect("it has two places for each byte");
}
