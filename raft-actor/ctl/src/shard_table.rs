//! Shows the shards and the hosts of a cluster of entities, and says what is wrong with them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::progress::format_size;
use super::reports::{Groups, Host};
use super::tables::{format_cell, format_id_set, format_ids, new_table};
use super::user_text::printable;

/// Maximum number of different problems that get a sentence.
const SENTENCES_MAX: usize = 12;

fn format_age(millis: Option<u64>) -> Option<String> {
    Some(humantime::format_duration(Duration::from_secs(millis? / 1_000)).to_string())
}

pub(super) fn format_table(listing: &Groups) -> String {
    let mut table = new_table([
        "SHARD",
        "GROUP",
        "LEADER",
        "HOSTS",
        "ZONES",
        "MOVING TO",
        "ENTITIES",
        "SIZE",
        "CALLS/S",
        "WAITING",
        "OLDEST",
        "PROBLEM",
    ]);
    for shard in &listing.groups {
        let since = format_age(shard.moving_ms).map(|age| format!(" ({age})")).unwrap_or_default();
        table.add_row([
            format_cell(shard.shard),
            shard.raft.group.to_string(),
            format_cell(shard.raft.leader_id),
            format_id_set(&shard.raft.voters),
            format_id_set(&shard.zones),
            format_cell(shard.moving_to.as_ref().and_then(format_ids).map(|hosts| hosts + &since)),
            format_cell(shard.entities),
            format_cell(shard.size_bytes.map(format_size)),
            format_cell(shard.calls_per_second),
            format_cell(shard.waiting_messages),
            format_cell(format_age(shard.oldest_message_ms)),
            format_cell(shard.raft.problem.as_ref()).replace('_', " "),
        ]);
    }
    table.trim_fmt()
}

/// Returns a sentence for each problem. Shards with the same one share it, and those that take no calls come first.
pub(super) fn describe_problems(listing: &Groups) -> Vec<String> {
    let mut by_problem = BTreeMap::<(bool, String), Vec<u32>>::new();
    for shard in &listing.groups {
        let Some(detail) = &shard.detail else { continue };
        by_problem.entry((shard.available == Some(true), printable(detail))).or_default().extend(shard.shard);
    }
    let mut lines = Vec::new();
    for ((is_available, detail), shards) in by_problem.iter().take(SENTENCES_MAX) {
        let numbers = format_id_set(shards);
        let state = if *is_available { "" } else { ", UNAVAILABLE" };
        lines.push(format!(
            "{} {numbers}{state}: {detail}.",
            if shards.len() == 1 { "Shard" } else { "Each of the shards" }
        ));
    }
    lines.extend(
        (by_problem.len() > SENTENCES_MAX).then(|| "More shards have problems; --json has the details.".to_owned()),
    );
    for Host { id, detail, cut_from, .. } in listing.hosts.iter().flatten() {
        lines.extend(detail.as_ref().map(|detail| format!("Host {id}: {}.", printable(detail))));
        let cut = format_ids(cut_from);
        lines.extend(
            cut.map(|others| format!("Host {id}: its link to host {others} is cut, so its requests take a detour.")),
        );
    }
    lines.extend(listing.directory.as_ref().and_then(|directory| directory.raft.problem.as_ref()).map(|problem| {
        format!("The directory (group 1) has a problem: {}. raftctl status says more.", problem.replace('_', " "))
    }));
    lines
}
