//! Applies one batch of entries, commits it, and only then lets its effects be seen.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Entries, LogIndex, LogPosition};

use super::entry_error::EntryError;
use super::machine_runner::MachineRunner;
use super::messages::{Applied, Apply};
use crate::callers::{Fault, StopReason};
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::api::panics::panic_message;
use crate::state_machine::parts::apply_note::BatchNotes;
use crate::state_machine::parts::replies::BatchReplies;

/// How long the state machine may take for the entries of one [`Apply`] before a warning is logged.
const SLOW: Duration = Duration::from_secs(1);

/// A batch that is being applied.
struct Batch<'a, S: StateMachine> {
    entries: &'a Entries,
    /// The last entry that was applied before it.
    before: LogPosition,
    replies: &'a mut BatchReplies<S>,
    /// `None` if the batch gets no notes.
    notes: Option<BatchNotes>,
}

/// How a batch has ended.
enum BatchOutcome {
    /// All entries are applied and committed.
    Applied,
    /// The state machine must not go past this entry. The entries before it are applied and committed.
    Halted(Box<Fault>),
    /// The next entry is a switch to another build. The entries before it are applied.
    OtherBuild,
    /// The user's code has panicked with this message, at the runner's position. The state may be half changed.
    Panicked(Arc<str>),
    /// The state machine's storage has failed at the entry after the runner's position.
    ApplyFailed(MachineError),
    /// The commit at the end has failed.
    CommitFailed(MachineError),
}

impl<S: StateMachine> MachineRunner<S> {
    /// Applies the entries and answers their callers. Returns how far the state machine has applied the log. Returns `None` if the state
    /// machine applies no more entries; the node learns that from a message.
    pub(super) fn apply_batch(&mut self, Apply { entries, answers }: Apply) -> Option<Applied> {
        if !self.service.serves() {
            self.follow_as_standby(&entries);
        }
        let mut replies = BatchReplies::new(answers, self.holds_back_replies());
        if !self.service.serves() {
            self.fail_waiting_callers(&mut replies);
        }
        if !self.service.applies_entries() || self.is_ahead_of_replay(&entries) {
            return None;
        }
        self.state.rollbacks.has_diverged = !self.service.serves();
        let report = self.apply_and_conclude(&entries, &mut replies);
        if report.is_none() {
            self.fail_waiting_callers(&mut replies);
        }
        report
    }

    /// Returns whether the replies wait for the end of their batch. They do if its commit may fail on every member, if the apply record
    /// has to be removed first, or if callers read a view that lacks the batch.
    fn holds_back_replies(&self) -> bool {
        let has_apply_record = self.limit.as_ref().is_some_and(|limit| limit.holds_responses());
        self.state.commits.is_on_disk() || has_apply_record || self.publisher.has_view()
    }

    /// Tells the callers that have no answer why the state machine does not serve.
    pub(super) fn fail_waiting_callers(&self, replies: &mut BatchReplies<S>) {
        // A member that has diverged says so, even if it has halted since.
        let divergence = self.guard.get().divergence().map(|entry| entry.failure(true));
        if let Some(failure) = divergence.or_else(|| self.service.refusal()) {
            replies.fail_rest(&failure);
        }
    }

    fn apply_and_conclude(&mut self, entries: &Entries, replies: &mut BatchReplies<S>) -> Option<Applied> {
        let began = self.clock.now();
        let before = self.state.covered.position;
        let notes = self.notes.as_mut().and_then(|notes| {
            notes.begin_batch((before.index, entries.last_position()?.index), began, &self.state.snapshots)
        });
        let mut batch = Batch { entries, before, replies, notes };
        let outcome = self.apply_and_commit(&mut batch);
        let took = self.clock.now().since(began);
        self.apply_times.record(took, 1);
        warn_if_slow(self.applied(), entries.len(), took);

        // After a panic or a failure, the batch's note is not ended, so that it keeps naming its entry.
        let reached = self.state.covered.position;
        match outcome {
            BatchOutcome::Applied => return self.answer_whole_batch(&mut batch),
            BatchOutcome::Halted(entry) => {
                let kept = self.answer_kept_entries(&mut batch, reached)?;
                self.end_notes(&batch, kept.index);
                self.halt_at(*entry);
            }
            BatchOutcome::OtherBuild => {
                let kept = self.answer_kept_entries(&mut batch, reached)?;
                self.end_notes(&batch, kept.index);
                self.give_up_charge(entries);
            }
            BatchOutcome::Panicked(message) => {
                let kept =
                    self.answer_kept_entries(&mut batch, LogPosition::new(reached.term, reached.index.prev()))?;
                self.on_panic(reached.index, kept, message);
            }
            BatchOutcome::ApplyFailed(error) => {
                self.answer_kept_entries(&mut batch, reached)?;
                self.record_stop(reached.index.next(), &error.to_string());
                self.fail(error);
            }
            BatchOutcome::CommitFailed(error) => {
                self.answer_kept_entries(&mut batch, before)?;
                self.record_stop(reached.index, &error.to_string());
                self.fail(error);
            }
        }
        None
    }

    fn apply_and_commit(&mut self, batch: &mut Batch<'_, S>) -> BatchOutcome {
        let applied = catch_unwind(AssertUnwindSafe(|| match &batch.notes {
            Some(notes) if notes.has_each_entry => self.apply_with_notes(batch.entries, notes, batch.replies),
            Some(_) | None => self.apply_and_compare(batch.entries, batch.replies),
        }));
        let if_committed = match applied {
            Ok(Ok(())) => BatchOutcome::Applied,
            Ok(Err(EntryError::CannotPass(entry))) => BatchOutcome::Halted(entry),
            Ok(Err(EntryError::OtherBuild)) => BatchOutcome::OtherBuild,
            // Never commit a batch that failed in part, because it is unknown which part took effect.
            Ok(Err(EntryError::Storage(error))) => return BatchOutcome::ApplyFailed(error),
            Err(panic) => return BatchOutcome::Panicked(panic_message(&*panic).into()),
        };
        match self.state.commit() {
            Ok(()) => if_committed,
            Err(error) => BatchOutcome::CommitFailed(error),
        }
    }

    /// Applies the entries one by one, and notes each before it begins.
    fn apply_with_notes(
        &mut self,
        entries: &Entries,
        notes: &BatchNotes,
        replies: &mut BatchReplies<S>,
    ) -> Result<(), EntryError> {
        loop {
            let applied = self.applied();
            let entry = entries.range(applied.next(), applied.next());
            let Some(position) = entry.first_position() else { return Ok(()) };
            // A state on disk has applied a command only when it has committed it.
            let commits = &self.state.commits;
            let kept = if commits.is_on_disk() { commits.last_kept_entry(applied) } else { applied };
            if let Some(writer) = &mut self.notes {
                writer.begin_entry(notes, kept, position);
            }
            self.apply_and_compare(&entry, replies)?;
        }
    }

    /// Lets the effects of a whole batch be seen, and returns the report for the node. Returns `None` if the group has to stop instead.
    ///
    /// Every caller waits for one of these entries, so all callers get their answers here or have them already.
    fn answer_whole_batch(&mut self, batch: &mut Batch<'_, S>) -> Option<Applied> {
        let reached = self.state.covered.position;
        if !self.advance_limit(reached) {
            return None;
        }
        self.publish_state();
        batch.replies.send_deferred_replies();
        self.end_notes(batch, reached.index);
        self.wake_waiters();
        Some(self.report())
    }

    /// Answers the callers of a batch that has ended early, as far as their entries stay applied. `reached`: the last entry that the
    /// failure does not concern. Returns the last entry that stays, or `None` if the group has to stop instead.
    fn answer_kept_entries(&mut self, batch: &mut Batch<'_, S>, reached: LogPosition) -> Option<LogPosition> {
        let mut kept = reached;
        if self.state.commits.is_on_disk() {
            // A database loses its open transaction.
            let index = self.state.commits.last_kept_entry(reached.index);
            kept = batch.entries.range(batch.before.index.next(), index).last_position().unwrap_or(batch.before);
            batch.replies.discard_replies_after(kept.index);
        }
        if !self.advance_limit(kept) {
            return None;
        }
        self.publisher.withdraw();
        batch.replies.send_deferred_replies();
        Some(kept)
    }

    fn end_notes(&mut self, batch: &Batch<'_, S>, applied: LogIndex) {
        if let Some(notes) = &batch.notes
            && let Some(writer) = &mut self.notes
        {
            writer.end_batch(notes, applied);
        }
    }

    /// The entry at `index` has panicked, and `kept` is the last one that stays applied.
    fn on_panic(&mut self, index: LogIndex, kept: LogPosition, message: Arc<str>) {
        self.record_stop(index, &format!("the state machine panicked: {message}"));
        if self.supervision.halts_at_panic() {
            self.state.covered.position = kept;
            self.halt_at(Fault::of_panic(index));
        } else {
            crate::log::error!(%index, %message, "the state machine panicked in apply; this group stops");
            self.stop(StopReason::ApplyPanicked { index, message });
        }
    }
}

fn warn_if_slow(through: LogIndex, entries: usize, took: Duration) {
    if took >= SLOW {
        crate::log::warn!(%through, entries, ?took, "the state machine is slow: all later commands and queries wait for it. \
            Let apply do less at a time, and nothing that waits");
    }
}
