//! Remembers the responses of state machines, to show them if two members respond differently.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use raft_actor::consensus::{LogIndex, LogPosition, NodeId};
use serde::Serialize;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

use super::checker::Violation;

/// Advice for error messages: which inputs the state machine's `apply` may depend on.
pub(super) const ADVICE: &str = "apply must depend on the state and the command alone, never on a clock, an address, \
                                 chance, a thread, or the order of a HashMap or HashSet";

/// Maximum number of responses to remember.
const RESPONSES_MAX: usize = 4_096;
/// Maximum size of a response to remember.
const RESPONSE_BYTES_MAX: usize = 1_024;
/// Maximum number of characters of a value to show.
const SHOWN_CHARS_MAX: usize = 200;

/// The latest responses, encoded. Each is from the first member that applied the command.
#[derive(Debug, Default)]
pub(crate) struct RecentResponses {
    said: BTreeMap<LogIndex, (NodeId, Vec<u8>)>,
}

impl RecentResponses {
    /// Records the response of `node` to the entry at `index`, unless another member was first.
    pub(super) fn record(&mut self, node: NodeId, index: LogIndex, response: impl FnOnce() -> Option<Vec<u8>>) {
        if self.said.contains_key(&index) {
            return;
        }
        let Some(response) = response().filter(|response| response.len() <= RESPONSE_BYTES_MAX) else { return };
        self.said.insert(index, (node, response));
        if self.said.len() > RESPONSES_MAX {
            self.said.pop_first();
        }
    }

    /// Forgets the responses to all entries after `end`.
    pub(super) fn roll_back_to(&mut self, end: LogIndex) {
        self.said.split_off(&end.next());
    }

    /// If the violation is that two members responded differently to one entry, adds both responses to its message.
    pub(super) fn annotate_violation(
        &self,
        violation: Violation,
        position: LogPosition,
        response: &impl Serialize,
    ) -> Violation {
        let ("same_response_everywhere", Some(node)) = (violation.invariant, violation.node) else { return violation };
        let first = self.describe_first_response(position.index);
        let second = format_value(response);
        let what =
            format!("{first} and n{node} responded {second} to the same entry {position}, in the same state: {ADVICE}");
        Violation { what, ..violation }
    }

    /// Describes the first response to the entry at `index`, if it is still remembered.
    pub(super) fn describe_first_response(&self, index: LogIndex) -> String {
        match self.said.get(&index) {
            Some((node, response)) => format!("n{node} responded {}", format_encoded(response)),
            None => "the first server gave another response".to_owned(),
        }
    }
}

/// Formats a value similar to JSON.
pub(super) fn format_value(value: &impl Serialize) -> String {
    rmp_serde::to_vec_named(value).map_or_else(|_| "what cannot be encoded".to_owned(), |bytes| format_encoded(&bytes))
}

/// Formats an encoded value similar to JSON.
pub(super) fn format_encoded(encoded: &[u8]) -> String {
    let Ok(FormattedValue(text)) = rmp_serde::from_slice(encoded) else { return format!("{} bytes", encoded.len()) };
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{} ...", &text[..end]),
        None => text,
    }
}

struct FormattedValue(String);

impl<'de> Deserialize<'de> for FormattedValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FormattingVisitor)
    }
}

/// A serde visitor that formats a value of any type as readable text.
struct FormattingVisitor;

impl<'de> Visitor<'de> for FormattingVisitor {
    type Value = FormattedValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("anything")
    }

    fn visit_bool<E>(self, value: bool) -> Result<FormattedValue, E> {
        Ok(FormattedValue(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<FormattedValue, E> {
        Ok(FormattedValue(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<FormattedValue, E> {
        Ok(FormattedValue(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<FormattedValue, E> {
        Ok(FormattedValue(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<FormattedValue, E> {
        Ok(FormattedValue(format!("{value:?}")))
    }

    fn visit_bytes<E>(self, value: &[u8]) -> Result<FormattedValue, E> {
        Ok(FormattedValue(format!("{} bytes", value.len())))
    }

    fn visit_unit<E>(self) -> Result<FormattedValue, E> {
        Ok(FormattedValue("null".to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<FormattedValue, A::Error> {
        let mut text = "[".to_owned();
        while let Some(FormattedValue(item)) = items.next_element()? {
            let comma = if text.len() > 1 { ", " } else { "" };
            let _ = write!(text, "{comma}{item}");
        }
        Ok(FormattedValue(text + "]"))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<FormattedValue, A::Error> {
        let mut text = "{".to_owned();
        while let Some((FormattedValue(key), FormattedValue(value))) = entries.next_entry()? {
            let comma = if text.len() > 1 { ", " } else { "" };
            let _ = write!(text, "{comma}{key}: {value}");
        }
        Ok(FormattedValue(text + "}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    enum RecordedResponse {
        Add { job: u32, tags: Vec<&'static str>, at: Option<f64> },
        Take,
    }

    #[test]
    fn values_print_like_json() {
        let add = RecordedResponse::Add { job: 5, tags: vec!["a", "b"], at: None };
        assert_eq!(format_value(&add), r#"{"Add": {"job": 5, "tags": ["a", "b"], "at": null}}"#);
        assert_eq!(format_value(&RecordedResponse::Take), r#""Take""#);
        assert_eq!(format_value(&(-3, true, 0.5)), "[-3, true, 0.5]");
    }

    #[test]
    fn long_values_are_cut_and_invalid_ones_show_size() {
        assert!(format_value(&"ä".repeat(1_000)).ends_with(" ..."));
        assert_eq!(format_encoded(&[0xc1, 0, 0]), "3 bytes");
    }

    #[test]
    fn first_response_per_index_is_remembered() {
        let mut words = RecentResponses::default();
        let index = LogIndex::new(7);
        words.record(1.into(), index, || rmp_serde::to_vec_named(&5).ok());
        words.record(2.into(), index, || panic!("the second response is not encoded"));
        assert_eq!(words.describe_first_response(index), "n1 responded 5");
        (8..10_000).for_each(|at| words.record(1.into(), LogIndex::new(at), || Some(vec![0])));
        assert_eq!(words.said.len(), RESPONSES_MAX);
    }
}
