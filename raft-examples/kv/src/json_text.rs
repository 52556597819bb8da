//! Texts as JSON strings: how long they become, and how a long one is encoded piece by piece.

use std::io::{self, Write};
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

/// Number of bytes of a text that are encoded at once. JSON makes them up to six times as many.
const SLICE_BYTES: usize = 8 << 10;

/// Writes the content of a string without its quotes.
struct WithoutQuotes;

impl Formatter for WithoutQuotes {
    fn begin_string<W: Write + ?Sized>(&mut self, _: &mut W) -> io::Result<()> {
        Ok(())
    }

    fn end_string<W: Write + ?Sized>(&mut self, _: &mut W) -> io::Result<()> {
        Ok(())
    }
}

fn write_escaped(out: &mut impl Write, text: &str) {
    text.serialize(&mut Serializer::with_formatter(out, WithoutQuotes)).expect("writing to memory does not fail");
}

/// Counts the bytes that are written to it.
struct ByteCount(usize);

impl Write for ByteCount {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the length of a text in JSON, without its quotes.
pub(super) fn escaped_len(text: &str) -> usize {
    let mut count = ByteCount(0);
    write_escaped(&mut count, text);
    count.0
}

/// Returns the length of `{"key":..,"value":..}` with the comma that follows it in a list.
pub(super) fn item_len(key: &str, value: &str) -> usize {
    r#"{"key":"","value":""},"#.len() + escaped_len(key) + escaped_len(value)
}

/// Returns `before`, the escaped `text` without quotes, and `after`. Each piece is encoded when it is asked for, so a
/// reader that waits holds only the text, which it usually shares with the store.
pub(super) fn escaped_pieces(before: String, text: Arc<str>, after: &'static str) -> impl Iterator<Item = Bytes> {
    let mut next = Some((before.into_bytes(), 0));
    std::iter::from_fn(move || {
        let (mut piece, start) = next.take()?;
        let end = text.floor_char_boundary(start + SLICE_BYTES);
        write_escaped(&mut piece, &text[start..end]);
        if end < text.len() {
            next = Some((Vec::new(), end));
        } else {
            piece.extend(after.as_bytes());
        }
        Some(piece.into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_and_pieces_are_those_of_the_encoder() {
        let all: String = (0..=0x80).filter_map(char::from_u32).chain(['ä', '€', '🦀']).collect();
        for text in [String::new(), all.repeat(500), "€".repeat(SLICE_BYTES), "a".repeat(SLICE_BYTES)] {
            let encoded = serde_json::to_vec(&[&text]).expect("a text");
            assert_eq!(escaped_len(&text) + 4, encoded.len());
            assert_eq!(escaped_pieces("[\"".into(), text.into(), "\"]").flatten().collect::<Vec<u8>>(), encoded);
        }
    }
}
