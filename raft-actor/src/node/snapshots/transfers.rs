//! Transfers of snapshots from one server's disk to another's.
//!
//! The node passes chunks and replies to the actors that send and receive snapshots. The core only learns of complete
//! snapshots ([`SnapshotReceived`](crate::replication::SnapshotReceived)).

use actix::{AsyncContext, Context};
use litemap::LiteMap;
use raft_actor_core::{NodeId, Role, SendSnapshotOrder};

use crate::envelope::{Body, SnapshotChunk, SnapshotOutcome, SnapshotReply};
use crate::handle::StopReason;
use crate::node::parts::{Part, RoleChange};
use crate::node::{MembersChanged, NodeSetup, RaftNode};
use crate::replication::{OutgoingTransfer, SnapshotReceiverHandle};
use crate::transport::FlowControlCredit;

/// The transfers in progress. Dropping this ends all of them.
#[derive(Default)]
pub(crate) struct SnapshotTransfers {
    sendings: LiteMap<NodeId, OutgoingTransfer>,
    /// Receives snapshots. Started when the first chunk arrives.
    reception: Option<SnapshotReceiverHandle>,
}

impl Part for SnapshotTransfers {
    fn from_setup(_: &NodeSetup) -> Self {
        Self::default()
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        if change.role != Role::Leader {
            self.sendings.clear();
        }
    }

    fn on_members_change(&mut self, change: &MembersChanged) {
        self.sendings.retain(|peer, _| !change.is_gone(*peer));
    }

    fn on_stop(&mut self, _: &StopReason) {
        *self = Self::default();
    }
}

/// Sends the newest snapshot to a peer, as the core has ordered. This is a new round, so it replaces a transfer to
/// that peer that is in progress.
pub(crate) fn send(node: &mut RaftNode, order: SendSnapshotOrder) {
    let Some(file) = node.context.snapshots.newest() else {
        tracing::warn!(peer = %order.peer, "there is no snapshot to send");
        return node.context.cannot_send_to(order.peer);
    };
    tracing::info!(node = %node.context.node, peer = %order.peer, position = %file.id().position,
        bytes = file.id().size_bytes, "sends a snapshot");
    let sending = OutgoingTransfer::start(node.context.clone(), order, file);
    node.parts.snapshot_transfers.sendings.insert(order.peer, sending);
}

pub(crate) fn receive_chunk(
    node: &mut RaftNode,
    from: NodeId,
    chunk: SnapshotChunk,
    credit: FlowControlCredit,
    ctx: &mut Context<RaftNode>,
) {
    let SnapshotChunk { term, round, id, .. } = chunk;
    // The core checks the term of complete snapshots (Figure 13, rule 1). Until then, this check keeps nodes that
    // do not lead from filling the disk. The leader is known from its heartbeats, which do not wait for snapshots.
    if (node.raft.leader(), node.raft.term()) != (Some(from), term) {
        return tracing::debug!(%from, %term, "a chunk of a snapshot from a node that does not lead");
    }
    if node.raft.commit() >= id.position.index {
        let outcome = SnapshotOutcome::Covered;
        let reply = SnapshotReply { id, round, received: id.size_bytes, outcome };
        node.send(from, Body::SnapshotReply(reply));
        return;
    }
    let start = || SnapshotReceiverHandle::start(node.context.clone(), ctx.address().recipient());
    node.parts.snapshot_transfers.reception.get_or_insert_with(start).accept_chunk(from, chunk, credit);
}

pub(crate) fn on_snapshot_reply(node: &mut RaftNode, from: NodeId, reply: SnapshotReply) {
    // Replies to a transfer that has ended are ignored.
    if let Some(sending) = node.parts.snapshot_transfers.sendings.get(&from) {
        node.parts.autopilot.record_snapshot_progress(from, reply.received);
        sending.accept_reply(reply);
    }
}
