//! Transfers of snapshots from one server's disk to another's.
//!
//! The node passes chunks and replies to the actors that send and receive snapshots. The core only learns of complete
//! snapshots ([`SnapshotReceived`](crate::replication::SnapshotReceived)).

use litemap::LiteMap;
use raft_actor_core::{NodeId, Role, SendSnapshotOrder};

use crate::envelope::{PeerMessage, SnapshotChunk, SnapshotOutcome, SnapshotReply};
use crate::handle::StopReason;
use crate::node::context::PartContext;
use crate::node::parts::{Part, RoleChange};
use crate::node::{MemberSetup, MembersChanged};
use crate::replication::{OutgoingTransfer, SnapshotReceiverHandle, StreamContext};
use crate::transport::FlowControlCredit;

/// The transfers in progress. Dropping this ends all of them.
#[derive(Default)]
pub(crate) struct SnapshotTransfers {
    sendings: LiteMap<NodeId, OutgoingTransfer>,
    /// Receives snapshots. Started when the first chunk arrives.
    reception: Option<SnapshotReceiverHandle>,
}

impl Part for SnapshotTransfers {
    fn from_setup(_: &MemberSetup) -> Self {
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

impl SnapshotTransfers {
    /// Sends the newest snapshot to a peer, as the core has ordered. This is a new round, so it replaces a transfer to
    /// that peer that is in progress.
    pub(in crate::node) fn send(&mut self, streams: &StreamContext, order: SendSnapshotOrder) {
        let Some(file) = streams.snapshots.newest() else {
            crate::log::warn!(peer = %order.peer, "there is no snapshot to send");
            return streams.cannot_send_to(order.peer);
        };
        crate::log::info!(node = %streams.node, peer = %order.peer, position = %file.id().position,
        bytes = file.id().size_bytes, "sends a snapshot");
        let sending = OutgoingTransfer::start(streams.clone(), order, file);
        self.sendings.insert(order.peer, sending);
    }

    pub(in crate::node) fn receive_chunk(
        &mut self,
        cx: &PartContext<'_>,
        streams: &StreamContext,
        from: NodeId,
        chunk: SnapshotChunk,
        credit: FlowControlCredit,
    ) {
        let SnapshotChunk { term, round, id, .. } = chunk;
        // The sender of a repair's snapshot need not lead.
        let is_from_leader = (cx.raft.leader(), cx.raft.term()) == (Some(from), term);
        if id.position.index <= if is_from_leader { cx.raft.commit() } else { cx.raft.applied() } {
            let outcome = SnapshotOutcome::Covered;
            let reply = SnapshotReply { id, round, received: id.size_bytes, outcome };
            cx.send(from, PeerMessage::SnapshotReply(reply));
            return;
        }
        // The core checks the term of complete snapshots (Figure 13, rule 1). Until then, this check keeps nodes that
        // do not lead from filling the disk. The leader is known from its heartbeats, which do not wait for snapshots.
        if !is_from_leader {
            return crate::log::debug!(%from, %term, "a chunk of a snapshot from a node that does not lead");
        }
        let start = || SnapshotReceiverHandle::start(streams.clone(), cx.address().recipient());
        self.reception.get_or_insert_with(start).accept_chunk(from, chunk, credit);
    }

    /// Passes a reply to its transfer. Returns false if that has ended.
    pub(in crate::node) fn accept_reply(&self, from: NodeId, reply: SnapshotReply) -> bool {
        self.sendings.get(&from).map(|sending| sending.accept_reply(reply)).is_some()
    }
}
