//! Requests to a host itself, and its answers. The names of variants and fields are on the wire, and each field of a report has a default.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::envelope::ForwardKind;
use raft_actor::internal::HostBuild;
use raft_actor::transport::DirectoryId;
use raft_actor::{GroupId, LogIndex, LogPosition, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::encoding::is_default;
use super::ids::Hosts;
use super::shard::{ExportedPiece, PageStart, ShardSummary};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HostReport {
    pub(crate) disk: Option<DirectoryId>,
    pub(crate) free_bytes: Option<u64>,
    /// Whether the disk is too full for commands.
    pub(crate) is_disk_low: bool,
    /// Whether the disk is too full for the entries of other leaders.
    pub(crate) is_disk_full: bool,
    pub(crate) disk_hangs: bool,
    /// Whether it shuts down when its workers have finished.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_stopping: bool,
    /// The hosts that it reaches only through another.
    pub(crate) cut_from: Vec<NodeId>,
    /// The revision of the host's copy of the directory.
    pub(crate) revision: u64,
    /// Whether that copy is newer than the host's start.
    pub(crate) is_current: bool,
    pub(crate) leads_directory: Option<Term>,
    pub(crate) share: Share,
    /// `None` if it allows mixed builds.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) build: Option<HostBuild>,
    pub(crate) members: BTreeMap<GroupId, MemberReport>,
    /// For how long the host has seen each shard move, and each host drain.
    pub(crate) moves: BTreeMap<u32, Duration>,
    pub(crate) drains: BTreeMap<NodeId, Duration>,
}

/// Whether a host has held its share of the shards at any time since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Share {
    /// Not yet, and it has started without shards.
    #[default]
    New,
    /// Not yet, and it has started with shards.
    Restarted,
    Held,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MemberReport {
    /// Why the member has stopped or cannot start. This stays until it has come further than that.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) failure: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) cannot_apply: bool,
    /// Whether the cause of that is the member's state, and not a command that its build does not know.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_wrong_state: bool,
    /// These two tell causes apart that earlier releases know only as a wrong state.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_panicked: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) awaits_repair: bool,
    pub(crate) applied: LogIndex,
    pub(crate) last: LogIndex,
    /// For how long the member has applied nothing, although it has more entries or knows no leader.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) stuck_for: Duration,
    /// The age and the receiver of the oldest waiting message.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) oldest_message: Option<(Duration, u32)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) leader: Option<LeaderReport>,
    /// `None` unless the member is a standby.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) standby: Option<StandbyReport>,
}

/// A member whose build is not in charge of its shard. It votes and stores the log, and runs no command.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StandbyReport {
    pub(crate) in_charge: Option<String>,
    /// Why a rollout must not go on after its host.
    pub(crate) not_ready: Option<String>,
}

/// Why a member serves nothing, although it votes and stores the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Halt {
    UnknownCommand,
    Panicked,
    AwaitsRepair,
    WrongState,
}

impl MemberReport {
    pub(crate) fn halt(&self) -> Option<Halt> {
        if !self.cannot_apply || self.failure.is_some() {
            None
        } else if self.has_panicked {
            Some(Halt::Panicked)
        } else if self.awaits_repair {
            Some(Halt::AwaitsRepair)
        } else if self.has_wrong_state {
            Some(Halt::WrongState)
        } else {
            Some(Halt::UnknownCommand)
        }
    }

    pub(crate) fn has_data(&self) -> bool {
        self.last > LogIndex::ZERO || self.failure.is_some()
    }

    pub(crate) fn works(&self) -> bool {
        self.failure.is_none() && !self.cannot_apply
    }

    /// Returns whether the member could lead and take calls.
    pub(crate) fn serves(&self) -> bool {
        self.works() && self.standby.is_none()
    }

    pub(crate) fn holds_up_rollout(&self) -> bool {
        self.standby.as_ref().is_some_and(|standby| standby.not_ready.is_some())
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LeaderReport {
    pub(crate) term: Term,
    /// The voters. While they change, each set that may be needed.
    pub(crate) voter_sets: Vec<Hosts>,
    /// The leader, and the members that answer it and have the entry `settled`.
    pub(crate) in_step: Hosts,
    /// An entry that was committed one or two election timeouts ago.
    pub(crate) settled: LogIndex,
    pub(crate) diverged: Vec<NodeId>,
    /// `None` if the state machine is busy.
    pub(crate) summary: Option<ShardSummary>,
    pub(crate) size_bytes: Option<u64>,
    pub(crate) calls_per_second: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) in_charge: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) switch_waits: Option<String>,
}

/// Each may arrive twice, or late.
#[derive(Serialize, Deserialize)]
pub(crate) enum HostRequest {
    Ping,
    /// Succeeds if that host answers the receiver.
    PingOther(NodeId),
    /// Passes a request on, and returns its outcome. The receiver uses only its own link, so no request goes in a circle.
    Relay {
        to: NodeId,
        group: GroupId,
        kind: ForwardKind,
        request: Bytes,
    },
    /// Returns a [`HostReport`].
    Report(ReportRequest),
    /// For how long the directory's leader has missed these hosts, so that its successor need not count from zero.
    Absences(BTreeMap<NodeId, Duration>),
    Salvage(ReplicaRequest),
    /// Returns the present log time of a group, or `None` if the host runs no member of it.
    LogTime(GroupId),
    /// Whether the large packets of this host reach no other host, while its small ones do.
    LargePacketsDropped {
        host: NodeId,
        are_dropped: bool,
    },
    /// Returns why the jobs with these ids have failed at the host's workers.
    JobFailures(Vec<String>),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ReportRequest {
    pub(crate) asker: NodeId,
    /// The revision of the asker's copy of the directory.
    pub(crate) revision: u64,
    /// Whether the disk has to confirm a write first.
    pub(crate) checks_disk: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ReplicaRequest {
    /// Differs between all salvages.
    pub(crate) salvage: u64,
    pub(crate) group: GroupId,
    /// The last entry to apply. Default: all, up to one that fails.
    pub(crate) last: Option<LogIndex>,
    pub(crate) page: PageStart,
    pub(crate) offset: usize,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ReplicaAnswer {
    NotYet,
    Unusable(String),
    /// The replica is intact, but only another build may apply its log.
    OfOtherBuild(String),
    Piece(Replica, ExportedPiece),
}

/// Which state a replica has given.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Replica {
    pub(crate) end: LogPosition,
    /// Which later entries were left out, and why.
    pub(crate) remark: Option<String>,
}
