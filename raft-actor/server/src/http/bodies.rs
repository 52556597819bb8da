//! The JSON of the routes that the server adds for operators, as types that it shares with `raftctl`.
//!
//! [`raft_actor::web::bodies`] has those of the other routes, and the rules for both. A client needs the feature `operator-client`.

use raft_actor::NodeId;
use raft_actor::handle::JoiningNode;
#[cfg(feature = "entities")]
use raft_actor_entities::MessageFilter;
use serde::{Deserialize, Serialize};

/// The body of `POST /raft/init`, which may also be empty.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct InitRequest {
    /// The addresses of `--join` and `--peer` that need not answer. Their nodes are not added.
    pub without: Vec<String>,
}

/// The answer of `POST /raft/init`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct InitAnswer {
    /// The nodes that wait to be added.
    pub joining: Vec<JoiningNode>,
    /// The founder.
    pub node_id: NodeId,
}

/// The body of `POST /raft/ask`.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AskRequest {
    /// The name of the query.
    pub handler: String,
    /// Its arguments, by the names of its parameters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arguments: Option<serde_json::Value>,
    /// The type of the entity that is asked, unless the program has only one.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub entity_type: Option<String>,
    /// The key of that entity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The answer of `POST /raft/ask`.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct AskAnswer {
    /// What the query has returned. It must be there, even if it is `null`.
    #[serde(deserialize_with = "Deserialize::deserialize")]
    pub answer: serde_json::Value,
}

/// The answer of `/raft/log-level`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct LogLevelAnswer {
    /// How long the level remains, if it ends.
    pub left_ms: Option<u64>,
    /// What the node logs now.
    pub level: String,
    /// What it logs afterwards.
    pub usual: String,
}

/// The answer of `GET /raft/chaos`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct ChaosAnswer {
    /// Whether people may stop, pause and cut off nodes.
    pub allowed: bool,
    /// The nodes of this process, if so.
    pub nodes: Vec<NodeCondition>,
}

/// The present condition of a node.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct NodeCondition {
    /// The id of the node.
    pub node_id: NodeId,
    /// Whether it is started.
    pub is_running: bool,
    /// Whether it hangs.
    pub is_paused: bool,
    /// Whether it is cut off from the others.
    pub is_isolated: bool,
}

/// The request of `POST /raft/move`.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MoveRequest {
    /// The number of the shard.
    pub shard: u32,
    /// The host that gives it up.
    pub from: NodeId,
    /// The host that gets it.
    pub to: NodeId,
}

impl MoveRequest {
    /// Asks for a move.
    pub fn new(shard: u32, from: NodeId, to: NodeId) -> Self {
        Self { shard, from, to }
    }
}

/// The answer of `POST /raft/move`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct MoveAnswer {
    /// The host that has given the shard up.
    pub from: NodeId,
    /// The number of the shard.
    pub shard: u32,
    /// The host that has it now.
    pub to: NodeId,
}

/// The answer of `POST /raft/restore`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct RestoreAnswer {
    /// The size of the backup.
    pub bytes: u64,
    /// The cluster that has made it.
    pub cluster: String,
    /// How many entities are restored.
    pub entities: u64,
    /// How many shards hold them.
    pub shards: u32,
}

/// The answer of `GET /raft/entities` without a type.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct TypesAnswer {
    /// The names of all entity types.
    pub types: Vec<String>,
}

/// The answer of `GET /raft/entities` with a type.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct KeysAnswer {
    /// A page of keys.
    pub keys: Vec<String>,
    /// The cursor of the next page, unless this is the last.
    pub next: Option<u64>,
}

/// The request of `POST /raft/messages`.
#[cfg(feature = "entities")]
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MessagesRequest {
    /// Takes these messages out of the queues, and all later ones too.
    SetAside(MessageFilter),
    /// Delivers these of the messages that are set aside.
    Deliver(MessageFilter),
    /// Deletes these of the messages that are set aside.
    Drop(MessageFilter),
}

/// The answer of `POST /raft/messages`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct MessagesAnswer {
    /// How many messages are delivered or dropped. After setting aside, it is null, but not absent.
    #[serde(deserialize_with = "Option::deserialize")]
    pub messages: Option<u64>,
}

/// The request of `POST /raft/jobs`.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "operator-client", derive(Serialize))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobsRequest {
    /// Ends the job or outbox message with this id.
    Drop(String),
    /// Pauses the type of jobs, or the outbox, with this name.
    Pause(String),
    /// Ends such a pause.
    Resume(String),
}

/// The answer of `POST /raft/jobs`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
#[serde(rename_all = "snake_case")]
pub enum JobsAnswer {
    /// The id of the job that has ended.
    Dropped(String),
    /// The name of the jobs that are paused.
    Paused(String),
    /// The name of the jobs that run again.
    Resumed(String),
}

/// The answer of `GET /raft/jobs` and `GET /raft/messages`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct ShardsAnswer<Row> {
    /// A [`ShardRow`] for each shard.
    pub shards: Vec<Row>,
}

/// What one shard reports.
///
/// In `GET /raft/jobs`, the report is `jobs`. For each type of job, it has `job`, `count`, `bytes`, `ready`, `failing`,
/// `is_paused`, the id of the `oldest`, its `age_seconds`, and the ten `oldest_failing` with `id`, `type`, `key` and `attempts`.
/// A service with one group lists its outboxes as shard 0, with at most one `oldest_failing`, and without `bytes`, `age_seconds`,
/// `type` and `key`.
///
/// In `GET /raft/messages`, the report has `holds`, `is_estimated` and `groups`. A group of messages has `state`, `to_shard`,
/// `type`, `kind`, `count`, `bytes` and `keys`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "operator-client", derive(Deserialize))]
#[non_exhaustive]
pub struct ShardRow<Report> {
    /// Its jobs or messages.
    #[serde(flatten)]
    pub report: Option<Report>,
    /// Why there is no report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The number of the shard.
    pub shard: u32,
}
