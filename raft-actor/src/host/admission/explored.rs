//! The admission rules of one host as a plain value, so that an exhaustive search can copy and compare its states.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;

use litemap::LiteMap;
use raft_actor_core::{Configuration, DirectoryId, GroupId, LogIndex, NodeId};

use super::founding_progress::FoundingProgress;
use super::other_disks::GroupMembers;
use super::{AdmissionGate, AdmissionState, AdmittedHost, SenderRole};
use crate::host::open_storage::identity_of_new_directory;
use crate::log_storage::Identity;
use crate::log_storage::directory::DiskOrigin;
use crate::node::MembersChanged;
use crate::transport::{Hello, Refusal};

const CLUSTER: &str = "explored";
const GROUP: GroupId = GroupId::new(1);

/// The state of the `AdmissionGate` of a host with one group. Each method runs the production gate on it.
#[derive(Clone, Hash)]
pub struct ExploredGate {
    hello: Hello,
    founders: BTreeSet<NodeId>,
    stored: (Identity, DiskOrigin),
    groups: LiteMap<GroupId, GroupMembers>,
    admitted: BTreeMap<NodeId, AdmittedHost>,
    departed: BTreeSet<NodeId>,
    refused: BTreeMap<NodeId, DirectoryId>,
    entry: FoundingProgress,
}

impl ExploredGate {
    /// Starts a host on an empty directory. Without `founders`, it joins a cluster.
    pub fn new(node: NodeId, directory: DirectoryId, founders: BTreeSet<NodeId>) -> Self {
        let stored = identity_of_new_directory(CLUSTER, node, directory, &founders, None);
        let cluster = CLUSTER.to_owned();
        let incarnation = stored.0.incarnation;
        let hello = Hello { node, cluster, incarnation, directory, address: String::new() };
        let gate = AdmissionGate::new(hello, founders, stored, None);
        if gate.founders.is_empty() {
            gate.record_group_join(GROUP);
        }
        Self::of(gate)
    }

    fn of(gate: AdmissionGate) -> Self {
        let AdmissionGate { hello, founders, state, has_many_groups: _, must_check_senders: _ } = gate;
        let AdmissionState { identity, origin, directory: _, closed: _, groups, admitted, departed, refused, entry } =
            state.into_inner().unwrap_or_else(PoisonError::into_inner);
        Self { hello, founders, stored: (identity, origin), groups, admitted, departed, refused, entry }
    }

    fn gate(&self) -> AdmissionGate {
        let Self { hello, founders, stored, groups, admitted, departed, refused, entry } = self.clone();
        let gate = AdmissionGate::new(hello, founders, stored, None);
        let mut state = gate.state();
        state.groups = groups;
        state.admitted = admitted;
        state.departed = departed;
        state.refused = refused;
        state.entry = entry;
        drop(state);
        gate
    }

    fn run<R>(&mut self, call: impl FnOnce(&AdmissionGate) -> R) -> R {
        let gate = self.gate();
        let result = call(&gate);
        *self = Self::of(gate);
        result
    }

    /// Connects to another host, and processes its answer.
    ///
    /// # Errors
    /// If the other host refuses.
    pub fn connect(&mut self, to: &mut Self) -> Result<(), Refusal> {
        let claims = self.gate().credentials();
        let (verdict, _) = to.run(|gate| gate.admit(&self.hello, &claims, None));
        match verdict {
            Ok(()) => drop(self.run(|gate| gate.on_admitted_by(&to.hello))),
            Err(Refusal::Wiped { .. }) => drop(self.run(|gate| gate.on_refused_as_wiped(to.hello.node))),
            Err(_) => {}
        }
        verdict
    }

    /// Returns whether this host lets its core see a message of a leader, or else of a candidate.
    pub fn accepts_message(&mut self, from: NodeId, is_leader: bool) -> bool {
        let sender = if is_leader { SenderRole::Leader } else { SenderRole::Candidate };
        self.run(|gate| {
            let is_checked = gate.state().must_check_senders();
            !is_checked || gate.accepts_message_from(from, sender).0
        })
    }

    /// Tells the host the configuration that is committed at this index.
    pub fn set_members(&mut self, index: LogIndex, configuration: &Configuration) {
        let Configuration { voters, learners, directories, addresses, .. } = configuration.clone();
        let members = configuration.members();
        let left = BTreeSet::new();
        let group = GROUP;
        let committed = index;
        let latest = index;
        let placed = members.clone();
        let changed = MembersChanged {
            group,
            committed,
            left,
            members,
            latest,
            voters,
            learners,
            placed,
            directories,
            addresses,
            is_damaged: false,
        };
        self.run(|gate| gate.on_members_changed(&changed));
    }

    /// Returns whether this host may vote and campaign.
    pub fn may_vote(&self) -> bool {
        self.gate().voting_permission(GROUP).is_granted
    }

    /// Returns whether this host has stopped for good.
    pub fn has_stopped(&self) -> bool {
        self.stored.1.stopped_by.is_some()
    }

    /// Returns the directories of the hosts that this one has met, and its own.
    pub fn directories(&self) -> BTreeMap<NodeId, DirectoryId> {
        self.gate().known_directories().into_iter().chain([(self.hello.node, self.hello.directory)]).collect()
    }
}
