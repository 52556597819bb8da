//! The messages between the members of a group, and how each of them travels in a [`Body`].

use bytes::Bytes;
use raft_actor_core::{AppendEntries, AppendEntriesReply, Message};

use super::carrier::CARRIER_ID;
use super::{Body, Carried, Forward, ForwardKind, ForwardReply, SnapshotChunk, SnapshotReply, released_forms};

/// Maximum size of the answers in a reply that passes waiting data.
const URGENT_BYTES_MAX: usize = 1 << 10;

/// A message from one member of a group to another.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum PeerMessage {
    Raft(CompactMessage),
    /// Requests of clients, for the leader.
    Forward(Forward),
    ForwardReply(ForwardReply),
    SnapshotChunk(SnapshotChunk),
    SnapshotReply(SnapshotReply),
    Carried(Carried),
}

impl From<Carried> for PeerMessage {
    fn from(message: Carried) -> Self {
        Self::Carried(message)
    }
}

/// A message of the core in less memory. The largest one is rare, but would make all of them slow to move.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum CompactMessage {
    Append(AppendEntries),
    Reply(AppendEntriesReply),
    Other(Box<Message>),
}

impl From<Message> for CompactMessage {
    fn from(message: Message) -> Self {
        match message {
            Message::AppendEntries(append) => Self::Append(append),
            Message::AppendEntriesReply(reply) => Self::Reply(reply),
            other => Self::Other(Box::new(other)),
        }
    }
}

impl From<CompactMessage> for Message {
    fn from(message: CompactMessage) -> Self {
        match message {
            CompactMessage::Append(append) => Self::AppendEntries(append),
            CompactMessage::Reply(reply) => Self::AppendEntriesReply(reply),
            CompactMessage::Other(message) => *message,
        }
    }
}

impl PeerMessage {
    /// Returns whether this message should pass the data that waits for the link. The core decides that for its own messages.
    pub(crate) fn is_urgent(&self) -> bool {
        match self {
            Self::Raft(_) | Self::SnapshotChunk(_) => false,
            Self::Forward(forward) => matches!(forward.kind, ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex),
            Self::ForwardReply(reply) => {
                reply.outcomes.iter().flatten().map(Bytes::len).sum::<usize>() <= URGENT_BYTES_MAX
            }
            Self::SnapshotReply(_) | Self::Carried(_) => true,
        }
    }

    /// Returns `None` for a message that is malformed or unknown, and for a pulse, which is a message between hosts.
    ///
    /// The released forms are read from any peer, because 0.1.6 uses them until this host has connected to it.
    pub(crate) fn decode(body: Body) -> Option<Self> {
        Some(match body {
            Body::Raft(Message::AppendEntries(append)) => Self::Raft(CompactMessage::Append(append)),
            Body::Raft(Message::AppendEntriesReply(reply)) => Self::Raft(CompactMessage::Reply(reply)),
            Body::Raft(message) => Self::Raft(CompactMessage::Other(Box::new(message))),
            Body::Forward(forward) => released_forms::decode_forward(forward),
            Body::ForwardReply(reply) if reply.id == CARRIER_ID => Self::Carried(Carried::decode(reply)?),
            Body::ForwardReply(reply) => released_forms::decode_reply(reply)?,
            Body::SnapshotChunk(chunk) => Self::SnapshotChunk(chunk),
            Body::SnapshotReply(reply) => Self::SnapshotReply(reply),
            Body::Pulse(_) => return None,
        })
    }

    pub(crate) fn encode(self) -> Body {
        match self {
            Self::Raft(message) => Body::Raft(message.into()),
            Self::Forward(forward) => Body::Forward(forward),
            Self::ForwardReply(reply) => Body::ForwardReply(reply),
            Self::SnapshotChunk(chunk) => Body::SnapshotChunk(chunk),
            Self::SnapshotReply(reply) => Body::SnapshotReply(reply),
            Self::Carried(message) => message.encode(),
        }
    }
}
