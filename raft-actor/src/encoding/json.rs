//! Writes an encoded value as JSON, without knowing its type. So it also shows the fields that a type would skip.
//!
//! It uses no recursion, because a value can be nested more deeply than a stack allows.

use std::fmt::{Display, Write};

use rmp::Marker;

use super::NOT_PLAIN;
use super::head::{ContentKind, ValueHeader};
use super::writer::SOME_AROUND_NIL;

/// Gets binary data and the name of the nearest field or variant around it. May return the JSON that stands for the data.
pub(crate) type ExpandBinary<'a> = dyn Fn(&str, &[u8]) -> Option<String> + 'a;

/// Returns an encoded value as one line of JSON. Bytes that are no complete value are shown as binary data.
pub(crate) fn to_json(encoded: &[u8], expand: &ExpandBinary<'_>) -> String {
    let value = if let [NOT_PLAIN, _, value @ ..] = encoded { value } else { encoded };
    let mut writer = JsonWriter::default();
    if writer.write_all(value, expand).is_none() {
        writer.out.clear();
        writer.write_binary(encoded);
    }
    writer.out
}

/// Returns the name of the variant, if the value is one with data. It reads no further.
pub(crate) fn variant_of(encoded: &[u8]) -> Option<&str> {
    split_variant(encoded).map(|(name, _)| name)
}

/// Like [`variant_of`], but names the command of a nested actor after its field, as in `limiter.admit`.
pub(crate) fn path_of_variant(encoded: &[u8]) -> Option<String> {
    let (name, content) = split_variant(encoded)?;
    let nested = name.strip_prefix('@').zip(variant_of(content));
    Some(nested.map_or_else(|| name.to_owned(), |(field, name)| format!("{field}.{name}")))
}

/// Returns the name of the variant and its data, if the value is a variant with data.
pub(crate) fn split_variant(encoded: &[u8]) -> Option<(&str, &[u8])> {
    let mut rest = if let [NOT_PLAIN, _, value @ ..] = encoded { value } else { encoded };
    rmp::decode::read_map_len(&mut rest).ok().filter(|entries| *entries == 1)?;
    rmp::decode::read_str_from_slice(rest).ok()
}

/// A list or a map that has begun and not ended.
struct OpenValue<'a> {
    /// The number of values that are still to come. A key counts as a value.
    left: u64,
    is_map: bool,
    /// The nearest field or variant around the next value.
    name: &'a str,
}

#[derive(Default)]
struct JsonWriter<'a> {
    out: String,
    open: Vec<OpenValue<'a>>,
    /// The depth of the outermost key that is being written, and where it begins in `out`.
    key: Option<(usize, usize)>,
}

impl<'a> JsonWriter<'a> {
    /// Returns `None` unless the bytes are exactly one value.
    fn write_all(&mut self, mut rest: &'a [u8], expand: &ExpandBinary<'_>) -> Option<()> {
        loop {
            let first = *rest.split_off_first()?;
            let head = ValueHeader::of(first);
            let count = unsigned(rest.split_off(..usize::from(head.width))?) + u64::from(head.fixed);
            let name = self.open.last().map_or("", |outer| outer.name);
            let is_key = self.open.last().is_some_and(|outer| outer.is_map && outer.left % 2 == 0);
            if is_key && self.key.is_none() {
                self.key = Some((self.open.len(), self.out.len()));
            }
            match head.content {
                ContentKind::Bytes => {
                    let content = rest.split_off(..usize::try_from(count).ok()?)?;
                    self.write_scalar(Marker::from_u8(first), content, &|bytes| expand(name, bytes))?;
                    if is_key && let Some(outer) = self.open.last_mut() {
                        outer.name = str::from_utf8(content).unwrap_or_default();
                    }
                }
                ContentKind::Elements if count == 0 => self.out.push_str("[]"),
                ContentKind::Entries if count == 0 => self.out.push_str("{}"),
                ContentKind::Elements | ContentKind::Entries => {
                    let is_map = head.content == ContentKind::Entries;
                    self.out.push(if is_map { '{' } else { '[' });
                    self.open.push(OpenValue { left: if is_map { 2 * count } else { count }, is_map, name });
                    continue;
                }
            }
            self.end_value();
            if self.open.is_empty() {
                return rest.is_empty().then_some(());
            }
        }
    }

    /// Ends a value, and each list or map of which it is the last.
    fn end_value(&mut self) {
        loop {
            // JSON has only texts as keys. Keys within a key stay as they are, because each quoting could double the length.
            if let Some((_, start)) = self.key.take_if(|(depth, _)| *depth == self.open.len())
                && !self.out[start..].starts_with('"')
            {
                let key = self.out.split_off(start);
                self.write_text(&key);
            }
            let Some(outer) = self.open.last_mut() else { return };
            outer.left -= 1;
            if outer.left > 0 {
                return self.out.push(if outer.is_map && outer.left % 2 == 1 { ':' } else { ',' });
            }
            self.out.push(if outer.is_map { '}' } else { ']' });
            self.open.pop();
        }
    }

    fn write_scalar(&mut self, marker: Marker, content: &[u8], expand: &dyn Fn(&[u8]) -> Option<String>) -> Option<()> {
        match marker {
            Marker::Null => self.write("null"),
            Marker::True => self.write(true),
            Marker::False => self.write(false),
            Marker::FixPos(number) => self.write(number),
            Marker::FixNeg(number) => self.write(number),
            Marker::U8 | Marker::U16 | Marker::U32 | Marker::U64 => self.write(unsigned(content)),
            Marker::I8 | Marker::I16 | Marker::I32 | Marker::I64 => {
                let unused_bits = 64 - 8 * content.len();
                self.write((unsigned(content) << unused_bits).cast_signed() >> unused_bits);
            }
            Marker::F32 => self.write_float(&format!("{:?}", f32::from_be_bytes(content.try_into().ok()?))),
            Marker::F64 => self.write_float(&format!("{:?}", f64::from_be_bytes(content.try_into().ok()?))),
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => match str::from_utf8(content) {
                Ok(text) => self.write_text(text),
                Err(_) => self.write_binary(content),
            },
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => match expand(content) {
                Some(json) => self.write(json),
                None => self.write_binary(content),
            },
            Marker::Reserved => return None,
            // Only extensions are left.
            _ => match content.split_first()? {
                (kind, somes @ [_, _]) if kind.cast_signed() == SOME_AROUND_NIL => {
                    self.write(format_args!("{{\"$some\":{}}}", unsigned(somes)));
                }
                (kind, data) => {
                    self.write(format_args!("{{\"$extension\":[{},", kind.cast_signed()));
                    self.write_binary(data);
                    self.write("]}");
                }
            },
        }
        Some(())
    }

    /// JSON has no numbers for `NaN` and `inf`.
    fn write_float(&mut self, number: &str) {
        if number.ends_with(|last: char| last.is_ascii_digit()) { self.write(number) } else { self.write_text(number) }
    }

    fn write_binary(&mut self, bytes: &[u8]) {
        let is_text = |text: &&str| text.chars().all(|letter| !letter.is_control() || letter.is_ascii_whitespace());
        if let Some(text) = str::from_utf8(bytes).ok().filter(is_text) {
            self.write("{\"$utf8\":");
            self.write_text(text);
        } else {
            self.write("{\"$hex\":\"");
            bytes.iter().for_each(|byte| self.write(format_args!("{byte:02x}")));
            self.out.push('"');
        }
        self.out.push('}');
    }

    /// Escapes all control characters, so that a client's text cannot steer the terminal that shows it.
    fn write_text(&mut self, text: &str) {
        self.out.push('"');
        for letter in text.chars() {
            match letter {
                '"' | '\\' => self.out.extend(['\\', letter]),
                '\n' => self.out.push_str("\\n"),
                _ if letter.is_control() => self.write(format_args!("\\u{:04x}", u32::from(letter))),
                _ => self.out.push(letter),
            }
        }
        self.out.push('"');
    }

    fn write(&mut self, value: impl Display) {
        write!(self.out, "{value}").expect("a string takes any text");
    }
}

/// Reads a big-endian number of up to eight bytes.
fn unsigned(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use serde_json::{Value, json};

    use super::*;
    use crate::encoding::{Encodable, encode_request};

    fn encoded(value: impl Encodable) -> Vec<u8> {
        let mut out = Vec::new();
        encode_request(value, &mut out).expect("it encodes");
        out
    }

    fn plain(bytes: &[u8]) -> String {
        to_json(bytes, &|_, _| None)
    }

    fn sample() -> Value {
        let numbers = json!([0, -1, -33, -200, -40_000, i64::MIN, 200, 70_000, u64::MAX, 0.5, 1e300]);
        json!({ "pay": { "numbers": numbers, "text": "\"ü\\\n\u{1b}", "rest": [null, true, false, [], {}, [[1]]] } })
    }

    #[test]
    fn value_of_json_stays_the_same() {
        let shown = plain(&encoded(sample()));
        assert_eq!(serde_json::from_str::<Value>(&shown).expect(&shown), sample());
        assert!(!shown.contains(char::is_control), "{shown}");
    }

    #[test]
    fn values_that_json_lacks_are_shown() {
        let binary = [Bytes::from_static(b"text"), Bytes::from_static(b"\0\xff")];
        for (bytes, expected) in [
            (encoded(binary), r#"[{"$utf8":"text"},{"$hex":"00ff"}]"#),
            (encoded(BTreeMap::from([(1, 2), (3, 4)])), r#"{"1":2,"3":4}"#),
            (encoded(BTreeMap::from([((1, "a".to_owned()), 2)])), r#"{"[1,\"a\"]":2}"#),
            (encoded((f64::NEG_INFINITY, 0.1_f32)), r#"["-inf",0.1]"#),
            (encoded([None, Some(None), Some(Some(7))]), r#"[null,{"$some":1},7]"#),
            (vec![0xd4, 5, 0], r#"{"$extension":[5,{"$hex":"00"}]}"#),
            (vec![0x92, 1], r#"{"$hex":"9201"}"#),
            (vec![1, 2], r#"{"$hex":"0102"}"#),
        ] {
            assert_eq!(plain(&bytes), expected);
        }
    }

    #[test]
    fn binary_data_is_expanded_by_its_name() {
        let value = BTreeMap::from(["a", "b"].map(|name| (name.to_owned(), [Bytes::from_static(b"x")])));
        let shown = to_json(&encoded(value), &|name, bytes| (name == "b").then(|| bytes.len().to_string()));
        assert_eq!(shown, r#"{"a":[{"$utf8":"x"}],"b":[1]}"#);
    }

    #[test]
    fn command_of_a_nested_actor_is_named_after_its_field() {
        assert_eq!(path_of_variant(b"\x81\xa8@limiter\x81\xa5admit\x80").as_deref(), Some("limiter.admit"));
        assert_eq!(path_of_variant(b"\x81\xa4join\x81\xa6player\xa0").as_deref(), Some("join"));
    }

    #[test]
    fn deep_keys_need_no_stack_and_little_memory() {
        let bytes = [vec![0x81; 100_000], vec![0xa0; 100_001]].concat();
        assert!(plain(&bytes).len() < 5 * bytes.len());
    }

    #[test]
    fn mutated_values_give_valid_json() {
        for bytes in crate::fuzz::mutations(&[&encoded(sample())[..]]) {
            let shown = plain(&bytes);
            serde_json::from_str::<serde::de::IgnoredAny>(&shown).expect(&shown);
        }
    }
}
