//! Shows a stored command of a shard as JSON, with the messages of its batch.

use raft_actor::internal::remote::{split_form, split_value, to_json};
use raft_actor::recovery::StoredCommand;

use super::batch::take_message;

/// Returns a command from the log of a shard or of the directory as one line of JSON.
///
/// Unlike [`StoredCommand::to_json`], it shows each call, message, timer and result of a job within the command, as
/// `{"type":"account","key":"ada","command":{"deposit":{"amount":5}}}`. The names around them belong to the format of shards,
/// and later releases may add to them.
pub fn command_to_json(command: &StoredCommand) -> String {
    shard_command(&command.bytes)
}

pub(crate) fn shard_command(encoded: &[u8]) -> String {
    // The names are those in `protocol`, under which `ShardCommand::batch` finds a batch.
    to_json(encoded, &|name, bytes| match name {
        "Calls" | "KeyedCalls" | "GuardedCalls" | "FinishJob" | "Batch" | "timers" => batch(bytes),
        "StepJobs" => Some(plain(bytes)),
        _ => None,
    })
}

fn plain(encoded: &[u8]) -> String {
    to_json(encoded, &|_, _| None)
}

fn batch(mut bytes: &[u8]) -> Option<String> {
    let mut messages = Vec::new();
    while !bytes.is_empty() {
        let encoded = take_message(&mut bytes)?;
        messages.push(message(encoded).unwrap_or_else(|| plain(encoded)));
    }
    Some(format!("[{}]", messages.join(",")))
}

/// Reads `[key, {type: command}]`.
fn message(encoded: &[u8]) -> Option<String> {
    const PAIR: u8 = 0x92;
    const VARIANT: u8 = 0x81;
    let (key, rest) = split_value(split_form(encoded).1.strip_prefix(&[PAIR])?)?;
    let (name, command) = split_value(rest.strip_prefix(&[VARIANT])?)?;
    Some(format!(r#"{{"type":{},"key":{},"command":{}}}"#, plain(name), plain(key), plain(command)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;

    use super::*;
    use crate::protocol::batch::join;
    use crate::protocol::encoding::encode;
    use crate::protocol::ids::EntityId;
    use crate::protocol::shard::{Delivery, DeliveryContent, ShardCommand, Upkeep};

    #[test]
    fn every_batch_shows_its_messages() {
        let message = encode(("ada".to_owned(), BTreeMap::from([("account".to_owned(), Some(None::<u8>))])));
        let batch = || join([&message, &Bytes::from_static(b"\x07")].into_iter());
        let content = DeliveryContent::Batch(batch());
        let forks = Bytes::new();
        for command in [
            ShardCommand::Calls(batch()),
            ShardCommand::KeyedCalls(batch(), vec![None, Some("key".into())]),
            ShardCommand::FinishJob(EntityId::of("account", "ada"), 1, batch()),
            ShardCommand::Deliver(Delivery {
                from: 0,
                cut: 0,
                first: 0,
                content,
                breaks_deadlock: false,
                passes_to: None,
                forks,
                judged_by: None,
            }),
            ShardCommand::Upkeep(Box::new(Upkeep { timers: batch(), ..Upkeep::default() })),
        ] {
            let shown = shard_command(&encode(command));
            assert!(shown.contains(r#"[{"type":"account","key":"ada","command":{"$some":1}},7]"#), "{shown}");
        }
    }
}
