//! Why a job has failed, as one host tells another.

use serde::{Deserialize, Serialize};

/// The last failed attempt of a job at one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobFailure {
    /// The id that `raftctl jobs` shows.
    pub id: String,
    /// The number of the attempt.
    pub attempt: u32,
    /// What the worker has said.
    pub reason: String,
}
