//! The status of a member, for people and metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Configuration, LogIndex, LogPosition, NodeId, Term, Time};

/// The role of a member (§5.1). A learner is a follower that may not campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Role {
    /// Responds to candidates and to the leader.
    Follower,
    /// Asks for pre-votes, and then for votes, to become the leader.
    Candidate,
    /// Accepts commands and replicates them.
    Leader,
    /// A follower without a vote.
    Learner,
}

/// A consistent copy of a member's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The member's id.
    pub id: NodeId,
    /// The member's current role.
    pub role: Role,
    /// The member's current term.
    pub term: Term,
    /// The leader of the member's current term, if known.
    pub leader: Option<NodeId>,
    /// Whether the member is quiescent: the group is idle and sends no heartbeats.
    pub rests: bool,
    /// Whether the log has lost entries that are not known to be recovered. Meanwhile the member does not campaign, and
    /// votes only under the conditions in `log_repair`.
    pub damaged: bool,
    /// The highest index known to be committed.
    pub commit: LogIndex,
    /// The highest index that the state machine has applied.
    pub applied: LogIndex,
    /// The last entry of the log, durable or not.
    pub last: LogPosition,
    /// The highest index of the log that is durable on this member.
    pub durable: LogIndex,
    /// The last entry that compaction has removed. It is at or below `snapshot`.
    pub base: LogPosition,
    /// The last entry that the newest durable snapshot covers, or [`LogPosition::ZERO`] without a snapshot.
    pub snapshot: LogPosition,
    /// The latest configuration in the log.
    pub configuration: Configuration,
    /// A leader's view of the other members. Empty in other roles.
    pub peers: BTreeMap<NodeId, PeerStatus>,
    /// The longest time, since its start, that this member has waited for the next message of the leader it follows.
    pub longest_silence: Duration,
}

/// A leader's view of another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerStatus {
    /// The highest index that is known to be durable on the peer and to match the leader's log.
    pub matched: LogIndex,
    /// Whether the leader probes the peer's log, sends it entries, or sends it a snapshot.
    pub state: PeerState,
    /// The time of the peer's last reply, by the leader's clock.
    pub last_contact: Option<Time>,
}

/// A leader's report that a member has lost entries which it had acknowledged to that leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LostEntriesReport {
    /// Counts the losses of entries that the leader has noticed since its start. The first one has number 1.
    pub number: u64,
    /// The member that lost the entries.
    pub member: NodeId,
    /// The last entry that the member had acknowledged.
    pub acknowledged: LogIndex,
    /// The last entry that the member may still hold.
    pub holds: LogIndex,
}

/// The state of replication to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PeerState {
    /// The leader searches for the last entry at which the logs agree, one message at a time.
    Probe,
    /// The leader sends entries, with several messages in flight.
    Replicate,
    /// The leader waits for a snapshot to arrive.
    Snapshot,
}
