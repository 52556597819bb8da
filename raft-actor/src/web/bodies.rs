//! The JSON of the routes for operators, as types that nodes and `raftctl` share.
//!
//! A node reads requests and writes answers. The feature `operator-client` adds the other direction, also for
//! [`StateCheck`](crate::handle::StateCheck) and [`Repaired`](crate::handle::Repaired).
//!
//! A node refuses unknown fields, so a request leaves out a later field unless it is used. A client ignores unknown fields, and
//! requires those that all releases send, so that it takes no other JSON for an answer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use raft_actor_core::{GroupId, LogIndex, NodeId, Term};
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

/// The request of `POST /raft/membership`.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MembershipRequest {
    /// The voters afterwards.
    pub voters: Vec<NodeId>,
    /// The learners afterwards.
    #[serde(default)]
    pub learners: Vec<NodeId>,
    /// The addresses of members that are new or have moved.
    #[serde(default, deserialize_with = "deserialize_unique_keys")]
    pub peers: BTreeMap<String, String>,
    /// If set, change the membership only if the cluster has these members now, or is changing to them.
    pub instead_of: Option<ExpectedMembers>,
    /// Whether to change the membership even if the voters that are present would not be a majority afterwards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// The members that the cluster has according to the caller.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ExpectedMembers {
    /// The members with a vote.
    pub voters: Vec<NodeId>,
    /// The members without one.
    #[serde(default)]
    pub learners: Vec<NodeId>,
}

/// The answer of `POST /raft/membership`.
///
/// In a cluster of entities, `voters` has only the voters of the directory. The cluster chooses them, and the other hosts appear
/// in `learners`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct MembershipAnswer {
    /// An entry at which the cluster has these members.
    pub index: LogIndex,
    /// The members without a vote.
    pub learners: BTreeSet<NodeId>,
    /// The term in which the change has ended.
    pub term: Term,
    /// The members with a vote.
    pub voters: BTreeSet<NodeId>,
}

impl MembershipAnswer {
    /// Confirms a change.
    pub fn new(index: LogIndex, term: Term, voters: BTreeSet<NodeId>, learners: BTreeSet<NodeId>) -> Self {
        Self { index, learners, term, voters }
    }
}

/// The request of `POST /raft/check-address`.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AddressRequest {
    /// The node that should answer.
    pub id: NodeId,
    /// Its Raft address.
    pub address: String,
}

impl AddressRequest {
    /// Asks whether this node listens at this address.
    pub fn new(id: NodeId, address: String) -> Self {
        Self { id, address }
    }
}

/// The answer of `POST /raft/check-address`, unless the address is wrong.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct AddressAnswer {
    /// Whether the node has answered there.
    pub confirmed: bool,
    /// Why it has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// The answer of `GET /raft/can-stop`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct CanStopAnswer {
    /// Always true, because a refusal is an error.
    pub can_stop: bool,
    /// What limits the permission, or a warning that no build is in charge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// How many groups of a host were checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<usize>,
    /// Present if the node may have further groups, and has to be asked itself: its URL, if that is known.
    #[serde(default, deserialize_with = "deserialize_present", skip_serializing_if = "Option::is_none")]
    pub http: Option<Option<String>>,
    /// The node that can be stopped.
    pub id: NodeId,
}

impl CanStopAnswer {
    /// Permits a stop.
    pub fn yes(id: NodeId, groups: Option<usize>) -> Self {
        Self { can_stop: true, detail: None, groups, http: None, id }
    }
}

/// The request of `POST /raft/transfer`.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TransferRequest {
    /// The next leader. Without it, the leader chooses one of the other voters; a shard needs it.
    pub to: Option<NodeId>,
}

/// The answer of `POST /raft/transfer`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct TransferAnswer {
    /// The new leader.
    pub leader_id: NodeId,
    /// The shard that it leads, if the group is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u32>,
    /// Its term, if the group is no shard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<Term>,
}

impl TransferAnswer {
    /// Confirms the leader of a shard.
    pub fn of_shard(shard: u32, leader_id: NodeId) -> Self {
        Self { leader_id, shard: Some(shard), term: None }
    }
}

/// The answer of `POST /raft/snapshot`.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct SnapshotAnswer {
    /// How many groups of a host of entities have taken a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<usize>,
    /// The last entry in the snapshot of the first group.
    pub index: LogIndex,
}

/// The answer of `POST /raft/purge`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct PurgeAnswer {
    /// How many groups were purged.
    pub groups: usize,
    /// The hosts that have erased deleted data.
    pub hosts: BTreeSet<NodeId>,
    /// Always true, because an incomplete purge is an error.
    pub purged: bool,
}

/// The request of `POST /raft/repair`.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RepairRequest {
    /// The member whose state all others get.
    pub from: NodeId,
    /// Whether to [force](crate::handle::RepairOptions::force) the repair.
    #[serde(default)]
    pub force: bool,
}

impl RepairRequest {
    /// Asks for a repair.
    pub fn new(from: NodeId, force: bool) -> Self {
        Self { from, force }
    }
}

/// The answer of `POST /raft/drop-timer`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct DropTimerAnswer {
    /// The name of the timer.
    pub dropped: String,
}

/// A group in the answer of `GET /raft/groups`. A shard has further fields.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct GroupRow {
    /// The id of the group.
    pub group: GroupId,
    /// Its leader, if that is known.
    pub leader_id: Option<NodeId>,
    /// The members with a vote.
    pub voters: Vec<NodeId>,
    /// The members without one.
    pub learners: Vec<NodeId>,
    /// The term of this host's member, if it has one.
    pub term: Option<Term>,
    /// The last entry that this member has applied.
    pub last_applied: Option<LogIndex>,
    /// The code of the worst problem.
    pub problem: Option<String>,
    /// The build that runs the commands, if one is in charge.
    #[serde(default)]
    pub build_in_charge: Option<String>,
    /// The members that are standbys. A host of entities knows all of them, and any other host only its own.
    #[serde(default)]
    pub standbys: Vec<NodeId>,
    /// What the switch to the next build waits for.
    #[serde(default)]
    pub switch_waits: Option<String>,
}

/// Tells a field that is null from one that is absent.
#[cfg(feature = "operator-client")]
fn deserialize_present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// Reads a map and refuses duplicate keys. serde would use the last value, so a typing error could give a member the
/// wrong address.
fn deserialize_unique_keys<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, String>, D::Error> {
    struct UniqueKeyMap;

    impl<'de> Visitor<'de> for UniqueKeyMap {
        type Value = BTreeMap<String, String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an address for each of some node numbers")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
            let mut map = BTreeMap::new();
            while let Some((id, address)) = entries.next_entry::<String, String>()? {
                if map.contains_key(&id) {
                    return Err(A::Error::custom(format_args!("node {id} has two addresses in \"peers\"")));
                }
                map.insert(id, address);
            }
            Ok(map)
        }
    }

    deserializer.deserialize_map(UniqueKeyMap)
}
