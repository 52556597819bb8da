//! The message that asks a node to change the members of the cluster, and its form on the wire if another node leads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use litemap::LiteMap;
use raft_actor_core::{
    ChangeOrigin, DesiredMembership, InvalidMembership, LeaseReadsChange, LogPosition, NodeId, QuorumShortfall,
};
use serde::{Deserialize, Serialize};

use super::responder::{ForwardableOutcome, Responder};
use crate::callers::MembershipError;
use crate::encoding::{decode_record, encode_to_bytes};
use crate::envelope::ForwardError;
use crate::transport::AddressRule;

/// Refuses an address that the transport can never reach, and an address that belongs to another member. A membership
/// with such an address would take effect, but the new member would never be reached. `known` contains the present
/// addresses of the members.
pub(crate) fn check_addresses(
    wanted: &DesiredMembership,
    known: &BTreeMap<NodeId, String>,
    rule: AddressRule,
) -> Result<(), MembershipError> {
    let bad = |detail| Err(MembershipError::BadAddress { detail });
    let is_member = |id: &NodeId| wanted.voters.contains(id) || wanted.learners.contains(id);
    // An address that was wrong before must not prevent other changes.
    let is_new = |id: &NodeId| wanted.addresses.get(id).is_some_and(|given| Some(given) != known.get(id));
    let mut places = LiteMap::new_vec();
    for (id, address) in known.iter().filter(|(id, _)| is_member(id) && !is_new(id)) {
        places.extend(rule(address).ok().map(|place| (place, *id)));
    }
    // Skip empty addresses, because the core refuses them.
    let given = wanted.addresses.iter().filter(|(id, address)| is_member(id) && is_new(id) && !address.is_empty());
    for (id, address) in given {
        let place = match rule(address) {
            Ok(place) => place,
            Err(wrong) => return bad(format!("the address of node {id} cannot be used: {wrong}")),
        };
        if let Some(other) = places.insert(place, *id) {
            return bad(format!(
                "nodes {other} and {id} have the same address {address}; if one of them is gone for good, remove it first"
            ));
        }
    }
    Ok(())
}

/// Asks the node to change the membership, and to send the outcome to the caller.
pub(crate) struct ChangeMembership {
    pub(crate) wanted: DesiredMembership,
    /// The membership that the caller expects to replace. If set, the request fails unless the voters and learners
    /// equal it or the wanted membership, or are already being changed to one of the two.
    pub(crate) instead_of: Option<DesiredMembership>,
    pub(crate) purpose: ChangePurpose,
    pub(crate) timeout: Duration,
    pub(crate) responder: Responder<Result<LogPosition, MembershipError>>,
}

/// What a request wants from the leader, once that has checked which members are present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangePurpose {
    /// A change to the wanted membership.
    Change(ChangeOrigin),
    /// Only the answer whether this member may be stopped. The wanted membership is empty. The answer is
    /// [`MembershipError::Outdated`] if there is no such member.
    AskToStop(NodeId),
}

/// The leader's answer to a forwarded change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum ChangeReply {
    Done(LogPosition),
    InProgress,
    Superseded,
    Outdated,
    Invalid(InvalidMembership),
    NotCaughtUp { waiting_for: Vec<NodeId> },
    MajorityAtRisk(QuorumShortfall),
}

impl ForwardableOutcome for Result<LogPosition, MembershipError> {
    fn to_wire(self) -> Result<Bytes, ForwardError> {
        let verdict = match self {
            Ok(position) => ChangeReply::Done(position),
            // The node that receives the request checks the addresses before it forwards the change, so this error
            // never has to be sent.
            Err(MembershipError::BadAddress { .. }) => return Err(ForwardError::BadRequest),
            Err(MembershipError::InProgress {}) => ChangeReply::InProgress,
            Err(MembershipError::Superseded {}) => ChangeReply::Superseded,
            Err(MembershipError::Outdated {}) => ChangeReply::Outdated,
            Err(MembershipError::Invalid(invalid)) => ChangeReply::Invalid(invalid),
            Err(MembershipError::NotCaughtUp { waiting_for }) => ChangeReply::NotCaughtUp { waiting_for },
            Err(MembershipError::MajorityAtRisk { shortfall }) => ChangeReply::MajorityAtRisk(shortfall),
            // Nothing was changed. The node that forwarded the change tries the next leader, until the deadline.
            Err(MembershipError::NoLeader { leader, .. }) => return Err(ForwardError::NotLeader { leader }),
            Err(MembershipError::TimedOut { maybe_applied: false })
            | Err(MembershipError::NodeStopped { maybe_applied: false, .. }) => return Err(ForwardError::ShuttingDown),
            Err(MembershipError::TimedOut { maybe_applied: true })
            | Err(MembershipError::NodeStopped { maybe_applied: true, .. })
            | Err(MembershipError::Unknown {}) => return Err(ForwardError::Unknown),
        };
        encode_to_bytes(&verdict).map_err(|_| ForwardError::Unknown)
    }
}

/// Decodes the leader's answer to a change that this node forwarded. Returns `None` if the leader certainly did not
/// start the change, so that it can be sent again.
pub(crate) fn from_wire(outcome: Result<Bytes, ForwardError>) -> Option<Result<LogPosition, MembershipError>> {
    let unknown = Err(MembershipError::Unknown {});
    Some(match outcome {
        Ok(bytes) => match decode_record::<ChangeReply>(&bytes) {
            Ok(ChangeReply::Done(position)) => Ok(position),
            Ok(ChangeReply::InProgress) => Err(MembershipError::InProgress {}),
            Ok(ChangeReply::Superseded) => Err(MembershipError::Superseded {}),
            Ok(ChangeReply::Outdated) => Err(MembershipError::Outdated {}),
            Ok(ChangeReply::Invalid(invalid)) => Err(MembershipError::Invalid(invalid)),
            Ok(ChangeReply::NotCaughtUp { waiting_for }) => Err(MembershipError::NotCaughtUp { waiting_for }),
            Ok(ChangeReply::MajorityAtRisk(shortfall)) => Err(MembershipError::MajorityAtRisk { shortfall }),
            // A newer build sent an answer that this one does not know.
            Err(_) => unknown,
        },
        Err(ForwardError::NotLeader { .. } | ForwardError::ShuttingDown) => return None,
        // A leader normally does not answer a membership change with `Overloaded`, `BadRequest` or an error of
        // sessions. If it does, treat the outcome as unknown.
        Err(
            ForwardError::Overloaded
            | ForwardError::BadRequest
            | ForwardError::SessionExpired
            | ForwardError::Unknown
            | ForwardError::Forgotten,
        ) => unknown,
    })
}

/// A forwarded [`DesiredMembership`] with a field that builds without a check of the majority ignore.
#[derive(Serialize)]
struct ForcedMembership<'a> {
    voters: &'a BTreeSet<NodeId>,
    learners: &'a BTreeSet<NodeId>,
    addresses: &'a BTreeMap<NodeId, String>,
    lease_reads: LeaseReadsChange,
    force: bool,
}

/// The field that [`ForcedMembership`] adds.
#[derive(Deserialize)]
struct ForceFlag {
    #[serde(default)]
    force: bool,
}

/// Encodes a request for the leader: the new membership and, if given, the one that it replaces.
pub(crate) fn encode(
    wanted: &DesiredMembership,
    instead_of: Option<&DesiredMembership>,
    purpose: ChangePurpose,
) -> Vec<Bytes> {
    let DesiredMembership { voters, learners, addresses, lease_reads } = wanted;
    let first = match purpose {
        // The question is a message of its own, without items.
        ChangePurpose::AskToStop(_) => return Vec::new(),
        ChangePurpose::Change(ChangeOrigin::Forced) => {
            encode_to_bytes(&ForcedMembership { voters, learners, addresses, lease_reads: *lease_reads, force: true })
        }
        ChangePurpose::Change(_) => encode_to_bytes(wanted),
    };
    let items = std::iter::once(first).chain(instead_of.map(|former| encode_to_bytes(former)));
    items.map(|item| item.expect("a membership has only what MessagePack can hold")).collect()
}

/// Decodes a forwarded request. Returns `None` if it is not valid.
pub(crate) fn decode_request(
    requests: &[Bytes],
) -> Option<(DesiredMembership, Option<DesiredMembership>, ChangePurpose)> {
    let (wanted, instead_of) = match requests {
        [wanted] => (wanted, None),
        [wanted, instead_of] => (wanted, Some(decode_record(instead_of).ok()?)),
        [] | [_, _, _, ..] => return None,
    };
    let is_forced = decode_record(wanted).is_ok_and(|ForceFlag { force }| force);
    let origin = if is_forced { ChangeOrigin::Forced } else { ChangeOrigin::Operator };
    Some((decode_record(wanted).ok()?, instead_of, ChangePurpose::Change(origin)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Accepts addresses like `a:1`, and ignores upper and lower case.
    fn rule(address: &str) -> Result<String, String> {
        if address.contains(':') { Ok(address.to_lowercase()) } else { Err("it lacks a port".to_owned()) }
    }

    fn checked(known: &[(u64, &str)], wanted: DesiredMembership) -> Result<(), String> {
        let known = known.iter().map(|(id, address)| (NodeId::from(*id), (*address).to_owned())).collect();
        check_addresses(&wanted, &known, rule).map_err(|error| error.to_string())
    }

    /// A build without the majority check makes a forced change.
    #[test]
    fn older_build_forces_change() {
        let wanted = DesiredMembership::of_voters([1, 2]).learners([3]).address(3, "c:1");
        let former = DesiredMembership::of_voters([1]);
        for purpose in [ChangeOrigin::Operator, ChangeOrigin::Forced].map(ChangePurpose::Change) {
            let items = encode(&wanted, Some(&former), purpose);
            assert_eq!(decode_request(&items), Some((wanted.clone(), Some(former.clone()), purpose)));
            assert_eq!(decode_record::<DesiredMembership>(&items[0]).ok(), Some(wanted.clone()));
        }
    }

    #[test]
    fn unusable_address_is_refused() {
        let known = [(1, "a:1"), (2, "b:1")];
        let with = |address: &str| checked(&known, DesiredMembership::of_voters([1, 2, 3]).address(3, address));
        assert_eq!(with("c:1"), Ok(()));
        assert!(with("c").unwrap_err().contains("the address of node 3 cannot be used: it lacks a port"));
        assert!(with("B:1").unwrap_err().contains("nodes 2 and 3 have the same address"));
        let of_who_leaves = DesiredMembership::of_voters([1, 3]).address(3, "b:1");
        assert_eq!(checked(&known, of_who_leaves), Ok(()));
        let swapped = DesiredMembership::of_voters([1, 2]).address(1, "b:1").address(2, "a:1");
        assert_eq!(checked(&known, swapped), Ok(()));
    }

    #[test]
    fn existing_bad_address_blocks_no_other_change() {
        let known = [(1, "a:1"), (2, "a:1"), (3, "nowhere")];
        let again = known
            .iter()
            .fold(DesiredMembership::of_voters([1, 2, 3, 4]), |all, (id, address)| all.address(*id, *address));
        assert_eq!(checked(&known, again.address(4, "d:1")), Ok(()));
    }
}
