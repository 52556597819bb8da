//! `raftctl groups` and `raftctl check`.

use serde_json::Value;

use super::node_client::NodeClient;
use super::tables::{format_cell, format_ids, new_table};
use super::{Failure, Printer};

/// Returns the subcommands.
pub(super) fn commands() -> [clap::Command; 2] {
    [
        clap::Command::new("groups")
            .about("Shows the Raft groups of the node given by --node, with their leaders and problems"),
        clap::Command::new("check")
            .about("Compares the states of all members at one index, in each group. The exit code is 1 if they differ"),
    ]
}

fn list(node: &NodeClient) -> Result<Vec<Value>, Failure> {
    Ok(node.get("/raft/groups")?["groups"].as_array().cloned().unwrap_or_default())
}

pub(super) fn groups(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let (groups, mut table) =
        (list(node)?, new_table(["GROUP", "LEADER", "VOTERS", "LEARNERS", "TERM", "APPLIED", "PROBLEM"]));
    for group in &groups {
        table.add_row(["group", "leader_id", "voters", "learners", "term", "last_applied", "problem"].map(|field| {
            match &group[field] {
                ids @ Value::Array(_) => format_ids(ids).unwrap_or_else(|| "-".to_owned()),
                value => format_cell(value).replace('_', " "),
            }
        }));
    }
    out.print(|| table.trim_fmt(), groups)
}

/// Checks one group after another, so that no node holds copies of all their states at once.
pub(super) fn check(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let (groups, mut problems, mut checked) = (list(node)?, Vec::new(), 0);
    let has_several = groups.len() > 1;
    for group in
        groups.iter().filter(|group| !has_several || group["problem"] != "not_member").map(|group| &group["group"])
    {
        let prefix = if has_several { format!("group {group}: ") } else { String::new() };
        let mut result = match node.clone().for_group(group.as_u64()).post("/raft/check", &Value::Null) {
            Err(Failure::Refused { error, .. }) if has_several && error == "no_digest" => continue,
            Err(Failure::Refused { detail, .. }) if has_several => {
                problems.push(format!("{prefix}{detail}"));
                if node.time_left().is_zero() { break } else { continue }
            }
            result => result?,
        };
        (result["group"], checked) = (group.clone(), checked + 1);
        problems.extend(format_ids(&result["diverged"]).map(|ids| format!("{prefix}{}", advice(&ids, &result))));
        // Ignore a closed output, because the exit code has to report a difference in any case.
        let _ = out.print(|| format!("{prefix}{}", describe(&result)), [result.clone()]);
    }
    if checked == 0 && problems.is_empty() {
        problems.push("no group of this node gives a digest, so nothing was compared".to_owned());
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(Failure::Refused { error: "check_failed".to_owned(), detail: problems.join("\n") })
    }
}

fn describe(result: &Value) -> String {
    let members = |field: &str| result[field].as_object().into_iter().flatten();
    let compared = members("digests").filter(|(id, _)| result["not_compared"][id].is_null());
    let (ids, index) = (compared.map(|(id, _)| id.as_str()).collect::<Vec<_>>(), &result["index"]);
    let mut lines = match (result["agree"] == true, ids.len()) {
        (true, 0 | 1) => vec![format!("no two states could be compared at entry {index}")],
        (true, _) => vec![format!("nodes {} agree at entry {index}", ids.join(", "))],
        (false, _) => {
            let digests = members("digests").map(|(id, digest)| format!("  node {id}: {}", format_cell(digest)));
            [format!("the states differ at entry {index}")].into_iter().chain(digests).collect()
        }
    };
    lines.extend(members("not_compared").map(|(id, reason)| {
        let reason = match reason.as_str() {
            Some("no_answer") => "it has not answered in time",
            Some("other_build") => "no other node that has answered runs the same executable",
            Some(_) | None => "it has no digest at this entry, for example because its build gives none",
        };
        format!("  node {id} was not compared: {reason}")
    }));
    lines.join("\n")
}

fn advice(diverged: &str, result: &Value) -> String {
    let has_majority = result["diverged"].as_array().map(Vec::len) < result["digests"].as_object().map(|all| all.len());
    let way_out = match has_majority {
        true => "take a snapshot on the other nodes, and let each of these join again with an empty directory",
        false => "make a backup of the node whose state you want to keep, and restore it",
    };
    format!(
        "the state has diverged on node {diverged}: apply is not deterministic, or data was changed on the disk. Correct that, \
         {way_out}; see docs/operate/RECOVERY.md#a-diverged-member"
    )
}
