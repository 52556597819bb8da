//! `raftctl messages`: lists the messages between entities that wait, and sets them aside, delivers them or drops them.

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::new_cluster_commands::shell_quote;
use super::node_client::NodeClient;
use super::progress::format_size;
use super::tables::{format_cell, new_table};
use super::{Failure, Printer, shards};

const ROUTE: &str = "/raft/messages";
/// Maximum number of rows for people.
const ROWS_MAX: usize = 40;

/// Shows which messages between entities fill the queues, and which are set aside
#[derive(Debug, Default, Args)]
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
    #[arg(long = "to", value_name = "KEY")]
    receiver: Option<String>,
    /// Only this command
    #[arg(long, value_name = "NAME")]
    kind: Option<String>,
    /// All messages
    #[arg(long, conflicts_with_all = ["entity_type", "receiver", "kind"])]
    all: bool,
}

/// Returns the options that choose the messages of a filter.
fn format_filter(filter: &Value) -> String {
    let option = |(name, field)| {
        Some(format!("--{name} {}", shell_quote(&filter.get::<&str>(field)?.as_str()?.replace(char::is_control, "?"))))
    };
    let options: Vec<_> = [("type", "type"), ("to", "key"), ("kind", "kind")].into_iter().filter_map(option).collect();
    if options.is_empty() { "--all".to_owned() } else { options.join(" ") }
}

pub(super) fn run(node: &NodeClient, out: Printer, options: &MessagesOptions) -> Result<(), Failure> {
    if !shards::exist(node)? {
        return Err(Failure::WrongOptions("that node runs no entities, so it has no such messages; correct --node"));
    }
    let Some(order) = &options.order else { return list_shards(node, out, ROUTE, format_listing) };
    let (name, filter) = match order {
        Order::SetAside(filter) => ("set_aside", filter),
        Order::Deliver(filter) => ("deliver", filter),
        Order::Drop(filter) => ("drop", filter),
    };
    let filter = json!({ "type": filter.entity_type, "key": filter.receiver, "kind": filter.kind });
    let answer = node.post(ROUTE, &json!({ name: filter }))?;
    let (count, deliver) = (&answer["messages"], format!("raftctl messages deliver {}", format_filter(&filter)));
    let text = match order {
        Order::SetAside(_) => {
            format!("such messages are set aside from now on, as raftctl messages shows. To end that: {deliver}")
        }
        Order::Deliver(_) => format!("{count} messages are being delivered. raftctl messages shows what is left"),
        Order::Drop(_) => {
            format!("{count} messages are dropped. If you have set them aside, let later ones pass with: {deliver}")
        }
    };
    out.print(|| text, [answer])
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

/// Prints what a route says of each shard, and fails if one is missing.
pub(super) fn list_shards(
    node: &NodeClient,
    out: Printer,
    route: &str,
    format: fn(&Value) -> String,
) -> Result<(), Failure> {
    let listing = node.get(&format!("{route}?{}", node.leader_timeout_ms()))?;
    let printed = out.print(|| format(&listing["shards"]), items(&listing["shards"]).cloned());
    let silent: Vec<_> = items(&listing["shards"]).filter(|shard| shard["problem"].is_string()).collect();
    let Some(first) = silent.first() else { return printed };
    let numbers = Value::from_iter(silent.iter().map(|shard| shard["shard"].clone()));
    let detail = format!("the shards {numbers} are not listed: {}", format_cell(&first["problem"]));
    Err(super::errors::incomplete(detail))
}

fn format_listing(shards: &Value) -> String {
    let mut groups: Vec<_> =
        items(shards).flat_map(|shard| items(&shard["groups"]).map(|group| (&shard["shard"], group))).collect();
    groups.sort_by_key(|(_, group)| (group["state"] == "queued", std::cmp::Reverse(group["bytes"].as_u64())));
    let mut table = new_table(["SHARD", "TO SHARD", "STATE", "TYPE", "KIND", "MESSAGES", "SIZE", "MOST GO TO"]);
    for (shard, group) in groups.iter().take(ROWS_MAX) {
        let cell = |field: &str| format_cell(&group[field]).escape_debug().to_string();
        let keys: Vec<_> = items(&group["keys"]).map(|pair| format!("{} ({})", pair[0], pair[1])).collect();
        let (state, size) = (cell("state").replace('_', " "), format_size(group["bytes"].as_u64().unwrap_or(0)));
        table.add_row([
            shard.to_string(),
            cell("to_shard"),
            state,
            cell("type"),
            cell("kind"),
            cell("count"),
            size,
            keys.join(", "),
        ]);
    }
    let mut lines = vec![if groups.is_empty() {
        "no messages wait in the shards that answer".to_owned()
    } else {
        table.trim_fmt()
    }];
    lines.extend((groups.len() > ROWS_MAX).then(|| format!("--json shows {} further rows.", groups.len() - ROWS_MAX)));
    lines.extend(
        items(shards).any(|shard| shard["is_estimated"] == true).then(|| "Large numbers are estimates.".to_owned()),
    );
    let holds: BTreeSet<_> = items(shards).flat_map(|shard| items(&shard["holds"])).map(format_filter).collect();
    lines.extend(
        holds.iter().map(|hold| format!("Messages are set aside until you run: raftctl messages deliver {hold}")),
    );
    lines.join("\n")
}
