//! Compares a replay of the log with the states that this member has recorded in its earlier runs.
//!
//! Only the last recorded state decides, because a difference that later commands have overwritten changes no data. Until the replay has
//! reached that state, the record only learns of new leaders, and the node takes no snapshot. So the earlier build still finds its data.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_actor_core::LogIndex;

use super::at_stop::StopStateOutcome;
use super::development::warn_of_edit;
use super::record::{RecordedState, StateRecord};
use super::replay_decision::{Decision, Findings, decide};
use super::{GuardSetup, Guarded, StateGuard};
use crate::callers::UndecodableEntry;
use crate::encoding::{Comparison, StateHash};

/// If a digest takes longer, only the last recorded state is compared.
const DIGEST_TIME_MAX: Duration = Duration::from_millis(100);

/// How far the check of the replay has come. It moves only downwards in this list.
pub(super) enum ReplayPhase {
    /// Recorded states lie ahead, and the replay is compared with each.
    Comparing(ReplayProgress),
    /// This build has failed at an entry that the earlier one has applied. The entries up to the last recorded state are skipped, and
    /// that state is then loaded from the file of the last stop.
    Skipping { replay: ReplayProgress, failure: String },
    /// The replay is wrong, and the member has halted. The earlier build must still be able to return.
    Refused { _version_hold: Option<Arc<()>> },
    /// Another build may have applied the entries after this one, but no state is recorded for them.
    Unrecorded { after: LogIndex },
    /// Nothing is left to check.
    Over,
}

/// A replay that has not passed its last recorded state.
pub(super) struct ReplayProgress {
    /// The recorded states before the last one that the replay has yet to reach.
    earlier: VecDeque<RecordedState>,
    pub(super) last: RecordedState,
    /// The recorded states that the replay has confirmed, with the hashes of this build.
    pub(super) confirmed: Vec<RecordedState>,
    /// Whether a difference stops the member.
    is_binding: bool,
    /// The entry after which the replay began.
    pub(super) began_after: LogIndex,
    /// The last entry at which the replay was right.
    pub(super) right_at: LogIndex,
    /// The first entry after that at which it was not.
    pub(super) wrong_at: Option<LogIndex>,
    /// Whether the phase [`Unrecorded`](ReplayPhase::Unrecorded) follows.
    has_unrecorded_end: bool,
    /// Keeps the version of the data directory from rising, so that the earlier build can return.
    version_hold: Option<Arc<()>>,
}

/// How the runner treats the entries before the next comparison.
pub(crate) enum ReplayMode {
    Apply,
    /// Another build has applied these entries, so a panic or a failure would prove a changed rule. [Report](StateGuard::on_replay_failure) it.
    CatchFailure,
    Skip,
}

impl ReplayPhase {
    /// Returns the first phase of a run whose state machine has loaded the log through `applied`.
    pub(super) fn begin(setup: &GuardSetup, record: &mut StateRecord, applied: LogIndex) -> Self {
        if !setup.can_compare() {
            record.states.clear();
        }
        let is_same_build = setup.build == Some(record.build);
        let may_have_new_build = setup.may_have_new_build(record);
        let has_unrecorded_end = may_have_new_build && record.at_stop.is_none();
        let mut earlier = VecDeque::from(record.states.clone());
        let Some(last) = earlier.pop_back() else {
            if !is_same_build {
                record.skipped.clear();
                record.build = setup.build.unwrap_or_default();
            }
            return if has_unrecorded_end { Self::Unrecorded { after: applied } } else { Self::Over };
        };
        Self::Comparing(ReplayProgress {
            earlier,
            last,
            confirmed: Vec::new(),
            is_binding: setup.is_strict || !is_same_build,
            began_after: applied,
            right_at: applied,
            wrong_at: None,
            has_unrecorded_end,
            version_hold: setup.version_holders.as_ref().filter(|_| may_have_new_build).and_then(Weak::upgrade),
        })
    }

    fn running(&self) -> Option<&ReplayProgress> {
        match self {
            Self::Comparing(replay) | Self::Skipping { replay, .. } => Some(replay),
            Self::Refused { .. } | Self::Unrecorded { .. } | Self::Over => None,
        }
    }

    /// Returns whether a recorded state lies ahead.
    pub(super) fn is_running(&self) -> bool {
        self.running().is_some()
    }
}

impl ReplayProgress {
    fn next_index(&self) -> LogIndex {
        self.earlier.front().unwrap_or(&self.last).position.index
    }

    /// Returns the entry after which the phase [`Unrecorded`](ReplayPhase::Unrecorded) begins, if it follows.
    fn unrecorded_after(&self) -> Option<LogIndex> {
        self.has_unrecorded_end.then_some(self.last.position.index)
    }

    /// Names the entries among which the first difference lies.
    pub(super) fn wrong_entries(&self) -> String {
        format!("entries {} to {}", self.right_at.next(), self.wrong_at.unwrap_or_default())
    }
}

impl StateGuard {
    /// Returns the entry before which the state must be neither shown nor saved, because it may be wrong. Zero if there is none.
    pub(crate) fn unproven_before(&self) -> LogIndex {
        let binding = self.replay.running().filter(|replay| replay.is_binding);
        binding.map_or(LogIndex::ZERO, |replay| replay.last.position.index)
    }

    /// Returns whether the state after this entry comes from a replay that may yet turn out wrong.
    pub(super) fn is_unproven(&self, applied: LogIndex) -> bool {
        let has_begun = self.replay.running().is_some_and(|replay| self.unproven_after(replay.began_after) < applied);
        has_begun && applied < self.unproven_before()
    }

    /// Returns whether the replay has entries that another build may have applied, and for which no state is recorded.
    pub(crate) fn has_unchecked_replay(&self) -> bool {
        let after = match &self.replay {
            ReplayPhase::Comparing(replay) | ReplayPhase::Skipping { replay, .. } => replay.unrecorded_after(),
            ReplayPhase::Unrecorded { after } => Some(*after),
            ReplayPhase::Refused { .. } | ReplayPhase::Over => None,
        };
        // A founder starts with the first entry, which is no command.
        after.is_some_and(|after| after.max(LogIndex::new(1)) < self.setup.replays_through.index)
    }

    /// Returns the next entry after which [`compare_replay`](Self::compare_replay) has to be called.
    pub(super) fn next_comparison(&self) -> Option<LogIndex> {
        match &self.replay {
            ReplayPhase::Comparing(replay) | ReplayPhase::Skipping { replay, .. } => Some(replay.next_index()),
            ReplayPhase::Unrecorded { .. } => Some(self.setup.replays_through.index),
            ReplayPhase::Refused { .. } | ReplayPhase::Over => None,
        }
    }

    pub(crate) fn replay_mode(&self) -> ReplayMode {
        match self.replay {
            ReplayPhase::Comparing(_) if self.follows_other_build && !self.is_replay_accepted() => {
                ReplayMode::CatchFailure
            }
            ReplayPhase::Skipping { .. } => ReplayMode::Skip,
            ReplayPhase::Comparing(_)
            | ReplayPhase::Refused { .. }
            | ReplayPhase::Unrecorded { .. }
            | ReplayPhase::Over => ReplayMode::Apply,
        }
    }

    /// This build has panicked or failed at an entry before the last recorded state. Only the state of the stop lets the member go on.
    pub(crate) fn on_replay_failure(
        &mut self,
        machine: &dyn Guarded,
        index: LogIndex,
        what: &str,
    ) -> Result<(), UndecodableEntry> {
        let ReplayPhase::Comparing(mut replay) = std::mem::replace(&mut self.replay, ReplayPhase::Over) else {
            unreachable!("the runner catches a failure only while the replay is compared")
        };
        replay.earlier.clear();
        replay.wrong_at = Some(index);
        let failure = format!("fails at entry {index} ({what})");
        if self.stop_state_at(&replay.last).is_none() {
            let refusal = self.refuse(machine, &replay, Some(&failure), None);
            return self.end_replay(replay, Err(refusal));
        }
        self.replay = ReplayPhase::Skipping { replay, failure };
        Ok(())
    }

    /// Takes the step that is due at [`next_comparison`](Self::next_comparison). `has_unchecked`: whether a command has followed the last
    /// state that is known to be right. Returns whether the present state is now known to be right. Fails if the member must halt.
    pub(super) fn compare_replay(
        &mut self,
        machine: &mut dyn Guarded,
        has_unchecked: bool,
    ) -> Result<bool, UndecodableEntry> {
        match std::mem::replace(&mut self.replay, ReplayPhase::Over) {
            ReplayPhase::Comparing(mut replay) => match replay.earlier.pop_front() {
                Some(recorded) => {
                    self.compare_with(machine, &mut replay, &recorded);
                    self.replay = ReplayPhase::Comparing(replay);
                    Ok(false)
                }
                None => self.compare_with_last(machine, replay, has_unchecked),
            },
            ReplayPhase::Skipping { mut replay, failure } => {
                let outcome = self.replace_failed_replay(machine, &mut replay);
                let outcome =
                    outcome.map_err(|error| self.refuse(machine, &replay, Some(&failure), Some(error.to_string())));
                self.end_replay(replay, outcome).map(|()| false)
            }
            ReplayPhase::Unrecorded { after } => {
                if has_unchecked {
                    warn_of_unrecorded(after.next(), self.setup.replays_through.index);
                    self.store_record();
                }
                Ok(false)
            }
            ended @ (ReplayPhase::Refused { .. } | ReplayPhase::Over) => {
                self.replay = ended;
                Ok(false)
            }
        }
    }

    /// Compares the present state with a recorded one, and notes the result in `replay`. Also returns the hash of the present state.
    fn compare_with(
        &self,
        machine: &dyn Guarded,
        replay: &mut ReplayProgress,
        recorded: &RecordedState,
    ) -> (Comparison, Option<StateHash>) {
        let began = self.setup.clock.now();
        let hash = machine.digest().0.compute(&|| self.setup.notices.is_running()).ok();
        if self.setup.clock.now().since(began) > DIGEST_TIME_MAX {
            replay.earlier.clear();
        }
        // An entry of another term shows that the operator has replaced this part of the log.
        let mut hash = hash.filter(|_| machine.covered().position == recorded.position);
        let comparison = hash.as_mut().map_or(Comparison::Unknown, |hash| self.compare_hashes(machine, hash, recorded));
        if let Some(hash) = hash.clone().filter(|_| comparison == Comparison::Same) {
            replay.right_at = recorded.position.index;
            replay.wrong_at = None;
            replay.confirmed.push(RecordedState { position: recorded.position, hash });
        } else {
            replay.wrong_at.get_or_insert(recorded.position.index);
        }
        (comparison, hash)
    }

    fn compare_with_last(
        &mut self,
        machine: &mut dyn Guarded,
        mut replay: ReplayProgress,
        has_unchecked: bool,
    ) -> Result<bool, UndecodableEntry> {
        let last = replay.last.clone();
        let (comparison, replayed) = self.compare_with(machine, &mut replay, &last);
        if !self.setup.notices.is_running() {
            // The digest may have been given up. Leave the record to the next run.
            let refusal = self.refusal(machine, &replay, None, None);
            return self.end_replay(replay, Err(refusal)).map(|()| false);
        }
        if let Err(refusal) = self.refuse_loss_in_replay(machine, &last, replayed.as_ref()) {
            return self.end_replay(replay, Err(refusal)).map(|()| false);
        }
        let mut findings = Findings {
            comparison,
            has_digest: replayed.is_some(),
            has_applied_no_command: !has_unchecked && replay.right_at == LogIndex::ZERO,
            is_strict: self.setup.is_strict,
            is_binding: replay.is_binding,
            is_accepted: self.is_replay_accepted(),
            is_rolled_back: self.is_rolled_back,
            regains_field: self.regained_field(&replay).is_some(),
        };
        let mut problem = None;
        if let Some(replayed) = &replayed
            && findings.needs_stop_state()
        {
            match self.return_to_stop_state(machine, &mut replay, replayed, comparison) {
                StopStateOutcome::Right => return self.end_replay(replay, Ok(())).map(|()| false),
                StopStateOutcome::Useless { proves_difference, problem: why } => {
                    problem = why;
                    if proves_difference {
                        findings.comparison = Comparison::Differs;
                    }
                }
            }
        }
        let decision = self.accept_after_edit(decide(findings), machine, replayed.as_ref());
        if decision == Decision::ContinueAsAccepted {
            self.change_origin(|origin| origin.on_results_changed(last.position.index));
        }
        let outcome = self.carry_out(decision, machine, &replay, replayed.as_ref(), problem);
        self.end_replay(replay, outcome).map(|()| comparison == Comparison::Same)
    }

    /// `problem`: why the state of the stop is of no use, if it was tried.
    fn carry_out(
        &self,
        decision: Decision,
        machine: &dyn Guarded,
        replay: &ReplayProgress,
        replayed: Option<&StateHash>,
        problem: Option<String>,
    ) -> Result<(), UndecodableEntry> {
        let index = replay.last.position.index;
        let entries = replay.wrong_entries();
        match decision {
            Decision::Continue => {
                if replayed.is_some_and(|replayed| replay.last.suggests_rename_in(replayed)) {
                    warn_of_rename(index);
                }
            }
            Decision::Refuse => return Err(self.refuse(machine, replay, None, problem)),
            Decision::ContinueUnchecked => tracing::warn!(
                problem,
                "the replay of the log up to entry {index} cannot be checked: the digest has failed, or \
                it covers other fields or bytes than in the earlier build"
            ),
            Decision::ContinueAfterRollback => tracing::warn!(
                "the build that this node has run last has applied {entries} differently. This build has answered these commands, so the \
                 node continues with its results"
            ),
            Decision::ContinueAsAccepted if self.setup.accepts_any_replay => warn_of_edit(&entries, problem),
            Decision::ContinueAsAccepted => tracing::warn!(
                "the replay of {entries} gives another state than before, and this node continues with it, as it was told to"
            ),
            Decision::ContinueLeniently => tracing::warn!(
                "the replay of {entries} gives another state than before: apply is not deterministic. This program is \
                not strict, so the node continues; see docs/guide/STATE_MACHINES.md#what-the-library-catches"
            ),
        }
        Ok(())
    }

    /// Enters the phase after the last recorded state, and passes `outcome` on. Unless the replay is refused, this build becomes that of
    /// the record.
    fn end_replay(
        &mut self,
        replay: ReplayProgress,
        outcome: Result<(), UndecodableEntry>,
    ) -> Result<(), UndecodableEntry> {
        if outcome.is_err() {
            self.replay = ReplayPhase::Refused { _version_hold: replay.version_hold };
            return outcome;
        }
        self.replay = replay.unrecorded_after().map_or(ReplayPhase::Over, |after| ReplayPhase::Unrecorded { after });
        drop(replay.version_hold);
        if self.follows_other_build {
            self.record.skipped.clone_from(&self.skipped_fields);
        }
        let has_changed =
            replay.confirmed != self.record.states || self.record.at_stop.is_some() || self.follows_other_build;
        self.record.states = replay.confirmed;
        self.record.build = self.setup.build.unwrap_or_default();
        self.forget_stop_state();
        if has_changed {
            self.store_record();
        }
        Ok(())
    }
}

fn warn_of_unrecorded(from: LogIndex, through: LogIndex) {
    tracing::warn!(
        "this node has replayed entries {from} to {through}, for which it has recorded no state. If a build with another apply has run \
        before, their results have changed"
    );
}

fn warn_of_rename(index: LogIndex) {
    tracing::warn!(
        "the state at entry {index} had values in a field that this build lacks, and has a new field now. If the field was renamed, \
        its results are not checked, and may have changed: start the earlier build before a snapshot replaces the log, \
        and give the field #[serde(rename = \"old name\")] in the new one"
    );
}
