//! Checks that a destroyed member never returns. A server that may rejoin gets a new one, which has no entries, is marked for repair,
//! and begins no earlier than in the old one's term. The checks of `log_repair` and `elections` then hold it to the old one's promises.

use std::collections::BTreeSet;

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, Term};

use super::disk_interface::DurableData;
use super::member_record::MemberRecord;
use super::violation::{Verdict, ensure};
use super::{Checker, ClusterRecords, Violation};

/// The base of a log whose Raft group was destroyed. It has the maximum term and index, which no other log reaches.
pub(super) const TOMBSTONE: LogPosition = LogPosition::new(Term::new(u64::MAX), LogIndex::new(u64::MAX));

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
    /// Returns whether the server has destroyed its member, and has no new one.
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
        if self.allows_moves && !member.tombstone.is_destroyed() {
            // A tombstone may come and go between two readings. It then leaves a new damage id whose highest bits are 001.
            let new_damage =
                disk.hard_state().damage.filter(|damage| Some(*damage) != member.durable.hard_state.damage);
            if is_there || (member.run.is_none() && new_damage.is_some_and(|damage| damage.0 >> 61 == 1)) {
                self.record_destruction(id, member);
            }
        }
        match member.tombstone {
            TombstoneProgress::Closed if self.allows_moves && !is_there => {
                self.check_rejoin(id, member, disk).map(|()| false)
            }
            TombstoneProgress::None => {
                ensure!("destroyed_on_order", id, !is_there, "n{id} has destroyed the group without an order");
                Ok(false)
            }
            TombstoneProgress::Ordered if !is_there => Ok(false),
            TombstoneProgress::Ordered => {
                self.record_destruction(id, member);
                Ok(true)
            }
            TombstoneProgress::Closed => {
                let base = disk.base();
                let last = disk.last();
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

    fn record_destruction(&mut self, id: NodeId, member: &mut MemberRecord) {
        // Remember the destroyed entries, because they may have counted for commits. The recorded votes stay, because they bind a
        // new member too.
        let last = std::mem::take(&mut member.durable);
        member.durable.hard_state = last.hard_state;
        let gone = self.lost.remove(&id).unwrap_or(last);
        self.wiped.insert(id, gone);
        member.writes.clear();
        member.run = None;
        member.is_stored = false;
        member.tombstone = TombstoneProgress::Closed;
        self.destroyed_voter = self.destroyed_voter.or(self.is_voter(id).then_some(id));
    }

    fn check_rejoin(&mut self, id: NodeId, member: &mut MemberRecord, disk: &dyn DurableData) -> Verdict {
        let old = member.durable.hard_state;
        let new = disk.hard_state();
        let last = disk.last().max(disk.snapshot());
        ensure!(
            "destroyed_for_good",
            id,
            last == LogPosition::ZERO,
            "n{id} had destroyed the group, but rejoins with {last}"
        );
        let is_bound = new.term >= old.term && new.vote.is_none() && new.damage.is_some() && new.damage != old.damage;
        ensure!(
            "rejoins_as_a_new_member",
            id,
            is_bound,
            "n{id} has destroyed a member with {old:?}, and rejoins with {new:?}"
        );
        self.lost.extend(self.wiped.get(&id).map(|gone| (id, gone.clone())));
        member.durable.hard_state = new;
        member.covered = LogIndex::ZERO;
        member.tombstone = TombstoneProgress::None;
        self.situations.destroyed_group_rejoined += 1;
        Ok(())
    }

    /// Checks that a server does nothing in a Raft group after it has destroyed its part of that group.
    pub(super) fn check_not_destroyed(&self, id: NodeId, tombstone: TombstoneProgress, does: &str) -> Verdict {
        ensure!("destroyed_for_good", id, !tombstone.is_destroyed(), "n{id} has destroyed the group, but {does}");
        Ok(())
    }
}

impl Checker {
    /// Lets servers destroy their members without an order, and rejoin.
    pub(crate) fn allow_moves(&mut self) {
        self.known.allows_moves = true;
    }

    pub(crate) fn led_through(&self) -> Term {
        self.known.elections.latest_leader().map(|(term, _)| term).unwrap_or_default()
    }

    pub(crate) fn committed_verdicts(&self) -> Vec<(raft_actor::consensus::LogIndex, Vec<u8>)> {
        self.known.sessions.committed_verdicts(&self.known.commits)
    }

    pub(crate) fn destroyed_voter(&self) -> Option<NodeId> {
        self.known.destroyed_voter
    }

    pub(crate) fn stored_members(&self) -> BTreeSet<NodeId> {
        self.members.iter().filter(|(_, member)| member.is_stored).map(|(node, _)| *node).collect()
    }

    pub(crate) fn had_suffrage(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.had_suffrage)
    }

    /// Returns whether a server holds a member that has entries, needs no repair, and is not taken for one with a lost disk.
    pub(crate) fn has_lost_nothing(&self, node: NodeId) -> bool {
        let Some(MemberRecord { durable, .. }) = self.members.get(&node) else { return false };
        durable.log.last() > LogPosition::ZERO
            && durable.hard_state.damage.is_none()
            && self.known.has_all_durable_state(node)
    }
}
