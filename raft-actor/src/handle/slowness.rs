//! The slow disks, state machines and links that a status names.

use std::fmt;
use std::time::Duration;

use raft_actor_core::NodeId;
use serde::Serialize;

/// A part of a group that works, but is slow; see [`Status::slow`](super::Status::slow).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Slowness {
    /// The member that has the disk or the state machine, or to which the link leads.
    pub node_id: NodeId,
    /// What is slow.
    pub part: SlowPart,
    /// How long an entry waits for that part.
    #[serde(rename = "delay_ms", serialize_with = "super::status::serialize_millis")]
    pub delay: Duration,
}

/// What can be slow. In JSON `disk`, `state_machine` or `link`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SlowPart {
    /// The syncs of a member's log.
    Disk,
    /// A member's state machine. It applies slowly, or still replays its log.
    StateMachine,
    /// The network from the leader to a member.
    Link,
}

impl fmt::Display for Slowness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node_id;
        let ms = self.delay.as_millis();
        match self.part {
            SlowPart::Disk => write!(f, "the disk of node {node} is slow (a sync takes {ms} ms or more)"),
            SlowPart::StateMachine => {
                write!(f, "the state machine of node {node} is slow (entries wait {ms} ms or more)")
            }
            SlowPart::Link => write!(f, "the link to node {node} is slow (entries take {ms} ms or more)"),
        }
    }
}
