//! A sign of life that a host sends on behalf of all its quiescent groups.

use raft_actor_core::GroupId;
use serde::{Deserialize, Serialize};

/// Tells other hosts that the sender is alive. While they receive pulses, the groups that the sender leads need no
/// heartbeats.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pulse {
    /// Identifies this run of the host. Groups that an earlier run led have lost their leader.
    pub run: u64,
    /// Number of groups that have stopped since this run began.
    pub stops: u64,
    /// The groups that stopped most recently, in the order in which they stopped.
    #[serde(default)]
    pub stopped: Vec<GroupId>,
}
