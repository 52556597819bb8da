//! Checks how the content of a disk changes.

use raft_actor::consensus::{HardState, LogIndex, LogPosition, NodeId, Raft};

use super::ClusterRecords;
use super::disk_interface::DurableData;
use super::member_record::{CoreState, DurableSummary, MemberRecord, ProcessRunRecord};
use super::step_invariants::next_full_check_step;
use super::violation::{Verdict, ensure};

impl ClusterRecords {
    /// Checks a disk after a sync or a crash. Term and vote must not go back, entries may be removed only as ordered,
    /// and every entry must have been written by a member.
    pub(super) fn check_disk(&mut self, id: NodeId, member: &mut MemberRecord, disk: &dyn DurableData) -> Verdict {
        if self.check_tombstone(id, member, disk)? {
            return Ok(());
        }
        let before = member.durable.hard_state;
        let after = disk.hard_state();
        self.check_stored_vote(id, before, after)?;
        let is_cut = before.damage != after.damage && after.damage.is_some();
        if is_cut {
            self.check_damage_id(id, member, disk)?;
        }
        member.durable.hard_state = after;
        self.check_stored_snapshot(id, member.durable.snapshot, disk)?;
        member.durable.snapshot = disk.snapshot();
        let base = disk.base();
        let last = disk.last();
        let log = &mut member.durable.log;
        if base.index > log.last().index || (base != log.base() && !log.contains(base)) {
            self.check_discarded_entries(id, log, base)?;
            log.reset(base, self.configurations_through(base.index));
            // The process ended after the snapshot was durable, but before the log was reset. The next start has reset
            // it.
            self.situations.log_reset_at_start += u64::from(member.run.is_none());
        } else {
            log.compact_through(base.index);
        }
        let mut kept = log.last().index.min(last.index);
        // Find the last position where the log and the disk agree. By Log Matching, they are equal up to there.
        while kept > base.index && disk.position_at(kept) != log.position_at(kept) {
            kept = kept.prev();
        }
        if kept < log.last().index {
            let is_ordered =
                member.writes.iter().any(|write| write.removes_from.is_some_and(|from| from <= kept.next()));
            ensure!(
                "what_is_durable_stays",
                id,
                is_ordered,
                "the disk of n{id} held a log through {}, now it ends at {last}, and agrees through {kept}",
                log.last()
            );
            log.truncate_after(kept);
        }
        for index in kept.next().get()..=last.index.get() {
            let prev = log.last();
            let position = self.check_entry(id, LogIndex::new(index), prev, disk)?;
            let is_configuration = self.written.has_configuration_at(position);
            log.push(position, is_configuration);
        }
        if before.damage.is_some() && after.damage.is_none() {
            self.check_damage_id_until_repaired(id, member, disk)?;
        }
        Ok(())
    }

    /// Checks that a member wrote this entry after the one before it.
    pub(super) fn check_entry(
        &self,
        id: NodeId,
        index: LogIndex,
        prev: LogPosition,
        disk: &dyn DurableData,
    ) -> Result<LogPosition, super::Violation> {
        let Some(entry) = disk.entry(index) else {
            ensure!("log_matching", id, false, "the disk of n{id} ends at {} and lacks {index}", disk.last());
            return Ok(prev);
        };
        let is_there = entry.position.index == index && disk.position_at(index) == Some(entry.position);
        ensure!("log_matching", id, is_there, "the disk of n{id} has {} at {index}", entry.position);
        self.written.check_was_written(id, &entry, prev)?;
        Ok(entry.position)
    }

    fn check_stored_vote(&mut self, id: NodeId, old: HardState, new: HardState) -> Verdict {
        if (old.term, old.vote) == (new.term, new.vote) {
            return Ok(());
        }
        let is_kept = new.term > old.term || (new.term == old.term && old.vote.is_none());
        ensure!("what_is_durable_stays", id, is_kept, "the disk of n{id} held {old:?}, now it holds {new:?}");
        match new.vote {
            Some(candidate) => self.elections.record_vote(id, new.term, candidate),
            None => Ok(()),
        }
    }

    /// Checks that a server starts as a follower (§5.2), with the content of its disk.
    pub(super) fn check_start(
        &mut self,
        id: NodeId,
        member: &mut MemberRecord,
        raft: &Raft,
        disk: &dyn DurableData,
    ) -> Verdict {
        if self.commits.last() == LogPosition::ZERO && member.runs == 0 {
            self.adopt_initial_entries(id, member, disk)?;
        }
        self.check_disk(id, member, disk)?;
        self.check_recovered_state(id, disk)?;
        self.check_not_destroyed(id, member.tombstone, "runs again")?;
        member.may_have_lost = false;
        if disk.hard_state().damage.is_none() {
            self.lost.remove(&id);
        }
        // The server has started from its disk, so earlier writes that are not durable now were lost.
        member.writes.clear();
        let DurableSummary { hard_state, log, snapshot } = &member.durable;
        let state = CoreState::capture(raft);
        let held = HardState { term: state.term, vote: state.vote, damage: state.damage };
        ensure!(
            "starts_with_what_is_durable",
            id,
            held == *hard_state,
            "n{id} starts with {held:?}, but has stored {hard_state:?}"
        );
        let is_whole = state.last == log.last() && state.base == log.base() && state.durable == state.last.index;
        ensure!(
            "starts_with_what_is_durable",
            id,
            is_whole,
            "n{id} starts with {state:?}, but its disk holds {} to {}",
            log.base(),
            log.last()
        );
        let is_covered = state.snapshot == *snapshot;
        ensure!(
            "starts_with_what_is_durable",
            id,
            is_covered,
            "n{id} starts with a snapshot through {}, but its disk has one through {snapshot}",
            state.snapshot
        );
        self.check_machine_at_start(id, member.held.take(), member.covered)?;
        self.check_loaded_at_start(id, member.loaded.take(), &state)?;
        ensure!("election_safety", id, !state.leads(), "n{id} leads from its start on (§5.2)");
        let is_committed = state.commit <= self.commits.last().index;
        ensure!("committed_is_immutable", id, is_committed, "n{id} starts with {} committed", state.commit);
        self.limits = raft.settings().clone();
        self.record_lease_promise(id);
        let mut run = ProcessRunRecord::new(raft, log.clone());
        run.recheck_at = next_full_check_step(0, state.last.index);
        member.run = Some(run);
        member.runs += 1;
        member.is_stored = true;
        Ok(())
    }

    /// Records the entries that are on a disk before the first event as valid, because the cluster was founded with
    /// them.
    fn adopt_initial_entries(&mut self, id: NodeId, member: &MemberRecord, disk: &dyn DurableData) -> Verdict {
        let mut prev = member.durable.log.last();
        for index in prev.index.next().get()..=disk.last().index.get() {
            let Some(entry) = disk.entry(LogIndex::new(index)) else { return Ok(()) };
            self.written.record_stored_entry(id, &entry, 0, prev)?;
            prev = entry.position;
        }
        Ok(())
    }

    /// Checks the whole content of a disk again, not only its latest changes.
    pub(super) fn recheck_disk(&self, id: NodeId, member: &MemberRecord, disk: &dyn DurableData) -> Verdict {
        if member.tombstone.is_destroyed() {
            // The group is destroyed. Its tombstone is checked whenever the disk changes.
            return Ok(());
        }
        let DurableSummary { hard_state, log, snapshot } = &member.durable;
        let is_known = *hard_state == disk.hard_state() && *snapshot == disk.snapshot();
        let is_known = is_known && log.base() == disk.base() && log.last() == disk.last();
        ensure!(
            "what_is_durable_stays",
            id,
            is_known,
            "the disk of n{id} was last seen with {hard_state:?} and {}, now it holds {:?} and {}",
            log.last(),
            disk.hard_state(),
            disk.last()
        );
        let mut prev = disk.base();
        for index in prev.index.next().get()..=disk.last().index.get() {
            let index = LogIndex::new(index);
            let position = self.check_entry(id, index, prev, disk)?;
            ensure!("what_is_durable_stays", id, log.contains(position), "the disk of n{id} has {position} now");
            prev = position;
        }
        Ok(())
    }

    /// Checks the whole log of a running member again, not only its latest changes.
    pub(super) fn recheck_running_log(&self, id: NodeId, run: &ProcessRunRecord, raft: &Raft) -> Verdict {
        let mut at = run.log.last();
        while at.index > run.log.base().index {
            let is_there = raft.log().contains(at) && run.log.contains(at);
            ensure!("log_matching", id, is_there, "the log of n{id} ends at {} and lacks {at}", run.log.last());
            if at.index <= run.state.commit {
                let commit = self.commits.at(at.index).map(|commit| commit.position);
                ensure!(
                    "committed_is_immutable",
                    id,
                    commit == Some(at),
                    "n{id} has {at} where {commit:?} is committed"
                );
            }
            let Some(known) = self.written.get(at) else {
                ensure!("log_matching", id, false, "n{id} has {at} in its log, which no member has written");
                return Ok(());
            };
            at = known.prev;
        }
        let base = run.log.base();
        ensure!("log_matching", id, at == base, "the log of n{id} begins after {base} instead of {at}");
        Ok(())
    }

    /// Checks from the beginning that all committed entries form one log.
    pub(super) fn recheck_commits(&self) -> Verdict {
        let mut prev = LogPosition::ZERO;
        for commit in self.commits.list() {
            let follows = self.written.get(commit.position).is_some_and(|known| known.prev == prev);
            ensure!("committed_is_immutable", None, follows, "{} is committed after {prev}", commit.position);
            prev = commit.position;
        }
        Ok(())
    }
}
