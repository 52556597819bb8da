//! Tells the operator why a replay is refused, and how to go on.

use raft_actor_core::{LogIndex, NodeId};

use super::replay::ReplayProgress;
use super::{GuardNotice, Guarded, StateGuard};
use crate::callers::{CannotApplyCause, UndecodableEntry};
use crate::executable::Executable;
use crate::remedy::Remedy;

/// A refused replay, without the advice that depends on the other members.
pub(crate) struct RefusedReplay {
    index: LogIndex,
    /// What has happened, in whole sentences.
    finding: String,
    cause: Cause,
    /// The executable that has applied the entries before.
    pub(crate) earlier: Executable,
    /// `None` if the replay has failed, so that there are no results to accept.
    name_to_accept: Option<String>,
}

#[derive(PartialEq, Eq)]
enum Cause {
    SameExecutable,
    /// This build reads a field that the earlier one has skipped.
    RegainedField(String),
    ChangedRule,
}

/// How a member gets a right state after a changed rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WayOn {
    /// No member is known to serve with another build than the earlier one.
    EarlierBuild,
    /// This member serves with another build, and has the earlier results.
    RepairFrom(NodeId),
    /// This member serves or has served with another build, and may lack the earlier results.
    LookAt(NodeId),
}

impl WayOn {
    pub(crate) fn member(self) -> Option<NodeId> {
        match self {
            Self::EarlierBuild => None,
            Self::RepairFrom(member) | Self::LookAt(member) => Some(member),
        }
    }
}

impl RefusedReplay {
    pub(crate) fn with_advice(&self, way_on: WayOn) -> UndecodableEntry {
        let advice = match (&self.cause, way_on) {
            (Cause::SameExecutable, _) => "The executable is the same, so apply or the first state depends on a clock, a setting or the \
                 order of a HashMap. Undo a changed setting"
                .to_owned(),
            (Cause::RegainedField(name), _) => format!(
                "This build reads the stored field `{name}`, which the earlier one has skipped, so the new results are probably the right \
                 ones. To keep the earlier results, take a snapshot under the earlier build"
            ),
            (Cause::ChangedRule, WayOn::EarlierBuild) => "This build applies them differently. First start all members that are down, \
                 because this advice changes if one of them leads with this build. Start the earlier build, which finds its data; stop \
                 that cleanly, and this build keeps the earlier results"
                .to_owned(),
            (Cause::ChangedRule, WayOn::RepairFrom(member)) => format!(
                "This build applies them differently. Node {member} has the earlier results, and serves. Do not go back to the earlier \
                 build, which would change the results of later writes. Take the state of that node: raftctl repair --from {member} --force. \
                 Only if that node is lost, all other members run, and none of them serves, return all members to the earlier build"
            ),
            (Cause::ChangedRule, WayOn::LookAt(member)) => format!(
                "This build applies them differently. Node {member} has served meanwhile, and the library cannot know whether that node has \
                 the earlier results. Compare its answers with what clients were told, as docs/operate/RECOVERY.md#which-state-is-right \
                 describes. If they are right, take its state: raftctl repair --from ID --force. Otherwise return all members to the \
                 earlier build"
            ),
        };
        // New results would differ from those of a member that serves.
        let name_to_accept = self.name_to_accept.as_ref().filter(|_| way_on == WayOn::EarlierBuild);
        let otherwise = name_to_accept
            .map(|name| format!(". To accept the new results instead, set the option accept_replay to {name}"))
            .unwrap_or_default();
        let reason =
            format!("{} {advice}{otherwise}; see docs/operate/RECOVERY.md#a-replay-that-differs", self.finding);
        let entry = UndecodableEntry::new(CannotApplyCause::ReplayDiffers, self.index, reason);
        UndecodableEntry { remedy: name_to_accept.map(|_| Remedy::AcceptReplay), ..entry }
    }
}

/// Returns whether the value of the option `accept_replay` has this name. A changed replay and a lost field each have their own.
pub(crate) fn is_accepted(option: Option<&str>, name: &str) -> bool {
    option.is_some_and(|names| names.split(',').any(|accepted| accepted == name))
}

impl StateGuard {
    /// Returns what the operator gives `accept_replay`. An option that was left in place must not accept the next upgrade too.
    fn name_to_accept(&self) -> String {
        format!("{}{}", self.record.build, if self.follows_other_build { "" } else { "-same" })
    }

    pub(super) fn is_replay_accepted(&self) -> bool {
        is_accepted(self.setup.accepts_replay_of.as_deref(), &self.name_to_accept())
    }

    /// Returns the value of `accept_replay` that accepts this replay, and still accepts a loss that the present value accepts.
    pub(super) fn names_to_accept(&self) -> String {
        let replay = self.name_to_accept();
        match self.setup.losses.accepted_name() {
            Some(loss) => format!("{replay},{loss}"),
            None => replay,
        }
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
        let refused = self.describe_refusal(machine, replay, failure, problem);
        let entry = refused.with_advice(WayOn::EarlierBuild);
        if refused.cause == Cause::ChangedRule {
            self.notify(GuardNotice::RefusedReplay(Box::new(refused)));
        }
        entry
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
        self.describe_refusal(machine, replay, failure, problem).with_advice(WayOn::EarlierBuild)
    }

    fn describe_refusal(
        &self,
        machine: &dyn Guarded,
        replay: &ReplayProgress,
        failure: Option<&str>,
        problem: Option<String>,
    ) -> RefusedReplay {
        let cause = if !self.follows_other_build {
            Cause::SameExecutable
        } else if let Some(name) = self.regained_field(replay).filter(|_| failure.is_none()) {
            Cause::RegainedField(name.clone())
        } else {
            Cause::ChangedRule
        };
        let what = match failure {
            Some(failure) => format!("the replay {failure}, which this node has applied before"),
            None => format!("the replay of {} gives another state than this node had before", replay.wrong_entries()),
        };
        let problem = problem
            .map(|problem| format!(" The state of the last stop cannot be loaded: {problem}. Unless that file is damaged, correct this build before you upgrade again."))
            .unwrap_or_default();
        RefusedReplay {
            index: machine.covered().position.index,
            finding: format!("{what}, so it serves nothing and leaves its data as it is.{problem}"),
            cause,
            earlier: self.record.build.executable(),
            name_to_accept: failure.is_none().then(|| self.names_to_accept()),
        }
    }
}
