//! Checks snapshots and compacted logs (§7, Figure 13) from outside.

use raft_actor_core::{Entry, LogIndex, LogPosition, SendSnapshotOrder, SnapshotMeta, Status};

use super::{Checker, Members, Verdict};
use crate::support::member::Member;
use crate::support::snapshots::Snapshot;

impl Checker {
    /// Returns the snapshot with this metadata.
    pub fn snapshot(&self, meta: &SnapshotMeta) -> Snapshot {
        let snapshot = self.snapshots.get(&meta.position).expect("a member made the snapshot before it was sent");
        assert_eq!(snapshot.meta, *meta, "a snapshot changed in flight");
        snapshot.clone()
    }

    /// Checks a new snapshot: it holds the state after committed entries, and is the same on every member (State
    /// Machine Safety, §5.4.3).
    pub fn check_new_snapshot(&mut self, id: raft_actor_core::NodeId, snapshot: &Snapshot) -> Verdict {
        let position = snapshot.meta.position;
        self.check_snapshot_content(id, &snapshot.entries)?;
        ensure!(snapshot.entries.last().is_some(), "n{id} makes an empty snapshot");
        let known = self.snapshots.entry(position).or_insert_with(|| snapshot.clone());
        ensure!(known == snapshot, "n{id} makes another snapshot through {position} than others: {:?}", snapshot.meta);
        Ok(())
    }

    /// Checks that a state machine loads the same state that all others have after the snapshot's last entry.
    pub fn check_loaded_snapshot(&self, id: raft_actor_core::NodeId, snapshot: &Snapshot) -> Verdict {
        self.check_snapshot_content(id, &snapshot.entries)
    }

    fn check_snapshot_content(&self, id: raft_actor_core::NodeId, entries: &[Entry]) -> Verdict {
        let applied = self.applied.get(..entries.len());
        ensure!(applied == Some(entries), "n{id} has a snapshot of entries that were never applied");
        Ok(())
    }

    /// Checks that compacted <= snapshot <= applied, and that the snapshot is on the disk and fits the log.
    pub(super) fn check_snapshot(&self, member: &Member, before: &Status, after: &Status) -> Verdict {
        let id = after.id;
        let covered = after.snapshot;
        ensure!(
            after.snapshot.index >= before.snapshot.index,
            "the snapshot of n{id} decreases below {}",
            before.snapshot
        );
        ensure!(after.base.index >= before.base.index, "the base of n{id} decreases below {}", before.base);
        ensure!(
            after.base.index <= covered.index,
            "n{id} compacted through {}, but its snapshot covers only {covered}",
            after.base
        );
        ensure!(covered.index <= after.applied, "n{id} applied {}, but has a snapshot of {covered}", after.applied);
        let stored = member.snapshots.covered();
        ensure!(covered.index <= stored.index, "n{id} reports a snapshot through {covered}, but its disk has {stored}");
        let fits = member.history().contains(covered) && self.is_committed(covered);
        ensure!(fits, "the log of n{id} does not continue its snapshot, which ends at {covered}");
        ensure!(after.base == member.disk.written().base, "n{id} reports a wrong base of its log: {}", after.base);
        Ok(())
    }

    fn is_committed(&self, position: LogPosition) -> bool {
        position == LogPosition::ZERO
            || self.committed_at(position.index).is_some_and(|committed| committed.position == position)
    }

    /// Checks that only entries that a durable snapshot covers are compacted.
    pub(super) fn check_compaction(&self, members: &Members, after: &Status, through: LogIndex) -> Verdict {
        let covered = members[&after.id].snapshots.covered();
        ensure!(through <= covered.index, "n{} compacts {through}, but its snapshot ends at {covered}", after.id);
        Ok(())
    }

    /// Checks that a log is reset only to a durable snapshot, and only if it does not hold the same entries (Figure 13,
    /// rules 6 and 7).
    pub(super) fn check_reset(&mut self, members: &Members, after: &Status, to: LogPosition) -> Verdict {
        let id = after.id;
        let covered = members[&id].snapshots.covered();
        ensure!(
            covered == to && self.is_committed(to),
            "n{id} resets its log to {to}, but its snapshot ends at {covered}"
        );
        let mut prev = self.ends[&id];
        while prev.index >= to.index {
            ensure!(prev != to, "n{id} resets its log, although it contains {to}");
            let counts = self.committed_at(prev.index).is_some_and(|committed| committed.position == prev);
            ensure!(!counts, "n{id} removes the committed {prev} for a snapshot through {to}");
            prev = self.written.get(&prev).ok_or("a log holds an entry that no member wrote")?.1;
        }
        self.ends.insert(id, to);
        Ok(())
    }

    /// Checks that a leader sends only a snapshot that it has, and only to a peer that needs compacted entries.
    pub(super) fn check_snapshot_order(
        &mut self,
        members: &Members,
        before: &Status,
        after: &Status,
        order: &SendSnapshotOrder,
    ) -> Verdict {
        let id = after.id;
        ensure!(order.term == after.term, "n{id} orders a snapshot in term {}", order.term);
        let covered = members[&id].snapshots.covered();
        ensure!(order.position.index <= covered.index, "n{id} orders {} to be sent, but has {covered}", order.position);
        let matched = after.peers.get(&order.peer).map(|peer| peer.matched);
        let needs = matched.is_some_and(|matched| matched < after.base.index);
        ensure!(needs, "n{id} sends a snapshot to n{}, which holds {matched:?} and needs none", order.peer);
        let waits =
            before.peers.get(&order.peer).is_some_and(|peer| peer.state == raft_actor_core::PeerState::Snapshot);
        // A second snapshot is allowed if the peer has acknowledged another index since the first one, or if it holds
        // the first one and the log was compacted beyond that.
        let has_moved = before.peers.get(&order.peer).map(|peer| peer.matched) != matched;
        let last = self.sent_snapshots.insert((id, order.peer), order.position);
        let has_last = last.is_some_and(|last| matched.is_some_and(|matched| matched >= last.index));
        // A second snapshot is also allowed if the peer is damaged, because its acknowledged index then does not show
        // what it has lost or recovered.
        let has_lost = members[&id].is_repairing(order.peer);
        ensure!(!waits || has_moved || has_last || has_lost, "n{id} orders a second snapshot for n{}", order.peer);
        Ok(())
    }

    /// Checks an installation: the snapshot covers committed entries and more than the member has applied, and its term
    /// is durable.
    pub(super) fn check_installation(&self, members: &Members, after: &Status, snapshot: &SnapshotMeta) -> Verdict {
        let id = after.id;
        let position = snapshot.position;
        ensure!(self.is_committed(position), "n{id} installs a snapshot through {position}, which is not committed");
        ensure!(position.index > after.applied, "n{id} installs {position}, but has already applied {}", after.applied);
        let term = members[&id].disk.durable().hard_state.term;
        ensure!(position.term <= term, "n{id} installs {position}, but only term {term} is durable");
        Ok(())
    }
}
