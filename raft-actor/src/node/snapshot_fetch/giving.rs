//! Sends this member's snapshot to a member that fetches one.

use raft_actor_core::{LogIndex, NodeId, Round, SendSnapshotOrder};

use super::SnapshotFetch;
use crate::envelope::SnapshotReply;
use crate::node::context::{Order, PartContext};
use crate::replication::OutgoingTransfer;
use crate::state_machine::snapshots::SnapshotFile;

impl SnapshotFetch {
    /// Sends `peer` a snapshot that ends between the entries `from` and `through`. If this member has to take one first, the peer gets it
    /// when it asks again.
    pub(in crate::node) fn give(&mut self, cx: &mut PartContext<'_>, peer: NodeId, from: LogIndex, through: LogIndex) {
        if !cx.service().may_give_state() || cx.raft.applied() < from {
            return;
        }
        // The peer may have to learn of later entries first.
        cx.wake_group();
        let file = match self.streams.snapshots.newest() {
            Some(file) if file.id().position.index >= from => file,
            Some(_) | None => return cx.order(Order::CompactThrough(from)),
        };
        self.send(cx, peer, file, through);
    }

    /// Like [`give`](Self::give), for an unverified snapshot that this member has named in its report.
    pub(in crate::node) fn give_unverified(
        &mut self,
        cx: &mut PartContext<'_>,
        peer: NodeId,
        from: LogIndex,
        through: LogIndex,
    ) {
        if cx.service().may_offer_snapshot()
            && let Some(stored) = self.streams.snapshots.unverified_from(from)
        {
            cx.wake_group();
            self.send(cx, peer, stored.file, through);
        }
    }

    fn send(&mut self, cx: &PartContext<'_>, peer: NodeId, file: SnapshotFile, through: LogIndex) {
        let position = file.id().position;
        if position.index <= through {
            let order = SendSnapshotOrder { peer, term: cx.raft.term(), round: Round::default(), position };
            self.sendings.insert(peer, OutgoingTransfer::start(self.streams.clone(), order, file));
        }
    }

    pub(in crate::node) fn accept_reply(&self, from: NodeId, reply: SnapshotReply) {
        if let Some(sending) = self.sendings.get(&from) {
            sending.accept_reply(reply);
        }
    }
}
