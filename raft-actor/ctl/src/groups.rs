//! `raftctl groups` and `raftctl check`.

use serde_json::Value;

use super::node_client::NodeClient;
use super::tables::{format_cell, format_ids, new_table};
use super::{Failure, Printer, shard_table, shards};

/// How many groups wait together for a member that does not answer.
const GROUPS_AT_ONCE: usize = 16;

/// Returns the subcommands.
pub(super) fn commands() -> [clap::Command; 3] {
    [
        clap::Command::new("groups")
            .about("Shows the Raft groups of the node given by --node, or all shards of its cluster, with their leaders and problems"),
        clap::Command::new("check")
            .about("Compares the states of all members at one index, in each group. The exit code is 1 if they differ, or if one could not be compared"),
        clap::Command::new("drop-timer")
            .about("Deletes the timer whose handler panics, for good. Give --node the leader, whose status shows that timer"),
    ]
}

fn rows(listing: &Value) -> Vec<Value> {
    listing["groups"].as_array().cloned().unwrap_or_default()
}

pub(super) fn groups(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let listing = node.get("/raft/groups")?;
    if shards::are_in(&listing) && rows(&listing).is_empty() {
        return Err(shards::none_known());
    }
    let text = || {
        if !shards::are_in(&listing) {
            return format_table(&listing);
        }
        let mut lines = vec![shard_table::format_table(&listing)];
        lines.extend(node.credentials().group.is_none().then(|| shards::format_shares(&listing)));
        lines.extend(shard_table::describe_problems(&listing));
        lines.join("\n")
    };
    out.print(text, rows(&listing))
}

pub(super) fn drop_timer(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let answer = node.post("/raft/drop-timer", &Value::Null)?;
    out.print(|| format!("dropped {}", format_cell(&answer["dropped"])), [answer.clone()])
}

fn format_table(listing: &Value) -> String {
    let mut table = new_table(["GROUP", "LEADER", "VOTERS", "LEARNERS", "TERM", "APPLIED", "PROBLEM"]);
    for group in rows(listing) {
        table.add_row(["group", "leader_id", "voters", "learners", "term", "last_applied", "problem"].map(|field| {
            match &group[field] {
                ids @ Value::Array(_) => format_ids(ids).unwrap_or_else(|| "-".to_owned()),
                value => format_cell(value).replace('_', " "),
            }
        }));
    }
    table.trim_fmt()
}

/// Returns a client for a member of this group. A shard may be on other hosts than `node`.
fn member_of(node: &NodeClient, group: &Value) -> Result<NodeClient, Failure> {
    let member = match group["voters"].as_array().filter(|_| group["shard"].is_u64()) {
        Some(hosts) => shards::client_of(node, hosts)?,
        None => node.clone(),
    };
    Ok(member.for_group(group["group"].as_u64()))
}

/// Returns a client for a member of the group that `--group` names, or `node` without that option.
pub(super) fn member_of_chosen_group(node: &NodeClient) -> Result<NodeClient, Failure> {
    let Some(chosen) = node.credentials().group else { return Ok(node.clone()) };
    let groups = rows(&node.get("/raft/groups")?);
    groups.iter().find(|row| row["group"] == chosen).map_or_else(|| Ok(node.clone()), |row| member_of(node, row))
}

fn check_group(node: &NodeClient, group: &Value) -> Result<Value, Failure> {
    member_of(node, group)?.post("/raft/check", &Value::Null)
}

/// Checks one group after another, so that no node holds copies of all their states at once. Once a member has not answered,
/// checks several together, because each would wait for it again.
fn check_groups<'a>(
    node: &'a NodeClient,
    mut groups: &'a [Value],
) -> impl Iterator<Item = Result<Value, Failure>> + 'a {
    let mut at_once = 1;
    let check_next = move || {
        let next = groups.split_off(..at_once.min(groups.len())).filter(|next| !next.is_empty())?;
        let results: Vec<_> = std::thread::scope(|scope| {
            let checks: Vec<_> = next.iter().map(|group| scope.spawn(move || check_group(node, group))).collect();
            checks.into_iter().map(|check| check.join().expect("a request does not panic")).collect()
        });
        let mut left_out = results.iter().flatten().filter_map(|result| result["not_compared"].as_object()).flatten();
        if left_out.any(|(_, reason)| reason == "no_answer") {
            at_once = GROUPS_AT_ONCE;
        }
        Some(results)
    };
    std::iter::from_fn(check_next).flatten()
}

pub(super) fn check(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let listing = node.get("/raft/groups")?;
    let (mut groups, mut problems, mut checked) = (rows(&listing), Vec::new(), 0);
    if shards::are_in(&listing) && node.credentials().group.is_none() {
        problems.extend(groups.is_empty().then(|| "this host knows no shards yet".to_owned()));
        groups.insert(0, listing["directory"].clone());
    }
    let has_several = groups.len() > 1;
    let foreign = groups.extract_if(.., |row| has_several && row["problem"] == "not_member");
    problems.extend(
        foreign.map(|row| format!("group {}: this host is no member, so ask another one with --node", row["group"])),
    );
    for (row, result) in groups.iter().zip(check_groups(node, &groups)) {
        let group = &row["group"];
        let prefix = if has_several { format!("group {group}: ") } else { String::new() };
        let mut result = match result {
            Err(Failure::Refused { detail, .. }) if has_several => {
                problems.push(format!("{prefix}{detail}"));
                if node.time_left().is_zero() { break } else { continue }
            }
            result => result?,
        };
        (result["group"], checked) = (group.clone(), checked + 1);
        // A node of an earlier release says that the members agree even if it has left some out.
        if result["not_compared"].as_object().is_some_and(|left_out| !left_out.is_empty()) {
            result["agree"] = false.into();
        }
        let left_out = result["not_compared"].as_object().into_iter().flatten();
        problems.extend(left_out.map(|(id, _)| format!("{prefix}node {id} was not compared")));
        problems.extend(
            format_ids(&result["diverged"])
                .map(|ids| format!("{prefix}{}", advice(&ids, &result, has_several.then_some(group)))),
        );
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
    let mut lines = match (format_ids(&result["diverged"]).is_none(), ids.len()) {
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
            Some("other_build") => "no node with another digest runs the same executable",
            Some(_) | None => "it has no digest at this entry; its log says why, unless it has just restarted",
        };
        format!("  node {id} was not compared: {reason}")
    }));
    lines.join("\n")
}

/// `group`: the group that a repair has to name, if the node has several.
fn advice(diverged: &str, result: &Value, group: Option<&Value>) -> String {
    match (result["advice"].as_str(), group) {
        (Some(advice), Some(group)) => format!("{advice}. A repair needs --group {group}"),
        (Some(advice), None) => advice.to_owned(),
        (None, _) => format!(
            "the state has diverged on node {diverged}: apply is not deterministic, or data was changed on the disk. Correct that, \
             upgrade all nodes, and run raftctl repair; see docs/operate/RECOVERY.md#a-diverged-member"
        ),
    }
}
