//! Lets a state machine on disk commit, and knows which entries a failure leaves in its database.

use raft_actor_core::LogIndex;

use super::MachineRunner;
use crate::state_machine::StateMachine;
use crate::state_machine::on_disk::{self, MachineError, StoredRecordTracker};

impl<S: StateMachine> MachineRunner<S> {
    /// Lets a state machine on disk commit the applied entries in one transaction, together with the records that it
    /// needs after a restart.
    pub(in crate::state_machine) fn commit(&mut self) -> Result<(), MachineError> {
        let Some(disk) = self.machine.on_disk() else { return Ok(()) };
        if self.has_deferred_commit && self.stored == Some(StoredRecordTracker::of(&self.covered)) {
            on_disk::commit_deferred(disk, self.covered.position.index, &self.last_commit)?;
        }
        on_disk::commit(disk, &self.owner, &self.covered, self.sessions.lock(), &mut self.stored, &self.last_commit)?;
        self.mark_all_committed();
        Ok(())
    }

    pub(super) fn commit_or_defer(&mut self) -> Result<(), MachineError> {
        let Some(disk) = self.machine.on_disk() else { return Ok(()) };
        let sessions = self.sessions.lock();
        self.has_deferred_commit =
            on_disk::commit_or_defer(disk, &self.owner, &self.covered, sessions, &mut self.stored, &self.last_commit)?;
        if !self.has_deferred_commit {
            self.mark_all_committed();
        }
        Ok(())
    }

    fn mark_all_committed(&mut self) {
        self.has_deferred_commit = false;
        self.first_uncommitted = None;
        self.last_commit.reset(self.applied());
    }

    /// Returns the last entry that stays applied if the open transaction is lost after the entry `reached`. The entries between the last
    /// commit and the next command stay too, because they change none of the machine's data.
    pub(super) fn last_kept_entry(&self, reached: LogIndex) -> LogIndex {
        self.first_uncommitted.map_or(reached, |first| first.prev().min(reached)).max(self.last_commit.get())
    }
}
