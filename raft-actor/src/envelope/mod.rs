//! Messages between hosts.
//!
//! An [`Envelope`] names the sender, the receiver and the group of a message. A transport never looks into its body. It can
//! turn an envelope into bytes and back with [`codec`].

use bytes::Bytes;
use raft_actor_core::{GroupId, Message, NodeId};

pub(crate) mod body;
mod carrier;
pub mod codec;
mod peer_message;
pub(crate) mod pulse;
pub(crate) mod purge;
pub(crate) mod released_forms;
pub(crate) mod repair;
pub(crate) mod snapshot;
mod standing;

pub(crate) use body::{Body, Forward, ForwardError, ForwardKind, ForwardReply};
pub(crate) use carrier::{
    AnyOrderDigest, Carried, CommandDigest, ListOrder, MemberDigest, PeerAnswer, PeerQuestion, SpeedReport,
};
pub(crate) use peer_message::{CompactMessage, PeerMessage};
pub(crate) use pulse::Pulse;
pub(crate) use released_forms::ID_COUNTER_BITS;
pub(crate) use snapshot::{SnapshotChunk, SnapshotId, SnapshotOutcome, SnapshotReply};
pub(crate) use standing::{Standing, Trust};

/// A message on its way from one host to another.
#[derive(Debug, Clone, PartialEq)]
pub struct Envelope {
    /// The node that sends the message.
    pub from: NodeId,
    /// The node that receives the message.
    pub to: NodeId,
    /// The group that the message belongs to.
    pub group: GroupId,
    /// The content of the message.
    pub body: Body,
}

impl Envelope {
    /// Memory that the items of the body occupy in addition to their payload, in bytes. An item may be a single byte on
    /// the wire, so a limit on the memory of received messages has to count this overhead as well.
    pub fn items_bytes(&self) -> usize {
        match &self.body {
            Body::Raft(Message::AppendEntries(message)) => message.entries.overhead_bytes(),
            Body::Raft(
                Message::PreVote(_)
                | Message::PreVoteReply(_)
                | Message::RequestVote(_)
                | Message::RequestVoteReply(_)
                | Message::AppendEntriesReply(_)
                | Message::InstallSnapshot(_)
                | Message::TimeoutNow(_),
            ) => 0,
            Body::Forward(message) => message.requests.len() * size_of::<Bytes>(),
            Body::ForwardReply(message) => message.outcomes.len() * size_of::<Bytes>(),
            Body::SnapshotChunk(_) | Body::SnapshotReply(_) => 0,
            Body::Pulse(pulse) => pulse.stopped.len() * size_of::<GroupId>(),
        }
    }
}
