//! Tells the operator why a replay is refused, and how to go on.

use raft_actor_core::LogIndex;

use super::replay::ReplayProgress;
use super::{Guarded, StateGuard};
use crate::callers::{CannotApplyCause, UndecodableEntry};
use crate::remedy::Remedy;

impl StateGuard {
    /// Returns what the operator gives `accept_replay`. An option that was left in place must not accept the next upgrade too.
    fn name_to_accept(&self) -> String {
        format!("{}{}", self.record.build, if self.follows_other_build { "" } else { "-same" })
    }

    pub(super) fn is_replay_accepted(&self) -> bool {
        self.setup.accepts_replay_of.as_deref().is_some_and(|name| name == self.name_to_accept())
    }

    /// Returns a field of the replayed commands that the earlier build has skipped, and this one reads.
    pub(super) fn regained_field(&self, replay: &ReplayProgress) -> Option<&String> {
        if !self.follows_other_build {
            return None;
        }
        let may_be_cause = |from: LogIndex| replay.began_after < from && Some(from) <= replay.wrong_at;
        let causes = self.record.skipped.iter().filter(|(_, from)| may_be_cause(**from));
        causes.map(|(name, _)| name).find(|name| !self.skipped_fields.contains_key(*name))
    }

    /// Like [`refusal`](Self::refusal), and shows the recorded states to the other members. One that was down applies the same entries for the
    /// first time, so only these digests tell it that its build has changed their results.
    pub(super) fn refuse(
        &self,
        machine: &dyn Guarded,
        replay: &ReplayProgress,
        failure: Option<&str>,
        problem: Option<String>,
    ) -> UndecodableEntry {
        if let Some((digests, build)) = self.setup.digests.as_ref().zip(self.setup.build) {
            let wrong = self.record.states.iter().filter(|state| state.position.index > replay.right_at);
            wrong.for_each(|state| digests.recall(state, build.number()));
        }
        self.refusal(machine, replay, failure, problem)
    }

    /// `failure`: how the replay has failed, if it has not only given another state. `problem`: why the state of the stop is of no use,
    /// if there is one.
    pub(super) fn refusal(
        &self,
        machine: &dyn Guarded,
        replay: &ReplayProgress,
        failure: Option<&str>,
        problem: Option<String>,
    ) -> UndecodableEntry {
        let entries = replay.wrong_entries();
        let build = self.name_to_accept();
        let cause = if !self.follows_other_build {
            "The executable is the same, so apply or the first state depends on a clock, a setting or the order of a HashMap. Undo \
             a changed setting"
        } else if let Some(name) = self.regained_field(replay).filter(|_| failure.is_none()) {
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
        let (what, otherwise) = match failure {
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
        UndecodableEntry { remedy: failure.is_none().then_some(Remedy::AcceptReplay), ..entry }
    }
}
