//! Transfers of snapshots from one server's disk to another's.
//!
//! The node passes chunks and replies to the actors that send and receive snapshots. The core only learns of complete
//! snapshots ([`SnapshotReceived`](crate::replication::SnapshotReceived)).

use std::collections::BTreeSet;

use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{NodeId, Role, SnapshotOrder};

use crate::envelope::{Body, SnapshotChunk, SnapshotOutcome, SnapshotReply};
use crate::node::RaftNode;
use crate::replication::{SnapshotReception, SnapshotSending};
use crate::transport::Credit;

/// The transfers in progress. Dropping this ends all of them.
#[derive(Default)]
pub(crate) struct SnapshotTransfers {
    sendings: LiteMap<NodeId, SnapshotSending>,
    /// Receives snapshots. Started when the first chunk arrives.
    reception: Option<SnapshotReception>,
}

impl SnapshotTransfers {
    /// Ends the transfers to peers that were removed.
    pub(crate) fn forget(&mut self, peers: &BTreeSet<NodeId>) {
        self.sendings.retain(|peer, _| !peers.contains(peer));
    }
}

impl RaftNode {
    /// Sends the newest snapshot to a peer, as the core has ordered. This is a new round, so it replaces a transfer to
    /// that peer that is in progress.
    pub(crate) fn send_snapshot(&mut self, order: SnapshotOrder) {
        let Some(file) = self.context.snapshots.newest() else {
            tracing::warn!(peer = %order.peer, "there is no snapshot to send");
            return self.context.cannot_send_to(order.peer);
        };
        tracing::info!(node = %self.context.node, peer = %order.peer, position = %file.id().position,
            bytes = file.id().size_bytes, "sends a snapshot");
        let sending = SnapshotSending::start(self.context.clone(), order, file);
        self.snapshot_transfers.sendings.insert(order.peer, sending);
    }

    /// Ends all transfers to peers if this node does not lead any more.
    pub(crate) fn stop_sending_snapshots(&mut self, role: Role) {
        match role {
            Role::Leader => {}
            Role::Follower | Role::Learner | Role::Candidate => self.snapshot_transfers.sendings.clear(),
        }
    }

    pub(crate) fn snapshot_chunk(
        &mut self,
        from: NodeId,
        chunk: SnapshotChunk,
        credit: Credit,
        ctx: &mut Context<Self>,
    ) {
        let SnapshotChunk { term, round, id, .. } = chunk;
        // The core checks the term of complete snapshots (Figure 13, rule 1). Until then, this check keeps nodes that
        // do not lead from filling the disk. The leader is known from its heartbeats, which do not wait for snapshots.
        if (self.raft.leader(), self.raft.term()) != (Some(from), term) {
            return tracing::debug!(%from, %term, "a piece of a snapshot of somebody who does not lead");
        }
        if self.raft.commit() >= id.position.index {
            let outcome = SnapshotOutcome::Covered;
            let reply = SnapshotReply { id, round, received: id.size_bytes, outcome };
            self.send(from, Body::SnapshotReply(reply));
            return;
        }
        let context = &self.context;
        let reception = self
            .snapshot_transfers
            .reception
            .get_or_insert_with(|| SnapshotReception::start(context.clone(), ctx.address().recipient()));
        reception.arrived(from, chunk, credit);
    }

    pub(crate) fn snapshot_answered(&mut self, from: NodeId, reply: SnapshotReply) {
        // Replies to a transfer that has ended are ignored.
        if let Some(sending) = self.snapshot_transfers.sendings.get(&from) {
            self.upkeep.snapshot_received(from, reply.received);
            sending.answered(reply);
        }
    }
}
