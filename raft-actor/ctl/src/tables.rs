//! Formats results as tables for people.

use std::fmt::Display;

use comfy_table::{CellAlignment, presets};
use raft_actor::handle::JoiningNode;

use super::command_line::CommandLine;
use super::members::Member;
use super::reports::{Builds, CannotApply, PeerStatus, Slowness, Status};
use super::user_text::printable;

/// A table without borders. Each row is one line, whatever its cells hold.
pub(super) struct Table(comfy_table::Table);

impl Table {
    pub(super) fn add_row(&mut self, cells: impl IntoIterator<Item: Display>) {
        self.0.add_row(Vec::from_iter(cells.into_iter().map(printable)));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Formats the table without spaces at the ends of its lines.
    pub(super) fn trim_fmt(&self) -> String {
        self.0.trim_fmt()
    }
}

/// Formats a status with one line for each field, followed by the leader's view of the other members.
pub(super) fn format_status(status: &Status) -> String {
    let mut table = borderless_table();
    let mut row = |name: &str, value: String| {
        table.add_row([name, &value]);
    };
    row("node", format!("{} of cluster {}", status.node_id, status.cluster));
    if let Some(group) = status.group {
        row("group", format!("{group}; raftctl groups shows all of this node"));
    }
    row("role", status.role.clone());
    row("term", status.term.to_string());
    row("leader", format_cell(status.leader_id));
    if let Some(missing) = format_ids(&status.waiting_for) {
        row("waits for", format!("node {missing}: a new cluster begins when all its first members run"));
    }
    if status.voters.is_empty() && status.last_log_index == 0 {
        row("waits for", "raftctl add through a member, or raftctl init if the cluster is new".into());
    }
    row("committed", status.commit_index.to_string());
    row("applied", status.last_applied.to_string());
    let first = status.first_log_index;
    let last = status.last_log_index;
    row("log", if first > last { "empty".into() } else { format!("{first} to {last}") });
    row("snapshot", status.snapshot_index.to_string());
    if let Some(error) = status.snapshot_failure.as_deref() {
        row("snapshot fails", format!("{error}. The log grows until one succeeds"));
    }
    for (name, value) in status.builds.iter().flat_map(build_rows) {
        row(name, value);
    }
    if status.damaged {
        row("damaged", "yes: its peers repair its log, until then it has no vote".into());
    }
    if let Some(CannotApply { index, reason }) = &status.cannot_apply {
        row("cannot apply", format!("entry {index}: {reason}; it does not lead"));
    }
    if let Some(ids) = format_ids(&status.diverged) {
        row("diverged", format!("the state of node {ids} differed in the last check; raftctl check says more"));
    }
    if let Some(count) = status.handler_panics {
        row("panics", format!("{count} since the start of this node; its log names the handlers"));
    }
    if let Some(timer) = status.failing_timer.as_deref() {
        row("failing timer", format!("{timer} panics, and later timers wait. Correct it, or run raftctl drop-timer"));
    }
    if status.date_stands_still {
        row(
            "date",
            "stands still, because no majority's clocks agree with this leader's. Without a first date, commands wait. \
             Correct the clocks"
                .to_owned(),
        );
    }
    for Slowness { node_id: node, part, delay_ms: ms } in &status.slow {
        let part = part.replace('_', " ");
        let of = if part == "link" { "to" } else { "of" };
        row("slow", format!("the {part} {of} node {node}: entries wait {ms} ms or more"));
    }
    match status.disk_room.as_deref() {
        Some("low") => row("disk", "nearly full: it takes no commands from clients".into()),
        Some("full") => row("disk", "full: it stores only votes and terms".into()),
        Some(_) | None => {}
    }
    if let Some(known @ 1..) = status.commands_version_max {
        row("commands", format!("version {}; this build knows {known}", format_cell(status.commands_version)));
    }
    if let Some(reason) = status.refused_migration.as_deref() {
        row("migration", format!("{reason}. Correct the script or the rows; the next leader tries again"));
    }
    if status.was_removed {
        row(
            "removed",
            "yes; to let it join again, start it with --join HOST:PORT and an empty --data-dir, and add it".into(),
        );
    }
    if status.wrong_cluster {
        row("wrong cluster", "yes: nodes that it should work with refuse it, so it is not ready".into());
    }
    for conflict in &status.conflicts {
        row("conflict", conflict.detail.clone());
    }
    row("voters", format_id_set(&status.voters));
    row("learners", format_id_set(&status.learners));
    if let Some(next) = &status.changing_to {
        let learners = format_ids(&next.learners).map(|learners| format!(", learners {learners}"));
        row("changing to", format!("voters {}{}", format_id_set(&next.voters), learners.unwrap_or_default()));
    }
    let mut text = table.trim_fmt();
    let mut table = new_table(["PEER", "MATCH", "STATE", "LAST CONTACT"]);
    for (id, peer) in &status.peers {
        table.add_row([vec![id.to_string()], format_progress(Some(peer))].concat());
    }
    if !table.is_empty() {
        text.push_str("\n\n");
        text.push_str(&table.trim_fmt());
    }
    text
}

/// Formats the members with one line for each. `is_latest` says that the status contains everything that was committed.
pub(super) fn format_members(status: &Status, members: &[Member<'_>], is_latest: bool) -> String {
    if members.is_empty() {
        return format!(
            "node {} belongs to no cluster yet; ask a member to add it (raftctl add), or found a new cluster (raftctl init)",
            status.node_id
        );
    }
    let has_labels = members.iter().any(|member| member.labels.is_some());
    let mut table = match has_labels {
        true => new_table(["ID", "ROLE", "ADDRESS", "MATCH", "STATE", "LAST CONTACT", "VERSION", "LABELS"]),
        false => new_table(["ID", "ROLE", "ADDRESS", "MATCH", "STATE", "LAST CONTACT", "VERSION"]),
    };
    for member in members {
        let mut role = member.role.to_owned();
        if member.leader {
            role.push_str(", leads");
        }
        if let Some(reason) = &member.uncounted {
            role.push_str(&format!(", does not count ({})", reason.replace('_', " ")));
        }
        if let Some(next) = member.becomes {
            role.push_str(" => ");
            role.push_str(next);
        }
        let address = format_cell(member.address);
        let labels = has_labels.then(|| format_labels(member));
        let columns =
            [vec![member.id.to_string(), role, address], format_progress(status.peers.get(&member.id))].concat();
        table.add_row(columns.into_iter().chain([format_cell(member.version)]).chain(labels));
    }
    let mut text = table.trim_fmt();
    if status.was_removed {
        return format!(
            "{text}\nNode {} was removed from the cluster. These are the last members that it knew; ask another node for \
             the present ones.",
            status.node_id
        );
    }
    if !status.is_leader() && is_latest {
        let leader = status.leader_id.map_or("no leader is known".to_owned(), |id| format!("ask node {id}"));
        text.push_str(&format!("\nOnly the leader knows how much of the log each member has; {leader}."));
    }
    if !is_latest {
        text.push_str(&format!("\nThere is no leader now. These are the members that node {} knows.", status.node_id));
    }
    text
}

/// Formats labels as `rack=7 zone=b`.
fn format_labels(member: &Member<'_>) -> String {
    let labels = Vec::from_iter(member.labels.into_iter().flatten().map(|(name, value)| format!("{name}={value}")));
    if labels.is_empty() { "-".to_owned() } else { labels.join(" ") }
}

/// Formats a line for each node that waits to be added, with the command that adds it through the node at `url`, with
/// these further options.
pub(super) fn format_joining(newcomers: &[JoiningNode], url: &str, options: &CommandLine) -> String {
    let line = |JoiningNode { node_id: id, address, is_reached, has_other_disk, .. }: &JoiningNode| {
        let (address, warning) = match (address.as_str(), is_reached) {
            ("", _) => ("HOST:PORT", "; it does not know where others reach it".to_owned()),
            (address, _) if *has_other_disk => (address, " again, with a new disk".to_owned()),
            (address, true) => (address, String::new()),
            (address, false) => (address, format!("; {url} cannot connect to it at {address}, which its log explains")),
        };
        let add = CommandLine::add_through(url, id, address).options_of(options);
        format!("\nnode {id} waits to be added{}: {add}", printable(warning))
    };
    newcomers.iter().map(line).collect()
}

/// Returns the lines about the builds, each with its name.
fn build_rows(builds: &Builds) -> Vec<(&'static str, String)> {
    let duty = if builds.is_standby { ", a standby: it passes all requests on to the leader" } else { "" };
    let mut rows = vec![
        ("build", format!("{}{duty}", builds.own)),
        ("in charge", builds.in_charge.clone().unwrap_or_else(|| "no build yet".to_owned())),
    ];
    let members = builds.members.iter().map(|(id, build)| format!("node {id}: {build}"));
    rows.extend(format_ids(members).map(|members| ("builds", members)));
    rows.extend(builds.is_held.then(|| ("switch held", "yes, until no node has --hold-switch".to_owned())));
    rows.extend(builds.waits_for.clone().map(|reason| ("switch waits", reason)));
    rows.extend(builds.unprotected.clone().map(|warning| ("warning", warning)));
    let describe_single = |id| format!("only node {id} serves, so keep it running until the switch");
    rows.extend(builds.single_serving_voter.map(|id| ("warning", describe_single(id))));
    let is_shown =
        |reason: &String| [&builds.waits_for, &builds.unprotected].iter().any(|row| row.as_ref() == Some(reason));
    let not_ready = builds.not_ready.clone().filter(|reason| !is_shown(reason));
    rows.extend(not_ready.map(|reason| ("not ready", reason)));
    // During a rollout, the leader's text has the same advice.
    if builds.waits_for.is_none() {
        rows.extend(builds.too_large.clone().map(|ways| ("next release", ways)));
    }
    if builds.needs_earlier_build {
        let advice =
            "keep the old executable, if there is one, because this database has no snapshot since the switch yet";
        rows.push(("warning", advice.to_owned()));
    }
    if builds.is_on_disk {
        rows.push(("stop", "the database only syncs, and takes no snapshot".to_owned()));
        return rows;
    }
    let Builds { snapshot_ms, stop_timeout_ms, .. } = builds;
    rows.push(("stop", format!("a snapshot takes about {snapshot_ms} of the {stop_timeout_ms} ms that it may take")));
    rows
}

/// Formats numbers as `1, 2, 3`. Returns `None` for an empty list.
pub(super) fn format_ids(ids: impl IntoIterator<Item: Display>) -> Option<String> {
    let ids: Vec<String> = ids.into_iter().map(|id| id.to_string()).collect();
    (!ids.is_empty()).then(|| ids.join(", "))
}

fn format_progress(peer: Option<&PeerStatus>) -> Vec<String> {
    let Some(PeerStatus { match_index, state, last_contact_ms }) = peer else { return vec!["-".to_owned(); 3] };
    vec![match_index.to_string(), state.clone(), format_cell(last_contact_ms.map(|ms| format!("{ms} ms ago")))]
}

/// Formats a missing value as `-`.
pub(super) fn format_cell(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn borderless_table() -> Table {
    let mut table = comfy_table::Table::new();
    table.load_style(presets::NOTHING);
    Table(table)
}

/// Formats ids as `1, 2, 3`, and an empty set as `-`.
pub(super) fn format_id_set(ids: impl IntoIterator<Item: Display>) -> String {
    format_cell(format_ids(ids))
}

pub(super) fn new_table<const N: usize>(header: [&str; N]) -> Table {
    let mut table = borderless_table();
    table.0.set_header(header);
    if let Some(column) = header.iter().position(|name| *name == "MATCH").and_then(|at| table.0.column_mut(at)) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

#[cfg(test)]
mod tests {
    #[test]
    fn name_of_the_cluster_stays_in_its_row() {
        let status = super::Status { cluster: "a\nrole\u{1b}[2J".into(), ..Default::default() };
        let text = super::format_status(&status);
        assert!(text.lines().next().is_some_and(|line| line.ends_with(r"of cluster a\nrole\u{1b}[2J")), "{text}");
    }

    #[test]
    fn status_shows_a_refused_migration() {
        let reason = "migration 2 was refused: no such table: users";
        assert!(
            super::format_status(&super::Status { refused_migration: Some(reason.into()), ..Default::default() })
                .contains(reason)
        );
        assert!(!super::format_status(&Default::default()).contains("migration"));
    }
}
