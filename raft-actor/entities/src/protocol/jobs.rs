//! The ids of jobs, and what an operator learns about the jobs of a shard.

use std::fmt;

use serde::ser::SerializeTupleStruct;
use serde::{Deserialize, Serialize, de};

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
    /// [Why](raft_actor::collections::RetryTime::because) its last attempt has failed, if the leader of its shard knows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Identifies a job. No other job has it, also after a restore, or in another cluster. As a text, it suits a provider as an idempotency key.
///
/// A job from before the [revision with histories](raft_actor::revision::HISTORIES) has a shorter id, which other clusters may have too.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub(crate) u32, pub(crate) u64, pub(crate) u64);

/// In the stored number of the shard, it announces the third part. So a short id also decodes from a format without lengths.
const HAS_ORIGIN: u32 = 1 << 30;

impl Serialize for JobId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let &Self(shard, number, origin) = self;
        let is_long = self.2 != 0;
        let mut parts = serializer.serialize_tuple_struct("JobId", 2 + usize::from(is_long))?;
        parts.serialize_field(&if is_long { shard | HAS_ORIGIN } else { shard })?;
        parts.serialize_field(&number)?;
        if is_long {
            parts.serialize_field(&origin)?;
        }
        parts.end()
    }
}

impl<'de> Deserialize<'de> for JobId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple_struct("JobId", 3, JobIdVisitor)
    }
}

struct JobIdVisitor;

impl<'de> de::Visitor<'de> for JobIdVisitor {
    type Value = JobId;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the numbers of a job's id")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut parts: A) -> Result<JobId, A::Error> {
        let missing = |at| <A::Error as de::Error>::invalid_length(at, &self);
        let shard: u32 = parts.next_element()?.ok_or_else(|| missing(0))?;
        let number = parts.next_element()?.ok_or_else(|| missing(1))?;
        let origin = if shard & HAS_ORIGIN == 0 { 0 } else { parts.next_element()?.ok_or_else(|| missing(2))? };
        Ok(JobId(shard & !HAS_ORIGIN, number, origin))
    }
}

impl JobId {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '-');
        let shard = parts.next()?.parse().ok()?;
        let number = parts.next()?.parse().ok()?;
        Some(Self(shard, number, u64::from_str_radix(parts.next().unwrap_or("0"), 16).ok()?))
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(shard, number, 0) => write!(f, "{shard}-{number}"),
            Self(shard, number, origin) => write!(f, "{shard}-{number}-{origin:x}"),
        }
    }
}
