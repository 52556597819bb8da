//! The view of a whole cluster. It serializes to the JSON of `GET /raft/cluster`.

use std::time::Duration;

use raft_actor::{GroupId, NodeId};
use serde::{Serialize, Serializer};

use crate::protocol::Hosts;

/// The hosts and the shards of a cluster, and how they differ from the plan; see [`EntityAdmin::view`](crate::EntityAdmin::view).
/// It serializes to the JSON of `GET /raft/cluster`, in which a value that no host has reported is null.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ClusterView {
    /// The host that has asked the others.
    pub node_id: NodeId,
    /// How many members each shard should have.
    pub replicas: usize,
    /// The group that places the shards.
    pub directory: DirectorySummary,
    /// All hosts, by their ids.
    pub hosts: Vec<HostView>,
    /// All shards, by their numbers. Empty if no host knows any.
    pub shards: Vec<ShardView>,
    /// Whether the shards are founded, and none that can move has to.
    #[serde(skip)]
    pub(crate) is_settled: bool,
}

/// The directory in a [`ClusterView`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DirectorySummary {
    /// Its Raft group.
    pub group: GroupId,
    /// The host that leads it. Without one, no shard moves.
    pub leader_id: Option<NodeId>,
    /// The hosts that vote in it.
    pub voters: Vec<NodeId>,
}

/// A host in a [`ClusterView`]. The routes of a service add the field `http`, which is the HTTP address of the host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct HostView {
    /// The id of the host.
    pub id: NodeId,
    /// Its label `zone`.
    pub zone: Option<String>,
    /// Whether it has answered.
    pub answers: bool,
    /// Whether it is being removed.
    pub draining: bool,
    /// For how long it has been drained. In JSON, it is `draining_ms`.
    #[serde(rename = "draining_ms", serialize_with = "millis")]
    pub draining_for: Option<Duration>,
    /// The free space of its disk.
    pub disk_free_bytes: Option<u64>,
    /// How many shards it holds by the plan.
    pub shards: usize,
    /// How many shards it leads.
    pub leads: usize,
    /// The host through which the asking one reaches it, if their own link is cut.
    pub reached_through: Option<NodeId>,
    /// The hosts that it has found to reach only through another.
    pub cut_from: Vec<NodeId>,
    /// What is wrong with this host itself.
    pub problem: Option<HostProblem>,
    /// A sentence about that problem.
    pub detail: Option<String>,
    /// Whether it has yet to receive a shard, or to catch up with one.
    #[serde(skip)]
    pub(crate) lacks_share: bool,
    /// Whether it has a failed member for which clients and upgrades should avoid it.
    #[serde(skip)]
    pub(crate) has_own_fault: bool,
}

/// What is wrong with a host, the worst first. The JSON has these names in snake case, such as `disk_hangs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum HostProblem {
    /// It answers neither directly nor through another host.
    Silent,
    /// Its member of a shard has stopped, cannot start or cannot apply the log, while the shard serves on other hosts.
    MemberFailed,
    /// Its disk does not confirm writes.
    DiskHangs,
    /// Its disk is too full for commands and for further shards.
    DiskFull,
    /// It has a new build, and the rollout must not go on after it yet.
    Standby,
    /// It has not held its share of the shards since its start.
    Rebuilding,
}

/// A shard in a [`ClusterView`]. Its figures are `None` if no leader has given them.
///
/// The routes of a service add the field `problem`, which is the worst of its problems. `GET /raft/groups` also adds `learners`,
/// which are the hosts that are receiving the shard, and `term` and `last_applied` of this host's member. There, `problem` may
/// also be a mild problem of that member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ShardView {
    /// The number of the shard, from 0.
    pub shard: u32,
    /// Its Raft group.
    pub group: GroupId,
    /// The host that leads it.
    pub leader_id: Option<NodeId>,
    /// The hosts that hold it by the plan.
    pub voters: Vec<NodeId>,
    /// Those of them whose member is silent, lost, stopped, halted or far behind.
    pub missing: Vec<NodeId>,
    /// The zones of its hosts, each once.
    pub zones: Vec<String>,
    /// The hosts that will hold it, while it moves.
    pub moving_to: Option<Vec<NodeId>>,
    /// For how long it has been moving. In JSON, it is `moving_ms`.
    #[serde(rename = "moving_ms", serialize_with = "millis")]
    pub moving_for: Option<Duration>,
    /// The number of its entities.
    pub entities: Option<u64>,
    /// The size of its snapshot and its log, on the leader's disk.
    pub size_bytes: Option<u64>,
    /// The calls that it has applied, on average over the last four election timeouts. Queries do not count.
    pub calls_per_second: Option<u64>,
    /// The number of messages that it has sent, and does not know to have arrived.
    pub waiting_messages: Option<u64>,
    /// The number of messages that it has [set aside](crate::EntityAdmin::set_aside).
    pub set_aside_messages: Option<u64>,
    /// For how long its oldest message has waited at least. A restart of all its hosts begins that anew. In JSON, it is
    /// `oldest_message_ms`.
    #[serde(rename = "oldest_message_ms", serialize_with = "millis")]
    pub oldest_message_age: Option<Duration>,
    /// The shard for which that message waits.
    pub oldest_message_to: Option<u32>,
    /// The build that runs its commands. `None` if it mixes builds.
    pub build_in_charge: Option<String>,
    /// The hosts whose members are standbys, because they run another build.
    pub standbys: Vec<NodeId>,
    /// What the switch to the next build waits for.
    pub switch_waits: Option<String>,
    /// Whether it takes calls.
    pub available: bool,
    /// All its problems, the worst first.
    pub problems: Vec<ShardProblem>,
    /// A sentence about the worst one. It may contain the message of a panic.
    pub detail: Option<String>,
    /// The hosts whose members count towards a majority now. A halted one does.
    #[serde(skip)]
    pub(crate) present: Hosts,
    /// Those of them whose members apply the log, so that they could lead.
    #[serde(skip)]
    pub(crate) applying: Hosts,
    /// Whether it is without a leader for more than an election, so that it cannot move.
    #[serde(skip)]
    pub(crate) is_down: bool,
}

/// What is wrong with a shard, the worst first. Up to [`Restoring`](Self::Restoring), the shard is unavailable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ShardProblem {
    /// All its hosts answer, and none has a copy.
    Lost,
    /// A handler has panicked, or its members cannot start.
    Stopped,
    /// The builds of its hosts do not know a command in its log, or none of them is in charge, or their states may be wrong.
    CannotApply,
    /// No host reports that it leads the shard.
    NoLeader,
    /// Its leader has applied nothing for five election timeouts, although entries wait.
    Stalled,
    /// The disk of its leader, or too many others, are nearly full.
    DiskFull,
    /// It serves only when a restore has succeeded.
    Restoring,
    /// The states of its members differ.
    Diverged,
    /// One of its members is missing, or is being rebuilt.
    MemberMissing,
    /// It has fewer members than it should, and no further host can take one.
    TooFewHosts,
    /// Its members are in fewer zones than they could be.
    TooFewZones,
    /// A message has waited for 30 election timeouts.
    OldMessage,
    /// It has been moving for 600 election timeouts.
    OldMove,
}

fn millis<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)).serialize(serializer)
}
