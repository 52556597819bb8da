//! What an operator learns about the jobs of a shard.

use serde::{Deserialize, Serialize};

/// The jobs of one type that have no result yet, in one shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobReport {
    /// Their name under `jobs` in `entities!`.
    pub job: String,
    /// Their number.
    pub count: u64,
    /// The size of their messages.
    pub bytes: u64,
    /// The id of the one that has been due for longest, or else of the oldest one.
    pub oldest: String,
    /// For how long that job has been due.
    #[serde(default)]
    pub age_seconds: u64,
    /// Whether an operator has paused them.
    #[serde(default)]
    pub is_paused: bool,
    /// How many of them wait only for a worker.
    pub ready: u64,
    /// How many of them have failed an attempt.
    pub failing: u64,
    /// The oldest ten of those.
    pub oldest_failing: Vec<FailingJob>,
}

/// A job that has failed an attempt. The later jobs of its entity wait for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailingJob {
    /// Its [id](crate::JobId), as a text.
    pub id: String,
    /// The type of its entity.
    #[serde(rename = "type")]
    pub entity_type: String,
    /// The key of its entity, cut after 200 characters.
    pub key: String,
    /// The number of its attempts.
    pub attempts: u32,
}
