//! Lets the guard compare a replay, and stops or resumes serving as the guard decides.

use raft_actor_core::{Entries, LogIndex};

use super::entry_error::EntryError;
use super::machine_runner::MachineRunner;
use super::service_state::ServiceState;
use crate::callers::Fault;
use crate::encoding::skipped::take_skipped;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::api::panics::catch_panic;
use crate::state_machine::parts::guard::{GuardNotice, Guarded, ReplayMode, StateGuard};
use crate::state_machine::parts::replies::BatchReplies;

impl<S: StateMachine> MachineRunner<S> {
    /// Applies the entries, and lets the guard compare the state wherever an earlier run has recorded one.
    pub(super) fn apply_and_compare(
        &mut self,
        entries: &Entries,
        replies: &mut BatchReplies<S>,
    ) -> Result<(), EntryError> {
        let before = self.applied();
        take_skipped();
        let is_in_batch = |index: &LogIndex| entries.last_position().is_some_and(|last| *index <= last.index);
        while let Some(index) = self.guard.next_comparison().filter(is_in_batch) {
            self.replay(&entries.range(self.applied().next(), index), replies)?;
            self.guard.warn_of_skipped(before, self.state.applied());
            self.guard.compare_replay(&mut self.state)?;
            self.waiters.state_replaced();
        }
        if self.guard.next_comparison().is_some() {
            self.replay(entries, replies)?;
        } else {
            self.apply_entries(entries, replies)?;
        }
        self.guard.warn_of_skipped(before, self.state.applied());
        Ok(())
    }

    /// Applies entries before a comparison. If a changed build fails at one of them, the rest is skipped, and the guard loads a later state.
    fn replay(&mut self, entries: &Entries, replies: &mut BatchReplies<S>) -> Result<(), EntryError> {
        match self.guard.get().replay_mode() {
            ReplayMode::Apply => return self.apply_entries(entries, replies),
            ReplayMode::CatchFailure => {
                let before = self.state.covered.position;
                let (index, what) = match catch_panic(|| self.apply_entries(entries, replies)) {
                    Err(panic) => (self.applied(), format!("apply has panicked: {panic}")),
                    Ok(Err(EntryError::Storage(MachineError::Apply { index, source }))) => (index, source.to_string()),
                    Ok(outcome) => return outcome,
                };
                self.state.covered.position = before;
                self.guard.with(|guard| guard.on_replay_failure(&self.state, index, &what))?;
            }
            ReplayMode::Skip => {}
        }
        if let Some(last) = entries.last_position().filter(|last| last.index > self.applied()) {
            self.state.covered.position = last;
        }
        Ok(())
    }

    /// Lets the guard act on the digest of the check at this index, unless the state machine has halted since.
    pub(super) fn follow_check(&mut self, index: LogIndex, act: fn(&mut StateGuard, &dyn Guarded, LogIndex)) {
        if self.service.applies_entries() {
            self.follow_guard(|guard, state| act(guard, state, index));
        }
    }

    /// The operator has chosen the present state for all members. `index`: the entry at which this member has stopped serving.
    pub(super) fn resume_with_own_state(&mut self, index: LogIndex) {
        let position = self.state.covered.position;
        let awaits_this_repair = matches!(&self.service, ServiceState::AwaitsRepair(entry) if entry.index == index);
        if awaits_this_repair {
            // The entry is either that of a repair, or a command at which all members have halted.
            self.state.rollbacks.halted_all_at = index;
            // A member that has diverged serves only when it has passed the entry of the repair.
            self.service = ServiceState::running(self.guard.get().divergence());
            self.guard.with(|guard| guard.pass_repair(index));
            self.guard.get().notify(GuardNotice::Resumed(position));
        } else {
            self.follow_guard(|guard, _| guard.on_state_chosen(position.index));
        }
    }

    /// Lets the guard do work that may change its judgement of the state. Then stops or resumes serving accordingly.
    pub(super) fn follow_guard<R>(&mut self, work: impl FnOnce(&mut StateGuard, &dyn Guarded) -> R) -> R {
        let before = self.guard.get().divergence();
        let result = self.guard.with(|guard| work(guard, &self.state));
        self.follow_divergence(before.as_ref());
        result
    }

    fn follow_divergence(&mut self, before: Option<&Fault>) {
        let guard = self.guard.get();
        let divergence = guard.divergence();
        if divergence.as_ref() == before {
            return;
        }
        if self.service.applies_entries() {
            self.service = ServiceState::running(divergence.clone());
        }
        match divergence {
            Some(entry) => {
                self.publisher.withdraw();
                guard.notify(GuardNotice::Diverged(entry));
                self.waiters.interrupt();
            }
            None => guard.notify(GuardNotice::Agrees),
        }
    }
}
