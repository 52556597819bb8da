//! Records which entries are committed, as far as any member has known.

use std::collections::BTreeSet;

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, Term};

use super::ClusterRecords;
use super::disk_interface::Disks;
use super::member_record::{CoreState, ProcessRunRecord, Step};
use super::violation::{Verdict, ensure};

/// A committed entry.
#[derive(Debug, Clone, Copy)]
pub(super) struct CommitRecord {
    pub(super) position: LogPosition,
    /// The term in which the entry was committed. It may be later than the entry's own term.
    pub(super) in_term: Term,
}

/// All committed entries, beginning at index 1.
#[derive(Debug, Default)]
pub(super) struct CommittedLog {
    list: Vec<CommitRecord>,
}

impl CommittedLog {
    /// Returns the position of the last committed entry.
    pub(super) fn last(&self) -> LogPosition {
        self.list.last().map_or(LogPosition::ZERO, |commit| commit.position)
    }

    pub(super) fn at(&self, index: LogIndex) -> Option<CommitRecord> {
        let place = usize::try_from(index.get().checked_sub(1)?).ok()?;
        self.list.get(place).copied()
    }

    /// Returns whether the entry at this position is committed.
    pub(super) fn contains(&self, position: LogPosition) -> bool {
        position == LogPosition::ZERO || self.at(position.index).is_some_and(|commit| commit.position == position)
    }

    /// Returns whether the entry at this position can never be committed. Positions are ordered by term and then by
    /// index, so they grow along a log, and every entry that is committed later is above the last committed one.
    pub(super) fn rules_out(&self, position: LogPosition) -> bool {
        position < self.last() && !self.contains(position)
    }

    /// Returns the last entry that was committed in an earlier term than this one.
    pub(super) fn last_before(&self, term: Term) -> LogPosition {
        // The terms of commitment never decrease along the log, because a later leader has all earlier committed
        // entries.
        let count = self.list.partition_point(|commit| commit.in_term < term);
        count.checked_sub(1).and_then(|at| self.list.get(at)).map_or(LogPosition::ZERO, |commit| commit.position)
    }

    /// Removes the first committed entry that is not in `kept`, and all later ones.
    pub(super) fn truncate_to_kept(&mut self, kept: &BTreeSet<LogPosition>) {
        let count = self.list.iter().take_while(|commit| kept.contains(&commit.position)).count();
        self.list.truncate(count);
    }

    /// Removes all entries after this index.
    pub(super) fn truncate_after(&mut self, index: LogIndex) {
        self.list.truncate(usize::try_from(index.get()).unwrap_or(usize::MAX));
    }

    pub(super) fn list(&self) -> &[CommitRecord] {
        &self.list
    }

    pub(super) fn push(&mut self, commit: CommitRecord) {
        self.list.push(commit);
    }
}

impl ClusterRecords {
    /// Checks that committed entries are the same on all members, never change, and are durable on a majority when they
    /// are committed.
    pub(super) fn check_commit(&mut self, step: Step<'_>, run: &ProcessRunRecord, disks: &dyn Disks) -> Verdict {
        let Step { id, before, after } = step;
        if after.commit == before.commit {
            return Ok(());
        }
        let newest = run.log.position_at(after.commit);
        let Some(newest) = newest.filter(|newest| newest.index > LogIndex::ZERO) else {
            ensure!("order_of_indexes", id, false, "n{id} commits {}, which is not in its log", after.commit);
            return Ok(());
        };
        // A leader that was removed steps down in the step that commits its removal.
        let led = before.leads() && before.term == after.term;
        if let Some(known) = self.commits.at(after.commit) {
            let is_same = known.position == newest;
            ensure!(
                "committed_is_immutable",
                id,
                is_same,
                "n{id} commits {newest}, but {} is committed at that index",
                known.position
            );
            return Ok(());
        }
        let known = self.commits.last();
        let keeps = known == LogPosition::ZERO || run.log.contains(known) || known.index < run.log.base().index;
        ensure!("committed_is_immutable", id, keeps, "n{id} commits {newest} and lacks the committed {known}");
        self.check_quorum(id, run, before, led, newest, disks)?;
        self.situations.on_commit(run, &self.written, known, newest);
        for index in known.index.next().get()..=after.commit.get() {
            let position = run.log.position_at(LogIndex::new(index)).unwrap_or(newest);
            self.commits.push(CommitRecord { position, in_term: after.term });
        }
        self.sessions.process_commits(&self.commits);
        Ok(())
    }

    /// Checks that the newest committed entry is in the durable logs of a majority of the voters, or of both majorities
    /// in a joint configuration (§5.3, §6).
    fn check_quorum(
        &self,
        id: NodeId,
        run: &ProcessRunRecord,
        before: &CoreState,
        led: bool,
        newest: LogPosition,
        disks: &dyn Disks,
    ) -> Verdict {
        // The step that commits may also append the next configuration. The majority is still counted in the previous
        // one.
        let counted = run.log.configurations().iter().rev().find(|at| !led || at.index <= before.last.index).copied();
        for set in self.written.configuration(counted).voter_sets() {
            let holders = set.iter().filter(|voter| self.counts_for_commit(**voter, newest, disks)).count();
            ensure!(
                "commit_is_durable",
                id,
                holders * 2 > set.len(),
                "n{id} commits {newest}, which only {holders} of the voters {set:?} hold durably"
            );
        }
        Ok(())
    }
}
