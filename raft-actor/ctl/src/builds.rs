//! What `raftctl` says and does for a group that runs one build at a time.

use raft_actor::handle::{NotCompared, StateCheck};

use super::errors::Failure;
use super::node_client::NodeClient;
use super::reports::Status;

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
