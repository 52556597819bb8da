//! Messages between hosts.
//!
//! An [`Envelope`] names the sender, the receiver and the group of a message. Its [`Body`] is a message of the
//! consensus core, client requests that a follower forwards to the leader, a chunk of a snapshot, or the reply to one
//! of these. All other messages travel in one [`ForwardReply`] with a reserved id, the *carrier*. A transport passes it like any other
//! reply, and can turn an envelope into bytes and back with [`codec`].

use bytes::Bytes;
use raft_actor_core::{GroupId, Message, NodeId};

mod body;
mod carrier;
pub mod codec;
mod digest;
mod job_failure;
mod peer_message;
mod pulse;
pub(crate) mod purge;
pub(crate) mod released_forms;
pub(crate) mod repair;
mod snapshot;

pub use body::{Body, Forward, ForwardError, ForwardKind, ForwardReply};
pub(crate) use carrier::{Carried, PeerAnswer, PeerQuestion, SpeedReport};
pub(crate) use digest::{AnyOrderDigest, ListOrder, MemberDigest, ReadyDigest, VerdictStatus};
pub use job_failure::JobFailure;
pub(crate) use peer_message::{CompactMessage, PeerMessage};
pub use pulse::Pulse;
pub(crate) use released_forms::ID_COUNTER_BITS;
pub use snapshot::{SnapshotChunk, SnapshotId, SnapshotOutcome, SnapshotReply};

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
