//! The contents of the messages between hosts.

use bytes::Bytes;
use raft_actor_core::{Message, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::pulse::Pulse;
use super::snapshot::{SnapshotChunk, SnapshotReply};

/// The content of an [`Envelope`](super::Envelope).
#[derive(Debug, Clone, PartialEq)]
pub enum Body {
    /// A message between members of the group.
    Raft(Message),
    /// Client requests, forwarded to the leader.
    Forward(Forward),
    /// The replies to a [`Forward`].
    ForwardReply(ForwardReply),
    /// A chunk of a snapshot.
    SnapshotChunk(SnapshotChunk),
    /// How much of a snapshot the receiver has.
    SnapshotReply(SnapshotReply),
    /// A host and all its groups are alive. The envelope's group has no meaning.
    Pulse(Pulse),
}

/// Client requests that a follower forwards to the leader. The receiver never forwards them again.
#[derive(Debug, Clone, PartialEq)]
pub struct Forward {
    /// Identifies this batch of requests; chosen by the sender.
    pub id: u64,
    /// How long the callers will still wait, in milliseconds.
    pub timeout_ms: u32,
    /// The kind of the forwarded requests.
    pub kind: ForwardKind,
    /// The term in which the receiver leads, as far as the sender knows. If the receiver has restarted since then, it
    /// may already have accepted this same `Forward` and forgotten it, so it refuses the requests. `None` if a
    /// repetition does no harm, and in requests from clients, because nothing arrives twice on a client's connection.
    ///
    /// In a request for the read index, it must be the sender's own term after the reads began, because it helps to confirm them.
    pub term: Option<Term>,
    /// The encoded commands or queries, the wanted membership, or the node that should become leader.
    pub requests: Vec<Bytes>,
}

/// The kind of request that a [`Forward`] carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ForwardKind {
    /// Commands to replicate.
    Write,
    /// Queries, answered linearizably.
    Read,
    /// Queries of a client, answered by the receiving node from its current state, which may be stale.
    ReadLocal,
    /// Queries, answered linearizably, under the leader's lease if it holds one.
    LeaseRead,
    /// One empty request for the read index. The sender answers linearizable reads itself once it has applied the log
    /// through that index. The reply is the leader's term and the read index (a
    /// [`LogIndex`](raft_actor_core::LogIndex)), both as `u64` in little-endian.
    ///
    /// With the text `time` as its request, the sender asks for an index at which the log time is recent.
    ///
    /// If the request is the text `version`, any member answers it: with the version of commands that its state machine
    /// understands, as `u32` in little-endian. Any member also answers the text `member`: with nothing, or, if the
    /// sender was removed, with the byte 1 and the index of the configuration without it, as `u64` in little-endian.
    ReadIndex,
    /// Like `ReadIndex`, under the leader's lease if it holds one.
    LeaseReadIndex,
    /// One [`DesiredMembership`](raft_actor_core::DesiredMembership) in MessagePack: the members that the cluster
    /// should have.
    Membership,
    /// One optional [`NodeId`] in MessagePack: the node that should become leader.
    Transfer,
}

/// The replies to some or all requests of a [`Forward`].
#[derive(Debug, Clone, PartialEq)]
pub struct ForwardReply {
    /// The id of the `Forward`.
    pub id: u64,
    /// The outcomes begin with that of the request at this position in the `Forward`. The others follow in order.
    pub first: u32,
    /// For each request its encoded answer, or why there is none.
    pub outcomes: Vec<Result<Bytes, ForwardError>>,
}

/// Why a forwarded request was not answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ForwardError {
    /// The receiver is not the leader; nothing was applied. Retry at the leader, if it is known.
    NotLeader {
        /// The leader, as far as the receiver knows.
        leader: Option<NodeId>,
    },
    /// The receiver's queues are full; nothing was applied.
    Overloaded,
    /// The receiver does not understand the request; nothing was applied.
    BadRequest,
    /// The request did not finish in time, or the receiver lost track of it. It may have been applied.
    Unknown,
    /// The receiver has restarted since it led in the term that the [`Forward`] names. It has forgotten which requests
    /// it accepted before, so these may have been applied. It does not lead in that term any more, so the sender must
    /// not retry there for the same term.
    Forgotten,
    /// The receiver is shutting down; nothing was applied.
    ShuttingDown,
    /// The receiver no longer remembers the session of the command, or the answer to the command. The command may have
    /// been applied before.
    SessionExpired,
}
