//! Begins a new history after the majority of a cluster was lost for good.
//!
//! A node that is recovered goes on alone with what it has. Entries that it lacks no longer count, although they were
//! committed. Entries that it has may be committed from now on, although they never were. Later entries may have the
//! same terms and indexes as lost ones.
//!
//! A state machine on disk may have applied committed entries that the damaged log has lost. Then its state is kept,
//! and the log continues after a snapshot of that state.

use std::collections::BTreeSet;

use raft_actor::consensus::{Configuration, LogIndex, LogPosition, NodeId, Payload};

use super::committed_entries::CommitRecord;
use super::disk_interface::{DurableData, StoredEntry};
use super::member_record::MemberRecord;
use super::violation::{Verdict, ensure};
use super::{Checker, ClusterRecords};

/// The state of a recovered server's state machine, which is kept although the log has lost some of the applied
/// entries.
#[derive(Debug)]
pub(super) struct RecoveredMachineState {
    /// The server that was recovered.
    node: NodeId,
    /// The committed entries of the old cluster that the recovered state machine has applied.
    entries: BTreeSet<LogPosition>,
    /// The term and index that the snapshot of the recovered state machine must have.
    snapshot: LogPosition,
}

impl Checker {
    /// Begins a new history with the log of this disk, from which a node was recovered. No server may run. All other
    /// servers begin with empty disks. `is_damaged`: whether the disk had lost something before.
    ///
    /// `applied` is the last entry that a state machine on disk has applied there. If the log has lost some of these entries, their
    /// effects still count. The node must then start with a snapshot of this state, as [`started`](Self::started) checks.
    ///
    /// # Errors
    /// If the log lacks a committed entry that the node had, or if it contains anything but its earlier entries and the
    /// new configuration. Also if the state machine has applied an entry that was not committed.
    pub(crate) fn begin_new_history(
        &mut self,
        node: NodeId,
        disk: &dyn DurableData,
        is_damaged: bool,
        applied: LogIndex,
    ) -> Verdict {
        let known = &mut self.known;
        let end = disk.last();
        let before = disk.position_at(end.index.prev());
        let (Some(entry), Some(before)) = (disk.entry(end.index), before) else {
            ensure!("recovery_adds_a_configuration", node, false, "the recovered log of n{node} ends at {end}");
            return Ok(());
        };
        let is_alone = entry.configuration.is_some_and(|configuration| {
            configuration.members() == BTreeSet::from([node]) && configuration.is_settled()
        });
        ensure!("recovery_adds_a_configuration", node, is_alone, "the recovered log of n{node} ends with {entry:?}");
        let kept = known.written.retain_log_ending_at(before);
        ensure!("log_matching", node, kept.is_some(), "the recovered log of n{node} has {before}, which nobody wrote");
        let kept = kept.unwrap_or_default();
        let member = self.members.get(&node);
        let had = member.map(|member| member.durable.log.last()).unwrap_or_default();
        // The recovered log may hold more than was durable. If the process ended while it installed a snapshot, the log
        // may also continue from that snapshot.
        let has_all = had == LogPosition::ZERO || kept.contains(&had) || before == disk.snapshot();
        ensure!(
            "recovery_keeps_the_log",
            node,
            is_damaged || has_all || member.is_some_and(|member| member.has_replaced_suffix(&kept)),
            "the disk of n{node} had a log through {had}, and the recovered one ends with {before}"
        );
        known.written.record_stored_entry(node, &entry, 0, before)?;
        known.kept_state = None;
        if applied > before.index {
            known.adopt_state(node, applied, (before, end))?;
        } else {
            known.commits.truncate_to_kept(&kept);
            let committed = known.commits.last().index;
            known.sessions.roll_back_to(committed, &kept, &mut known.situations.seen);
        }
        let committed = known.commits.last().index;
        known.applied.truncate(usize::try_from(committed.get()).unwrap_or(usize::MAX).saturating_add(1));
        self.forget_members();
        Ok(())
    }

    /// Records that the node which was just recovered commits its whole log at its next start, and continues from a
    /// snapshot at the index `above`. The indexes before that count as no-ops.
    pub(crate) fn continue_above(&mut self, node: NodeId, disk: &dyn DurableData, above: LogIndex) -> Verdict {
        let known = &mut self.known;
        let end = disk.last();
        let kept = known.written.retain_log_ending_at(end.max(known.commits.last())).unwrap_or_default();
        let committed = known.commits.last();
        let entries = known.kept_state.take().map(|state| state.entries).unwrap_or_default();
        for position in kept.into_iter().filter(|position| position.index > committed.index) {
            known.commits.push(CommitRecord { position, in_term: end.term });
        }
        while known.commits.last().index < above {
            let prev = known.commits.last();
            let position = LogPosition::new(end.term, prev.index.next());
            known.written.record_stored_entry(node, &StoredEntry::of(position, &Payload::Noop), 0, prev)?;
            known.commits.push(CommitRecord { position, in_term: end.term });
        }
        known.sessions.process_commits(&known.commits);
        known.kept_state = Some(RecoveredMachineState { node, entries, snapshot: LogPosition::new(end.term, above) });
        Ok(())
    }

    /// Begins a new history with a backup that ends at `end`. It was restored as a snapshot at `snapshot`, with this
    /// configuration. No server may run, and all others begin with empty disks.
    pub(crate) fn begin_from_backup(
        &mut self,
        node: NodeId,
        end: LogPosition,
        snapshot: LogPosition,
        configuration: Option<&Configuration>,
    ) -> Verdict {
        let known = &mut self.known;
        ensure!("state_machine_safety", node, known.commits.contains(end), "a backup ends at the uncommitted {end}");
        let configuration = configuration.cloned().unwrap_or_default();
        let is_alone = configuration.members() == BTreeSet::from([node]) && configuration.is_settled();
        let is_later = snapshot.term > end.term && snapshot.index >= end.index;
        ensure!("restore", node, is_alone && is_later, "{end} was restored as {snapshot} with {configuration:?}");
        known.commits.truncate_after(end.index);
        let entries: BTreeSet<LogPosition> = known.commits.list().iter().map(|commit| commit.position).collect();
        known.sessions.roll_back_to(end.index, &entries, &mut known.situations.seen);
        known.applied.truncate(entries.len() + 1);
        // The snapshot stands for a configuration entry, and for no-ops at the indexes that it skips.
        known.commits.truncate_after(end.index.prev());
        known.written.retain_log_ending_at(known.commits.last());
        let first = Payload::Configuration(Box::new(configuration));
        while known.commits.last() != snapshot {
            let prev = known.commits.last();
            let position = LogPosition::new(snapshot.term, prev.index.next());
            let payload = if position.index == end.index { &first } else { &Payload::Noop };
            known.written.record_stored_entry(node, &StoredEntry::of(position, payload), 0, prev)?;
            known.commits.push(CommitRecord { position, in_term: snapshot.term });
        }
        known.sessions.process_commits(&known.commits);
        known.kept_state = Some(RecoveredMachineState { node, entries, snapshot });
        self.forget_members();
        Ok(())
    }

    /// Returns whether this entry is committed. After a recovery, this includes entries that the recovered node's state
    /// machine has applied but its log has lost.
    pub(crate) fn is_committed(&self, position: LogPosition) -> bool {
        let in_state = self.known.kept_state.as_ref().is_some_and(|state| state.entries.contains(&position));
        in_state || self.known.commits.contains(position)
    }

    /// Forgets all servers, and everything that depends on their votes and terms.
    fn forget_members(&mut self) {
        self.members.values_mut().for_each(|member| *member = MemberRecord::default());
        self.specification = Default::default();
        let ClusterRecords { elections, wiped, lost, sendings, told, promises, forgetful, quiescent_at, .. } =
            &mut self.known;
        *elections = Default::default();
        wiped.clear();
        lost.clear();
        sendings.clear();
        *told = Default::default();
        *promises = Default::default();
        forgetful.clear();
        quiescent_at.clear();
    }
}

impl MemberRecord {
    /// Returns whether `log` is the durable log after an unconfirmed write has replaced its end with a leader's entries.
    /// Such a write may survive a crash. It replaces nothing committed, which was checked when it was ordered.
    fn has_replaced_suffix(&self, log: &BTreeSet<LogPosition>) -> bool {
        let durable = &self.durable.log;
        let first_new = log.iter().find(|entry| entry.index > durable.base().index && !durable.contains(**entry));
        first_new.is_some_and(|entry| self.writes.iter().any(|write| write.removes_from == Some(entry.index)))
    }
}

impl ClusterRecords {
    /// Returns the index at which the new history begins, if this server was recovered and has not started since.
    pub(super) fn beginning_of_history(&self, node: NodeId) -> Option<LogIndex> {
        self.kept_state.as_ref().filter(|state| state.node == node).map(|state| state.snapshot.index)
    }

    /// Begins a new history from the state machine's state after entry `applied`, because the log has lost some of the
    /// applied entries. The recovered log ends with the entry `before`, followed by the new configuration at `end`.
    fn adopt_state(&mut self, node: NodeId, applied: LogIndex, (before, end): (LogPosition, LogPosition)) -> Verdict {
        let committed = self.commits.list().iter().map(|commit| commit.position);
        let entries: BTreeSet<LogPosition> = committed.take_while(|position| position.index <= applied).collect();
        let is_committed = entries.last().is_some_and(|last| last.index == applied);
        ensure!("state_machine_safety", node, is_committed, "n{node} has applied {applied}, which was never committed");
        ensure!(
            "log_matching",
            node,
            before == LogPosition::ZERO || entries.contains(&before),
            "the recovered log of n{node} has {before}, but its state machine has applied another entry there"
        );
        self.sessions.roll_back_to(applied, &entries, &mut self.situations.seen);
        // The snapshot replaces the whole log, including the new configuration. No log contains the entries between
        // that configuration and the end of the snapshot any more, so record them as no-ops.
        let snapshot = LogPosition::new(end.term, applied.max(end.index.next()));
        self.commits.truncate_after(before.index);
        self.commits.push(CommitRecord { position: end, in_term: end.term });
        let mut prev = end;
        while prev.index < snapshot.index {
            let position = LogPosition::new(end.term, prev.index.next());
            self.written.record_stored_entry(node, &StoredEntry::of(position, &Payload::Noop), 0, prev)?;
            self.commits.push(CommitRecord { position, in_term: end.term });
            prev = position;
        }
        self.sessions.process_commits(&self.commits);
        self.situations.state_ahead_of_recovered_log += 1;
        self.kept_state = Some(RecoveredMachineState { node, entries, snapshot });
        Ok(())
    }

    /// Checks that a recovered or restored server starts with the snapshot with which the new history begins.
    pub(super) fn check_recovered_state(&mut self, id: NodeId, disk: &dyn DurableData) -> Verdict {
        let Some(RecoveredMachineState { snapshot: due, .. }) = self.kept_state.take_if(|state| state.node == id)
        else {
            return Ok(());
        };
        let snapshot = disk.snapshot();
        let base = disk.base();
        ensure!(
            "recovery_keeps_the_state",
            id,
            (snapshot, base) == (due, due),
            "n{id} starts with a snapshot through {snapshot} and a log after {base}, but its new history begins at {due}"
        );
        Ok(())
    }
}
