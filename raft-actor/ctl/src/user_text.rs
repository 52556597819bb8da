//! Keeps the text of users from beginning a line of its own, or from steering a terminal.

use std::fmt::Display;
use std::io::{self, Write};

use raft_actor::internal::log::{OneLine, needs_escape};
use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

/// Returns a text as one line, with escapes such as `\n` and `\u{1b}`. A second call changes nothing.
pub(super) fn printable(text: impl Display) -> String {
    OneLine(text).to_string()
}

/// Like [`printable`], but keeps the line breaks.
pub(super) fn printable_lines(text: &str) -> String {
    Vec::from_iter(text.split('\n').map(printable)).join("\n")
}

/// Quotes a key if it could otherwise be taken for another one.
pub(super) fn format_key(key: &str) -> String {
    let is_plain = !key.is_empty() && key == key.trim() && !key.starts_with('"') && !key.contains(needs_escape);
    if is_plain { key.to_owned() } else { format!("{key:?}") }
}

/// Returns the JSON of a value as one printable line.
pub(super) fn printable_json(value: &impl Serialize) -> String {
    let mut json = Vec::new();
    value.serialize(&mut Serializer::with_formatter(&mut json, PrintableJson)).expect("all keys are texts");
    String::from_utf8(json).expect("JSON is text")
}

/// Also escapes the characters that JSON allows, and that [`needs_escape`] names.
pub(super) struct PrintableJson;

impl Formatter for PrintableJson {
    fn write_string_fragment<W: ?Sized + Write>(&mut self, out: &mut W, mut text: &str) -> io::Result<()> {
        // Most of an export is such text, and these two searches look at many bytes at once.
        if text.is_ascii() && !text.contains('\u{7f}') {
            return out.write_all(text.as_bytes());
        }
        while let Some((at, character)) = text.char_indices().find(|(_, character)| needs_escape(*character)) {
            let (plain, rest) = text.split_at(at);
            write!(out, "{plain}\\u{:04x}", u32::from(character))?;
            text = &rest[character.len_utf8()..];
        }
        out.write_all(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a\n\t\u{1b}[2J\u{9b}\u{202e} \"it's\" \\ e\u{301} हिन्दी";

    #[test]
    fn only_control_characters_are_escaped() {
        let expected = "a\\n\\t\\u{1b}[2J\\u{9b}\\u{202e} \"it's\" \\ e\u{301} हिन्दी";
        assert_eq!([printable(TEXT), printable(expected)], [expected; 2]);
        assert_eq!(printable_lines("a\r\nb\n"), "a\\r\nb\n");
    }

    #[test]
    fn keys_that_print_alike_are_told_apart() {
        assert_eq!(["a\tb", r"a\tb", " a", ""].map(format_key), [r#""a\tb""#, r"a\tb", r#"" a""#, r#""""#]);
    }

    #[test]
    fn json_is_printable_and_keeps_its_value() {
        let json = printable_json(&TEXT);
        assert_eq!(printable(&json), json);
        assert_eq!(serde_json::from_str::<String>(&json).expect("it is JSON"), TEXT);
    }
}
