//! Checks damaged logs: what they may lose, and when they count as repaired.

use std::collections::BTreeMap;

use raft_actor::consensus::{LogIndex, LogPosition, NodeId};

use super::ClusterRecords;
use super::disk_interface::{Disks, DurableData, holds};
use super::member_record::{DurableSummary, MemberRecord, PendingWrite};
use super::violation::{Verdict, ensure};

impl ClusterRecords {
    /// Checks that a log is marked as damaged only after its disk was damaged, and only while its server does not run, or
    /// before the disk that replaces it has any entry. The entries that remain are then checked as if they were newly written.
    pub(super) fn check_damage_id(&mut self, id: NodeId, member: &mut MemberRecord, disk: &dyn DurableData) -> Verdict {
        // A leader that is still repairing a disk sends its repair target to the empty disk that replaces it. That disk has really lost
        // these entries, so it is right to take the mark. It has no entry yet, so the mark cannot hide a loss of one.
        let is_empty_replacement = self.wiped.contains_key(&id) && member.durable.log.last().index == LogIndex::ZERO;
        let inherits_repair = is_empty_replacement && member.was_ever_damaged;
        let is_expected = inherits_repair || (member.may_have_lost && member.run.is_none());
        let damage = disk.hard_state().damage;
        ensure!(
            "what_is_durable_stays",
            id,
            is_expected,
            "the disk of n{id} is marked as damaged ({damage:?}), but was not damaged"
        );
        let base = disk.base();
        member.durable.log.reset(base, self.configurations_through(base.index));
        Ok(())
    }

    /// Checks that a log stays marked as damaged until it again contains all committed entries that the server may have
    /// acknowledged.
    pub(super) fn check_damage_id_until_repaired(
        &mut self,
        id: NodeId,
        member: &MemberRecord,
        disk: &dyn DurableData,
    ) -> Verdict {
        let lost = self.lost.remove(&id);
        let held = |position: &LogPosition| lost.as_ref().is_some_and(|lost| lost.holds(*position));
        let last = self.commits.list().iter().rev().map(|commit| commit.position).find(held);
        let last = last.unwrap_or(LogPosition::ZERO);
        let covered = disk.snapshot();
        let is_back = disk.position_at(last.index) == Some(last) || last.index < covered.index || last == covered;
        ensure!(
            "the_damaged_become_whole",
            id,
            is_back,
            "n{id} reports a complete repair, but lacks {last}, which it once held"
        );
        // The write that removes the damage id may have been unsynced when its process died. It becomes durable when the
        // next process opens the log.
        let is_removed = |write: &PendingWrite| write.hard_state.is_some_and(|hard_state| hard_state.damage.is_none());
        ensure!(
            "the_damaged_become_whole",
            id,
            member.run.is_some() || member.writes.iter().any(is_removed),
            "the damage id of n{id} is gone, but no write has removed it"
        );
        self.situations.damage_repaired += 1;
        Ok(())
    }

    /// Returns whether a voter counts towards the majority that commits an entry. It counts if it holds the entry. It
    /// also counts if it held the entry before its disk was wiped or damaged, because it may have acknowledged the
    /// entry just before. Such a voter does not vote until it is repaired, so a new leader needs the votes of other
    /// members, and one of those holds the entry.
    pub(super) fn counts_for_commit(&self, id: NodeId, position: LogPosition, disks: &dyn Disks) -> bool {
        // The damage id in a tombstone is that of the next member. The destroyed member's entries are recorded as wiped.
        let hard_state = disks.disk(id).map(|disk| disk.hard_state());
        let is_marked = hard_state
            .is_some_and(|state| state.damage.is_some() && state.term != super::destroyed_groups::TOMBSTONE.term);
        let held =
            |images: &BTreeMap<NodeId, DurableSummary>| images.get(&id).is_some_and(|image| image.holds(position));
        if is_marked { held(&self.lost) } else { holds(disks, id, position) || held(&self.wiped) }
    }
}
