//! Computes the configurations that lead from one membership to the next (§6, dissertation chapter 4). These are pure
//! functions.
//!
//! 1. A future voter that is not up to date first becomes a learner, and the configuration stores the wanted membership
//!    (dissertation 4.2.1). So no majority depends on a server that lacks most of the log. A server that never answers
//!    blocks nothing but this change, and a request for another membership cancels it.
//! 2. Then a *joint* configuration of the old and the new voters follows (§6). While it is in force, neither set can
//!    decide anything without the other. So any number of servers can be exchanged at once.
//! 3. The last configuration has the new voters alone.
//!
//! A change of learners or addresses changes no majority, so it needs only one entry.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::configuration::FOUNDING_KEYS;
use crate::identity::Identities;
use crate::{Configuration, LeaseReadsChange, Log, LogIndex, LogPosition, NodeId, TargetMembership};

/// The wanted members of a cluster; see [`Input::ChangeMembership`](crate::Input::ChangeMembership).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "Membership")]
pub struct DesiredMembership {
    /// All servers whose votes and logs should count towards majorities. At least one.
    pub voters: BTreeSet<NodeId>,
    /// All servers that should receive the log without counting towards majorities. A learner cannot also be a voter.
    #[serde(default)]
    pub learners: BTreeSet<NodeId>,
    /// The addresses of members that are new or have moved. Addresses of other servers are ignored.
    #[serde(default)]
    pub addresses: BTreeMap<NodeId, String>,
    /// Whether this change switches lease reads on or off, or neither. The leader answers a lease read without asking a
    /// quorum (dissertation 6.4.1).
    #[serde(default, skip_serializing_if = "LeaseReadsChange::is_keep")]
    pub lease_reads: LeaseReadsChange,
}

impl DesiredMembership {
    /// Returns a membership with these voters. New ones need an [address](DesiredMembership::address).
    pub fn of_voters<N: Into<NodeId>>(voters: impl IntoIterator<Item = N>) -> Self {
        Self { voters: voters.into_iter().map(Into::into).collect(), ..Self::default() }
    }

    /// Sets the learners.
    #[must_use]
    pub fn learners<N: Into<NodeId>>(mut self, learners: impl IntoIterator<Item = N>) -> Self {
        self.learners = learners.into_iter().map(Into::into).collect();
        self
    }

    /// Switches lease reads on or off.
    #[must_use]
    pub fn lease_reads(mut self, change: LeaseReadsChange) -> Self {
        self.lease_reads = change;
        self
    }

    /// Sets the address of a member that is new or has moved.
    #[must_use]
    pub fn address(mut self, id: impl Into<NodeId>, address: impl Into<String>) -> Self {
        self.addresses.insert(id.into(), address.into());
        self
    }
}

/// The state of a membership change that began at some position of the log; see
/// [`Raft::membership_change_state`](crate::Raft::membership_change_state).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipChangeState {
    /// The change is in progress and may still succeed or fail.
    UnderWay,
    /// The change is complete. Its last configuration is committed at this position.
    Done(LogPosition),
    /// The change began, but another change was requested and committed before this one was complete.
    Superseded,
    /// The change did not happen and never will: another entry is committed at its position.
    Lost,
    /// The entry with which the change began is removed from the log, so the outcome is unknown.
    Forgotten,
}

/// The reason why a membership is invalid in any cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum InvalidMembership {
    /// There are no voters, so nothing could ever be committed.
    #[error("a cluster needs at least one voter")]
    NoVoters,
    /// A server is listed as a voter and as a learner.
    #[error("node {id} cannot be a voter and a learner at the same time")]
    VoterAndLearner {
        /// The server that is listed as both voter and learner.
        id: NodeId,
    },
    /// A new member has no address, or an empty one.
    #[error("no address is known for node {id}")]
    NoAddress {
        /// The new member that lacks an address.
        id: NodeId,
    },
    /// A setting of the lease reads is out of range: the election timeout or the maximum clock drift.
    #[error("the election timeout or the drift bound of lease reads is out of range")]
    LeaseReads,
}

/// The reason why a membership change was refused. Nothing was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MembershipRefusal {
    /// This member does not lead.
    #[error("this node is not the leader")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// This leader has not committed an entry of its own term yet. Until then, another leader's configuration may
    /// replace its latest one. A retry a moment later succeeds.
    #[error("the leader has not committed an entry of its term yet")]
    NotReady,
    /// Another change is in progress and can no longer be cancelled: its configuration is not committed yet, or it is
    /// joint. Retry when that change is complete.
    #[error("another change of the membership is under way")]
    InProgress,
    /// The leader is handing over its leadership. Within a minimum election timeout either another member leads or this
    /// one accepts membership changes again.
    #[error("the leader is handing over its office")]
    HandingOver,
    /// The requested membership is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidMembership),
    /// The cluster already has this membership, or is changing to it.
    #[error("this is the membership already, or it is becoming so")]
    Unchanged,
}

/// Returns the first configuration of a change from `current`, which is not joint, to the `wanted` membership.
/// `is_ready` tells whether a future voter has caught up.
pub(crate) fn begin_change(
    current: &Configuration,
    wanted: DesiredMembership,
    identities: &Identities,
    is_ready: impl Fn(NodeId) -> bool,
) -> Result<Configuration, MembershipRefusal> {
    debug_assert!(!current.is_joint(), "a change begins only when the last one has ended");
    let DesiredMembership { voters, learners, addresses: new_addresses, lease_reads } = wanted;
    if voters.is_empty() {
        return Err(InvalidMembership::NoVoters.into());
    }
    if let Some(id) = voters.intersection(&learners).next() {
        return Err(InvalidMembership::VoterAndLearner { id: *id }.into());
    }
    let lease_reads = lease_reads.apply(current.lease_reads);
    if lease_reads.is_some_and(|lease_reads| !lease_reads.is_sound()) {
        return Err(InvalidMembership::LeaseReads.into());
    }
    let mut addresses = current.addresses.clone();
    addresses.extend(new_addresses);
    let is_nowhere = |id: &&NodeId| addresses.get(id).is_none_or(|address| address.is_empty());
    if let Some(id) = voters.union(&learners).find(is_nowhere) {
        return Err(InvalidMembership::NoAddress { id: *id }.into());
    }
    let with_wish = Configuration {
        voters: current.voters.clone(),
        voters_outgoing: BTreeSet::new(),
        learners: voters.union(&learners).filter(|id| !current.voters.contains(id)).copied().collect(),
        addresses,
        directories: current.directories.clone(),
        wish: Some(TargetMembership { voters, learners }),
        lease_reads,
    };
    let next = promote_future_voters(&with_wish, identities, is_ready).unwrap_or(with_wish);
    let next = retain_members(next);
    // A configuration that differs only in the recorded disks of the voters changes no membership.
    let is_same = Configuration { directories: current.directories.clone(), ..next.clone() } == *current;
    if is_same { Err(MembershipRefusal::Unchanged) } else { Ok(next) }
}

/// Returns the next configuration if `current` waits for future voters and all of them have caught up. A server gets a
/// vote only in a configuration that records its disk; see `identity`.
pub(crate) fn promote_future_voters(
    current: &Configuration,
    identities: &Identities,
    is_ready: impl Fn(NodeId) -> bool,
) -> Option<Configuration> {
    let TargetMembership { voters, learners } = current.wish.as_ref()?;
    let changes_majorities = *voters != current.voters;
    if changes_majorities && !voters.difference(&current.voters).all(|id| is_ready(*id)) {
        return None;
    }
    // Outgoing voters count until the joint configuration ends, and a new voter may never have met them. So record their
    // disks too. Do not wait for a disk that is unknown, because a dead voter must be replaceable.
    let mut outgoing = current.clone();
    identities.record(&mut outgoing);
    let mut next = Configuration {
        voters: voters.clone(),
        voters_outgoing: if changes_majorities { current.voters.clone() } else { BTreeSet::new() },
        learners: learners.clone(),
        addresses: current.addresses.clone(),
        directories: outgoing.directories,
        wish: None,
        lease_reads: current.lease_reads,
    };
    let are_recorded = identities.record(&mut next);
    if !are_recorded && !voters.is_subset(&current.voters) {
        return None;
    }
    validate_configuration(next)
}

/// Returns the configuration that ends a joint one: the new voters alone (§6).
pub(crate) fn leave_joint(joint: &Configuration) -> Option<Configuration> {
    validate_configuration(retain_members(Configuration {
        voters_outgoing: BTreeSet::new(),
        wish: None,
        ..joint.clone()
    }))
}

/// Returns the state of the change to `wanted` whose first configuration was appended at `first`.
pub(crate) fn state(
    log: &Log,
    commit: LogIndex,
    first: LogPosition,
    wanted: &DesiredMembership,
) -> MembershipChangeState {
    let committed = log.term_at(commit).map(|term| LogPosition::new(term, commit));
    if committed.is_some_and(|committed| committed.rules_out(first)) {
        return MembershipChangeState::Lost;
    }
    if commit < first.index {
        return MembershipChangeState::UnderWay;
    }
    match log.term_at(first.index) {
        Some(term) if term == first.term => {}
        Some(_) => return MembershipChangeState::Lost,
        // The entry was compacted, but the log still knows the position of the configuration that was in force at the last
        // compacted entry.
        None if log.base_configured_at() == first => {}
        None => return MembershipChangeState::Forgotten,
    }
    // All configurations of one change lead to the same wanted membership. A configuration that leads to another one
    // begins another change.
    for (index, configuration) in log.configurations(first.index, commit) {
        if !configuration.leads_to(wanted) {
            return MembershipChangeState::Superseded;
        }
        if configuration.is_settled() {
            return MembershipChangeState::Done(log.position_of_configuration(index));
        }
    }
    MembershipChangeState::UnderWay
}

/// Returns `next` if it is valid. It can be invalid if a broken leader wrote an invalid configuration to the log and
/// `next` was computed from that.
fn validate_configuration(next: Configuration) -> Option<Configuration> {
    (!next.voters.is_empty() && next.voters.is_disjoint(&next.learners)).then_some(next)
}

/// Removes the addresses and disks of servers that are not members.
fn retain_members(mut configuration: Configuration) -> Configuration {
    let members = configuration.members();
    configuration.addresses.retain(|id, _| members.contains(id));
    configuration.directories.retain(|id, _| members.contains(id) || FOUNDING_KEYS.contains(id));
    configuration
}

#[cfg(test)]
mod tests;
