//! What `raftctl` reads of a node's status, and of its lists of shards, jobs and messages.
//!
//! A node writes these from public types of the library, such as [`raft_actor::Status`]. Those cannot hold what other releases
//! send: a role, state or problem that this build does not know, or a field that is missing. So here such a code is a text, and a
//! field has a default unless every supported node sends it. All other answers have the types of [`raft_actor::web::bodies`] and
//! [`raft_actor_server::http::bodies`].

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::handle::JoiningNode;
use raft_actor::web::bodies::GroupRow;
use serde::Deserialize;

use super::received::Received;

/// The answer of `GET /raft/status`.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Status {
    pub(super) node_id: u64,
    pub(super) cluster: String,
    pub(super) group: Option<u64>,
    pub(super) role: String,
    pub(super) term: u64,
    pub(super) leader_id: Option<u64>,
    #[serde(default)]
    pub(super) rests: bool,
    pub(super) damaged: bool,
    pub(super) commit_index: u64,
    pub(super) last_applied: u64,
    pub(super) first_log_index: u64,
    pub(super) last_log_index: u64,
    pub(super) snapshot_index: u64,
    pub(super) snapshot_failure: Option<String>,
    pub(super) voters: BTreeSet<u64>,
    pub(super) learners: BTreeSet<u64>,
    pub(super) changing_to: Option<Members>,
    pub(super) addresses: BTreeMap<u64, String>,
    pub(super) peers: BTreeMap<u64, PeerStatus>,
    pub(super) http: Option<BTreeMap<u64, String>>,
    pub(super) cannot_apply: Option<CannotApply>,
    pub(super) disk_room: Option<String>,
    pub(super) commands_version: Option<u32>,
    pub(super) commands_version_max: Option<u32>,
    pub(super) refused_migration: Option<String>,
    pub(super) handler_panics: Option<u64>,
    pub(super) failing_timer: Option<String>,
    #[serde(default)]
    pub(super) date_stands_still: bool,
    #[serde(default)]
    pub(super) was_removed: bool,
    #[serde(default)]
    pub(super) wrong_cluster: bool,
    #[serde(default)]
    pub(super) waiting_for: Vec<u64>,
    #[serde(default)]
    pub(super) joining: Vec<JoiningNode>,
    #[serde(default)]
    pub(super) conflicts: Vec<Conflict>,
    #[serde(default)]
    pub(super) slow: Vec<Slowness>,
    #[serde(default)]
    pub(super) diverged: Vec<u64>,
    #[serde(default)]
    pub(super) uncounted: Vec<Uncounted>,
    #[serde(default)]
    pub(super) labels: BTreeMap<u64, BTreeMap<String, String>>,
    #[serde(default)]
    pub(super) versions: BTreeMap<u64, String>,
    pub(super) builds: Option<Builds>,
    /// Only a host of several groups that run one build at a time has this.
    pub(super) whole_host: Option<serde::de::IgnoredAny>,
}

impl Status {
    pub(super) fn is_leader(&self) -> bool {
        self.role == "leader"
    }

    /// Returns where a node serves HTTP.
    pub(super) fn url_of(&self, id: u64) -> Option<&String> {
        self.http.as_ref()?.get(&id)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Members {
    pub(super) voters: BTreeSet<u64>,
    pub(super) learners: BTreeSet<u64>,
}

/// The leader's view of another member.
#[derive(Debug, Deserialize)]
pub(super) struct PeerStatus {
    pub(super) match_index: u64,
    pub(super) state: String,
    pub(super) last_contact_ms: Option<u64>,
}

#[derive(Debug, Deserialize)]
pub(super) struct CannotApply {
    pub(super) index: u64,
    pub(super) reason: String,
}

/// A [`raft_actor::handle::BuildStatus`].
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Builds {
    pub(super) own: String,
    pub(super) in_charge: Option<String>,
    pub(super) is_standby: bool,
    pub(super) members: BTreeMap<u64, String>,
    pub(super) waits_for: Option<String>,
    pub(super) is_held: bool,
    pub(super) unprotected: Option<String>,
    pub(super) single_serving_voter: Option<u64>,
    pub(super) not_ready: Option<String>,
    pub(super) too_large: Option<String>,
    pub(super) is_on_disk: bool,
    pub(super) needs_earlier_build: bool,
    pub(super) snapshot_ms: u64,
    pub(super) stop_timeout_ms: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Conflict {
    pub(super) detail: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Slowness {
    pub(super) node_id: u64,
    pub(super) part: String,
    pub(super) delay_ms: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Uncounted {
    pub(super) node_id: u64,
    pub(super) reason: String,
}

/// The answer of `GET /raft/groups`.
#[derive(Debug, Deserialize)]
pub(super) struct Groups {
    pub(super) groups: Vec<Received<Group>>,
    /// Only a host of entities has a directory. Its groups are the shards of the whole cluster.
    pub(super) directory: Option<Group>,
    pub(super) hosts: Option<Vec<Host>>,
    #[serde(default)]
    pub(super) draining: Vec<u64>,
}

/// A group, with the fields of [`raft_actor_entities::ShardView`] if it is a shard.
#[derive(Debug, Deserialize)]
pub(super) struct Group {
    #[serde(flatten)]
    pub(super) raft: GroupRow,
    pub(super) shard: Option<u32>,
    #[serde(default)]
    pub(super) zones: Vec<String>,
    pub(super) moving_to: Option<Vec<u64>>,
    pub(super) moving_ms: Option<u64>,
    pub(super) entities: Option<u64>,
    pub(super) size_bytes: Option<u64>,
    pub(super) calls_per_second: Option<u64>,
    pub(super) waiting_messages: Option<u64>,
    pub(super) oldest_message_ms: Option<u64>,
    pub(super) available: Option<bool>,
    pub(super) detail: Option<String>,
}

/// A [`raft_actor_entities::HostView`].
#[derive(Debug, Deserialize)]
pub(super) struct Host {
    pub(super) id: u64,
    pub(super) answers: bool,
    pub(super) cut_from: Vec<u64>,
    pub(super) detail: Option<String>,
}

/// The jobs of a shard, or the outboxes of a group.
#[derive(Debug, Deserialize)]
pub(super) struct Jobs {
    pub(super) jobs: Vec<JobReport>,
}

/// A [`raft_actor_entities::JobReport`]. An outbox has no size, no age and no entities.
#[derive(Debug, Deserialize)]
pub(super) struct JobReport {
    pub(super) job: String,
    pub(super) count: u64,
    pub(super) ready: u64,
    pub(super) failing: u64,
    pub(super) bytes: Option<u64>,
    pub(super) oldest: Option<String>,
    pub(super) age_seconds: Option<u64>,
    #[serde(default)]
    pub(super) is_paused: bool,
    pub(super) oldest_failing: Vec<FailingJob>,
}

#[derive(Debug, Deserialize)]
pub(super) struct FailingJob {
    pub(super) id: String,
    pub(super) r#type: Option<String>,
    pub(super) key: Option<String>,
    pub(super) attempts: u32,
    pub(super) reason: Option<String>,
}

/// A [`raft_actor_entities::MessageReport`].
#[derive(Debug, Deserialize)]
pub(super) struct Messages {
    pub(super) groups: Vec<MessageGroup>,
    pub(super) is_estimated: bool,
    pub(super) holds: Vec<Hold>,
}

#[derive(Debug, Deserialize)]
pub(super) struct MessageGroup {
    pub(super) state: String,
    pub(super) to_shard: Option<u32>,
    pub(super) r#type: String,
    pub(super) kind: String,
    pub(super) count: u64,
    pub(super) bytes: u64,
    pub(super) keys: Vec<(String, u64)>,
}

/// The filter of messages that are set aside.
#[derive(Debug, Deserialize)]
pub(super) struct Hold {
    pub(super) r#type: Option<String>,
    pub(super) key: Option<String>,
    pub(super) kind: Option<String>,
}
