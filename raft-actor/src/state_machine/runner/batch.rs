//! Applies one batch of entries, commits it, and only then lets its effects be seen.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Entries, LogIndex};

use super::{HaltReason, MachineRunner};
use crate::callers::{CannotApplyCause, StopReason, UndecodableEntry};
use crate::state_machine::actor::TypeErasedMachine;
use crate::state_machine::apply_note::BatchNotes;
use crate::state_machine::replies::BatchReplies;
use crate::state_machine::{Applied, Apply, StateMachine, StateMachineStopped, panic_message};

/// How long the state machine may take for the entries of one [`Apply`] before a warning is logged.
const SLOW: Duration = Duration::from_secs(1);

impl<S: StateMachine> MachineRunner<S> {
    /// See [`TypeErasedMachine::apply_and_answer`].
    pub(super) fn apply_batch(&mut self, Apply { entries, answers }: Apply) -> Option<Applied> {
        let holds_back = self.is_on_disk || self.limit.as_ref().is_some_and(|limit| limit.holds_responses());
        let mut replies = BatchReplies::new(answers, holds_back || self.publisher.has_view());
        self.diverged.iter().for_each(|failure| replies.fail_rest(failure));
        if self.halted.is_none() {
            let began = self.clock.now();
            let before = self.covered.position;
            let notes = self.notes.as_mut().and_then(|notes| {
                notes.begin_batch((before.index, entries.last_position()?.index), began, &self.snapshots)
            });
            let applied = catch_unwind(AssertUnwindSafe(|| match &notes {
                Some(notes) if notes.has_each_entry => self.apply_with_notes(&entries, notes, &mut replies),
                _ => self.apply_past_marks(&entries, &mut replies),
            }));
            // Never commit a batch that failed in part, because it is unknown which part took effect.
            let committed = match &applied {
                Ok(Ok(()) | Err(HaltReason::Poison(_))) => self.commit(),
                Ok(Err(HaltReason::Failed(_))) | Err(_) => Ok(()),
            };
            let took = self.clock.now().since(began);
            self.apply_times.record(took, 1);
            warn_if_slow(self.applied(), entries.len(), took);
            let mut visible = self.covered.position;
            if applied.is_err() {
                // The entry that has panicked is not applied.
                visible.index = visible.index.prev();
            }
            if self.is_on_disk && !matches!((&applied, &committed), (Ok(Ok(())), Ok(()))) {
                let kept = self.last_kept_entry(if committed.is_ok() { visible.index } else { before.index });
                visible = entries.range(before.index.next(), kept).last_position().unwrap_or(before);
                replies.discard_replies_after(visible.index);
            }
            if !self.advance_limit(visible) {
                replies.fail_rest(self.halted.as_ref()?);
                return None;
            }
            match (&applied, &committed) {
                (Ok(Ok(())), Ok(())) => self.publish_view(),
                _ => self.publisher.withdraw(),
            }
            replies.send_deferred_replies();
            // After a failure, the note keeps naming its entry.
            if let (Some(notes), Ok(Ok(()) | Err(HaltReason::Poison(_))), Ok(())) = (notes, &applied, &committed) {
                self.notes.iter_mut().for_each(|writer| writer.end_batch(&notes, visible.index));
            }
            match (applied, committed) {
                (_, Err(error)) => {
                    self.record_stop(self.applied(), &error.to_string());
                    self.fail(error);
                }
                (Ok(Err(HaltReason::Failed(error))), Ok(())) => {
                    self.record_stop(self.applied().next(), &error.to_string());
                    self.fail(error);
                }
                // Every caller waits for one of these entries, so all callers have been answered. If any were left,
                // dropping `replies` would send them an error.
                (Ok(Ok(())), Ok(())) => {
                    if let Some(changed) = self.machine.changed_topics() {
                        self.waiters.wake_topics(changed.listed());
                        changed.clear();
                    }
                    if self.waiters.state_changed() {
                        let next = self.check_waiters();
                        self.waiters.schedule_check(next);
                    }
                    return Some(self.report());
                }
                (Ok(Err(HaltReason::Poison(entry))), Ok(())) => self.halt_at(*entry),
                (Err(panic), Ok(())) => {
                    let index = self.applied();
                    let message = Arc::from(panic_message(&*panic));
                    self.record_stop(index, &format!("the state machine panicked: {message}"));
                    if self.halts_at_panic {
                        self.covered.position = visible;
                        self.halt_at(UndecodableEntry::of_panic(index));
                    } else {
                        tracing::error!(%index, %message, "the state machine panicked in apply; this group stops");
                        self.stop(StopReason::ApplyPanicked { index, message });
                    }
                }
            }
        }
        if let Some(failure) = &self.halted {
            replies.fail_rest(failure);
        }
        None
    }

    fn apply_with_notes(
        &mut self,
        entries: &Entries,
        notes: &BatchNotes,
        replies: &mut BatchReplies<S>,
    ) -> Result<(), HaltReason> {
        loop {
            let applied = self.applied();
            let entry = entries.range(applied.next(), applied.next());
            let Some(position) = entry.first_position() else { return Ok(()) };
            // A state on disk has applied a command only when it has committed it.
            let kept = if self.is_on_disk { self.last_kept_entry(applied) } else { applied };
            self.notes.iter_mut().for_each(|writer| writer.begin_entry(notes, kept, position));
            self.apply_past_marks(&entry, replies)?;
        }
    }

    fn halt_at(&mut self, entry: UndecodableEntry) {
        if entry.cause == CannotApplyCause::Undecodable {
            self.record_stop(entry.index, &format!("the command cannot be decoded: {}", entry.reason));
            self.undecodable = Some(entry.reason.to_string());
        }
        self.has_halted_for_repair = entry.cause == CannotApplyCause::AwaitsRepair;
        let report = self.report();
        self.feedback.applied.do_send(report);
        self.halt(entry.failure(true), StateMachineStopped::Poisoned(entry));
    }
}

fn warn_if_slow(through: LogIndex, entries: usize, took: Duration) {
    if took >= SLOW {
        tracing::warn!(%through, entries, ?took, "the state machine is slow: all later commands and queries wait for it. \
            Let apply do less at a time, and nothing that waits");
    }
}
