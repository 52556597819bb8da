//! Reads the present membership from a status, and computes the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor_server::options::Peer;
use raft_transport::tcp::NodeAddress;
use serde_json::{Value, json};

use super::Failure;

/// A member of the cluster, according to the status of one node.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) id: u64,
    pub(super) is_voter: bool,
    /// The member's next role, if a membership change is changing it: "voter", "learner" or "removed".
    pub(super) becomes: Option<&'static str>,
    pub(super) leads: bool,
    /// Why the process that runs under this id does not count, if it does not.
    pub(super) uncounted: Option<String>,
    pub(super) address: Option<String>,
    /// The version of the member's program, or null if the node does not know it.
    pub(super) version: Value,
    /// The member's labels as a JSON object, or null if it has none.
    pub(super) labels: Value,
    /// The leader's view of this member, if the status is from the leader.
    pub(super) peer: Value,
}

impl Member {
    pub(super) fn role(&self) -> &'static str {
        if self.is_voter { "voter" } else { "learner" }
    }

    /// Returns the member as JSON. `is_latest` says that the status contains everything that was committed. Otherwise,
    /// the node may be behind.
    pub(super) fn json(&self, is_latest: bool) -> Value {
        let mut member = json!({
            "id": self.id,
            "role": self.role(),
            "becomes": self.becomes,
            "leader": self.leads,
            "address": self.address,
            "match_index": self.peer["match_index"],
            "state": self.peer["state"],
            "last_contact_ms": self.peer["last_contact_ms"],
            "version": self.version,
            "labels": self.labels,
            "latest": is_latest,
        });
        if let Some(reason) = &self.uncounted {
            member["uncounted"] = reason.as_str().into();
        }
        member
    }
}

/// A node that waits to be added, according to the status of one node.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct JoiningMember {
    pub(super) id: u64,
    /// The address of the waiting node. Empty if that node does not know where others reach it.
    pub(super) address: String,
    /// Whether the node that reported the status can connect to the waiting node.
    pub(super) is_reached: bool,
    /// Whether the waiting node has the id of a member that is gone, but another disk than that member had.
    pub(super) has_other_disk: bool,
}

impl JoiningMember {
    pub(super) fn json(&self) -> Value {
        json!({
            "id": self.id, "role": "waiting", "becomes": null, "leader": false, "address": self.address,
            "match_index": null, "state": null, "last_contact_ms": null, "is_reached": self.is_reached,
            "has_other_disk": self.has_other_disk,
        })
    }
}

/// Returns the nodes that wait to be added. A node that belongs to no cluster itself cannot add any.
pub(super) fn joining_nodes(status: &Value) -> Vec<JoiningMember> {
    let belongs = !target_membership(status).0.is_empty();
    let nodes = status["joining"].as_array().filter(|_| belongs).into_iter().flatten();
    let newcomer = |node: &Value| {
        let address = node["address"].as_str().unwrap_or_default().to_owned();
        let holds = |field: &str| node[field] == Value::Bool(true);
        let (is_reached, has_other_disk) = (holds("is_reached"), holds("has_other_disk"));
        Some(JoiningMember { id: node["node_id"].as_u64()?, address, is_reached, has_other_disk })
    };
    nodes.filter_map(newcomer).collect()
}

/// Returns whether member `id` is gone, and a node with the same id but another disk waits to be added.
pub(super) fn has_other_disk(status: &Value, id: u64) -> bool {
    joining_nodes(status).iter().any(|newcomer| newcomer.id == id && newcomer.has_other_disk)
}

/// Returns whether the configuration gives node `id` a vote.
pub(super) fn has_voter(status: &Value, id: u64) -> bool {
    parse_id_set(&status["voters"]).contains(&id)
}

/// Returns why the process that runs as member `id` does not count, if it does not.
pub(super) fn uncounted_reason(status: &Value, id: u64) -> Option<&str> {
    let listed = status["uncounted"].as_array().into_iter().flatten().find(|member| member["node_id"] == id);
    listed.and_then(|member| member["reason"].as_str()).or(has_other_disk(status, id).then_some("other_disk"))
}

/// Returns all members in a status.
pub(super) fn members_in_status(status: &Value) -> Vec<Member> {
    let (voters, learners) = (parse_id_set(&status["voters"]), parse_id_set(&status["learners"]));
    let next = &status["changing_to"];
    let (next_voters, next_learners) = (parse_id_set(&next["voters"]), parse_id_set(&next["learners"]));
    let member = |id: u64| {
        let is_voter = voters.contains(&id);
        let becomes = match (next_voters.contains(&id), next_learners.contains(&id)) {
            _ if next.is_null() => None,
            (true, _) => Some("voter").filter(|_| !is_voter),
            (_, true) => Some("learner").filter(|_| is_voter),
            (false, false) => Some("removed"),
        };
        let key = id.to_string();
        Member {
            id,
            is_voter,
            becomes,
            uncounted: uncounted_reason(status, id).map(str::to_owned),
            // A removed node hears of no later election.
            leads: status["leader_id"].as_u64() == Some(id) && status["was_removed"] != true,
            address: status["addresses"][&key].as_str().map(str::to_owned),
            version: status["versions"][&key].clone(),
            labels: status["labels"][&key].clone(),
            peer: status["peers"][&key].clone(),
        }
    };
    voters.union(&learners).copied().map(member).collect()
}

/// Returns the body of `POST /raft/membership` that adds a member.
pub(super) fn add_request(status: &Value, peer: &Peer, as_learner: bool) -> Result<Value, Failure> {
    let (mut voters, mut learners) = target_membership(status);
    let seen = json!({ "voters": voters, "learners": learners });
    if voters.is_empty() {
        return Err(Failure::KnowsNobody(format!("node {}", status["node_id"])));
    }
    if let Some(other) = member_at_address(status, peer) {
        return Err(Failure::AddressInUse { id: peer.id, other, address: peer.address.clone() });
    }
    voters.remove(&peer.id);
    learners.remove(&peer.id);
    if as_learner { &mut learners } else { &mut voters }.insert(peer.id);
    let peers = BTreeMap::from([(peer.id, &peer.address)]);
    Ok(json!({ "voters": voters, "learners": learners, "peers": peers, "instead_of": seen }))
}

/// Returns another member that has the same address.
fn member_at_address(status: &Value, peer: &Peer) -> Option<u64> {
    let place: NodeAddress = peer.address.parse().ok()?;
    let (voters, learners) = target_membership(status);
    let is_there = |id: &u64| {
        let address = status["addresses"][id.to_string()].as_str();
        address.is_some_and(|address| address.parse().as_ref() == Ok(&place))
    };
    voters.union(&learners).copied().find(|id| *id != peer.id && is_there(id))
}

/// Returns whether the node already is a member with this role and address, and no change is in progress.
pub(super) fn has_member(status: &Value, peer: &Peer, as_learner: bool) -> bool {
    let role = if as_learner { "learners" } else { "voters" };
    let address = status["addresses"][peer.id.to_string()].as_str();
    // The log records another name for the same address too, such as localhost for 127.0.0.1.
    status["changing_to"].is_null()
        && parse_id_set(&status[role]).contains(&peer.id)
        && address.is_some_and(|address| address.eq_ignore_ascii_case(&peer.address))
}

/// Returns whether the leader has heard from a member within this time. `None` if the status is not from the leader, or
/// if the member is the leader.
pub(super) fn is_in_contact(status: &Value, id: u64, within: Duration) -> Option<bool> {
    let peer = &status["peers"][id.to_string()];
    let is_asleep = status["rests"] == Value::Bool(true);
    (!peer.is_null() && !is_asleep)
        .then(|| peer["last_contact_ms"].as_u64().is_some_and(|ms| u128::from(ms) <= within.as_millis()))
}

/// Returns the body of `POST /raft/membership` that removes a member.
pub(super) fn remove_request(status: &Value, id: u64) -> Result<Value, Failure> {
    let (mut voters, mut learners) = target_membership(status);
    let seen = json!({ "voters": voters, "learners": learners });
    if !voters.remove(&id) && !learners.remove(&id) {
        return Err(Failure::NoMember { id });
    }
    if voters.is_empty() {
        return Err(Failure::LastVoter { id });
    }
    Ok(json!({ "voters": voters, "learners": learners, "instead_of": seen }))
}

/// Returns the present membership, or the next one if a change is in progress. So a new change does not undo the one in
/// progress.
fn target_membership(status: &Value) -> (BTreeSet<u64>, BTreeSet<u64>) {
    let next = &status["changing_to"];
    let now = if next.is_null() { status } else { next };
    (parse_id_set(&now["voters"]), parse_id_set(&now["learners"]))
}

fn parse_id_set(list: &Value) -> BTreeSet<u64> {
    list.as_array().into_iter().flatten().filter_map(Value::as_u64).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status() -> Value {
        json!({
            "leader_id": 1, "voters": [1, 2, 3], "learners": [4], "changing_to": null,
            "addresses": { "1": "a:1", "2": "a:2", "3": "a:3", "4": "a:4" },
            "peers": { "2": { "match_index": 7, "state": "replicate", "last_contact_ms": 12 } },
        })
    }

    fn changing_status() -> Value {
        let mut status = status();
        status["changing_to"] = json!({ "voters": [1, 2, 4], "learners": [] });
        status
    }

    fn peer(text: &str) -> Peer {
        text.parse().expect("a number and an address")
    }

    #[test]
    fn add_keeps_current_and_pending_members() {
        let more = add_request(&status(), &peer("5=b:5"), false).expect("one more");
        let seen = json!({ "voters": [1, 2, 3], "learners": [4] });
        let wanted = json!({ "voters": [1, 2, 3, 5], "learners": [4], "peers": { "5": "b:5" }, "instead_of": seen });
        assert_eq!(more, wanted);
        let more = add_request(&changing_status(), &peer("5=b:5"), true).expect("one more");
        assert_eq!((&more["voters"], &more["learners"]), (&json!([1, 2, 4]), &json!([5])));
        assert_eq!(more["instead_of"], json!({ "voters": [1, 2, 4], "learners": [] }));
    }

    #[test]
    fn add_promotes_learner_or_demotes_voter() {
        let promoted = add_request(&status(), &peer("4=a:4"), false).expect("a voter");
        assert_eq!((&promoted["voters"], &promoted["learners"]), (&json!([1, 2, 3, 4]), &json!([])));
        let demoted = add_request(&status(), &peer("3=a:3"), true).expect("a learner");
        assert_eq!((&demoted["voters"], &demoted["learners"]), (&json!([1, 2]), &json!([3, 4])));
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
        silent["peers"]["2"]["last_contact_ms"] = Value::Null;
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
        status["joining"] = json!([{ "node_id": 5, "address": "b:5", "is_reached": true, "has_other_disk": false }]);
        let newcomer = JoiningMember { id: 5, address: "b:5".to_owned(), is_reached: true, has_other_disk: false };
        assert_eq!(joining_nodes(&status), [newcomer]);
        assert!(!has_other_disk(&status, 5));
        status["voters"] = json!([]);
        assert_eq!(joining_nodes(&status), []);
        assert_eq!(joining_nodes(&changing_status()), [], "an older node says nothing of them");
    }

    /// A node that waits to join knows no members. The request would create a cluster that only consists of the new
    /// node.
    #[test]
    fn add_is_refused_if_membership_is_unknown() {
        let joining = json!({ "node_id": 4, "voters": [], "learners": [], "changing_to": null });
        assert!(matches!(add_request(&joining, &peer("4=a:4"), false), Err(Failure::KnowsNobody(_))));
    }

    #[test]
    fn remove_refuses_non_member_and_last_voter() {
        let fewer = remove_request(&status(), 4).expect("a learner");
        assert_eq!((&fewer["voters"], &fewer["learners"]), (&json!([1, 2, 3]), &json!([])));
        assert_eq!(fewer["instead_of"], json!({ "voters": [1, 2, 3], "learners": [4] }));
        assert_eq!(remove_request(&changing_status(), 4).expect("a future voter")["voters"], json!([1, 2]));
        assert!(matches!(remove_request(&status(), 9), Err(Failure::NoMember { id: 9 })));
        let alone = json!({ "voters": [1], "learners": [2] });
        assert!(matches!(remove_request(&alone, 1), Err(Failure::LastVoter { id: 1 })));
    }

    #[test]
    fn member_list_shows_target_roles() {
        let becomes = |status: &Value| {
            members_in_status(status).iter().map(|member| (member.id, member.becomes)).collect::<Vec<_>>()
        };
        assert_eq!(becomes(&status()), [(1, None), (2, None), (3, None), (4, None)]);
        assert_eq!(becomes(&changing_status()), [(1, None), (2, None), (3, Some("removed")), (4, Some("voter"))]);
        let lines: Vec<Value> = members_in_status(&status()).iter().map(|member| member.json(true)).collect();
        assert_eq!(
            lines[1],
            json!({ "id": 2, "role": "voter", "becomes": null, "leader": false, "address": "a:2", "match_index": 7,
                "state": "replicate", "last_contact_ms": 12, "version": null, "labels": null, "latest": true })
        );
        assert_eq!((&lines[0]["leader"], &lines[3]["role"]), (&json!(true), &json!("learner")));
    }
}
