//! Prints the events of a node, one per line.

use raft_actor::LogPosition;
use serde::Deserialize;
use serde_json::Value;

use super::errors::Failure;
use super::node_client::NodeClient;
use super::printer::Printer;
use super::received::Received;
use super::tables::format_cell;

/// The fields that events share. The others differ from event to event, and are printed as they come.
#[derive(Deserialize)]
pub(super) struct Event {
    event: String,
    node: Option<u64>,
    term: Option<u64>,
    at_us: Option<u64>,
}

/// Refuses the former name of an event, which would silently select nothing.
pub(super) fn parse_event_name(name: &str) -> Result<String, &'static str> {
    if name == "purged" { Err("this event is now called compacted") } else { Ok(name.to_owned()) }
}

impl Event {
    /// Nodes of 0.1.6 call a compaction "purged".
    fn has_name(&self, name: &str) -> bool {
        self.event == name || (self.event == "purged" && name == "compacted")
    }

    /// Returns whether this is the status, with which a stream begins.
    pub(super) fn is_status(&self) -> bool {
        self.event == "status"
    }
}

/// Prints the events of a node until the stream ends or the reader has exited. Both are errors here.
pub(super) fn watch(node: &NodeClient, out: Printer, only: &[String]) -> Result<(), Failure> {
    for event in node.event_lines(None)?.filter_map(|line| serde_json::from_str::<Received<Event>>(&line).ok()) {
        if only.is_empty() || only.iter().any(|name| event.has_name(name)) {
            out.print_line(|| format_event(&event), [event.json()])?;
        }
    }
    Err(Failure::StreamEnded { url: node.url().to_owned() })
}

/// Formats an event like ` 12.345678 n1@3 message_sent from=1 to=2 kind=append_entries term=3 prev=4@2 last=5@3`.
fn format_event(event: &Received<Event>) -> String {
    let json = event.json();
    let fields = json.as_object().into_iter().flatten().filter(|(field, _)| *field != "event");
    if event.is_status() {
        return format!("status{}", format_fields(fields));
    }
    let seconds = std::time::Duration::from_micros(event.at_us.unwrap_or_default()).as_secs_f64();
    let rest = format_fields(fields.filter(|(field, _)| !["node", "group", "term", "at_us"].contains(&field.as_str())));
    format!("{seconds:12.6} n{}@{} {}{rest}", format_cell(event.node), format_cell(event.term), event.event)
}

fn format_fields<'a>(fields: impl Iterator<Item = (&'a String, &'a Value)>) -> String {
    fields.map(|(field, value)| format_field(field, value)).collect()
}

/// Formats a field of an event as ` field=value`. If the field is a Raft message, the fields of the message are printed
/// in the same way.
fn format_field(field: &str, value: &Value) -> String {
    match value {
        Value::Object(message) if field == "message" => format_fields(message.iter()),
        Value::Object(fields) if fields.len() == 2 => match LogPosition::deserialize(value) {
            Ok(LogPosition { index, term }) => format!(" {field}={index}@{term}"),
            Err(_) => format!(" {field}={value}"),
        },
        Value::String(text) => format!(" {field}={text}"),
        Value::Null => format!(" {field}=-"),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => format!(" {field}={value}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn event_prints_as_one_readable_line() {
        let event = json!({ "event": "message_sent", "node": 1, "group": 0, "term": 3, "at_us": 12_345_678, "from": 1,
            "to": 2, "message": { "kind": "request_vote", "term": 3, "last": { "term": 2, "index": 4 } } });
        assert_eq!(
            format_event(&serde_json::from_value(event).expect("an event")),
            "   12.345678 n1@3 message_sent from=1 kind=request_vote last=4@2 term=3 to=2",
        );
    }

    #[test]
    fn compaction_is_selected_only_by_its_present_name() {
        let event = |name: &str| Event { event: name.to_owned(), node: None, term: None, at_us: None };
        assert!(event("compacted").has_name("compacted") && event("purged").has_name("compacted"));
        assert!(!event("purged").has_name("committed"));
        assert_eq!(parse_event_name("purged"), Err("this event is now called compacted"));
    }
}
