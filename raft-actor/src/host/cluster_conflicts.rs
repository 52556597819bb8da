//! Remembers which hosts belong to another cluster than this one, so that the operator learns of it.
//!
//! Refusals keep clusters apart, but each side may go on serving. So a host reports whom it refuses and who refuses it.
//! Nothing is stored: refused hosts try again as long as they run, so a conflict returns after a restart, and ends soon
//! after its cause. Nothing here affects safety. It only changes what this host reports.
//!
//! Any program may connect and be refused, and that must not make a healthy node unready. So only hosts that this one
//! connects to, because its log or its operator names them, can show that it is in the wrong cluster:
//! [`is_in_wrong_cluster`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor_core::{NodeId, Time};

use crate::clock::Clock;
use crate::handle::{Conflict, ConflictReason, ConflictSource};
use crate::recovery::identity::is_founding;
use crate::transport::{ClusterIncarnationId, Founding, Hello, MembershipClaims, Refusal};

/// Maximum number of hosts in each list.
const HOSTS_MAX: usize = 64;
/// How long a refusal counts. A refused host tries again much more often, as long as it runs.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(10);
/// How long a host that refuses this one has to introduce itself, and to show that its cluster is the older one.
const INTRODUCES_WITHIN: Duration = Duration::from_secs(3);

/// The conflicts of a host with others. Any thread may use this.
#[derive(Debug)]
pub(crate) struct ClusterConflicts {
    state: Mutex<ConflictState>,
    clock: Clock,
}

#[derive(Debug, Default)]
struct ConflictState {
    /// The hosts that refuse this one. Zero stands for a host whose id is unknown.
    refusing: BTreeMap<NodeId, ConflictRecord>,
    /// The hosts that this one refuses. The list is separate, so that unknown hosts cannot fill the other one.
    refused: BTreeMap<NodeId, ConflictRecord>,
    /// The admitted hosts that waited for no group when they last connected, or had heard a leader.
    members: BTreeSet<NodeId>,
}

#[derive(Debug, Clone, Copy)]
struct ConflictRecord {
    reason: ConflictReason,
    first: Time,
    last: Time,
    /// Whether the other host [is from before](predates_restore_or_recovery) a restore or a recovery of this one.
    predates_restore: bool,
}

impl ConflictRecord {
    fn is_current(&self, now: Time) -> bool {
        now.since(self.last) < REFUSAL_LIFETIME
    }
}

fn add(
    list: &mut BTreeMap<NodeId, ConflictRecord>,
    node: NodeId,
    reason: ConflictReason,
    predates_restore: bool,
    now: Time,
) {
    list.retain(|_, record| record.is_current(now));
    let first = list.remove(&node).filter(|before| before.reason == reason).map_or(now, |before| before.first);
    if list.len() < HOSTS_MAX {
        list.insert(node, ConflictRecord { reason, first, last: now, predates_restore });
    }
}

/// Returns whether the first host is probably a member from before a restore or a recovery of the second one. Either begins
/// an incarnation that is no founding, and appends a configuration.
fn predates_restore_or_recovery(theirs: (&Hello, &MembershipClaims), ours: (&Hello, &MembershipClaims)) -> bool {
    let age = |(hello, credentials): (&Hello, &MembershipClaims)| {
        let is_begun_anew =
            |incarnation| incarnation != ClusterIncarnationId::default() && !is_founding(incarnation, &hello.cluster);
        let is_begun_anew = is_begun_anew(hello.incarnation) || is_begun_anew(credentials.incarnation);
        (is_begun_anew, credentials.configured.values().max().copied())
    };
    age(theirs) < age(ours)
}

fn conflict_reason(refusal: &Refusal) -> Option<ConflictReason> {
    match refusal {
        Refusal::Cluster { .. } => Some(ConflictReason::OtherName),
        Refusal::Incarnation => Some(ConflictReason::OtherHistory),
        Refusal::Wiped { .. } => Some(ConflictReason::OtherDisk),
        // These say nothing about the cluster that a host belongs to.
        Refusal::Target { .. }
        | Refusal::Identity { .. }
        | Refusal::Busy
        | Refusal::Crowded
        | Refusal::Unencrypted
        | Refusal::Certificate { .. }
        | Refusal::Version { .. }
        | Refusal::TooOld => None,
    }
}

impl ClusterConflicts {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { state: Mutex::default(), clock }
    }

    fn state(&self) -> MutexGuard<'_, ConflictState> {
        // Each record stands alone, so continue with a poisoned mutex.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records this host's verdict on another one that has connected. `ours` returns how this host introduces itself.
    pub(super) fn record_verdict<'a>(
        &self,
        hello: &Hello,
        theirs: &MembershipClaims,
        verdict: &Result<(), Refusal>,
        ours: impl FnOnce() -> (&'a Hello, MembershipClaims),
    ) {
        let node = hello.node;
        match verdict.as_ref().map_err(conflict_reason) {
            Ok(()) => {
                let members = &mut self.state().members;
                members.remove(&node);
                let knows_cluster = theirs.ancestry.as_ref().is_some_and(|theirs| theirs.founding != Founding::Pending);
                if (theirs.joining.is_empty() || knows_cluster) && members.len() < HOSTS_MAX {
                    members.insert(node);
                }
            }
            // A member with a new disk is reported as a newcomer.
            Err(None | Some(ConflictReason::OtherDisk)) => {}
            Err(Some(reason)) => {
                let (own, ours) = ours();
                let predates_restore = predates_restore_or_recovery((hello, theirs), (own, &ours));
                add(&mut self.state().refused, node, reason, predates_restore, self.clock.now());
            }
        }
    }

    /// Records that another host refuses this one.
    pub(super) fn record_refused_by(&self, node: NodeId, refusal: &Refusal) {
        if let Some(reason) = conflict_reason(refusal) {
            add(&mut self.state().refusing, node, reason, false, self.clock.now());
        }
    }

    /// Records that another host has admitted this one.
    pub(super) fn record_admitted_by(&self, node: NodeId) {
        self.state().refusing.remove(&node);
    }
}

impl ConflictSource for ClusterConflicts {
    /// Returns the present conflicts, first those in which this host is refused.
    fn list(&self) -> Vec<Conflict> {
        self.state().list(self.clock.now())
    }

    /// Returns the hosts that have connected to this one as members of a cluster.
    fn members_met(&self) -> Vec<NodeId> {
        self.state().members.iter().copied().collect()
    }

    /// See [`is_in_wrong_cluster`].
    fn is_in_wrong_cluster(&self, members: &[NodeId], has_leader: bool) -> bool {
        is_in_wrong_cluster(&self.state(), members, has_leader, self.clock.now())
    }
}

impl ConflictState {
    fn refusal_of(&self, node: NodeId, now: Time) -> Option<&ConflictRecord> {
        self.refusing.get(&node).filter(|record| record.is_current(now))
    }

    fn list(&self, now: Time) -> Vec<Conflict> {
        let is_listed =
            |node, record: &ConflictRecord| self.refusal_of(node, now).is_some_and(|by| by.reason == record.reason);
        let refusing = self.refusing.iter().map(|(node, record)| (*node, record, true));
        let refused = self.refused.iter().map(|(node, record)| (*node, record, false));
        let all = refusing.chain(refused.filter(|(node, record, _)| !is_listed(*node, record)));
        let conflict = |(node, record, refuses_this_node): (NodeId, &ConflictRecord, bool)| Conflict {
            node_id: (node.get() != 0).then_some(node),
            reason: record.reason,
            refuses_this_node,
        };
        all.filter(|(_, record, _)| record.is_current(now)).map(conflict).collect()
    }
}

/// Returns whether a host is probably in another cluster than its operator means. `members`: those of its group.
///
/// A host without a leader serves nothing anyway, so any refusal is the likely reason. A host with a leader is in the
/// wrong cluster if its rivals are at least as many as the members on its side. A rival refuses this host under the same
/// name of the cluster, and is not known to be older. So of nodes that were each restored, or have each founded a cluster,
/// at most one stays ready, and old members do not make a restored node unready.
fn is_in_wrong_cluster(state: &ConflictState, members: &[NodeId], has_leader: bool, now: Time) -> bool {
    let mut refusing = state.refusing.iter().filter(|(_, record)| record.is_current(now));
    if !has_leader {
        return refusing.next().is_some();
    }
    let is_rival = |(node, record): &(&NodeId, &ConflictRecord)| {
        let met = state.refused.get(node).filter(|met| met.is_current(now) && met.reason == record.reason);
        record.reason != ConflictReason::OtherName
            && met.map_or(now.since(record.first) >= INTRODUCES_WITHIN, |met| !met.predates_restore)
    };
    let own_side = members.iter().filter(|member| state.refusal_of(**member, now).is_none()).count();
    refusing.filter(is_rival).count() >= own_side.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handle::ConflictReason::{OtherHistory, OtherName};

    fn at(seconds: u64) -> Time {
        Time::from_millis(seconds * 1_000)
    }

    /// Returns the state of a host that refuses these hosts, and is refused by them.
    fn state_in_conflict_with(others: &[u64], are_older: bool) -> ConflictState {
        let mut state = ConflictState::default();
        for other in others {
            add(&mut state.refusing, NodeId::new(*other), OtherHistory, false, at(0));
            add(&mut state.refused, NodeId::new(*other), OtherHistory, are_older, at(0));
        }
        state
    }

    fn is_wrong(state: &ConflictState, members: &[u64], seconds: u64) -> bool {
        let members: Vec<NodeId> = members.iter().copied().map(NodeId::new).collect();
        is_in_wrong_cluster(state, &members, true, at(seconds))
    }

    /// Nodes that each serve alone report the wrong cluster until the others stop.
    #[test]
    fn rival_single_nodes_report_wrong_cluster() {
        for others in [&[2][..], &[2, 3]] {
            let state = state_in_conflict_with(others, false);
            assert!(is_wrong(&state, &[1], 1));
            assert_eq!(state.list(at(1)).len(), others.len());
            assert!(!is_wrong(&state, &[1], 10) && state.list(at(10)).is_empty());
        }
    }

    #[test]
    fn old_members_leave_restored_node_ready() {
        let state = state_in_conflict_with(&[2, 3], true);
        assert_eq!((is_wrong(&state, &[1], 5), state.list(at(5)).len()), (false, 2));
    }

    /// One foreign member leaves the majority ready, and is given as the reason if there is no leader.
    #[test]
    fn one_foreign_member_leaves_majority_ready() {
        let state = state_in_conflict_with(&[3], false);
        assert!(!is_wrong(&state, &[1, 2, 3], 5));
        assert!(is_in_wrong_cluster(&state, &[], false, at(5)));
    }

    #[test]
    fn unknown_host_with_same_cluster_name_is_a_conflict() {
        for (reason, is_rival) in [(OtherHistory, true), (OtherName, false)] {
            let mut state = ConflictState::default();
            (0..=3).for_each(|second| add(&mut state.refusing, NodeId::new(2), reason, false, at(second)));
            assert_eq!((is_wrong(&state, &[1], 2), is_wrong(&state, &[1], 3)), (false, is_rival));
        }
    }

    /// Hosts that only connect make no node unready, and take bounded memory.
    #[test]
    fn connections_without_membership_leave_node_ready() {
        let mut state = ConflictState::default();
        (2..1_000).for_each(|node| add(&mut state.refused, NodeId::new(node), OtherHistory, false, at(0)));
        assert_eq!(state.list(at(5)).len(), HOSTS_MAX);
        assert!(!is_wrong(&state, &[1], 5) && !is_in_wrong_cluster(&state, &[], false, at(5)));
    }
}
