//! Reports what happens in a node: elections, messages, log writes, commits, snapshots and membership changes. Meant
//! for visualisation, logging and learning.
//!
//! [`RaftAdmin::events`](crate::RaftAdmin::events) starts to listen. Events are frequent, so they go through a bounded
//! buffer. A slow listener loses the oldest events and is told how many ([`EventKind::Lost`]); the node never waits for
//! a listener. Without a listener, an event costs one check of a flag, and no buffer exists. To observe changes without
//! loss, [subscribe](crate::RaftAdmin::subscribe) instead.
//!
//! The events of a node come in the order in which they happened, each once. The buffer holds 4 096 of them.
//!
//! An event reports a *decision*, which may not have taken effect yet. For example, [`EventKind::Appended`] means that entries are
//! being written, and [`EventKind::Durable`] follows after their fsync. Likewise, a message can be lost after
//! [`EventKind::MessageSent`].
//!
//! An [`Event`] serializes as one flat JSON object.
//!
//! # The stream over HTTP
//! `GET /raft/events` sends the node's status first, and the events continue from that status without a gap or a repetition.
//! [`RaftAdmin::status_and_events`](crate::RaftAdmin::status_and_events) gives the same guarantee. The stream stays open until the node
//! stops. It has a comment line after ten seconds without an event, so that it does not look dead.
//!
//! Some fields of the status change without an event, so poll the status for them: `disk_room`, `damaged`, `diverged`, `joining`,
//! `conflicts`, `labels` and `versions`.
//!
//! When the stream reaches the limit in its parameter `per_second`, it skips events for up to half a second. It then sends a `status`
//! event with the node's present state, and continues. The node does not even create the skipped events, so a limited stream adds
//! almost no load.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::notation;
use raft_actor_core::{GroupId, LogIndex, LogPosition, NodeId, Role, Term, Time};
use serde::{Serialize, Serializer};

pub(crate) mod from_core_step;
mod listener;
mod publisher;

#[cfg(test)]
mod tests;

pub(crate) use from_core_step::StateBeforeStep;
pub use listener::Events;
pub use raft_actor_core::MessageSummary;

pub(crate) use publisher::EventPublisher;

/// An event in a node.
///
/// # JSON
/// The field `event` has the name of the variant of [`EventKind`] in snake case, and the fields of that variant keep their names.
/// `at_us` is [`at`](Self::at) in microseconds. A role is `leader`, `follower`, `candidate` or `learner`. A `message` is an object
/// with the fields of a [`MessageSummary`], and with the name of its variant in `kind`, such as `append_entries`.
///
/// ```json
/// {"event":"appended","node":1,"group":1,"term":3,"at_us":52108,"first":{"term":3,"index":7},"last":{"term":3,"index":9}}
/// ```
///
/// Later releases keep all names and fields, but may add new ones. Ignore the events and fields that you do not know.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// The node in which it happened.
    pub node: NodeId,
    /// The group in which it happened. It is 1 unless the host has several.
    pub group: GroupId,
    /// The node's term after the event.
    pub term: Term,
    /// The time by the monotonic clock of the node's host. Comparable only with events from the same run of the host.
    pub at: Time,
    /// The kind of event, with its details.
    pub kind: EventKind,
}

/// The kinds of events. "Written" means that a write was ordered; [`Durable`](EventKind::Durable) follows once it is on
/// the disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum EventKind {
    /// The node's role, its term or the leader that it knows has changed.
    #[non_exhaustive]
    RoleChanged {
        /// The node's role before the change.
        #[serde(serialize_with = "role_name")]
        from: Role,
        /// The node's role after the change.
        #[serde(serialize_with = "role_name")]
        role: Role,
        /// The leader of the term, if known.
        leader_id: Option<NodeId>,
    },
    /// The node votes in this term. A candidate votes for itself.
    #[non_exhaustive]
    Voted {
        /// The candidate that gets the vote.
        candidate: NodeId,
    },
    /// The node sends a message to a peer, or is about to read the entries of that message from its log. If a new leader replaces
    /// these entries before they are read, the node drops the message without a further event.
    #[non_exhaustive]
    MessageSent {
        /// The sender, which is this node.
        from: NodeId,
        /// The peer to which the message is sent.
        to: NodeId,
        /// A summary of the message that is sent.
        message: MessageSummary,
    },
    /// A message from a peer arrived. The node may still ignore it, for example because it is outdated.
    #[non_exhaustive]
    MessageReceived {
        /// The peer that sent the message.
        from: NodeId,
        /// The receiver, which is this node.
        to: NodeId,
        /// A summary of the message that arrived.
        message: MessageSummary,
    },
    /// Entries were appended to the log.
    #[non_exhaustive]
    Appended {
        /// The first appended entry.
        first: LogPosition,
        /// The last appended entry.
        last: LogPosition,
    },
    /// Entries that conflict with the leader's log were removed (§5.3).
    #[non_exhaustive]
    Truncated {
        /// The first entry that was removed.
        from_index: LogIndex,
    },
    /// The log is durable on this node through this index.
    #[non_exhaustive]
    Durable {
        /// The last durable entry.
        index: LogIndex,
    },
    /// The node has learned that the log is committed through this index.
    #[non_exhaustive]
    Committed {
        /// The last committed entry.
        index: LogIndex,
    },
    /// The state machine has applied the log through this index.
    #[non_exhaustive]
    Applied {
        /// The last applied entry.
        index: LogIndex,
    },
    /// The latest configuration in the log has changed, or it was committed.
    ConfigurationChanged(ConfigurationSummary),
    /// The node has started to take a snapshot of its state machine.
    SnapshotStarted {},
    /// A snapshot of this node's state machine is durable.
    #[non_exhaustive]
    SnapshotTaken {
        /// The last entry that the snapshot covers.
        through: LogPosition,
    },
    /// The node could not take the snapshot that it had started.
    SnapshotFailed {},
    /// The node sends a snapshot to a peer, because the peer needs entries that were compacted here.
    #[non_exhaustive]
    SnapshotSent {
        /// The sender of the snapshot, which is this node.
        from: NodeId,
        /// The peer to which the snapshot is sent.
        to: NodeId,
        /// The last entry that the snapshot covers.
        through: LogPosition,
    },
    /// A received snapshot is durable, and the state machine has loaded it.
    #[non_exhaustive]
    SnapshotInstalled {
        /// The last entry that the snapshot covers.
        through: LogPosition,
    },
    /// The log was emptied and continues after a snapshot.
    #[non_exhaustive]
    LogReset {
        /// The last entry that the snapshot covers.
        to: LogPosition,
    },
    /// The log was compacted through this index, because a snapshot covers it.
    #[non_exhaustive]
    Compacted {
        /// The last entry that was compacted.
        through_index: LogIndex,
    },
    /// A peer has lost entries that it had acknowledged to this leader. The leader does not count it in any majority
    /// until its log is repaired.
    #[non_exhaustive]
    EntriesLost {
        /// The peer that has lost entries.
        peer: NodeId,
        /// The last entry that the peer had acknowledged.
        acknowledged_index: LogIndex,
        /// The last entry that the peer may still hold.
        holds_index: LogIndex,
    },
    /// This node [cannot apply the log](crate::Status::cannot_apply) from this entry on, so it serves nothing and does not lead.
    #[non_exhaustive]
    CannotApply {
        /// The index of the entry.
        index: LogIndex,
        /// The reason, as text for people.
        reason: String,
    },
    /// A peer could not be reached, or the connection to it broke.
    #[non_exhaustive]
    PeerUnreachable {
        /// The peer that could not be reached.
        peer: NodeId,
    },
    /// The node has stopped. This is the last event.
    #[non_exhaustive]
    Stopped {
        /// Why the node stopped, as text for people.
        reason: String,
    },
    /// The listener was too slow and lost events before the next one.
    #[non_exhaustive]
    Lost {
        /// Number of lost events.
        count: u64,
    },
}

/// The members of the group, by the latest configuration in a node's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ConfigurationSummary {
    /// The index of the configuration's log entry.
    pub index: LogIndex,
    /// Whether this node knows that the configuration is committed.
    pub committed: bool,
    /// Members whose votes count.
    pub voters: BTreeSet<NodeId>,
    /// Members of the outgoing configuration, whose votes also count until the joint configuration is left (§6). Empty
    /// otherwise.
    pub voters_outgoing: BTreeSet<NodeId>,
    /// Members that receive the log but have no vote, including future voters.
    pub learners: BTreeSet<NodeId>,
    /// The members' addresses.
    pub addresses: BTreeMap<NodeId, String>,
}

impl Event {
    /// Returns the name of the event, as in its JSON: `role_changed`.
    pub fn name(&self) -> &'static str {
        match self.kind {
            EventKind::RoleChanged { .. } => "role_changed",
            EventKind::Voted { .. } => "voted",
            EventKind::MessageSent { .. } => "message_sent",
            EventKind::MessageReceived { .. } => "message_received",
            EventKind::Appended { .. } => "appended",
            EventKind::Truncated { .. } => "truncated",
            EventKind::Durable { .. } => "durable",
            EventKind::Committed { .. } => "committed",
            EventKind::Applied { .. } => "applied",
            EventKind::ConfigurationChanged(_) => "configuration_changed",
            EventKind::SnapshotStarted {} => "snapshot_started",
            EventKind::SnapshotTaken { .. } => "snapshot_taken",
            EventKind::SnapshotFailed {} => "snapshot_failed",
            EventKind::SnapshotSent { .. } => "snapshot_sent",
            EventKind::SnapshotInstalled { .. } => "snapshot_installed",
            EventKind::LogReset { .. } => "log_reset",
            EventKind::Compacted { .. } => "compacted",
            EventKind::EntriesLost { .. } => "entries_lost",
            EventKind::CannotApply { .. } => "cannot_apply",
            EventKind::PeerUnreachable { .. } => "peer_unreachable",
            EventKind::Stopped { .. } => "stopped",
            EventKind::Lost { .. } => "lost",
        }
    }
}

impl Serialize for Event {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        /// The JSON object of an event. The event's name comes first, to help people who read the lines.
        #[derive(Serialize)]
        struct EventJson<'a> {
            event: &'static str,
            node: NodeId,
            group: GroupId,
            term: Term,
            at_us: u64,
            #[serde(flatten)]
            kind: &'a EventKind,
        }
        let Self { node, group, term, at, kind } = self;
        let line =
            EventJson { event: self.name(), node: *node, group: *group, term: *term, at_us: at.as_micros(), kind };
        line.serialize(serializer)
    }
}

pub(crate) fn role_name<S: Serializer>(role: &Role, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(notation::role(*role))
}
