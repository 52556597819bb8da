//! The one reader for the JSON in requests.
//!
//! A limit on the size of a body does not bound the memory for parsing it. A list of short items takes many times its size, and
//! the parser's error quotes an unexpected text in up to six times its size. So a first pass checks the limits and keeps nothing,
//! and only the second pass builds the value.

use std::borrow::Cow;
use std::fmt;
use std::io::Write;

use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::text_files::decode;

/// Maximum number of bytes that an error repeats of the parser's message, or of a field's name.
const QUOTED_BYTES_MAX: usize = 200;

/// Parses the JSON body of a request, and stops at the first value that exceeds a limit. It skips a byte order mark.
///
/// The default has no limits, and suits bodies of some KiB.
#[derive(Debug, Clone, Copy)]
#[must_use]
pub struct JsonReader {
    text_bytes_max: usize,
    list_items_max: usize,
}

/// Why a [`JsonReader`] has refused a body. The message is short, whatever the body contains.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JsonError {
    /// The body is no JSON, or does not fit the expected type.
    #[error("{detail}")]
    #[non_exhaustive]
    Invalid {
        /// The beginning of the parser's message, and the position.
        detail: String,
    },
    /// A text is longer than [`JsonReader::text_bytes_max`].
    #[error("a text of {bytes} bytes is too long")]
    #[non_exhaustive]
    TextTooLong {
        /// The name of the innermost field that contains the text.
        field: Option<String>,
        /// The length of the text without its escapes.
        bytes: usize,
    },
    /// The lists have more items than [`JsonReader::list_items_max`].
    #[error("the lists have too many items")]
    TooManyItems,
}

impl Default for JsonReader {
    fn default() -> Self {
        Self { text_bytes_max: usize::MAX, list_items_max: usize::MAX }
    }
}

impl JsonReader {
    /// Limits the length of each text and of each field's name, without escapes.
    pub fn text_bytes_max(self, text_bytes_max: usize) -> Self {
        Self { text_bytes_max, ..self }
    }

    /// Limits the number of items in all lists together.
    pub fn list_items_max(self, list_items_max: usize) -> Self {
        Self { list_items_max, ..self }
    }

    /// Parses a whole body.
    ///
    /// # Errors
    /// If the body exceeds a limit, or is no JSON of this type.
    pub fn parse<T: DeserializeOwned>(self, body: &[u8]) -> Result<T, JsonError> {
        Ok(serde_json::from_str(&self.check(body)?)?)
    }

    /// Returns the text of the body, if it keeps the limits.
    fn check(self, body: &[u8]) -> Result<Cow<'_, str>, JsonError> {
        let text = decode(body).ok_or_else(|| JsonError::Invalid { detail: "the body is not UTF-8".to_owned() })?;
        // Most bodies are too short to exceed a limit, and need only one pass.
        if text.len() > self.text_bytes_max.min(self.list_items_max) {
            let mut check = LimitCheck { limits: self, items: 0, exceeded: None };
            let outcome = check.deserialize(&mut serde_json::Deserializer::from_str(&text));
            outcome.map_err(|error| check.exceeded.unwrap_or_else(|| error.into()))?;
        }
        Ok(text)
    }
}

/// Keeps the beginning of the message, because the parser may quote a name or a text of any length.
impl From<serde_json::Error> for JsonError {
    fn from(error: serde_json::Error) -> Self {
        let mut buffer = [0; QUOTED_BYTES_MAX];
        let detail = match write!(&mut buffer[..], "{error}") {
            Ok(()) => error.to_string(),
            Err(_) => {
                format!("{}.. at line {} column {}", String::from_utf8_lossy(&buffer), error.line(), error.column())
            }
        };
        Self::Invalid { detail }
    }
}

/// The first pass. The parser bounds the depth of its recursion.
struct LimitCheck {
    limits: JsonReader,
    /// The number of items in all lists so far.
    items: usize,
    /// Why the pass was stopped. The parser's own error can carry only a text.
    exceeded: Option<JsonError>,
}

impl LimitCheck {
    fn stop<E: de::Error>(&mut self, exceeded: JsonError) -> Result<(), E> {
        Err(E::custom(self.exceeded.insert(exceeded)))
    }
}

impl<'de> DeserializeSeed<'de> for &mut LimitCheck {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut LimitCheck {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        if text.len() > self.limits.text_bytes_max {
            return self.stop(JsonError::TextTooLong { field: None, bytes: text.len() });
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(&mut *self)?.is_some() {
            self.items += 1;
            if self.items > self.limits.list_items_max {
                return self.stop(JsonError::TooManyItems);
            }
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        while let Some(name) = object.next_key::<String>()? {
            self.visit_str::<A::Error>(&name)?;
            object.next_value_seed(&mut *self).inspect_err(|_| {
                if let Some(JsonError::TextTooLong { field: field @ None, .. }) = &mut self.exceeded {
                    *field = Some(name[..name.floor_char_boundary(QUOTED_BYTES_MAX)].to_owned());
                }
            })?;
        }
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(body: &str) -> Result<Value, JsonError> {
        JsonReader::default().text_bytes_max(3).list_items_max(5).parse(body.as_bytes())
    }

    #[test]
    fn body_at_the_limits_is_accepted() {
        let body = "\u{feff}{\"abc\":[null,true,-1],\"b\":[1.5,\"\\u0061bc\"],\"c\":7}";
        assert_eq!(parse(body), Ok(json!({ "abc": [null, true, -1], "b": [1.5, "abc"], "c": 7 })));
    }

    /// No body is complete, so a reader that went on would report that instead.
    #[test]
    fn reader_stops_at_the_first_exceeded_limit() {
        let too_long = |field: Option<&str>| Err(JsonError::TextTooLong { field: field.map(Into::into), bytes: 4 });
        assert_eq!(parse(r#"["abcd","#), too_long(None));
        assert_eq!(parse(r#"{"abcd":"#), too_long(None));
        assert_eq!(parse(r#"{"a":{"b":["abcd","#), too_long(Some("b")));
        assert_eq!(parse(r#"{"a":[1,2,3],"b":[4,5,6,"#), Err(JsonError::TooManyItems));
        assert!(parse(&"[".repeat(100_000)).is_err_and(|error| error.to_string().contains("recursion limit")));
    }

    #[test]
    fn error_quotes_only_the_beginning_of_a_text() {
        let body = format!("\"{}\"", "\x7f".repeat(10_000));
        let said = JsonReader::default().parse::<u64>(body.as_bytes()).expect_err("a text").to_string();
        assert!(said.starts_with("invalid type: string") && said.ends_with(".. at line 1 column 10002"), "{said}");
        assert!(said.len() < 300, "{said}");
    }

    #[test]
    fn body_may_be_utf16_but_not_latin1() {
        let parse = |body: &[u8]| JsonReader::default().parse::<String>(body).map_err(|error| error.to_string());
        assert_eq!(parse(b"\xff\xfe\"\0\xe4\0\"\0"), Ok("ä".to_owned()));
        assert_eq!(parse(b"\"\xe4\""), Err("the body is not UTF-8".to_owned()));
    }
}
