//! Storing, sending, losing and installing snapshots in a test cluster.

use raft_actor_core::{Input, NodeId, PeerInput, SnapshotInput, notation};

use super::Cluster;

impl Cluster {
    /// Carries out a member's oldest order to send a snapshot. Here a single message stands for all chunks.
    pub fn run_snapshot_order(&mut self, id: NodeId) {
        let member = self.members.get_mut(&id).expect("a member of this cluster");
        let Some((to, message)) = member.run_snapshot_order() else { return };
        let is_connected = self.network.is_link_up(id, to);
        let term = self.members[&id].term();
        let arrow = if is_connected { "->" } else { "-x" };
        let what = notation::message(message.term(), &message);
        self.trace.push(format!("n{id}@{term} {arrow} n{to} {what}"));
        self.enqueue(id, to, message);
        if !is_connected {
            self.on_snapshot_lost(id, to);
        }
    }

    /// Records that a snapshot in flight was lost. Its sender reports the failure later.
    pub fn on_snapshot_lost(&mut self, from: NodeId, to: NodeId) {
        let member = self.members.get_mut(&from).expect("a member of this cluster");
        if member.sending.remove(&to) {
            member.failed.insert(to);
        }
    }

    /// Makes a member report to its core that one of its snapshots did not arrive.
    pub fn report_snapshot_failure(&mut self, id: NodeId) {
        let member = self.members.get_mut(&id).expect("a member of this cluster");
        if let Some(peer) = member.failed.pop_first() {
            self.trace.push(format!("n{id} does not reach n{peer} with its snapshot"));
            self.step(id, Input::Peer(PeerInput::Unreachable(peer)));
        }
    }

    /// Makes the snapshot of the member's own state machine durable.
    pub fn store_snapshot(&mut self, id: NodeId) {
        let snapshots = &mut self.members.get_mut(&id).expect("a member of this cluster").snapshots;
        if let Some(snapshot) = snapshots.saving.take() {
            self.trace.push(format!("n{id} has stored its snapshot through {}", snapshot.meta.position));
            let meta = snapshot.meta.clone();
            snapshots.store(snapshot);
            self.step(id, Input::Snapshot(SnapshotInput::Taken(meta)));
        }
    }

    /// Reports that the snapshot of the member's own state machine could not be stored.
    pub fn fail_snapshot(&mut self, id: NodeId) {
        let snapshots = &mut self.members.get_mut(&id).expect("a member of this cluster").snapshots;
        if snapshots.saving.take().is_some() {
            self.trace.push(format!("n{id} cannot store its snapshot"));
            self.step(id, Input::Snapshot(SnapshotInput::Failed));
        }
    }

    /// Makes the received snapshot durable, and tells the state machine to load it.
    pub fn adopt_snapshot(&mut self, id: NodeId) {
        let member = self.members.get_mut(&id).expect("a member of this cluster");
        if let Some(snapshot) = member.snapshots.adopting.take() {
            member.received.remove(&snapshot.meta.position);
            self.trace.push(format!("n{id} has stored the snapshot through {}", snapshot.meta.position));
            member.snapshots.store(snapshot.clone());
            member.machine.load(snapshot);
        }
    }
}
