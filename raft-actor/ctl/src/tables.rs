//! Formats results as tables for people.

use std::collections::BTreeSet;

use comfy_table::{CellAlignment, Table, presets};
use raft_actor::NodeId;
use serde_json::Value;

use super::members::{JoiningMember, Member};

/// Formats a status with one line for each field, followed by the leader's view of the other members.
pub(super) fn format_status(status: &Value) -> String {
    let mut table = borderless_table();
    let mut row = |name: &str, value: String| {
        table.add_row([name, &value]);
    };
    row("node", format!("{} of cluster {}", format_cell(&status["node_id"]), format_cell(&status["cluster"])));
    if !status["group"].is_null() {
        row("group", format!("{}; raftctl groups shows all of this node", status["group"]));
    }
    row("role", format_cell(&status["role"]));
    row("term", format_cell(&status["term"]));
    row("leader", format_cell(&status["leader_id"]));
    if let Some(missing) = format_ids(&status["waiting_for"]) {
        row("waits for", format!("node {missing}: a new cluster begins when all its first members run"));
    }
    if status["voters"].as_array().is_some_and(Vec::is_empty) && status["last_log_index"] == 0 {
        row("waits for", "raftctl add through a member, or raftctl init if the cluster is new".into());
    }
    row("committed", format_cell(&status["commit_index"]));
    row("applied", format_cell(&status["last_applied"]));
    let (first, last) = (&status["first_log_index"], &status["last_log_index"]);
    row(
        "log",
        if first.as_u64() > last.as_u64() {
            "empty".into()
        } else {
            format!("{} to {}", format_cell(first), format_cell(last))
        },
    );
    row("snapshot", format_cell(&status["snapshot_index"]));
    if status["damaged"] == Value::Bool(true) {
        row("damaged", "yes: its peers repair its log, until then it has no vote".into());
    }
    if let Some(index) = status["cannot_apply"]["index"].as_u64() {
        row(
            "cannot apply",
            format!("entry {index}: {}; it does not lead", format_cell(&status["cannot_apply"]["reason"])),
        );
    }
    if let Some(ids) = format_ids(&status["diverged"]) {
        row("diverged", format!("the state of node {ids} differed in the last check; raftctl check says more"));
    }
    if let Some(count) = status["handler_panics"].as_u64() {
        row("panics", format!("{count} since the start of this node; its log names the handlers"));
    }
    if let Some(timer) = status["failing_timer"].as_str() {
        row("failing timer", format!("{timer} panics, and later timers wait. Correct it, or run raftctl drop-timer"));
    }
    for slow in status["slow"].as_array().into_iter().flatten() {
        let (part, node, ms) = (format_cell(&slow["part"]).replace('_', " "), &slow["node_id"], &slow["delay_ms"]);
        let of = if part == "link" { "to" } else { "of" };
        row("slow", format!("the {part} {of} node {node}: entries wait {ms} ms or more"));
    }
    match status["disk_room"].as_str() {
        Some("low") => row("disk", "nearly full: it takes no commands from clients".into()),
        Some("full") => row("disk", "full: it stores only votes and terms".into()),
        Some(_) | None => {}
    }
    if let Some(known @ 1..) = status["commands_version_max"].as_u64() {
        row("commands", format!("version {}; this build knows {known}", format_cell(&status["commands_version"])));
    }
    if let Some(reason) = status["refused_migration"].as_str() {
        row("migration", format!("{reason}. Correct the script or the rows; the next leader tries again"));
    }
    if status["was_removed"] == Value::Bool(true) {
        row(
            "removed",
            "yes; to let it join again, start it with --join HOST:PORT and an empty --data-dir, and add it".into(),
        );
    }
    if status["wrong_cluster"] == Value::Bool(true) {
        row("wrong cluster", "yes: nodes that it should work with refuse it, so it is not ready".into());
    }
    for conflict in status["conflicts"].as_array().into_iter().flatten() {
        row("conflict", format_cell(&conflict["detail"]));
    }
    row("voters", format_ids(&status["voters"]).unwrap_or_else(|| "-".into()));
    row("learners", format_ids(&status["learners"]).unwrap_or_else(|| "-".into()));
    if let Some(voters) = format_ids(&status["changing_to"]["voters"]) {
        let learners = format_ids(&status["changing_to"]["learners"]).map(|learners| format!(", learners {learners}"));
        row("changing to", format!("voters {voters}{}", learners.unwrap_or_default()));
    }
    let mut text = table.trim_fmt();
    let peers = status["peers"].as_object().into_iter().flatten();
    let mut table = new_table(["PEER", "MATCH", "STATE", "LAST CONTACT"]);
    table.add_rows(peers.map(|(id, peer)| [vec![id.clone()], format_progress(peer)].concat()));
    if !table.is_empty() {
        text.push_str("\n\n");
        text.push_str(&table.trim_fmt());
    }
    text
}

/// Formats the members with one line for each. `is_latest` says that the status contains everything that was committed.
pub(super) fn format_members(status: &Value, members: &[Member], is_latest: bool) -> String {
    if members.is_empty() {
        return format!(
            "node {} belongs to no cluster yet; ask a member to add it (raftctl add), or found a new cluster (raftctl init)",
            status["node_id"]
        );
    }
    let has_labels = members.iter().any(|member| member.labels.is_object());
    let mut table = match has_labels {
        true => new_table(["ID", "ROLE", "ADDRESS", "MATCH", "STATE", "LAST CONTACT", "VERSION", "LABELS"]),
        false => new_table(["ID", "ROLE", "ADDRESS", "MATCH", "STATE", "LAST CONTACT", "VERSION"]),
    };
    for member in members {
        let mut role = member.role().to_owned();
        if member.leads {
            role.push_str(", leads");
        }
        if let Some(reason) = &member.uncounted {
            role.push_str(&format!(", does not count ({})", reason.replace('_', " ")));
        }
        if let Some(next) = member.becomes {
            role.push_str(" => ");
            role.push_str(next);
        }
        let address = member.address.clone().unwrap_or_else(|| "-".to_owned());
        let labels = has_labels.then(|| format_labels(&member.labels));
        let columns = [vec![member.id.to_string(), role, address], format_progress(&member.peer)].concat();
        table.add_row(columns.into_iter().chain([format_cell(&member.version)]).chain(labels));
    }
    let mut text = table.trim_fmt();
    if status["was_removed"] == Value::Bool(true) {
        return format!(
            "{text}\nNode {} was removed from the cluster. These are the last members that it knew; ask another node for \
             the present ones.",
            status["node_id"]
        );
    }
    if status["role"] != "leader" && is_latest {
        let leader = status["leader_id"].as_u64();
        let leader = leader.map_or("no leader is known".to_owned(), |id| format!("ask node {id}"));
        text.push_str(&format!("\nOnly the leader knows how much of the log each member has; {leader}."));
    }
    if !is_latest {
        text.push_str(&format!(
            "\nThere is no leader now. These are the members that node {} knows.",
            status["node_id"]
        ));
    }
    text
}

/// Formats labels as `rack=7 zone=b`.
fn format_labels(labels: &Value) -> String {
    let labels = labels.as_object().into_iter().flatten();
    let labels: Vec<String> = labels.map(|(name, value)| format!("{name}={}", format_cell(value))).collect();
    if labels.is_empty() { "-".to_owned() } else { labels.join(" ") }
}

/// Formats a line for each node that waits to be added, with the command that adds it through the node at `url`.
pub(super) fn format_joining(newcomers: &[JoiningMember], url: &str) -> String {
    let line = |JoiningMember { id, address, is_reached, has_other_disk }: &JoiningMember| {
        let (address, warning) = match (address.as_str(), is_reached) {
            ("", _) => ("HOST:PORT", "; it does not know where others reach it".to_owned()),
            (address, _) if *has_other_disk => (address, " again, with a new disk".to_owned()),
            (address, true) => (address, String::new()),
            (address, false) => (address, format!("; {url} cannot connect to it at {address}, which its log explains")),
        };
        format!("\nnode {id} waits to be added{warning}: raftctl --node {url} add {id}={address}")
    };
    newcomers.iter().map(line).collect()
}

/// Formats numbers as `1, 2, 3`. Returns `None` for an empty list.
pub(super) fn format_ids(list: &Value) -> Option<String> {
    let ids: Vec<String> = list.as_array()?.iter().map(format_cell).collect();
    (!ids.is_empty()).then(|| ids.join(", "))
}

fn format_progress(peer: &Value) -> Vec<String> {
    let contact = peer["last_contact_ms"].as_u64().map_or("-".to_owned(), |ms| format!("{ms} ms ago"));
    vec![format_cell(&peer["match_index"]), format_cell(&peer["state"]), contact]
}

pub(super) fn format_cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string(),
    }
}

fn borderless_table() -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table
}

/// Formats ids as `1, 2, 3`, and an empty set as `-`.
pub(super) fn format_id_set(ids: &BTreeSet<NodeId>) -> String {
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    if ids.is_empty() { "-".to_owned() } else { ids.join(", ") }
}

pub(super) fn new_table<const N: usize>(header: [&str; N]) -> Table {
    let mut table = borderless_table();
    table.set_header(header);
    if let Some(column) = header.iter().position(|name| *name == "MATCH").and_then(|at| table.column_mut(at)) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

#[cfg(test)]
mod tests {
    #[test]
    fn status_shows_a_refused_migration() {
        let reason = "migration 2 was refused: no such table: users";
        assert!(super::format_status(&serde_json::json!({ "refused_migration": reason })).contains(reason));
        assert!(!super::format_status(&serde_json::json!({})).contains("migration"));
    }
}
