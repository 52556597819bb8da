//! Compares a replay of the log with the states that this member has recorded in its earlier runs.
//!
//! Only the last recorded state decides, because a difference that later commands have overwritten changes no data. Until the replay has
//! reached that state, the record stays as it is, and the node takes no snapshot. So the earlier build still finds its data.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::LogIndex;

use super::any_state::covers_all;
use super::at_stop::{AdoptedState, ReturnToStop, StopStateOutcome};
use super::comparison::Reference;
use super::development::{accept_after_edit, warn_of_edit};
use super::lost_fields::LossWatch;
use super::machine::Guarded;
use super::messages::GuardNotice;
use super::record::Record;
use super::recorded::RecordedState;
use super::replay_decision::{Decision, Findings, WrongEntries, decide};
use super::replay_refusal::WrongReplay;
use super::setup::GuardSetup;
use super::skipped_fields::SkippedFields;
use super::start_decision::{ComparisonPlan, FirstPhase, unproven_after};
use crate::callers::Fault;
use crate::encoding::{Comparison, StateHash};

/// If a digest takes longer, only the last recorded state is compared.
const DIGEST_TIME_MAX: Duration = Duration::from_millis(100);

/// The check of the replay after a start.
pub(super) struct ReplayCheck {
    phase: ReplayPhase,
}

/// How far the check of the replay has come. It moves only downwards in this list.
enum ReplayPhase {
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
struct ReplayProgress {
    plan: ComparisonPlan,
    /// The recorded states before the last one that the replay has yet to reach.
    earlier: VecDeque<RecordedState>,
    last: RecordedState,
    /// The recorded states that the replay has confirmed, with the hashes of this build.
    confirmed: Vec<RecordedState>,
    /// The entry after which the replay began.
    began_after: LogIndex,
    wrong: WrongEntries,
    /// Keeps the version of the data directory from rising, so that the earlier build can return.
    version_hold: Option<Arc<()>>,
}

/// How the runner treats the entries before the next comparison.
pub(crate) enum ReplayMode {
    Apply,
    /// Another build has applied these entries, so a panic or a failure would prove a changed rule. Report it to the guard.
    CatchFailure,
    Skip,
}

/// The other parts of the guard, as a step of the check needs them.
pub(super) struct ReplayStep<'a> {
    pub(super) setup: &'a GuardSetup,
    pub(super) skipped: &'a SkippedFields,
    pub(super) record: &'a mut Record,
    pub(super) losses: &'a mut LossWatch,
}

impl ReplayCheck {
    /// `applied`: the last entry of the state that the machine has loaded.
    pub(super) fn new(first: &FirstPhase, setup: &GuardSetup, record: &Record, applied: LogIndex) -> Self {
        let phase = match first {
            FirstPhase::Compare(plan) => {
                let mut earlier = VecDeque::from(record.states().to_vec());
                let last = earlier.pop_back().expect("a comparison is planned only if a recorded state lies ahead");
                ReplayPhase::Comparing(ReplayProgress {
                    plan: *plan,
                    earlier,
                    last,
                    confirmed: Vec::new(),
                    began_after: applied,
                    wrong: WrongEntries { right_at: applied, wrong_at: None },
                    version_hold: if plan.holds_version { setup.hold_version() } else { None },
                })
            }
            FirstPhase::RefuseLoss(_) => ReplayPhase::Refused { _version_hold: setup.hold_version() },
            FirstPhase::Unrecorded => ReplayPhase::Unrecorded { after: applied },
            FirstPhase::Over => ReplayPhase::Over,
        };
        Self { phase }
    }

    fn running(&self) -> Option<&ReplayProgress> {
        match &self.phase {
            ReplayPhase::Comparing(replay) | ReplayPhase::Skipping { replay, .. } => Some(replay),
            ReplayPhase::Refused { .. } | ReplayPhase::Unrecorded { .. } | ReplayPhase::Over => None,
        }
    }

    /// Returns whether a recorded state lies ahead.
    pub(super) fn is_running(&self) -> bool {
        self.running().is_some()
    }

    /// Returns whether the newest snapshot may be replaced. That has to wait until the replay has turned out right.
    pub(super) fn allows_snapshot(&self) -> bool {
        match self.phase {
            ReplayPhase::Unrecorded { .. } | ReplayPhase::Over => true,
            ReplayPhase::Comparing(_) | ReplayPhase::Skipping { .. } | ReplayPhase::Refused { .. } => false,
        }
    }

    /// Returns whether the state after this entry comes from a replay that may yet turn out wrong.
    pub(super) fn is_unproven(&self, losses: &LossWatch, applied: LogIndex) -> bool {
        let Some(replay) = self.running() else { return false };
        let has_begun = unproven_after(replay.began_after, losses.is_suspicious()) < applied;
        has_begun && applied < replay.plan.last
    }

    /// Returns the next entry after which [`compare`](Self::compare) has to be called.
    pub(super) fn next_comparison(&self, setup: &GuardSetup) -> Option<LogIndex> {
        match &self.phase {
            ReplayPhase::Comparing(replay) | ReplayPhase::Skipping { replay, .. } => {
                Some(replay.earlier.front().unwrap_or(&replay.last).position.index)
            }
            ReplayPhase::Unrecorded { .. } => Some(setup.rules.replays_through.index),
            ReplayPhase::Refused { .. } | ReplayPhase::Over => None,
        }
    }

    pub(super) fn mode(&self, setup: &GuardSetup, record: &Record) -> ReplayMode {
        match self.phase {
            ReplayPhase::Comparing(_) if record.follows_other_build() && !is_replay_accepted(setup, record) => {
                ReplayMode::CatchFailure
            }
            ReplayPhase::Skipping { .. } => ReplayMode::Skip,
            ReplayPhase::Comparing(_)
            | ReplayPhase::Refused { .. }
            | ReplayPhase::Unrecorded { .. }
            | ReplayPhase::Over => ReplayMode::Apply,
        }
    }

    /// The state is that of another member, so nothing is left to check.
    pub(super) fn on_state_replaced(&mut self) {
        self.phase = ReplayPhase::Over;
    }

    /// The snapshot of another member has lost values, so this member halts.
    pub(super) fn on_loss(&mut self, setup: &GuardSetup) {
        self.phase = ReplayPhase::Refused { _version_hold: setup.hold_version() };
    }

    /// This build has panicked or failed at an entry before the last recorded state. Only the state of the stop lets the member go on.
    pub(super) fn on_failure(
        &mut self,
        step: &mut ReplayStep<'_>,
        machine: &dyn Guarded,
        index: LogIndex,
        what: &str,
    ) -> Result<(), Fault> {
        let ReplayPhase::Comparing(mut replay) = std::mem::replace(&mut self.phase, ReplayPhase::Over) else {
            unreachable!("the runner catches a failure only while the replay is compared")
        };
        replay.earlier.clear();
        replay.wrong.wrong_at = Some(index);
        let failure = format!("fails at entry {index} ({what})");
        if step.record.stop_state_at(replay.last.position).is_none() {
            let refusal = step.refuse(machine, &replay, Some(&failure), None);
            return self.end(step, replay, Err(refusal));
        }
        self.phase = ReplayPhase::Skipping { replay, failure };
        Ok(())
    }

    /// Takes the step that is due at [`next_comparison`](Self::next_comparison). `has_unchecked`: whether a command has followed the last
    /// state that is known to be right. Returns whether the present state is now known to be right. Fails if the member must halt.
    pub(super) fn compare(
        &mut self,
        step: &mut ReplayStep<'_>,
        machine: &mut dyn Guarded,
        has_unchecked: bool,
    ) -> Result<bool, Fault> {
        match std::mem::replace(&mut self.phase, ReplayPhase::Over) {
            ReplayPhase::Comparing(mut replay) => match replay.earlier.pop_front() {
                Some(recorded) => {
                    step.compare_with(machine, &mut replay, &recorded);
                    self.phase = ReplayPhase::Comparing(replay);
                    Ok(false)
                }
                None => {
                    let outcome = step.compare_with_last(machine, &mut replay);
                    self.end(step, replay, outcome)
                }
            },
            ReplayPhase::Skipping { mut replay, failure } => {
                let outcome = match step.return_to_stop(&replay).after_failure(machine) {
                    Ok(adopted) => {
                        step.on_stop_state_adopted(machine, &mut replay, adopted);
                        Ok(false)
                    }
                    Err(error) => Err(step.refuse(machine, &replay, Some(&failure), Some(error.to_string()))),
                };
                self.end(step, replay, outcome)
            }
            ReplayPhase::Unrecorded { after } => {
                let through = step.setup.rules.replays_through.index;
                if has_unchecked && after < through {
                    warn_of_unrecorded(after.next(), through);
                    step.record.on_unrecorded_replayed();
                }
                Ok(false)
            }
            ended @ (ReplayPhase::Refused { .. } | ReplayPhase::Over) => {
                self.phase = ended;
                Ok(false)
            }
        }
    }

    /// Enters the phase after the last recorded state, and passes `outcome` on. Unless the replay is refused, this build becomes that of
    /// the record.
    fn end<T>(
        &mut self,
        step: &mut ReplayStep<'_>,
        replay: ReplayProgress,
        outcome: Result<T, Fault>,
    ) -> Result<T, Fault> {
        if outcome.is_err() {
            self.phase = ReplayPhase::Refused { _version_hold: replay.version_hold };
            return outcome;
        }
        let after = replay.last.position.index;
        self.phase = if replay.plan.has_unrecorded_end { ReplayPhase::Unrecorded { after } } else { ReplayPhase::Over };
        drop(replay.version_hold);
        step.record.on_replay_passed(replay.confirmed, step.skipped.all());
        outcome
    }
}

impl ReplayStep<'_> {
    /// Compares the present state with a recorded one, and notes the result in `replay`. Also returns the hash of the present state.
    fn compare_with(
        &self,
        machine: &dyn Guarded,
        replay: &mut ReplayProgress,
        recorded: &RecordedState,
    ) -> (Comparison, Option<StateHash>) {
        let began = self.setup.clock.now();
        let computed = machine.digest().0.compute(&|| self.setup.notices.is_running());
        if self.setup.clock.now().since(began) > DIGEST_TIME_MAX {
            replay.earlier.clear();
        }
        // An entry of another term shows that the operator has replaced this part of the log.
        let is_same_entry = machine.covered().position == recorded.position;
        let mut hash = match computed {
            Ok(hash) if is_same_entry => hash,
            Ok(_) | Err(_) => {
                replay.wrong.wrong_at.get_or_insert(recorded.position.index);
                return (Comparison::Unknown, None);
            }
        };
        let comparison = Reference::new(self.setup, self.record, recorded).compare_hashes(machine, &mut hash);
        if comparison == Comparison::Same {
            replay.wrong = WrongEntries { right_at: recorded.position.index, wrong_at: None };
            replay.confirmed.push(RecordedState { position: recorded.position, hash: hash.clone() });
        } else {
            replay.wrong.wrong_at.get_or_insert(recorded.position.index);
        }
        (comparison, Some(hash))
    }

    /// Returns whether the replay has confirmed the last recorded state. Fails if the member must halt.
    fn compare_with_last(&mut self, machine: &mut dyn Guarded, replay: &mut ReplayProgress) -> Result<bool, Fault> {
        let last = replay.last.clone();
        let (comparison, replayed) = self.compare_with(machine, replay, &last);
        if !self.setup.notices.is_running() {
            // The digest may have been given up. Leave the record to the next run.
            return Err(self.refuse(machine, replay, None, None));
        }
        self.losses.examine_replay(self.record, machine, &last, replayed.as_ref(), self.skipped.all())?;
        let mut findings = Findings {
            comparison,
            has_digest: replayed.is_some(),
            may_differ: !self.record.is_strict() && !self.record.follows_other_build(),
            is_accepted: is_replay_accepted(self.setup, self.record),
            regains_field: self.regained_field(replay).is_some(),
        };
        let mut problem = None;
        if let Some(replayed) = &replayed
            && findings.needs_stop_state()
        {
            match self.return_to_stop(replay).after_difference(machine, replayed, comparison) {
                StopStateOutcome::SameAsReplay => return Ok(false),
                StopStateOutcome::Adopted(adopted) => {
                    self.on_stop_state_adopted(machine, replay, *adopted);
                    return Ok(false);
                }
                StopStateOutcome::Useless { proves_difference, problem: why } => {
                    problem = why;
                    if proves_difference {
                        findings.comparison = Comparison::Differs;
                    }
                }
            }
        }
        let decision = accept_after_edit(&self.setup.rules, decide(findings), machine, replayed.as_ref());
        self.carry_out(decision, machine, replay, replayed.as_ref(), problem)?;
        Ok(comparison == Comparison::Same)
    }

    /// `problem`: why the state of the stop is of no use, if it was tried.
    fn carry_out(
        &self,
        decision: Decision,
        machine: &dyn Guarded,
        replay: &ReplayProgress,
        replayed: Option<&StateHash>,
        problem: Option<String>,
    ) -> Result<(), Fault> {
        let index = replay.last.position.index;
        let entries = replay.wrong;
        match decision {
            Decision::Continue => {
                // A new digest changes the fields of the hash too.
                if let Some(replayed) = replayed
                    && replay.last.suggests_rename_in(replayed)
                    && covers_all(machine.state(), replayed)
                {
                    warn_of_rename(index);
                }
            }
            Decision::Refuse => return Err(self.refuse(machine, replay, None, problem)),
            Decision::ContinueUnchecked => crate::log::warn!(
                problem,
                "the replay of the log up to entry {index} cannot be checked: the digest has failed, or \
                it covers other fields or bytes than in the earlier build"
            ),
            Decision::ContinueAsAccepted if self.setup.rules.accepts_any_replay => warn_of_edit(entries, problem),
            Decision::ContinueAsAccepted => crate::log::warn!(
                "the replay of {entries} gives another state than before, and this node continues with it, as it was told to"
            ),
            Decision::ContinueLeniently => crate::log::warn!(
                "the replay of {entries} gives another state than before, so apply is not deterministic. This node continues only because \
                the members have never all agreed since the upgrade. Leave values that may differ out of a digest; see \
                docs/guide/STATE_MACHINES.md#digests"
            ),
        }
        Ok(())
    }

    fn return_to_stop<'a>(&'a self, replay: &'a ReplayProgress) -> ReturnToStop<'a> {
        ReturnToStop {
            setup: self.setup,
            record: self.record,
            losses: self.losses,
            recorded: &replay.last,
            wrong: replay.wrong,
        }
    }

    fn on_stop_state_adopted(&mut self, machine: &dyn Guarded, replay: &mut ReplayProgress, adopted: AdoptedState) {
        let index = machine.covered().position.index;
        replay.confirmed.clear();
        self.record.note_inherited_results(index);
        self.losses.on_stop_state_adopted(self.record, machine, adopted.id);
        self.setup.notify(GuardNotice::AdoptedStopState(Box::new(adopted.meta)));
    }

    /// Returns a field of the replayed commands that the earlier build has skipped, and this one reads.
    fn regained_field(&self, replay: &ReplayProgress) -> Option<&String> {
        if !self.record.follows_other_build() {
            return None;
        }
        let wrong_at = replay.wrong.wrong_at?;
        let may_be_cause = |from: LogIndex| replay.began_after < from && from <= wrong_at;
        let causes = self.record.skipped().iter().filter(|(_, from)| may_be_cause(**from));
        causes.map(|(name, _)| name).find(|name| !self.skipped.all().contains_key(*name))
    }

    /// Returns why the member halts.
    fn refuse(
        &self,
        machine: &dyn Guarded,
        replay: &ReplayProgress,
        failure: Option<&str>,
        problem: Option<String>,
    ) -> Fault {
        let wrong = WrongReplay {
            index: machine.covered().position.index,
            entries: replay.wrong,
            failure,
            problem,
            follows_other_build: self.record.follows_other_build(),
            regained_field: self.regained_field(replay),
            names_to_accept: self.losses.names_to_accept(self.record.name_to_accept()),
        };
        wrong.refusal()
    }
}

fn is_replay_accepted(setup: &GuardSetup, record: &Record) -> bool {
    setup.rules.accepts(&record.name_to_accept())
}

fn warn_of_unrecorded(from: LogIndex, through: LogIndex) {
    crate::log::warn!(
        "this node has replayed entries {from} to {through}, for which it has recorded no state. If a build with another apply has run \
        before, their results have changed"
    );
}

fn warn_of_rename(index: LogIndex) {
    crate::log::warn!(
        "the state at entry {index} had values in a field that this build lacks, and has a new field now. If the field was renamed, \
        its results are not checked, and may have changed: start the earlier build before a snapshot replaces the log, \
        and give the field #[serde(rename = \"old name\")] in the new one"
    );
}
