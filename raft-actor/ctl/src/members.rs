//! Reads the present membership from a status, and computes the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::handle::JoiningNode;
use raft_actor::web::bodies::MembershipRequest;
use raft_actor_server::internal::Peer;
use raft_transport::tcp::NodeAddress;
use serde::Serialize;
use serde_json::{Value, json};

use super::command_line::CommandLine;
use super::errors::Failure;
use super::reports::Status;

/// A member of the cluster, according to the status of one node. `raftctl members --json` prints it.
#[derive(Debug, Serialize)]
pub(super) struct Member<'a> {
    pub(super) id: u64,
    pub(super) role: &'static str,
    /// The member's next role, if a membership change is changing it: "voter", "learner" or "removed".
    pub(super) becomes: Option<&'static str>,
    pub(super) leader: bool,
    /// Why the process that runs under this id does not count, if it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) uncounted: Option<&'a str>,
    pub(super) address: Option<&'a String>,
    /// The version of the member's program.
    pub(super) version: Option<&'a String>,
    pub(super) labels: Option<&'a BTreeMap<String, String>>,
    // Only the leader knows these three.
    match_index: Option<u64>,
    state: Option<&'a String>,
    last_contact_ms: Option<u64>,
    /// Whether the status contains everything that was committed. Otherwise, the node may be behind.
    latest: bool,
}

/// Returns the line of `raftctl members --json` for a node that waits to be added.
pub(super) fn joining_json(node: &JoiningNode) -> Value {
    json!({
        "id": node.node_id, "role": "waiting", "becomes": null, "leader": false, "address": node.address,
        "match_index": null, "state": null, "last_contact_ms": null, "is_reached": node.is_reached,
        "has_other_disk": node.has_other_disk,
    })
}

/// Returns the nodes that wait to be added. A node that belongs to no cluster itself cannot add any.
pub(super) fn joining_nodes(status: &Status) -> &[JoiningNode] {
    if target_membership(status).0.is_empty() { &[] } else { &status.joining }
}

/// Returns whether member `id` is gone, and a node with the same id but another disk waits to be added.
pub(super) fn has_other_disk(status: &Status, id: u64) -> bool {
    joining_nodes(status).iter().any(|newcomer| newcomer.node_id.get() == id && newcomer.has_other_disk)
}

/// Returns why the process that runs as member `id` does not count, if it does not.
pub(super) fn uncounted_reason(status: &Status, id: u64) -> Option<&str> {
    let listed = status.uncounted.iter().find(|member| member.node_id == id);
    listed.map(|member| member.reason.as_str()).or(has_other_disk(status, id).then_some("other_disk"))
}

/// Returns all members in a status.
pub(super) fn members_in_status(status: &Status, is_latest: bool) -> Vec<Member<'_>> {
    let member = |id: u64| {
        let role = role_of(id, &status.voters, &status.learners);
        let peer = status.peers.get(&id);
        let next = status.changing_to.as_ref().map(|next| role_of(id, &next.voters, &next.learners));
        Member {
            id,
            role,
            becomes: next.filter(|next| *next != role),
            // A removed node hears of no later election.
            leader: status.leader_id == Some(id) && !status.was_removed,
            uncounted: uncounted_reason(status, id),
            address: status.addresses.get(&id),
            version: status.versions.get(&id),
            labels: status.labels.get(&id),
            match_index: peer.map(|peer| peer.match_index),
            state: peer.map(|peer| &peer.state),
            last_contact_ms: peer.and_then(|peer| peer.last_contact_ms),
            latest: is_latest,
        }
    };
    status.voters.union(&status.learners).copied().map(member).collect()
}

fn role_of(id: u64, voters: &BTreeSet<u64>, learners: &BTreeSet<u64>) -> &'static str {
    match (voters.contains(&id), learners.contains(&id)) {
        (true, _) => "voter",
        (false, true) => "learner",
        (false, false) => "removed",
    }
}

/// Returns the request that adds a member.
pub(super) fn add_request(status: &Status, peer: &Peer, as_learner: bool) -> Result<MembershipRequest, Failure> {
    if target_membership(status).0.is_empty() {
        return Err(Failure::KnowsNobody(format!("node {}", status.node_id)));
    }
    if let Some(other) = member_at_address(status, peer) {
        // Without the placeholder, the command would go to the default node, which may be of another cluster.
        let remove = CommandLine::raftctl("--node URL remove").operand(other).to_string();
        return Err(Failure::AddressInUse { id: peer.id, other, address: peer.address.clone(), remove });
    }
    let mut request = request_without(status, peer.id);
    if as_learner { &mut request.learners } else { &mut request.voters }.push(peer.id.into());
    request.peers.insert(peer.id.to_string(), peer.address.clone());
    Ok(request)
}

/// Returns another member that has the same address.
pub(super) fn member_at_address(status: &Status, peer: &Peer) -> Option<u64> {
    let place: NodeAddress = peer.address.parse().ok()?;
    let (voters, learners) = target_membership(status);
    let is_there = |id: &u64| status.addresses.get(id).is_some_and(|address| address.parse().as_ref() == Ok(&place));
    voters.union(learners).copied().find(|id| *id != peer.id && is_there(id))
}

/// Returns whether the node already is a member with this role and address, and no change is in progress.
pub(super) fn has_member(status: &Status, peer: &Peer, as_learner: bool) -> bool {
    // The log records another name for the same address too, such as localhost for 127.0.0.1.
    status.changing_to.is_none()
        && if as_learner { &status.learners } else { &status.voters }.contains(&peer.id)
        && status.addresses.get(&peer.id).is_some_and(|address| address.eq_ignore_ascii_case(&peer.address))
}

/// Returns whether the leader has heard from a member within this time. `None` if the status is not from the leader, or
/// if the member is the leader.
pub(super) fn is_in_contact(status: &Status, id: u64, within: Duration) -> Option<bool> {
    if status.rests {
        return None;
    }
    let peer = status.peers.get(&id)?;
    Some(peer.last_contact_ms.is_some_and(|ms| u128::from(ms) <= within.as_millis()))
}

/// Returns the request that removes a member.
pub(super) fn remove_request(status: &Status, id: u64) -> Result<MembershipRequest, Failure> {
    let (voters, learners) = target_membership(status);
    if !voters.contains(&id) && !learners.contains(&id) {
        return Err(Failure::NoMember { id });
    }
    let request = request_without(status, id);
    if request.voters.is_empty() { Err(Failure::LastVoter { id }) } else { Ok(request) }
}

/// Returns a request for all members but `id`, which the cluster refuses if its members have changed since this status.
fn request_without(status: &Status, id: u64) -> MembershipRequest {
    let all = |ids: &BTreeSet<u64>| ids.iter().copied().map(NodeId::from).collect();
    let others = |ids: &BTreeSet<u64>| all(&(ids - &[id].into()));
    let mut request = MembershipRequest::default();
    let (voters, learners) = target_membership(status);
    request.voters = others(voters);
    request.learners = others(learners);
    let seen = request.instead_of.insert(Default::default());
    seen.voters = all(voters);
    seen.learners = all(learners);
    request
}

/// Returns the present voters and learners, or the next ones if a change is in progress. So a new change does not undo the one in
/// progress.
fn target_membership(status: &Status) -> (&BTreeSet<u64>, &BTreeSet<u64>) {
    status.changing_to.as_ref().map_or((&status.voters, &status.learners), |next| (&next.voters, &next.learners))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reports::{Members, PeerStatus};

    fn status() -> Status {
        let peer = PeerStatus { match_index: 7, state: "replicate".to_owned(), last_contact_ms: Some(12) };
        Status {
            leader_id: Some(1),
            voters: [1, 2, 3].into(),
            learners: [4].into(),
            addresses: (1..=4).map(|id| (id, format!("a:{id}"))).collect(),
            peers: [(2, peer)].into(),
            ..Status::default()
        }
    }

    fn changing_status() -> Status {
        Status { changing_to: Some(Members { voters: [1, 2, 4].into(), learners: [].into() }), ..status() }
    }

    fn peer(text: &str) -> Peer {
        text.parse().expect("a number and an address")
    }

    #[test]
    fn add_keeps_current_and_pending_members() {
        let more = json!(add_request(&status(), &peer("5=b:5"), false).expect("one more"));
        let seen = json!({ "voters": [1, 2, 3], "learners": [4] });
        let wanted = json!({ "voters": [1, 2, 3, 5], "learners": [4], "peers": { "5": "b:5" }, "instead_of": seen });
        assert_eq!(more, wanted);
        let more = json!(add_request(&changing_status(), &peer("5=b:5"), true).expect("one more"));
        assert_eq!((&more["voters"], &more["learners"]), (&json!([1, 2, 4]), &json!([5])));
        assert_eq!(more["instead_of"], json!({ "voters": [1, 2, 4], "learners": [] }));
    }

    #[test]
    fn add_promotes_learner_or_demotes_voter() {
        let promoted = json!(add_request(&status(), &peer("4=a:4"), false).expect("a voter"));
        assert_eq!((&promoted["voters"], &promoted["learners"]), (&json!([1, 2, 3, 4]), &json!([])));
        let demoted = json!(add_request(&status(), &peer("3=a:3"), true).expect("a learner"));
        assert_eq!((&demoted["voters"], &demoted["learners"]), (&json!([1, 2]), &json!([4, 3])));
    }

    #[test]
    fn readded_member_is_distinguished_from_new_one() {
        assert!(has_member(&status(), &peer("3=a:3"), false) && has_member(&status(), &peer("4=A:4"), true));
        assert!(!has_member(&status(), &peer("3=a:9"), false), "it moves");
        assert!(!has_member(&status(), &peer("3=a:3"), true), "it loses its vote");
        assert!(!has_member(&changing_status(), &peer("4=a:4"), false), "it is on its way");
        let second = Duration::from_secs(1);
        assert_eq!((is_in_contact(&status(), 2, second), is_in_contact(&status(), 1, second)), (Some(true), None));
        assert_eq!(is_in_contact(&status(), 2, Duration::ZERO), Some(false));
        let mut silent = status();
        silent.peers.get_mut(&2).expect("a peer").last_contact_ms = None;
        assert_eq!(is_in_contact(&silent, 2, second), Some(false));
    }

    #[test]
    fn two_members_cannot_share_an_address() {
        let taken = add_request(&status(), &peer("5=A:3"), false);
        assert!(matches!(taken, Err(Failure::AddressInUse { id: 5, other: 3, .. })), "{taken:?}");
    }

    #[test]
    fn only_members_know_pending_joins() {
        let mut status = status();
        let joining = json!([{ "node_id": 5, "address": "b:5", "is_reached": true, "has_other_disk": false }]);
        status.joining = serde_json::from_value(joining.clone()).expect("a node");
        assert_eq!(json!(joining_nodes(&status)), joining);
        assert!(!has_other_disk(&status, 5));
        status.voters.clear();
        assert_eq!(joining_nodes(&status), []);
        assert_eq!(joining_nodes(&changing_status()), [], "this status names none");
    }

    /// A node that waits to join knows no members. The request would create a cluster that only consists of the new
    /// node.
    #[test]
    fn add_is_refused_if_membership_is_unknown() {
        let joining = Status { node_id: 4, ..Status::default() };
        assert!(matches!(add_request(&joining, &peer("4=a:4"), false), Err(Failure::KnowsNobody(_))));
    }

    #[test]
    fn remove_refuses_non_member_and_last_voter() {
        let fewer = json!(remove_request(&status(), 4).expect("a learner"));
        assert_eq!((&fewer["voters"], &fewer["learners"]), (&json!([1, 2, 3]), &json!([])));
        assert_eq!(fewer["instead_of"], json!({ "voters": [1, 2, 3], "learners": [4] }));
        assert_eq!(json!(remove_request(&changing_status(), 4).expect("a future voter"))["voters"], json!([1, 2]));
        assert!(matches!(remove_request(&status(), 9), Err(Failure::NoMember { id: 9 })));
        let alone = Status { voters: [1].into(), learners: [2].into(), ..Status::default() };
        assert!(matches!(remove_request(&alone, 1), Err(Failure::LastVoter { id: 1 })));
    }

    #[test]
    fn member_list_shows_target_roles() {
        let becomes = |status: &Status| {
            members_in_status(status, true).iter().map(|member| (member.id, member.becomes)).collect::<Vec<_>>()
        };
        assert_eq!(becomes(&status()), [(1, None), (2, None), (3, None), (4, None)]);
        assert_eq!(becomes(&changing_status()), [(1, None), (2, None), (3, Some("removed")), (4, Some("voter"))]);
        let lines = json!(members_in_status(&status(), true));
        assert_eq!(
            lines[1],
            json!({ "id": 2, "role": "voter", "becomes": null, "leader": false, "address": "a:2", "match_index": 7,
                "state": "replicate", "last_contact_ms": 12, "version": null, "labels": null, "latest": true })
        );
        assert_eq!((&lines[0]["leader"], &lines[3]["role"]), (&json!(true), &json!("learner")));
    }
}
