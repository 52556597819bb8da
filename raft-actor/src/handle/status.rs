//! The status that a node publishes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Configuration, DiskSpace, Log, LogIndex, LogPosition, NodeId, PeerState, Role, Term, Time};
use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

use super::Fault;
use super::Slowness;
use crate::clock::millis;

/// Maximum length of [`Status::log_terms`].
const LOG_TERMS_MAX: usize = 16;

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The state of a group member, as the member itself sees it. All fields are from the same moment.
///
/// It serializes to the JSON of `GET /raft/status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// The id of this node.
    pub node_id: NodeId,
    /// The name of the cluster.
    pub cluster: Arc<str>,
    /// The present role of this node.
    #[serde(serialize_with = "crate::events::role_name")]
    pub role: Role,
    /// The current term of this node.
    pub term: Term,
    /// The leader of that term, if known.
    pub leader_id: Option<NodeId>,
    /// The candidate that this node has voted for in that term, if any.
    pub voted_for: Option<NodeId>,
    /// Whether the group is quiescent: because nothing happens in it, its leader sends no heartbeats. See
    /// [`GroupOptions::quiesce_after`](crate::GroupOptions::quiesce_after).
    pub rests: bool,
    /// Whether the log was damaged and is still being repaired by the peers. Until it is complete, this node has no
    /// vote, and its copies of entries do not count towards a majority. See
    /// [RECOVERY](crate::manual::operate::recovery).
    pub damaged: bool,
    /// Why this node serves nothing, if it does not: its build cannot decode an entry, or its state is wrong. Such a node still
    /// votes and stores the log, but it does not lead. See [RECOVERY](crate::manual::operate::recovery).
    pub cannot_apply: Option<Fault>,
    /// Whether this node was removed from the group, as far as it knows. A node that was away learns this from other members
    /// within a few seconds.
    pub was_removed: bool,
    /// How much space the disk of this node has for more entries. With `Low` and `Full`, the node takes no commands, and
    /// leads only if no other voter can. In JSON `enough`, `low` or `full`. See
    /// [OPERATING](crate::manual::operate::operating).
    #[serde(serialize_with = "serialize_disk_space")]
    pub disk_room: DiskSpace,
    /// The version of commands that the group uses, as far as this node has applied the log. See
    /// [`StateMachine::version`](crate::StateMachine::version).
    pub commands_version: u32,
    /// The version of commands that this node's build understands. The group uses it once all members understand it.
    pub commands_version_max: u32,
    /// Which migration of this build the state machine has [refused](crate::OnDisk::refused_migration), and why. The JSON leaves out `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_migration: Option<String>,
    /// The [revision](crate::ApplyContext::revision) of the library's own rules that the group uses.
    pub revision: u32,
    /// The highest index known to be committed.
    pub commit_index: LogIndex,
    /// The highest index that the state machine has applied.
    pub last_applied: LogIndex,
    /// The index of the last entry in the log.
    pub last_log_index: LogIndex,
    /// The highest index in the log that is durable.
    pub durable_index: LogIndex,
    /// The last index that the snapshot covers; zero without a snapshot.
    pub snapshot_index: LogIndex,
    /// Whether the next snapshot [waits for a larger log](crate::HostBuilder::snapshot_expansion).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub snapshot_postponed: bool,
    /// Why the last snapshot or streamed backup of this run has failed. It stays until the member takes or loads a snapshot. The JSON
    /// leaves out `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_failure: Option<String>,
    /// The index of the first entry in the log. If the log is empty, the index of the next entry.
    pub first_log_index: LogIndex,
    /// The first entry of each term in the log, by ascending term; only the last 16.
    pub log_terms: Vec<LogPosition>,
    /// The members with a vote, according to the latest configuration in the log.
    pub voters: Vec<NodeId>,
    /// The members that receive the log without having a vote.
    pub learners: Vec<NodeId>,
    /// The address of each member, according to the same configuration.
    pub addresses: BTreeMap<NodeId, String>,
    /// The membership to which the cluster is changing; `None` if no change is in progress.
    pub changing_to: Option<MembershipStatus>,
    /// The leader's view of each other member. Empty unless this node leads.
    pub peers: BTreeMap<NodeId, PeerStatus>,
    /// The longest time that this node has waited for the next message of the leader that it followed, since the node
    /// started. In a healthy cluster it is at most about the time between two heartbeats. Time in which the group is
    /// quiescent does not count.
    #[serde(rename = "longest_silence_ms", serialize_with = "serialize_millis")]
    pub longest_silence: Duration,
    /// The disks, state machines and links of the group that delay entries by 100 ms or more. Only a leader knows of links.
    /// The JSON leaves out an empty list. See [SLOW](crate::manual::operate::slow).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub slow: Vec<Slowness>,
    /// The members that should rather not lead, because they have a lower election priority or stand back. The JSON leaves out an
    /// empty map. See [FAILOVER](crate::manual::operate::failover#election-priorities).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub precedences: BTreeMap<NodeId, raft_actor_core::Precedence>,
    /// The members whose states differed from the others in the last [check](super::RaftAdmin::check_state) that compared
    /// them. If no state is known to be right, all members are listed. A member stays here until a later check finds that it
    /// agrees, or until it leaves the group. The JSON leaves out an empty list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub diverged: Vec<NodeId>,
    /// How often a handler has [panicked](crate::HostBuilder::supervised) while this node led, since its start. The JSON leaves out 0.
    #[serde(skip_serializing_if = "is_zero")]
    pub handler_panics: u64,
    /// The timer that waits because its handler panics. Only the leader knows it, and can [drop](super::RaftAdmin::drop_failing_timer) it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_timer: Option<String>,
    /// Whether this node leads and does not raise the date, because no majority's clocks agree with its own. If the group has no date yet,
    /// its commands wait. The JSON leaves out `false`. See [RECOVERY](crate::manual::operate::recovery#a-wrong-date).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub date_stands_still: bool,
    /// Whether this run began with entries that another build may have applied, and for which the member has recorded no state. The
    /// JSON leaves it out.
    #[serde(skip)]
    pub has_unchecked_replay: bool,
    /// If another build may have applied the log before this run: the last entry whose results the member had stored, in a snapshot, in
    /// the state of a clean stop or on disk. It applies the later ones by the rules of this build. Zero if its state had diverged. The
    /// JSON leaves it out.
    #[serde(skip)]
    pub results_kept_through: Option<LogIndex>,
    /// The members, possibly including this one, whose present process counts towards no majority although the configuration
    /// names its node. The JSON leaves out an empty list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub uncounted: Vec<UncountedMember>,
    /// The builds of the members, if the group runs [one at a time](crate::HostBuilder::one_build_at_a_time). The JSON leaves it out otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub builds: Option<Box<super::BuildStatus>>,
    /// The founders whose answers this member needs before the group can begin.
    #[serde(skip)]
    pub(crate) awaited_founders: Vec<NodeId>,
    /// The latest configuration in the log, which says who forms a majority.
    #[serde(skip)]
    pub(crate) configuration: Configuration,
}

/// Says what to do about the founders that a member waits for, if there are any.
pub(crate) fn advice_on_founders(awaited: &[NodeId]) -> Option<String> {
    let nodes = awaited.iter().map(ToString::to_string).reduce(|list, next| format!("{list}, {next}"))?;
    Some(format!(
        "this group has not begun here: all its founders have to create it, with the same list, and this node waits for node \
         {nodes}. If the group exists already, add this node to it. If it is new and a minority of its founders is gone, start it \
         again on the others, with only these as its founders"
    ))
}

/// A member whose messages do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct UncountedMember {
    /// The id of the member.
    pub node_id: NodeId,
    /// Why its messages do not count.
    pub reason: UncountedReason,
}

/// The reason why the messages of a member do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum UncountedReason {
    /// The node's vote belongs to another disk. Remove the node from the group, and add it again.
    OtherDisk,
    /// The node has another group with the same id. Destroy the outdated one, and let its host
    /// [rejoin](crate::GroupOptions::rejoin).
    OtherFounding,
}

/// The membership to which a cluster is changing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct MembershipStatus {
    /// The members that will have a vote.
    pub voters: Vec<NodeId>,
    /// The members that will receive the log without a vote.
    pub learners: Vec<NodeId>,
}

/// A node that waits to be added to the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "operator-client", derive(serde::Deserialize))]
#[non_exhaustive]
pub struct JoiningNode {
    /// The id of the node that waits to be added.
    pub node_id: NodeId,
    /// The address at which the joining node says that it listens for other nodes. Empty if it does not know.
    pub address: String,
    /// Whether the node that reports this is connected to the joining node.
    pub is_reached: bool,
    /// Whether the joining node has the id of a member that is gone, but another disk than that member had. Remove the
    /// member first, and then add the joining node.
    pub has_other_disk: bool,
}

impl JoiningNode {
    pub(crate) fn new(node_id: NodeId, address: &str, is_reached: bool, has_other_disk: bool) -> Self {
        Self { node_id, address: address.to_owned(), is_reached, has_other_disk }
    }
}

/// The state of another member, as the leader sees it.
///
/// The JSON has the fields `match_index`, `state` and `last_contact_ms`. For a [`damaged`](Self::damaged) member,
/// `state` is `repair`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The highest index known to be durable on that member; zero while it is damaged.
    pub match_index: LogIndex,
    /// How the leader replicates its log to that member.
    pub state: PeerState,
    /// Whether the member has lost entries that it had acknowledged. Until it has them back, its copies of entries do
    /// not count towards a majority.
    pub damaged: bool,
    /// The time since that member last answered the leader; `None` if it has never answered.
    pub last_contact: Option<Duration>,
}

impl Serialize for PeerStatus {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { match_index, state, damaged, last_contact } = self;
        let mut fields = serializer.serialize_struct("PeerStatus", 3)?;
        fields.serialize_field("match_index", match_index)?;
        fields.serialize_field("state", if *damaged { "repair" } else { peer_state_name(*state) })?;
        fields.serialize_field("last_contact_ms", &last_contact.map(millis))?;
        fields.end()
    }
}

impl Status {
    /// Returns how much a member should lead, as far as this node has heard.
    pub fn precedence(&self, member: NodeId) -> raft_actor_core::Precedence {
        self.precedences.get(&member).copied().unwrap_or(raft_actor_core::Precedence::HIGHEST)
    }

    /// Returns the voters, old and new, and the learners.
    pub(crate) fn members(&self) -> std::collections::BTreeSet<NodeId> {
        let (voters, learners) = self.members_after_change();
        self.voters.iter().chain(&self.learners).chain(voters).chain(learners).copied().collect()
    }

    /// Returns why this node serves nothing, if that is because its state differs from that of most voters.
    pub(crate) fn divergence(&self) -> Option<&Fault> {
        self.cannot_apply.as_ref().filter(|entry| entry.cause == super::FaultCause::Diverged)
    }

    /// Returns the voters and the learners that the cluster has when the change in progress is complete. Without such a change,
    /// these are the present ones.
    pub fn members_after_change(&self) -> (&[NodeId], &[NodeId]) {
        self.changing_to.as_ref().map_or((&self.voters, &self.learners), |next| (&next.voters, &next.learners))
    }

    /// Returns the status that the core reports at `now`. The core does not report damaged peers, the vote, the terms
    /// in the log, the free space on the disk, and entries that cannot be applied; the module `shared_status` and
    /// [`set_log_terms`](Self::set_log_terms) add these.
    /// `versions`: the version of commands that the group uses, and the one that this node understands.
    pub(crate) fn new(cluster: Arc<str>, core: &raft_actor_core::Status, versions: (u32, u32), now: Time) -> Self {
        let configuration = &core.configuration;
        let voters = configuration.members().into_iter().filter(|id| configuration.is_voter(*id));
        let peers = core.peers.iter().map(|(id, peer)| (*id, PeerStatus::new(peer, false, now)));
        Self {
            node_id: core.id,
            cluster,
            role: core.role,
            term: core.term,
            leader_id: core.leader,
            voted_for: None,
            rests: core.rests,
            damaged: core.damaged,
            cannot_apply: None,
            builds: None,
            was_removed: false,
            disk_room: DiskSpace::Enough,
            commands_version: versions.0,
            commands_version_max: versions.1,
            refused_migration: None,
            revision: 0,
            commit_index: core.commit,
            last_applied: core.applied,
            last_log_index: core.last.index,
            durable_index: core.durable,
            snapshot_index: core.snapshot.index,
            snapshot_postponed: false,
            snapshot_failure: None,
            first_log_index: core.base.index.next(),
            log_terms: Vec::new(),
            voters: voters.collect(),
            learners: configuration.learners.iter().copied().collect(),
            addresses: configuration.addresses.clone(),
            changing_to: changing_to(configuration),
            peers: peers.collect(),
            longest_silence: core.longest_silence,
            slow: Vec::new(),
            precedences: BTreeMap::new(),
            diverged: Vec::new(),
            handler_panics: 0,
            failing_timer: None,
            date_stands_still: false,
            has_unchecked_replay: false,
            results_kept_through: None,
            uncounted: Vec::new(),
            awaited_founders: Vec::new(),
            configuration: configuration.clone(),
        }
    }

    /// Returns whether the configuration gives this node a vote that belongs to another disk.
    pub(crate) fn lacks_own_vote(&self) -> bool {
        self.uncounted.iter().any(|member| member.node_id == self.node_id)
    }

    /// Returns whether this member answers from its own state: it has no fault, and is no standby.
    pub fn serves(&self) -> bool {
        self.cannot_apply.is_none() && !self.is_standby()
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.builds.as_ref().is_some_and(|builds| builds.is_standby)
    }

    /// Copies the terms of the log's entries.
    pub(crate) fn set_log_terms(&mut self, log: &Log) {
        self.log_terms = log.terms().skip(log.terms().len().saturating_sub(LOG_TERMS_MAX)).collect();
    }
}

impl PeerStatus {
    pub(super) fn new(core: &raft_actor_core::PeerStatus, damaged: bool, now: Time) -> Self {
        let last_contact = core.last_contact.map(|at| now.since(at));
        Self { match_index: core.matched, state: core.state, damaged, last_contact }
    }
}

/// Returns the target of the membership change in progress, if there is one. It is either the requested membership,
/// while the new voters catch up, or the new half of the joint configuration (§6).
fn changing_to(configuration: &Configuration) -> Option<MembershipStatus> {
    let (voters, learners) = match &configuration.wish {
        Some(wish) => (&wish.voters, &wish.learners),
        None if configuration.is_joint() => (&configuration.voters, &configuration.learners),
        None => return None,
    };
    Some(MembershipStatus { voters: voters.iter().copied().collect(), learners: learners.iter().copied().collect() })
}

fn serialize_disk_space<S: Serializer>(room: &DiskSpace, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(match room {
        DiskSpace::Enough => "enough",
        DiskSpace::Low => "low",
        DiskSpace::Full => "full",
    })
}

fn peer_state_name(state: PeerState) -> &'static str {
    match state {
        PeerState::Probe => "probe",
        PeerState::Replicate => "replicate",
        PeerState::Snapshot => "snapshot",
    }
}

pub(super) fn serialize_millis<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(millis(*duration))
}
