//! Checks snapshots, and what may be compacted because of them (§7, Figure 13).

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, SendSnapshotOrder, SnapshotMeta};
use raft_actor::envelope::SnapshotChunk;

use super::ClusterRecords;
use super::disk_interface::{Disks, DurableData};
use super::log_positions::LogPositions;
use super::member_record::{CoreState, MemberRecord, ProcessRunRecord, Step};
use super::violation::{Verdict, ensure};

/// Returns the last entry that the newest durable snapshot of a server covers.
fn snapshot_position(disks: &dyn Disks, node: NodeId) -> LogPosition {
    disks.disk(node).map_or(LogPosition::ZERO, |disk| disk.snapshot())
}

impl ClusterRecords {
    /// Returns the committed configurations through `index`, which a snapshot contains.
    pub(super) fn configurations_through(&self, index: LogIndex) -> Vec<LogPosition> {
        let all = self.written.configurations();
        all.filter(|at| at.index <= index && self.commits.contains(*at)).collect()
    }

    /// Checks that a member's newest snapshot is durable, was committed and fits its log.
    pub(super) fn check_snapshot(&mut self, step: Step<'_>, is_installed: bool, disks: &dyn Disks) -> Verdict {
        let Step { id, before, after } = step;
        let old = before.snapshot;
        let new = after.snapshot;
        if old == new {
            return Ok(());
        }
        self.situations.snapshot_taken += u64::from(!is_installed);
        ensure!(
            "snapshots_go_forward",
            id,
            new.index > old.index,
            "the snapshot of n{id} goes back from {old} to {new}"
        );
        let stored = snapshot_position(disks, id);
        let is_durable = new.index <= stored.index;
        ensure!(
            "snapshot_is_durable",
            id,
            is_durable,
            "n{id} reports a snapshot through {new}, but its disk has one through {stored}"
        );
        let is_committed = self.commits.contains(new);
        ensure!(
            "state_machine_safety",
            id,
            is_committed,
            "n{id} has a snapshot through {new}, which was never committed"
        );
        Ok(())
    }

    /// Checks that only entries in a durable snapshot are compacted.
    pub(super) fn check_compaction(&self, id: NodeId, through: LogIndex, disks: &dyn Disks) -> Verdict {
        let covered = snapshot_position(disks, id);
        let is_covered = through <= covered.index;
        ensure!(
            "compacted_is_covered",
            id,
            is_covered,
            "n{id} compacts {through}, but its durable snapshot ends at {covered}"
        );
        Ok(())
    }

    /// Checks that a log is replaced only by a durable snapshot, and only if they conflict (Figure 13, rules 6 and 7).
    pub(super) fn check_log_reset(
        &self,
        id: NodeId,
        log: &LogPositions,
        to: LogPosition,
        disks: &dyn Disks,
    ) -> Verdict {
        let stored = snapshot_position(disks, id);
        ensure!(
            "compacted_is_covered",
            id,
            stored == to,
            "n{id} resets its log to {to}, but its durable snapshot ends at {stored}"
        );
        let says_the_same = log.contains(to);
        ensure!("committed_is_immutable", id, !says_the_same, "n{id} replaces its log, although it contains {to}");
        self.check_discarded_entries(id, log, to)
    }

    /// Checks that no committed entry is lost when a snapshot through `to` replaces the log.
    pub(super) fn check_discarded_entries(&self, id: NodeId, log: &LogPositions, to: LogPosition) -> Verdict {
        let is_committed = self.commits.contains(to);
        ensure!("state_machine_safety", id, is_committed, "n{id} begins its log after {to}, which was never committed");
        let end = log.last().index.min(self.commits.last().index);
        for index in to.index.next().get()..=end.get() {
            let Some(commit) = self.commits.at(LogIndex::new(index)) else { continue };
            let is_lost = log.contains(commit.position);
            ensure!(
                "committed_is_immutable",
                id,
                !is_lost,
                "n{id} drops the committed {} for a snapshot through {to}",
                commit.position
            );
        }
        Ok(())
    }

    /// Checks that the newest snapshot on a disk is never lost and was committed, and that the log begins no later than
    /// its end.
    pub(super) fn check_stored_snapshot(&self, id: NodeId, old: LogPosition, disk: &dyn DurableData) -> Verdict {
        let new = disk.snapshot();
        let base = disk.base();
        let is_kept = new.index >= old.index;
        ensure!(
            "what_is_durable_stays",
            id,
            is_kept,
            "the disk of n{id} held a snapshot through {old}, and now one through {new}"
        );
        let is_committed = self.commits.contains(new);
        ensure!(
            "state_machine_safety",
            id,
            is_committed,
            "n{id} has stored a snapshot through {new}, which was never committed"
        );
        let is_covered = base.index <= new.index;
        ensure!(
            "compacted_is_covered",
            id,
            is_covered,
            "the log of n{id} begins after {base}, but its snapshot ends at {new}"
        );
        Ok(())
    }

    /// Checks that an installed snapshot was committed, covers more than was applied, and has a durable term.
    pub(super) fn check_installation(
        &self,
        id: NodeId,
        run: &ProcessRunRecord,
        after: &CoreState,
        snapshot: &SnapshotMeta,
        disks: &dyn Disks,
    ) -> Verdict {
        let position = snapshot.position;
        let is_committed = self.commits.contains(position);
        ensure!(
            "state_machine_safety",
            id,
            is_committed,
            "n{id} installs a snapshot through {position}, which was never committed"
        );
        let says_more = position.index > after.applied && position.index > run.machine_applied;
        ensure!(
            "installed_is_newer",
            id,
            says_more,
            "n{id} installs a snapshot through {position}, but has applied {}",
            after.applied
        );
        let term = disks.disk(id).map(|disk| disk.hard_state().term).unwrap_or_default();
        ensure!(
            "term_is_durable",
            id,
            position.term <= term,
            "n{id} installs a snapshot through {position}, but its disk has term {term}"
        );
        let at = self.configurations_through(position.index).last().copied();
        let is_same = *self.written.configuration(at) == snapshot.configuration;
        ensure!(
            "latest_configuration_counts",
            id,
            is_same,
            "n{id} installs {snapshot:?}, but the committed configuration is at {at:?}"
        );
        Ok(())
    }

    /// Checks that a state machine does not load a state older than its own.
    pub(super) fn check_load_is_not_older(&self, id: NodeId, member: &mut MemberRecord, index: LogIndex) -> Verdict {
        let Some(run) = &mut member.run else {
            member.loaded = Some(index);
            return Ok(());
        };
        // The last command may be the same, because other entries do not change the state.
        let is_newer =
            index >= run.machine_applied || self.check_no_command_skipped(id, index, run.machine_applied).is_ok();
        ensure!(
            "installed_is_newer",
            id,
            is_newer,
            "n{id} loads the state after {index}, but has that after {}",
            run.machine_applied
        );
        run.machine_applied = index;
        Ok(())
    }

    /// Checks that a state machine that keeps its state on disk has applied all commands that may have been removed from
    /// the log.
    pub(super) fn check_machine_at_start(&self, id: NodeId, held: Option<LogIndex>, covered: LogIndex) -> Verdict {
        let Some(held) = held else { return Ok(()) };
        let is_kept = self.check_no_command_skipped(id, held, covered).is_ok();
        ensure!(
            "compacted_is_covered",
            id,
            is_kept,
            "the state machine of n{id} holds the state after {held}, but the log may begin after {covered}"
        );
        Ok(())
    }

    /// Checks that a state machine starts with all commands before the next entry, whether its state comes from a
    /// snapshot or from its own files.
    pub(super) fn check_loaded_at_start(&mut self, id: NodeId, loaded: Option<LogIndex>, state: &CoreState) -> Verdict {
        let Some(loaded) = loaded else { return Ok(()) };
        let applied = state.applied;
        ensure!(
            "applied_in_order",
            id,
            loaded <= applied,
            "n{id} holds the state after {loaded}, but is to continue after {applied}"
        );
        // After a recovery, this is the first state machine that gets so far. Its last commands may be repetitions.
        self.sessions.advance_to(applied, &mut self.situations.seen);
        self.check_no_command_skipped(id, loaded, applied)
    }

    /// Checks that the state machine lacks no command when the core is told that a snapshot is loaded.
    pub(super) fn check_state_after_install(
        &mut self,
        id: NodeId,
        run: &mut ProcessRunRecord,
        position: LogPosition,
    ) -> Verdict {
        self.situations.snapshot_installed += 1;
        // If the log already continues after the end of the snapshot, the snapshot does not replace it.
        self.situations.appends_overtook_snapshot += u64::from(run.log.last().index > position.index);
        if self.watches_machines {
            // The state machine that has taken the snapshot has reached its end. If the group has run no command, this load may be the
            // first that the checker hears of its state machines, and it has yet to work out which entries of sessions are no commands.
            self.sessions.advance_to(position.index, &mut self.situations.seen);
            self.check_no_command_skipped(id, run.machine_applied, position.index)?;
        }
        run.machine_applied = run.machine_applied.max(position.index);
        run.machine_reported = run.machine_reported.max(position.index);
        run.apply_ordered = run.apply_ordered.max(position.index);
        Ok(())
    }

    /// Checks that a part of a snapshot is sent from the sender's disk, and was committed. Only a leader sends one, except in a repair:
    /// its receiver cannot apply the log, and has committed all that the snapshot covers.
    pub(super) fn check_snapshot_chunk(
        &mut self,
        from: NodeId,
        to: NodeId,
        chunk: &SnapshotChunk,
        disks: &dyn Disks,
    ) -> Verdict {
        let position = chunk.id.position;
        let leads = self.elections.leads(from, chunk.term);
        let is_for_repair = self.halted_through.get(&to).is_some_and(|commit| position.index <= *commit);
        ensure!(
            "leaders_replicate",
            from,
            leads || is_for_repair,
            "n{from} sends a snapshot in term {}, which it does not lead",
            chunk.term
        );
        let stored = snapshot_position(disks, from);
        // An unverified snapshot counts only here, and only for a member that has committed its entries. So it is still a violation if such
        // a file cuts a log, becomes a member's newest snapshot, or goes to a follower that has never had its entries.
        let is_unverified =
            || is_for_repair && disks.disk(from).is_some_and(|disk| position.index <= disk.unverified_snapshot_end());
        let is_durable = self.commits.contains(position) && (position.index <= stored.index || is_unverified());
        ensure!(
            "snapshot_is_durable",
            from,
            is_durable,
            "n{from} sends a snapshot through {position}, but its disk has one through {stored}"
        );
        self.situations.on_snapshot_chunk((from, to), chunk);
        self.check_snapshot_send_start(from, to, chunk, disks)
    }

    /// Checks that a snapshot is intact when a server begins to send it. If it is damaged later, the receiver will
    /// notice.
    fn check_snapshot_send_start(
        &mut self,
        from: NodeId,
        to: NodeId,
        chunk: &SnapshotChunk,
        disks: &dyn Disks,
    ) -> Verdict {
        let sending = (chunk.term, chunk.round);
        if chunk.is_question() || self.sendings.insert((from, to), sending) == Some(sending) {
            return Ok(());
        }
        let position = chunk.id.position;
        // The disk may have a newer snapshot by now. Then the one that is sent cannot be checked.
        let is_sound = disks.disk(from).is_none_or(|disk| disk.snapshot() != position || disk.snapshot_is_sound());
        ensure!(
            "what_has_rotted_stays",
            from,
            is_sound,
            "n{from} sends its snapshot through {position}, which is damaged"
        );
        Ok(())
    }
}

/// Checks that a leader sends a snapshot only in its own term, and only one that it has.
pub(super) fn check_snapshot_order(step: Step<'_>, order: &SendSnapshotOrder) -> Verdict {
    let Step { id, before, after } = step;
    let leads = after.leads() || (before.leads() && before.term == after.term);
    let is_own = leads && order.term == after.term && order.position.index <= after.snapshot.index;
    ensure!("orders_are_in_the_log", id, is_own, "n{id} orders {order:?}, but its state is {after:?}");
    Ok(())
}
