//! Prints the events of a node, one per line.

use serde_json::Value;

use super::node_client::NodeClient;
use super::{Failure, Printer};

/// Prints the events of a node until the stream ends or the reader has exited. Both are errors here.
pub(super) fn watch(node: &NodeClient, out: Printer, only: &[String]) -> Result<(), Failure> {
    for event in node.events()? {
        let is_wanted = only.is_empty() || only.iter().any(|name| event["event"] == name.as_str());
        if !is_wanted {
            continue;
        }
        out.print(|| format_event(&event), [event.clone()])?;
    }
    Err(Failure::StreamEnded { url: node.url().to_owned() })
}

/// Formats an event like ` 12.345678 n1@3 message_sent from=1 to=2 kind=append_entries term=3 prev=4@2 last=5@3`.
fn format_event(event: &Value) -> String {
    let name = event["event"].as_str().unwrap_or("?");
    if name == "status" {
        let Value::Object(fields) = event else { return name.to_owned() };
        return format!("status{}", format_fields(fields.iter().filter(|(field, _)| *field != "event")));
    }
    let seconds = std::time::Duration::from_micros(event["at_us"].as_u64().unwrap_or_default()).as_secs_f64();
    let is_told = |field: &str| ["event", "node", "group", "term", "at_us"].contains(&field);
    let fields = event.as_object().into_iter().flatten();
    let rest = format_fields(fields.filter(|(field, _)| !is_told(field)));
    format!("{seconds:12.6} n{}@{} {name}{rest}", event["node"], event["term"])
}

fn format_fields<'a>(fields: impl Iterator<Item = (&'a String, &'a Value)>) -> String {
    fields.map(|(field, value)| format_field(field, value)).collect()
}

/// Formats a field of an event as ` field=value`. If the field is a Raft message, the fields of the message are printed
/// in the same way.
fn format_field(field: &str, value: &Value) -> String {
    match value {
        Value::Object(message) if field == "message" => format_fields(message.iter()),
        Value::Object(position) if position.len() == 2 && position.contains_key("index") => {
            format!(" {field}={}@{}", value["index"], value["term"])
        }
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
            format_event(&event),
            "   12.345678 n1@3 message_sent from=1 kind=request_vote last=4@2 term=3 to=2",
        );
    }
}
