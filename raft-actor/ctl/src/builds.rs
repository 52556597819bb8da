//! What `raftctl` says and does for a group that runs one build at a time.

use std::collections::BTreeMap;

use raft_actor::handle::{NotCompared, StateCheck};

use super::errors::Failure;
use super::node_client::NodeClient;
use super::reports::{Groups, Status};
use super::tables::{format_id_set, format_ids};
use super::user_text::printable;

/// Maximum number of sentences about a rollout, and of the groups that one of them names.
const SENTENCES_MAX: usize = 12;
const NAMED_MAX: usize = 16;

/// Like [`describe_builds`], but returns nothing without a rollout.
pub(super) fn describe_rollout(listing: &Groups) -> Vec<String> {
    let is_settled =
        listing.groups.iter().all(|group| group.raft.standbys.is_empty() && group.raft.switch_waits.is_none());
    if is_settled { Vec::new() } else { describe_builds(listing) }
}

/// Returns a sentence for each build in charge, each set of standbys and each reason to wait.
pub(super) fn describe_builds(listing: &Groups) -> Vec<String> {
    let rows = listing.groups.iter().map(|group| (group.shard.map_or(group.raft.group.get(), u64::from), &group.raft));
    let mut by_sentence = BTreeMap::<(u8, String), Vec<u64>>::new();
    for (number, row) in rows {
        let sentences = [
            row.build_in_charge.as_ref().map(|build| format!("build {} is in charge", printable(build))),
            format_ids(&row.standbys).map(|hosts| format!("the standbys are on node {hosts}")),
            row.switch_waits.as_ref().map(|reason| format!("the switch waits: {}", printable(reason))),
        ];
        for (order, sentence) in (0..).zip(sentences) {
            sentence.into_iter().for_each(|sentence| by_sentence.entry((order, sentence)).or_default().push(number));
        }
    }
    let kind = if listing.directory.is_some() { "shard" } else { "group" };
    let describe = |((_, sentence), numbers): (&(u8, String), &Vec<u64>)| match numbers.len() {
        count if count > NAMED_MAX => format!("In {count} {kind}s, {sentence}."),
        1 => format!("In {kind} {}, {sentence}.", numbers[0]),
        _ => format!("In the {kind}s {}, {sentence}.", format_id_set(numbers)),
    };
    let mut lines = Vec::from_iter(by_sentence.iter().take(SENTENCES_MAX).map(describe));
    if by_sentence.len() > SENTENCES_MAX {
        lines.push(format!("raftctl --json groups has the builds of all {kind}s."));
    }
    lines
}

fn is_standby(status: &Status) -> bool {
    status.builds.as_ref().is_some_and(|builds| builds.is_standby)
}

/// Returns a client of the leader, in place of a standby that has given this `refusal`.
pub(super) fn leader_of_standby(standby: &NodeClient, refusal: Failure) -> Result<NodeClient, Failure> {
    let status = standby.status()?;
    let url = status.leader_id.and_then(|leader| status.url_of(leader)).ok_or(refusal)?;
    standby.at(url, standby.time_left())
}

/// Returns the members that gave no digest because they are standbys. Only a member itself knows that, because the build in charge
/// may have one executable for each architecture.
pub(super) fn standbys_in(node: &NodeClient, check: &StateCheck) -> Vec<u64> {
    let without_digest = check.not_compared.iter().filter(|(_, reason)| **reason == NotCompared::NoDigest);
    let mut members = Vec::from_iter(without_digest.map(|(id, _)| id.get()));
    if members.is_empty() {
        return members;
    }
    let Some(status) = node.status().ok().filter(|status| status.builds.is_some()) else { return Vec::new() };
    let status_of = |id: u64| node.at(status.url_of(id)?, std::time::Duration::ZERO).ok()?.status().ok();
    members.retain(|id| status_of(*id).is_some_and(|its| its.node_id == *id && is_standby(&its)));
    members
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::reports::Status;
    use crate::tables::format_status;

    #[test]
    fn groups_with_one_state_of_a_rollout_share_a_sentence() {
        let row = |group: u64, build: &str, standbys: &[u64], waits: Option<&str>| json!({ "group": group, "voters": [1, 2, 3], "learners": [], "build_in_charge": build, "standbys": standbys, "switch_waits": waits });
        let describe =
            |rows| super::describe_rollout(&serde_json::from_value(json!({ "groups": rows })).expect("valid"));
        assert_eq!(describe(vec![row(1, "a", &[], None)]), [""; 0]);
        assert_eq!(
            describe(vec![row(1, "a", &[2], Some("node 2 holds it")), row(2, "a", &[], None)]),
            [
                "In the groups 1, 2, build a is in charge.",
                "In group 1, the standbys are on node 2.",
                "In group 1, the switch waits: node 2 holds it."
            ]
        );
    }

    #[test]
    fn build_in_charge_is_named_without_a_rollout() {
        let groups = json!({ "groups": [{ "group": 1, "voters": [1], "learners": [], "build_in_charge": "a" }] });
        let lines = super::describe_builds(&serde_json::from_value(groups).expect("valid"));
        assert_eq!(lines, ["In group 1, build a is in charge."]);
    }

    #[test]
    fn status_shows_the_builds_and_what_the_switch_waits_for() {
        let builds = json!({
            "own": "0000000b", "in_charge": "0000000a", "is_standby": true, "members": { "1": "0000000a", "2": "0000000b" },
            "waits_for": "node 2 holds the switch", "is_held": true, "not_ready": null, "snapshot_ms": 20, "stop_timeout_ms": 8500,
        });
        let text =
            format_status(&Status { builds: serde_json::from_value(builds).expect("valid"), ..Status::default() });
        let lines = Vec::from_iter(text.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")));
        let expected = [
            "build 0000000b, a standby: it passes all requests on to the leader",
            "in charge 0000000a",
            "builds node 1: 0000000a, node 2: 0000000b",
            "switch held yes, until no node has --hold-switch",
            "switch waits node 2 holds the switch",
            "stop a snapshot takes about 20 of the 8500 ms that it may take",
        ];
        assert!(lines.windows(expected.len()).any(|lines| lines == expected), "{text}");
        assert!(!format_status(&Status::default()).contains("build"));
    }
}
