//! The commands that show, check and maintain the groups of a node.

use raft_actor::handle::{NotCompared, StateCheck};
use raft_actor::internal::ErrorCode;
use raft_actor::web::bodies::{DropTimerAnswer, PurgeAnswer, SnapshotAnswer};
use serde_json::json;

use super::command_line::CommandLine;
use super::errors::{Failure, failure_in_lines};
use super::node_client::NodeClient;
use super::printer::Printer;
use super::received::Received;
use super::reports::{Group, Groups};
use super::tables::{self, format_cell, format_id_set, format_ids, new_table};
use super::{builds, members, shard_table, shards};

/// How many groups wait together for a member that does not answer.
const GROUPS_AT_ONCE: usize = 16;

pub(super) fn status(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let status = node.status()?;
    let text = || {
        let mut text = tables::format_status(&status);
        // The status is that of one group, and a release concerns all groups of the host.
        if node.group().is_none()
            && status.whole_host.is_some()
            && let Ok(listing) = node.get::<Groups>("/raft/groups")
        {
            text.extend(builds::describe_builds(&listing).into_iter().map(|line| format!("\n{line}")));
        }
        text
    };
    out.print(text, [status.json()])
}

pub(super) fn members(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let (status, is_latest) = node.latest_status_if_any()?;
    let members = members::members_in_status(&status, is_latest);
    let waiting = members::joining_nodes(&status);
    let joining = tables::format_joining(waiting, node.url(), &node.access_options());
    let text = || tables::format_members(&status, &members, is_latest) + &joining;
    out.print(text, members.iter().map(|member| json!(member)).chain(waiting.iter().map(members::joining_json)))
}

pub(super) fn snapshot(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let answer = node.post_empty::<SnapshotAnswer>("/raft/snapshot")?;
    let text = match answer.groups {
        Some(groups @ 2..) => format!("there is a snapshot of each of the {groups} groups of this host"),
        Some(_) | None => format!("there is a snapshot of everything through entry {}", answer.index),
    };
    out.print(|| text, [answer.json()])
}

pub(super) fn purge(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let answer = node.post_empty::<PurgeAnswer>("/raft/purge");
    let answer = answer.inspect_err(|failure| out.print_refusal(failure, json!({ "purged": false })))?;
    let answer = node.confirmed(answer, |answer| answer.purged)?;
    let hosts = format_id_set(&answer.hosts);
    out.print(|| format!("deleted data is erased on the nodes {hosts}. Earlier backups still have it"), [answer.json()])
}

pub(super) fn groups(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let listing = node.get::<Groups>("/raft/groups")?;
    if listing.directory.is_some() && listing.groups.is_empty() {
        return Err(shards::none_known());
    }
    let text = || {
        if listing.directory.is_none() {
            return [format_table(&listing)]
                .into_iter()
                .chain(builds::describe_rollout(&listing))
                .collect::<Vec<_>>()
                .join("\n");
        }
        let mut lines = vec![shard_table::format_table(&listing)];
        lines.extend(node.group().is_none().then(|| shards::format_shares(&listing)));
        lines.extend(shard_table::describe_problems(&listing));
        lines.extend(builds::describe_rollout(&listing));
        lines.join("\n")
    };
    out.print(text, listing.groups.iter().map(Received::json))
}

pub(super) fn drop_timer(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let answer = node.post_empty::<DropTimerAnswer>("/raft/drop-timer")?;
    out.print_line(|| format!("dropped {}", answer.dropped), [answer.json()])
}

fn format_table(listing: &Groups) -> String {
    let mut table = new_table(["GROUP", "LEADER", "VOTERS", "LEARNERS", "TERM", "APPLIED", "PROBLEM"]);
    for row in listing.groups.iter().map(|group| &group.raft) {
        table.add_row([
            row.group.to_string(),
            format_cell(row.leader_id),
            format_id_set(&row.voters),
            format_id_set(&row.learners),
            format_cell(row.term),
            format_cell(row.last_applied),
            format_cell(row.problem.as_ref()).replace('_', " "),
        ]);
    }
    table.trim_fmt()
}

/// Returns a client for a member of this group. A shard may be on other hosts than `node`.
fn member_of(node: &NodeClient, group: &Group) -> Result<NodeClient, Failure> {
    let mut hosts = Vec::from_iter(group.raft.voters.iter().map(|host| host.get()));
    if group.raft.leader_id.is_some() && group.shard.is_some() {
        hosts.retain(|host| group.raft.standbys.iter().all(|standby| standby.get() != *host));
    }
    let member = if group.shard.is_some() { node.one_of(&hosts)? } else { node.clone() };
    Ok(member.for_group(Some(group.raft.group.get())))
}

/// Returns a client for a member of the group that `--group` names, or `node` without that option.
pub(super) fn member_of_chosen_group(node: &NodeClient) -> Result<NodeClient, Failure> {
    let Some(chosen) = node.group() else { return Ok(node.clone()) };
    let listing = node.get::<Groups>("/raft/groups")?;
    let row = listing.groups.iter().find(|row| row.raft.group.get() == chosen);
    row.map_or_else(|| Ok(node.clone()), |row| member_of(node, row))
}

fn check_group(node: &NodeClient, group: &Group) -> Result<Received<StateCheck>, Failure> {
    let member = member_of(node, group)?;
    match member.post_empty("/raft/check") {
        Err(refusal) if refusal.code() == Some(ErrorCode::Standby) => {
            builds::leader_of_standby(&member, refusal)?.post_empty("/raft/check")
        }
        result => result,
    }
}

/// Checks one group after another, so that no node holds copies of all their states at once. Once a member has not answered,
/// checks several together, because each would wait for it again.
fn check_groups<'a>(
    node: &'a NodeClient,
    mut groups: &'a [&'a Group],
) -> impl Iterator<Item = Result<Received<StateCheck>, Failure>> + 'a {
    let mut at_once = 1;
    let check_next = move || {
        let next = groups.split_off(..at_once.min(groups.len())).filter(|next| !next.is_empty())?;
        let results: Vec<_> = std::thread::scope(|scope| {
            let checks: Vec<_> = next.iter().map(|group| scope.spawn(move || check_group(node, group))).collect();
            checks.into_iter().map(|check| check.join().expect("a request does not panic")).collect()
        });
        let mut left_out = results.iter().flatten().flat_map(|result| result.not_compared.values());
        if left_out.any(|reason| *reason == NotCompared::NoAnswer) {
            at_once = GROUPS_AT_ONCE;
        }
        Some(results)
    };
    std::iter::from_fn(check_next).flatten()
}

pub(super) fn check(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let listing = node.get::<Groups>("/raft/groups")?;
    let mut groups: Vec<&Group> = listing.groups.iter().map(|group| &**group).collect();
    let mut problems = Vec::new();
    let mut checked = 0;
    if let (Some(directory), None) = (&listing.directory, node.group()) {
        problems.extend(groups.is_empty().then(|| "this host knows no shards yet".to_owned()));
        groups.insert(0, directory);
    }
    let has_several = groups.len() > 1;
    let foreign = groups.extract_if(.., |row| has_several && row.raft.problem.as_deref() == Some("not_member"));
    problems.extend(
        foreign.map(|row| format!("group {}: this host is no member, so ask another one with --node", row.raft.group)),
    );
    for (row, result) in groups.iter().zip(check_groups(node, &groups)) {
        let group = row.raft.group;
        let prefix = if has_several { format!("group {group}: ") } else { String::new() };
        let result = match result {
            Err(Failure::Refused { detail, .. }) if has_several => {
                problems.push(format!("{prefix}{detail}"));
                if node.time_left().is_zero() { break } else { continue }
            }
            result => result?,
        };
        checked += 1;
        // A standby has no state that could differ, because it loads a new one when it takes charge.
        let standbys = match row.shard {
            Some(_) => Vec::from_iter(row.raft.standbys.iter().map(|host| host.get())),
            None if has_several => builds::standbys_in(&node.clone().for_group(Some(group.get())), &result),
            None => builds::standbys_in(node, &result),
        };
        let left_out = result.not_compared.keys().filter(|id| !standbys.contains(&id.get()));
        problems.extend(left_out.map(|id| format!("{prefix}node {id} was not compared")));
        let target = node.address_command(CommandLine::default()).optional("--group", has_several.then_some(group));
        problems.extend(advice(&result, &target).map(|advice| format!("{prefix}{advice}")));
        let result = result.with("group", group.get());
        // Ignore a closed output, because the exit code has to report a difference in any case.
        let _ = out.print(|| format!("{prefix}{}", describe(&result, &standbys)), [result.json()]);
    }
    if checked == 0 && problems.is_empty() {
        problems.push("no group of this node gives a digest, so nothing was compared".to_owned());
    }
    if problems.is_empty() { Ok(()) } else { Err(failure_in_lines(problems)) }
}

fn describe(StateCheck { index, digests, diverged, not_compared, .. }: &StateCheck, standbys: &[u64]) -> String {
    let ids = Vec::from_iter(digests.keys().filter(|id| !not_compared.contains_key(id)));
    let mut lines = match (diverged.is_empty(), ids.len()) {
        (true, 0 | 1) => vec![format!("no two states could be compared at entry {index}")],
        (true, _) => vec![format!("nodes {} agree at entry {index}", format_id_set(ids))],
        (false, _) => {
            let digests = digests.iter().map(|(id, digest)| format!("  node {id}: {digest}"));
            [format!("the states differ at entry {index}")].into_iter().chain(digests).collect()
        }
    };
    lines.extend(not_compared.iter().map(|(id, reason)| {
        let reason = match reason {
            _ if standbys.contains(&id.get()) => "it is a standby, and runs no commands",
            NotCompared::NoAnswer => "it has not answered in time",
            NotCompared::OtherBuild => "no node with another digest runs the same executable",
            _ => "it has no digest at this entry; its log says why, unless it has just restarted",
        };
        format!("  node {id} was not compared: {reason}")
    }));
    lines.join("\n")
}

/// Says what to do if members have diverged. `target`: the options that lead a repair to this cluster and group.
fn advice(result: &StateCheck, target: &CommandLine) -> Option<String> {
    let diverged = format_ids(&result.diverged)?;
    let advice = result.advice.clone().unwrap_or_else(|| format!("the state has diverged on node {diverged}"));
    let target = target.to_string();
    Some(if target.is_empty() { advice } else { format!("{advice}. Give a repair these options too: {target}") })
}
