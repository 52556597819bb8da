//! `raftctl can-stop` for clusters whose build does not know that question, as during an upgrade from commit f00ddb2.
//!
//! The leader's status shows which voters answer and have caught up. A follower of such a build often does not know where
//! the leader serves HTTP. It then vouches only for itself and the leader.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use raft_actor::extension::ErrorCode;

use crate::errors::{Failure, cannot_check, refused};
use crate::node_client::NodeClient;
use crate::received::Received;
use crate::reports::{PeerStatus, Status};

/// How long the voters have to answer the leader.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// Time between two looks at the leader's status.
const ASK_EVERY: Duration = Duration::from_millis(50);

/// Returns whether a node has refused `can-stop` only because its own build or its leader's does not know the question.
pub(crate) fn is_unknown_question(node: &NodeClient, failure: &Failure) -> bool {
    // Builds that know the question also tell the others their version.
    let has_old_leader =
        |status: Received<Status>| status.leader_id.is_some_and(|id| !status.versions.contains_key(&id));
    match failure.code() {
        Some(ErrorCode::NoSuchRoute) => true,
        Some(ErrorCode::Timeout) => node.status().is_ok_and(has_old_leader),
        _ => false,
    }
}

/// Decides whether node `id` can be stopped. Returns what the permission relies on.
pub(crate) fn can_stop(node: &NodeClient, id: u64) -> Result<&'static str, Failure> {
    let asked_at = Instant::now();
    let status = current_status(node)?;
    if status.group.is_some() && node.group().is_none() {
        return Err(cannot_check("a node runs an older build, so ask for each group with --group N"));
    }
    let voters = &status.voters;
    if !voters.contains(&id) && !status.learners.contains(&id) {
        let detail = format!(
            "node {id} is no member of the cluster; check the number. A node that was removed can always be stopped"
        );
        return Err(refused(ErrorCode::NotMember, detail));
    }
    if status.changing_to.is_some() {
        let detail = format!("do not stop node {id} now: the members are being changed; ask again when that has ended");
        return Err(refused(ErrorCode::MajorityAtRisk, detail));
    }
    let Some(leader) = leader_client(node, &status) else {
        let detail = format!(
            "cannot check whether node {id} can be stopped, because of an older build. Ask the leader with --node"
        );
        check_majority(voters, id, &present_for_follower(&status)).map_err(|_| cannot_check(detail))?;
        return Ok("the leader runs an older build, so this relies on one follower's status");
    };
    let committed = status.commit_index;
    let until = Instant::now() + ANSWERS_WITHIN;
    loop {
        // Only an answer that is younger than the question shows that a voter is still there.
        let waited = asked_at.elapsed();
        match check_majority(voters, id, &present_for_leader(&*current_status(&leader)?, committed, waited)) {
            Ok(()) => return Ok("a node runs an older build, so this relies on the leader's status"),
            Err(failure) if asked_at + waited >= until => return Err(failure),
            Err(_) => std::thread::sleep(ASK_EVERY),
        }
    }
}

/// Returns the status of a node that has applied everything that is committed. Its leader asks all members for that.
fn current_status(node: &NodeClient) -> Result<Received<Status>, Failure> {
    node.get(&format!("/raft/status?consistency=linearizable&{}", node.leader_timeout_ms()))
}

/// Returns a client of the leader, if the node with this status leads or knows where the leader answers.
fn leader_client(node: &NodeClient, status: &Status) -> Option<NodeClient> {
    if status.is_leader() {
        return Some(node.clone());
    }
    let leader = node.at(status.url_of(status.leader_id?)?, node.time_left()).ok()?;
    let theirs = leader.status().ok()?;
    (Some(theirs.node_id) == status.leader_id && theirs.cluster == status.cluster).then_some(leader)
}

/// Returns the leader, and the members that have answered it within `waited` and hold the log through `committed`.
fn present_for_leader(status: &Status, committed: u64, waited: Duration) -> BTreeSet<u64> {
    let is_present = |peer: &PeerStatus| {
        let has_answered = peer.last_contact_ms.is_some_and(|ms| Duration::from_millis(ms) < waited);
        has_answered && peer.state != "repair" && peer.match_index >= committed
    };
    status.peers.iter().filter(|(_, peer)| is_present(peer)).map(|(id, _)| *id).chain(own_id_if_sound(status)).collect()
}

/// Returns the follower with this status, and its leader.
fn present_for_follower(status: &Status) -> BTreeSet<u64> {
    own_id_if_sound(status).into_iter().chain(status.leader_id).collect()
}

fn own_id_if_sound(status: &Status) -> Option<u64> {
    (!status.damaged && status.disk_room.as_deref() != Some("full")).then_some(status.node_id)
}

/// Fails unless the voters that are present are a majority without `stopped`.
fn check_majority(voters: &BTreeSet<u64>, stopped: u64, present: &BTreeSet<u64>) -> Result<(), Failure> {
    let (left, absent): (Vec<u64>, Vec<u64>) =
        voters.iter().filter(|id| **id != stopped).partition(|id| present.contains(id));
    let left = left.len();
    let needed = voters.len() / 2 + 1;
    if left >= needed || !voters.contains(&stopped) {
        return Ok(());
    }
    let voters = voters.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    let mut parts = vec![format!(
        "do not stop node {stopped} now: {left} of the voters {voters} would be left, and a majority is {needed}"
    )];
    parts.extend(absent.iter().map(|id| format!("node {id} does not answer or has not caught up")));
    Err(refused(ErrorCode::MajorityAtRisk, parts.join("; ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn leader_status_counts_voters_that_answered_and_caught_up() {
        let peer = |index: u64, state: &str, ms: Option<u64>| json!({ "match_index": index, "state": state, "last_contact_ms": ms });
        let peers = json!({
            "2": peer(9, "replicate", Some(5)),
            "3": peer(9, "replicate", Some(60)),
            "4": peer(8, "replicate", Some(5)),
            "5": peer(9, "repair", Some(5)),
            "6": peer(0, "probe", None),
        });
        let status = Status { node_id: 1, peers: serde_json::from_value(peers).expect("peers"), ..Status::default() };
        assert_eq!(present_for_leader(&status, 9, Duration::from_millis(50)), [1, 2].into());
    }

    #[test]
    fn follower_status_counts_only_itself_and_its_leader() {
        let status = Status { node_id: 1, leader_id: Some(2), voters: (1..=5).collect(), ..Status::default() };
        assert_eq!(present_for_follower(&status), [1, 2].into());
    }

    #[test]
    fn stop_is_refused_without_a_majority_of_other_voters() {
        let voters = [1, 2, 3].into();
        let present = [1, 2].into();
        assert!(check_majority(&voters, 3, &present).is_ok() && check_majority(&voters, 4, &present).is_ok());
        let Err(Failure::Refused { detail, .. }) = check_majority(&voters, 2, &present) else {
            panic!("it is allowed")
        };
        let expected = "do not stop node 2 now: 1 of the voters 1, 2, 3 would be left, and a majority is 2; node 3 does not \
                        answer or has not caught up";
        assert_eq!(detail, expected);
    }
}
