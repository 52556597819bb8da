//! Compares a replay of the log with the states that this member had in its earlier runs.
//!
//! Only the last mark decides, because a difference that later commands have overwritten changes no data. Until that mark is
//! reached, the record stays as it is, and the node takes no snapshot. So the earlier build still finds its data.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_actor_core::LogIndex;

use super::record::{Mark, StateRecord};
use super::{GuardSetup, Guarded, StateGuard};
use crate::callers::{CannotApplyCause, UndecodableEntry};
use crate::encoding::skipped::take_skipped;
use crate::encoding::{Comparison, StateHash};
use crate::executable::Build;
use crate::remedy::Remedy;

/// If a digest takes longer, only the last mark is compared.
const DIGEST_TIME_MAX: Duration = Duration::from_millis(100);

/// The progress of the comparison.
#[derive(Default)]
pub(super) struct ReplayCheck {
    /// The marks that the replay has yet to reach.
    ahead: VecDeque<Mark>,
    /// The marks that it has confirmed, with the hashes of this build.
    pub(super) confirmed: Vec<Mark>,
    pub(super) is_same_build: bool,
    /// Whether there is a record, and it names another build.
    has_new_build: bool,
    /// Lets the earlier build return until the last mark is confirmed.
    version_hold: Option<Arc<()>>,
    /// Whether a difference stops the member.
    is_binding: bool,
    /// The entry after which the replay began, and the last one at which it was right.
    began_after: LogIndex,
    right_at: LogIndex,
    /// The first mark after that.
    wrong_at: Option<LogIndex>,
    /// The last mark, if another build applies the commands after it.
    unchecked_after: Option<LogIndex>,
    /// How this build has failed at an entry that the earlier one has applied. The entries up to the last mark are then skipped.
    failure: Option<String>,
}

impl ReplayCheck {
    pub(super) fn new(setup: &GuardSetup, record: &mut StateRecord, applied: LogIndex) -> Self {
        let can_compare = setup.digests.is_some() && setup.build.is_some() && setup.is_in_memory;
        if !can_compare {
            record.marks.clear();
        }
        let is_same_build = setup.build == Some(record.build);
        // Without a record, any build may have applied the log.
        let has_changed = can_compare && setup.file.is_some() && !is_same_build;
        let last = record.marks.last().map_or(applied, |mark| mark.position.index);
        let has_new_build = has_changed && record.build != Build::default();
        if record.marks.is_empty() && !is_same_build {
            record.skipped.clear();
            record.build = setup.build.unwrap_or_default();
        }
        Self {
            ahead: record.marks.iter().cloned().collect(),
            is_same_build,
            has_new_build,
            version_hold: setup
                .version_holders
                .as_ref()
                .filter(|_| has_changed && last > applied)
                .and_then(Weak::upgrade),
            is_binding: setup.is_strict || !is_same_build,
            began_after: applied,
            right_at: applied,
            unchecked_after: (has_changed && record.at_stop.is_none()).then_some(last),
            ..Self::default()
        }
    }

    pub(super) fn is_running(&self) -> bool {
        !self.ahead.is_empty()
    }
}

impl StateGuard {
    /// Returns the entry before which the state must be neither shown nor saved, because it may be wrong. Zero if there is none.
    pub(crate) fn unproven_before(&self) -> LogIndex {
        self.replay.ahead.back().filter(|_| self.replay.is_binding).map_or(LogIndex::ZERO, |mark| mark.position.index)
    }

    /// Returns whether the replay has entries that another build may have applied, and for which no state is recorded.
    pub(crate) fn has_unchecked_replay(&self) -> bool {
        // A founder starts with the first entry, which is no command.
        self.replay.unchecked_after.is_some_and(|last| last.max(LogIndex::new(1)) < self.setup.replays_through)
    }

    pub(crate) fn has_new_build(&self) -> bool {
        self.replay.has_new_build
    }

    /// Returns whether the state after this entry comes from a replay that may yet turn out wrong.
    pub(in crate::state_machine) fn is_unproven(&self, applied: LogIndex) -> bool {
        self.replay.began_after < applied && applied < self.unproven_before()
    }

    /// Returns the next entry after which [`reach_mark`](Self::reach_mark) has to be called.
    pub(in crate::state_machine) fn next_mark(&self) -> Option<LogIndex> {
        let end = self.replay.unchecked_after.map(|_| self.setup.replays_through);
        self.replay.ahead.front().map(|mark| mark.position.index).or(end)
    }

    /// Returns whether a failure of `apply` would now prove a changed rule, because another build has applied the same entries.
    pub(in crate::state_machine) fn guards_against_failure(&self) -> bool {
        self.replay.is_running() && !self.replay.is_same_build && !self.is_replay_accepted()
    }

    pub(in crate::state_machine) fn has_replay_failed(&self) -> bool {
        self.replay.failure.is_some()
    }

    /// This build has panicked or failed at an entry before the last mark. Only the state of the stop lets the member go on.
    pub(in crate::state_machine) fn on_replay_failure(
        &mut self,
        machine: &dyn Guarded,
        index: LogIndex,
        what: &str,
    ) -> Result<(), UndecodableEntry> {
        self.replay.ahead.drain(..self.replay.ahead.len().saturating_sub(1));
        self.replay.wrong_at = Some(index);
        self.replay.failure = Some(format!("fails at entry {index} ({what})"));
        let last = self.replay.ahead.back().map(|mark| mark.position);
        if self.record.at_stop.is_some_and(|id| Some(id.position) == last) {
            Ok(())
        } else {
            Err(self.refuse(machine, None))
        }
    }

    /// Compares the present state with its mark. `has_unchecked`: whether a command has followed the last mark. Returns whether the
    /// state is now known to be right.
    pub(in crate::state_machine) fn reach_mark(
        &mut self,
        machine: &mut dyn Guarded,
        has_unchecked: bool,
    ) -> Result<bool, UndecodableEntry> {
        let Some(mark) = self.replay.ahead.pop_front() else {
            if let Some(last) = self.replay.unchecked_after.take().filter(|_| has_unchecked) {
                tracing::warn!(
                    "this node has replayed entries {} to {}, for which it has recorded no state. If a build with another apply has run \
                    before, their results have changed",
                    last.next(),
                    self.setup.replays_through
                );
                self.store_record();
            }
            return Ok(false);
        };
        if self.has_replay_failed() {
            self.replace_failed_replay(machine, &mark)
                .map_err(|error| self.refuse(machine, Some(error.to_string())))?;
            self.end_replay();
            return Ok(false);
        }
        let began = self.setup.clock.now();
        let hash = machine.digest().0.compute(&|| self.setup.notices.is_running()).ok();
        if self.setup.clock.now().since(began) > DIGEST_TIME_MAX {
            self.replay.ahead.drain(..self.replay.ahead.len().saturating_sub(1));
        }
        // An entry of another term shows that the operator has replaced this part of the log.
        let hash = hash.filter(|_| machine.covered().position == mark.position);
        let comparison = hash.as_ref().map_or(Comparison::Unknown, |hash| self.compare(machine, hash, &mark));
        match (comparison, hash.clone()) {
            (Comparison::Same, Some(hash)) => {
                self.replay.right_at = mark.position.index;
                self.replay.wrong_at = None;
                self.replay.confirmed.push(Mark { hash, ..mark });
            }
            (_, _) => _ = self.replay.wrong_at.get_or_insert(mark.position.index),
        }
        if self.replay.is_running() {
            return Ok(false);
        }
        if !self.setup.notices.is_running() {
            // The digest may have been given up. Leave the record to the next run.
            self.replay.ahead.push_back(mark);
            return Err(self.refusal(machine, None));
        }
        // Before the first command there is no result to keep. A member that is not strict would take the earlier build's first state for
        // its own, and keep it against the one that the log is yet to get.
        let is_unused = !has_unchecked && self.replay.right_at == LogIndex::ZERO && !self.setup.is_strict;
        if comparison != Comparison::Same && !is_unused {
            self.handle_difference(machine, &mark, hash.as_ref(), comparison)?;
        } else if hash.is_some_and(|hash| hash.has_fields_beyond(&mark.hash) && mark.hash.has_values_beyond(&hash)) {
            tracing::warn!(
                "the state at entry {} had values in a field that this build lacks, and has a new field now. If the field was renamed, \
                its results are not checked, and may have changed: start the earlier build before a snapshot replaces the log, \
                and give the field #[serde(rename = \"old name\")] in the new one. If it was removed on purpose, nothing is wrong",
                mark.position.index
            );
        }
        self.end_replay();
        Ok(comparison == Comparison::Same)
    }

    /// Makes this build that of the record.
    fn end_replay(&mut self) {
        self.replay.failure = None;
        self.replay.version_hold = None;
        if !self.replay.is_same_build {
            self.record.skipped.clone_from(&self.skipped_fields);
        }
        let marks = std::mem::take(&mut self.replay.confirmed);
        let has_changed = marks != self.record.marks || self.record.at_stop.is_some() || !self.replay.is_same_build;
        self.record.marks = marks;
        self.record.build = self.setup.build.unwrap_or_default();
        self.forget_stop_state();
        if has_changed {
            self.store_record();
        }
    }

    /// The hashes of fields overlook some differences, such as that between `None` and `Some(0)`. The state of a stop shows those too,
    /// unless this build has a new field, which only the replay fills.
    fn compare(&self, machine: &dyn Guarded, replayed: &StateHash, mark: &Mark) -> Comparison {
        let comparison = replayed.compare(&mark.hash, self.replay.is_same_build);
        let shares_fields = replayed.shares_fields_with(&mark.hash);
        if comparison != Comparison::Same
            || replayed.whole == mark.hash.whole
            || (shares_fields && replayed.has_fields_beyond(&mark.hash))
        {
            return comparison;
        }
        match self.hash_of_stop_state(machine, mark) {
            // Only the replay has the values of a renamed field.
            Ok(Some(saved)) if take_skipped().is_empty() => saved.compare(replayed, true),
            _ if shares_fields => Comparison::Same,
            _ => Comparison::Unknown,
        }
    }

    /// Returns what the operator gives `accept_replay`. An option that was left in place must not accept the next upgrade too.
    fn name_to_accept(&self) -> String {
        format!("{}{}", self.record.build, if self.replay.is_same_build { "-same" } else { "" })
    }

    fn is_replay_accepted(&self) -> bool {
        self.setup.accepts_replay_of.as_deref().is_some_and(|name| name == self.name_to_accept())
    }

    /// Returns a field of the replayed commands that the earlier build has skipped, and this one reads.
    fn regained_field(&self) -> Option<&String> {
        let replayed = self
            .record
            .skipped
            .iter()
            .filter(|(_, from)| **from > self.replay.began_after && !self.replay.is_same_build);
        let causes = replayed.filter(|(_, from)| Some(**from) <= self.replay.wrong_at);
        causes.map(|(name, _)| name).find(|name| !self.skipped_fields.contains_key(*name))
    }

    /// Decides how to go on if the last mark is not confirmed.
    fn handle_difference(
        &mut self,
        machine: &mut dyn Guarded,
        mark: &Mark,
        replayed: Option<&StateHash>,
        mut comparison: Comparison,
    ) -> Result<(), UndecodableEntry> {
        let index = mark.position.index;
        let entries = self.wrong_entries();
        let is_accepted = self.is_replay_accepted();
        let mut problem = None;
        if let Some(replayed) = replayed.filter(|_| self.replay.is_binding && !is_accepted) {
            // The state of the stop lacks these values, and would replace the log that has them.
            if comparison == Comparison::Differs && self.regained_field().is_some() {
                return Err(self.refuse(machine, None));
            }
            match self.return_to_stop_state(machine, (mark, replayed), &mut comparison) {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) => problem = Some(error.to_string()),
            }
            if comparison == Comparison::Differs {
                return Err(self.refuse(machine, problem));
            }
        }
        if comparison == Comparison::Unknown {
            tracing::warn!(
                problem,
                "the replay of the log up to entry {index} cannot be checked: the digest has failed, or \
                it covers other fields or bytes than in the earlier build"
            );
        } else if is_accepted {
            tracing::warn!(
                "the replay of {entries} gives another state than before, and this node continues with it, as it was told to"
            );
        } else {
            tracing::warn!(
                "the replay of {entries} gives another state than before: apply is not deterministic. This program is \
                not strict, so the node continues; see docs/guide/STATE_MACHINES.md#what-the-library-catches"
            );
        }
        Ok(())
    }

    pub(super) fn wrong_entries(&self) -> String {
        format!("entries {} to {}", self.replay.right_at.next(), self.replay.wrong_at.unwrap_or_default())
    }

    /// Like [`refusal`](Self::refusal), and shows the marks to the other members. One that was down applies the same entries for the
    /// first time, so only these digests tell it that its build has changed their results.
    fn refuse(&self, machine: &dyn Guarded, problem: Option<String>) -> UndecodableEntry {
        if let Some((digests, build)) = self.setup.digests.as_ref().zip(self.setup.build) {
            let wrong = self.record.marks.iter().filter(|mark| mark.position.index > self.replay.right_at);
            wrong.for_each(|mark| digests.recall(mark, build.number()));
        }
        self.refusal(machine, problem)
    }

    /// `problem`: why the state of the stop is of no use, if there is one.
    fn refusal(&self, machine: &dyn Guarded, problem: Option<String>) -> UndecodableEntry {
        let entries = self.wrong_entries();
        let build = self.name_to_accept();
        let cause = if self.replay.is_same_build {
            "The executable is the same, so apply or the first state depends on a clock, a setting or the order of a HashMap. Undo \
             a changed setting"
        } else if let Some(name) = self.regained_field().filter(|_| !self.has_replay_failed()) {
            &format!(
                "This build reads the stored field `{name}`, which the earlier one has skipped, so the new results are probably the right \
                 ones. To keep the earlier results, take a snapshot under the earlier build"
            )
        } else {
            "This build applies them differently. Start the earlier build, which finds its data; stop that cleanly, and this build \
             keeps the earlier results"
        };
        let problem = problem
            .map(|problem| format!(" The state of the last stop cannot be loaded: {problem}."))
            .unwrap_or_default();
        let (what, otherwise) = match &self.replay.failure {
            Some(failure) => (format!("the replay {failure}, which this node has applied before"), String::new()),
            None => (
                format!("the replay of {entries} gives another state than this node had before"),
                format!(". To accept the new results instead, set the option accept_replay to {build}"),
            ),
        };
        let reason = format!(
            "{what}, so it serves nothing and leaves its files as they are.{problem} {cause}{otherwise}; see \
             docs/operate/RECOVERY.md#a-replay-that-differs"
        );
        let entry = UndecodableEntry::new(CannotApplyCause::ReplayDiffers, machine.covered().position.index, reason);
        UndecodableEntry { remedy: self.replay.failure.is_none().then_some(Remedy::AcceptReplay), ..entry }
    }
}
