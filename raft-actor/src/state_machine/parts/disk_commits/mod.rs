//! Ends the transactions of a state machine [on disk](OnDisk), and knows which entries a failure leaves in its database.
//!
//! Each transaction contains the [`records`] that the framework needs after a restart.

use std::io;
use std::ops::DerefMut;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use raft_actor_core::{LogIndex, LogPosition, SnapshotMeta};

use super::sessions::{Sessions, SharedSessions};
use crate::callers::StopReason;
use crate::state_machine::api::on_disk::{LastCommit, MachineError, OnDisk, Records, StateOwner};
use crate::state_machine::api::panics::panic_message;

mod records;
#[cfg(test)]
mod tests;

pub(crate) use records::StoredRecordTracker;

/// What a state machine has committed. For a state in memory, it only counts along.
pub(crate) struct DiskCommits {
    owner: StateOwner,
    is_on_disk: bool,
    commits_each_command: bool,
    /// The applied entry and the configuration that the machine has last stored.
    stored: Option<StoredRecordTracker>,
    /// Whether it has [deferred](OnDisk::commit_or_defer) its last commit.
    has_deferred_commit: bool,
    last_commit: LastCommit,
    /// The first command that the machine has got since it was last seen to commit.
    first_uncommitted: Option<LogIndex>,
    /// Where an earlier run has failed. No commands share a commit up to there, so that a second failure names the command that
    /// causes it, and so that commands pass which were only too large together.
    commits_alone_through: LogIndex,
}

impl DiskCommits {
    /// `failed_at`: the entry at which an earlier run of this member has failed.
    pub(crate) fn new(
        disk: Option<&mut dyn OnDisk>,
        owner: StateOwner,
        stored: Option<StoredRecordTracker>,
        failed_at: Option<LogIndex>,
    ) -> Self {
        let is_on_disk = disk.is_some();
        Self {
            owner,
            is_on_disk,
            commits_each_command: disk.is_some_and(|disk| disk.commits_each_command()),
            stored,
            has_deferred_commit: false,
            last_commit: if is_on_disk { LastCommit::tracked() } else { LastCommit::default() },
            first_uncommitted: None,
            commits_alone_through: if is_on_disk { failed_at.unwrap_or(LogIndex::ZERO) } else { LogIndex::ZERO },
        }
    }

    pub(crate) fn owner(&self) -> &StateOwner {
        &self.owner
    }

    pub(crate) fn stored(&self) -> Option<StoredRecordTracker> {
        self.stored
    }

    #[inline]
    pub(crate) fn is_on_disk(&self) -> bool {
        self.is_on_disk
    }

    /// See [`OnDisk::commits_each_command`].
    #[inline]
    pub(crate) fn commits_each_command(&self) -> bool {
        self.commits_each_command
    }

    /// Returns whether this entry must not share a commit with later ones, because an earlier run has failed near it.
    #[inline]
    pub(crate) fn commits_alone(&self, index: LogIndex) -> bool {
        index <= self.commits_alone_through
    }

    /// The machine is about to apply the command of this entry.
    #[inline]
    pub(crate) fn begin_command(&mut self, index: LogIndex) {
        self.first_uncommitted.get_or_insert(index);
    }

    /// Lets the next commit write all records, and not only the changed ones.
    pub(crate) fn rewrite_records(&mut self) {
        self.stored = None;
    }

    /// Commits the applied entries in one transaction.
    pub(crate) fn commit(
        &mut self,
        disk: &mut dyn OnDisk,
        covered: &SnapshotMeta,
        sessions: &SharedSessions,
    ) -> Result<(), MachineError> {
        let applied = covered.position.index;
        if self.has_deferred_commit && self.stored == Some(StoredRecordTracker::of(covered)) {
            // The open transaction already has all records.
            let records = Records::new(applied, Vec::new(), &self.last_commit);
            run_on_disk("commit", || disk.commit(&records))?;
        }
        commit(disk, &self.owner, covered, sessions.lock(), &mut self.stored, &self.last_commit)?;
        self.note_committed(applied);
        Ok(())
    }

    /// Commits a snapshot that was just loaded, and makes it durable. `disk` is `None` for a state in memory.
    pub(crate) fn commit_loaded(
        &mut self,
        disk: Option<&mut dyn OnDisk>,
        covered: &SnapshotMeta,
        sessions: &SharedSessions,
    ) -> Result<(), StopReason> {
        let Some(disk) = disk else { return Ok(()) };
        // The state machine may have replaced its files, and its records with them.
        self.rewrite_records();
        // Without the sync, a crash could bring back an older state, while the entries after it may already be compacted from the log.
        let stored = self.commit(disk, covered, sessions).and_then(|()| sync(disk));
        stored.map_err(|error| StopReason::Machine(Arc::new(error)))
    }

    /// Like [`commit`](Self::commit), after a command within a batch. The machine may keep the transaction open.
    pub(crate) fn commit_or_defer(
        &mut self,
        disk: &mut dyn OnDisk,
        covered: &SnapshotMeta,
        sessions: &SharedSessions,
    ) -> Result<(), MachineError> {
        let applied = covered.position.index;
        let changes = records::changed_records(&self.owner, covered, &mut sessions.lock(), self.stored)?;
        let records = Records::new(applied, changes, &self.last_commit);
        self.has_deferred_commit = run_on_disk("commit", || disk.commit_or_defer(&records))?;
        self.stored = Some(StoredRecordTracker::of(covered));
        if !self.has_deferred_commit {
            self.note_committed(applied);
        }
        Ok(())
    }

    fn note_committed(&mut self, applied: LogIndex) {
        self.has_deferred_commit = false;
        self.first_uncommitted = None;
        self.last_commit.reset(applied);
    }

    /// Returns the last entry that stays applied if the open transaction is lost after the entry `reached`. The entries between the last
    /// commit and the next command stay too, because they change none of the machine's data.
    pub(crate) fn last_kept_entry(&self, reached: LogIndex) -> LogIndex {
        self.first_uncommitted.map_or(reached, |first| first.prev().min(reached)).max(self.last_commit.get())
    }
}

/// What a state machine on disk has stored for the framework.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoredState {
    /// The last entry that the state machine has applied, and the configuration at that entry.
    pub(crate) covered: SnapshotMeta,
    /// The answers to the commands of clients up to that entry, in case a client repeats a command.
    pub(crate) sessions: Sessions,
}

/// Reads what the state machine has stored. Returns `None` if it is new.
pub(crate) fn read_stored(disk: &dyn OnDisk, owner: &StateOwner) -> Result<Option<StoredState>, MachineError> {
    let records = run_on_disk("give back the records that were stored with it", || disk.records())?;
    records::read(records, owner)
}

/// Commits a batch of applied entries together with the framework's records, unless nothing has changed. Unlocks the
/// sessions before the state machine's own code runs.
pub(crate) fn commit(
    disk: &mut dyn OnDisk,
    owner: &StateOwner,
    covered: &SnapshotMeta,
    mut sessions: impl DerefMut<Target = Sessions>,
    stored: &mut Option<StoredRecordTracker>,
    last_commit: &LastCommit,
) -> Result<(), MachineError> {
    let now = StoredRecordTracker::of(covered);
    if *stored == Some(now) || covered.position == LogPosition::ZERO {
        return Ok(());
    }
    let changes = records::changed_records(owner, covered, &mut sessions, *stored)?;
    drop(sessions);
    let records = Records::new(covered.position.index, changes, last_commit);
    run_on_disk("commit", || disk.commit(&records))?;
    *stored = Some(now);
    Ok(())
}

/// Makes all commits durable.
pub(crate) fn sync(disk: &mut dyn OnDisk) -> Result<(), MachineError> {
    run_on_disk("sync", || disk.sync())
}

/// See [`OnDisk::erase_derived`].
pub(crate) fn erase_derived(disk: &mut dyn OnDisk) -> Result<(), MachineError> {
    run_on_disk("apply a purge", || disk.erase_derived())
}

/// See [`OnDisk::erase_deleted`]. The outer error is a panic.
pub(crate) fn erase_deleted(disk: &mut dyn OnDisk) -> Result<io::Result<()>, MachineError> {
    run_on_disk("erase deleted data", || Ok(disk.erase_deleted()))
}

/// Runs the user's code for a disk. Turns its failure or its panic into an error that names the action.
fn run_on_disk<T>(action: &'static str, work: impl FnOnce() -> io::Result<T>) -> Result<T, MachineError> {
    let source = match catch_unwind(AssertUnwindSafe(work)) {
        Ok(Ok(done)) => return Ok(done),
        Ok(Err(source)) => source,
        Err(panic) => io::Error::other(format!("it panicked: {}", panic_message(&*panic))),
    };
    Err(MachineError::Failed { action, source })
}
