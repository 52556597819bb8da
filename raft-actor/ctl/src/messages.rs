//! `raftctl messages`: lists the messages between entities that wait, and sets them aside, delivers them or drops them.

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use raft_actor::internal::log::needs_escape;
use raft_actor_entities::MessageFilter;
use raft_actor_server::http::bodies::{MessagesAnswer, MessagesRequest, ShardRow, ShardsAnswer};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::command_line::CommandLine;
use super::errors::Failure;
use super::node_client::NodeClient;
use super::printer::Printer;
use super::progress::format_size;
use super::received::Received;
use super::reports::Messages;
use super::shards;
use super::tables::{format_cell, new_table};
use super::user_text::printable_json;

const ROUTE: &str = "/raft/messages";
/// Maximum number of rows for people.
const ROWS_MAX: usize = 40;

/// Shows which messages between entities fill the queues, and which are set aside
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  raftctl messages set-aside --type room --to lobby")]
pub(super) struct MessagesOptions {
    #[command(subcommand)]
    order: Option<Order>,
}

#[derive(Debug, Subcommand)]
enum Order {
    /// Takes these messages out of the queues, and all later ones too, until you deliver them
    SetAside(Filter),
    /// Delivers these of the messages that are set aside, and lets later ones pass again
    Deliver(Filter),
    /// Deletes these of the messages that are set aside, for good
    Drop(Filter),
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Filter {
    /// Only messages to entities of this type
    #[arg(long = "type", value_name = "NAME")]
    entity_type: Option<String>,
    /// Only messages to the entities with this key
    #[arg(long = "to", value_name = "KEY", allow_negative_numbers = true)]
    receiver: Option<String>,
    /// The same as --to, with the key as a text in JSON. This is for keys with control characters, as in '"a\tb"'
    #[arg(long = "to-json", value_name = "JSON", conflicts_with = "receiver", value_parser = parse_json_text)]
    receiver_as_json: Option<String>,
    /// Only this command
    #[arg(long, value_name = "NAME")]
    kind: Option<String>,
    /// All messages
    #[arg(long, conflicts_with_all = ["entity_type", "receiver", "receiver_as_json", "kind"])]
    all: bool,
}

fn parse_json_text(json: &str) -> Result<String, &'static str> {
    serde_json::from_str(json).map_err(|_| r#"expected a text in JSON, as in '"a\tb"'"#)
}

/// Returns the command that delivers the messages of a filter.
pub(super) fn deliver_command(entity_type: Option<&str>, key: Option<&str>, kind: Option<&str>) -> CommandLine {
    let command = CommandLine::raftctl("messages deliver").optional("--type", entity_type);
    let command = match key {
        // Not every shell can write a control character, and none can pass on a NUL.
        Some(key) if key.contains(needs_escape) => command.option("--to-json", printable_json(&key)),
        key => command.optional("--to", key),
    };
    let is_for_all = entity_type.is_none() && key.is_none() && kind.is_none();
    if is_for_all { command.fixed("--all") } else { command.optional("--kind", kind) }
}

pub(super) fn run(node: &NodeClient, out: Printer, options: &MessagesOptions) -> Result<(), Failure> {
    if !shards::exist(node)? {
        return Err(Failure::WrongOptions("that node runs no entities, so it has no such messages; correct --node"));
    }
    let Some(order) = &options.order else {
        return list_shards(node, out, ROUTE, |shards| format_listing(node, shards));
    };
    let (Order::SetAside(chosen) | Order::Deliver(chosen) | Order::Drop(chosen)) = order;
    let mut filter = MessageFilter::default();
    filter.entity_type = chosen.entity_type.clone();
    filter.key = chosen.receiver.clone().or_else(|| chosen.receiver_as_json.clone());
    filter.kind = chosen.kind.clone();
    let deliver = deliver_command(filter.entity_type.as_deref(), filter.key.as_deref(), filter.kind.as_deref());
    let deliver = node.address_command(deliver);
    let request = match order {
        Order::SetAside(_) => MessagesRequest::SetAside(filter),
        Order::Deliver(_) => MessagesRequest::Deliver(filter),
        Order::Drop(_) => MessagesRequest::Drop(filter),
    };
    let answer = node.post::<MessagesAnswer>(ROUTE, &request)?;
    let count = format_cell(answer.messages);
    let text = match order {
        Order::SetAside(_) => {
            format!("such messages are set aside from now on, as raftctl messages shows. To end that: {deliver}")
        }
        Order::Deliver(_) => format!("{count} messages are being delivered. raftctl messages shows what is left"),
        Order::Drop(_) => {
            format!("{count} messages are dropped. If you have set them aside, let later ones pass with: {deliver}")
        }
    };
    out.print_line(|| text, [answer.json()])
}

pub(super) type Shards<Report> = [Received<ShardRow<Report>>];

/// Prints what a route says of each shard, and fails if one is missing.
pub(super) fn list_shards<Report: DeserializeOwned>(
    node: &NodeClient,
    out: Printer,
    route: &str,
    format: impl FnOnce(&Shards<Report>) -> String,
) -> Result<(), Failure> {
    let listing = node.get::<ShardsAnswer<_>>(&format!("{route}?{}", node.leader_timeout_ms()))?;
    let printed = out.print(|| format(&listing.shards), listing.shards.iter().map(Received::json));
    let silent: Vec<_> = listing.shards.iter().filter(|shard| shard.report.is_none()).collect();
    let Some(first) = silent.first() else { return printed };
    let numbers = Value::from_iter(silent.iter().map(|shard| shard.shard));
    let problem = first.problem.as_deref().unwrap_or("their reports cannot be read; check --node");
    Err(super::errors::incomplete(format!("the shards {numbers} are not listed: {problem}")))
}

fn format_listing(node: &NodeClient, shards: &Shards<Messages>) -> String {
    let reports = || shards.iter().filter_map(|row| Some((row.shard, row.report.as_ref()?)));
    let mut groups: Vec<_> =
        reports().flat_map(|(shard, report)| report.groups.iter().map(move |group| (shard, group))).collect();
    groups.sort_by_key(|(_, group)| (group.state == "queued", std::cmp::Reverse(group.bytes)));
    let mut table = new_table(["SHARD", "TO SHARD", "STATE", "TYPE", "KIND", "MESSAGES", "SIZE", "MOST GO TO"]);
    for (shard, group) in groups.iter().take(ROWS_MAX) {
        let keys: Vec<_> = group.keys.iter().map(|(key, count)| format!("{key:?} ({count})")).collect();
        table.add_row([
            shard.to_string(),
            format_cell(group.to_shard),
            group.state.replace('_', " "),
            group.r#type.clone(),
            group.kind.clone(),
            group.count.to_string(),
            format_size(group.bytes),
            keys.join(", "),
        ]);
    }
    let mut lines = vec![if groups.is_empty() {
        "no messages wait in the shards that answer".to_owned()
    } else {
        table.trim_fmt()
    }];
    lines.extend((groups.len() > ROWS_MAX).then(|| format!("--json shows {} further rows.", groups.len() - ROWS_MAX)));
    lines.extend(reports().any(|(_, report)| report.is_estimated).then(|| "Large numbers are estimates.".to_owned()));
    let holds = reports().flat_map(|(_, report)| &report.holds);
    let holds =
        BTreeSet::from_iter(holds.map(|hold| (hold.r#type.as_deref(), hold.key.as_deref(), hold.kind.as_deref())));
    for (entity_type, key, kind) in holds {
        let deliver = node.address_command(deliver_command(entity_type, key, kind));
        lines.push(format!("Messages are set aside until you run: {deliver}"));
    }
    lines.join("\n")
}
