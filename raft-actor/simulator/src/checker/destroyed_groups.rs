//! Checks that a group stays destroyed on a server that has destroyed it.

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, Term};

use super::disk_interface::DurableData;
use super::member_record::MemberRecord;
use super::violation::{Verdict, ensure};
use super::{ClusterRecords, Violation};

/// The base of a log whose Raft group was destroyed. It has the maximum term and index, which no other log reaches.
const TOMBSTONE: LogPosition = LogPosition::new(Term::new(u64::MAX), LogIndex::new(u64::MAX));

/// Progress of a server in destroying its part of a group.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum TombstoneProgress {
    /// The server was not ordered to destroy the group.
    #[default]
    None,
    /// The server was ordered to destroy the group.
    Ordered,
    /// The destruction is durable.
    Closed,
    /// The destruction was durable, and then the disk was wiped.
    Forgotten,
}

impl TombstoneProgress {
    /// Returns whether the server has left the group for ever.
    pub(super) fn is_destroyed(self) -> bool {
        match self {
            Self::None | Self::Ordered => false,
            Self::Closed | Self::Forgotten => true,
        }
    }
}

impl MemberRecord {
    /// Records the order to destroy this member's part of the group.
    pub(super) fn record_destroy_request(&mut self) {
        if self.tombstone == TombstoneProgress::None {
            self.tombstone = TombstoneProgress::Ordered;
        }
    }
}

impl ClusterRecords {
    /// Returns whether the group is destroyed on this disk. Checks that this was ordered, and that it is never undone.
    pub(super) fn check_tombstone(
        &mut self,
        id: NodeId,
        member: &mut MemberRecord,
        disk: &dyn DurableData,
    ) -> Result<bool, Violation> {
        // A crash may keep only the hard state of a tombstone.
        let is_there = disk.base() == TOMBSTONE || disk.hard_state().term == TOMBSTONE.term;
        match member.tombstone {
            TombstoneProgress::None => {
                ensure!("destroyed_on_order", id, !is_there, "n{id} has destroyed the group without an order");
                Ok(false)
            }
            TombstoneProgress::Ordered if !is_there => Ok(false),
            TombstoneProgress::Ordered => {
                // Remember the destroyed entries, because they may have counted for commits. The recorded votes can
                // stay, because this member will not vote again.
                let gone = std::mem::take(&mut member.durable);
                let gone = self.lost.remove(&id).unwrap_or(gone);
                self.wiped.insert(id, gone);
                member.writes.clear();
                member.run = None;
                member.tombstone = TombstoneProgress::Closed;
                Ok(true)
            }
            TombstoneProgress::Closed => {
                let (base, last) = (disk.base(), disk.last());
                ensure!(
                    "destroyed_for_good",
                    id,
                    is_there,
                    "n{id} had destroyed the group, but holds {base} to {last}"
                );
                Ok(true)
            }
            TombstoneProgress::Forgotten => Ok(true),
        }
    }

    /// Checks that a server does nothing in a Raft group after it has destroyed its part of that group.
    pub(super) fn check_not_destroyed(&self, id: NodeId, tombstone: TombstoneProgress, does: &str) -> Verdict {
        ensure!("destroyed_for_good", id, !tombstone.is_destroyed(), "n{id} has destroyed the group, but {does}");
        Ok(())
    }
}
