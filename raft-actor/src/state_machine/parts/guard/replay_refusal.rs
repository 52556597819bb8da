//! Tells the operator why a replay is refused, and how to go on. This is pure code.

use raft_actor_core::{LogIndex, NodeId};

use super::replay_decision::WrongEntries;
use crate::callers::{Fault, FaultCause};
use crate::executable::Executable;
use crate::remedy::Remedy;

/// What the member knows about a replay that it refuses.
pub(super) struct WrongReplay<'a> {
    /// The entry at which the member halts.
    pub(super) index: LogIndex,
    pub(super) entries: WrongEntries,
    /// How the replay has failed, if it has not only given another state.
    pub(super) failure: Option<&'a str>,
    /// Why the state of the stop is of no use, if there is one.
    pub(super) problem: Option<String>,
    pub(super) follows_other_build: bool,
    /// A field of the replayed commands that the earlier build has skipped, and this one reads.
    pub(super) regained_field: Option<&'a String>,
    /// The executable that has applied the entries before.
    pub(super) earlier: Executable,
    /// The value of `accept_replay` that accepts the new results.
    pub(super) names_to_accept: String,
}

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
    pub(super) fn new(replay: WrongReplay<'_>) -> Self {
        let cause = if !replay.follows_other_build {
            Cause::SameExecutable
        } else if replay.failure.is_none()
            && let Some(name) = replay.regained_field
        {
            Cause::RegainedField(name.clone())
        } else {
            Cause::ChangedRule
        };
        let what = match replay.failure {
            Some(failure) => format!("the replay {failure}, which this node has applied before"),
            None => format!("the replay of {} gives another state than this node had before", replay.entries),
        };
        let problem = match replay.problem {
            Some(problem) => format!(
                " The state of the last stop cannot be loaded: {problem}. Unless that file is damaged, correct this \
                 build before you upgrade again."
            ),
            None => String::new(),
        };
        Self {
            index: replay.index,
            finding: format!("{what}, so it serves nothing and leaves its data as it is.{problem}"),
            cause,
            earlier: replay.earlier,
            name_to_accept: if replay.failure.is_none() { Some(replay.names_to_accept) } else { None },
        }
    }

    /// Returns whether the advice depends on the other members.
    pub(super) fn has_changed_rule(&self) -> bool {
        self.cause == Cause::ChangedRule
    }

    pub(crate) fn with_advice(&self, way_on: WayOn) -> Fault {
        let advice = self.advice(way_on);
        let mut otherwise = String::new();
        let mut remedy = None;
        // New results would differ from those of a member that serves.
        if way_on == WayOn::EarlierBuild
            && let Some(name) = &self.name_to_accept
        {
            otherwise = format!(". To accept the new results instead, set the option accept_replay to {name}");
            remedy = Some(Remedy::AcceptReplay);
        }
        let reason =
            format!("{} {advice}{otherwise}; see docs/operate/RECOVERY.md#a-replay-that-differs", self.finding);
        let entry = Fault::new(FaultCause::ReplayDiffers, self.index, reason);
        Fault { remedy, ..entry }
    }

    fn advice(&self, way_on: WayOn) -> String {
        match (&self.cause, way_on) {
            (Cause::SameExecutable, _) => String::from(
                "The executable is the same, so apply or the first state depends on a clock, a setting or the \
                 order of a HashMap. Undo a changed setting",
            ),
            (Cause::RegainedField(name), _) => format!(
                "This build reads the stored field `{name}`, which the earlier one has skipped, so the new results are \
                 probably the right ones. To keep the earlier results, take a snapshot under the earlier build"
            ),
            (Cause::ChangedRule, WayOn::EarlierBuild) => String::from(
                "This build applies them differently. First start all members that are down, because this advice \
                 changes if one of them leads with this build. Start the earlier build, which finds its data; stop \
                 that cleanly, and this build keeps the earlier results",
            ),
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
        }
    }
}
