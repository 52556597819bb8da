//! Tells the operator why a replay is refused, and how to go on. This is pure code.

use raft_actor_core::LogIndex;

use super::replay_decision::WrongEntries;
use crate::callers::{Fault, FaultCause};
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
    /// The value of `accept_replay` that accepts the new results.
    pub(super) names_to_accept: String,
}

impl WrongReplay<'_> {
    pub(super) fn refusal(&self) -> Fault {
        let what = match self.failure {
            Some(failure) => format!("the replay {failure}, which this node has applied before"),
            None => format!("the replay of {} gives another state than this node had before", self.entries),
        };
        let problem = match &self.problem {
            Some(problem) => format!(
                " The state of the last stop cannot be loaded: {problem}. Unless that file is damaged, correct this \
                 build before you upgrade again."
            ),
            None => String::new(),
        };
        // A replay that has failed has no results to accept.
        let may_accept = self.failure.is_none();
        let otherwise = if may_accept {
            format!(". To accept the new results instead, set the option accept_replay to {}", self.names_to_accept)
        } else {
            String::new()
        };
        let reason = format!(
            "{what}, so it serves nothing and leaves its data as it is.{problem} {}{otherwise}; see \
             docs/operate/RECOVERY.md#a-replay-that-differs",
            self.advice()
        );
        let fault = Fault::new(FaultCause::ReplayDiffers, self.index, reason);
        Fault { remedy: may_accept.then_some(Remedy::AcceptReplay), ..fault }
    }

    fn advice(&self) -> String {
        if !self.follows_other_build {
            return String::from(
                "The executable is the same, so apply or the first state depends on a clock, a setting or the \
                 order of a HashMap. Undo a changed setting",
            );
        }
        match self.regained_field {
            Some(name) if self.failure.is_none() => format!(
                "This build reads the stored field `{name}`, which the earlier one has skipped, so the new results are \
                 probably the right ones. To keep the earlier results, take a snapshot under the earlier build"
            ),
            Some(_) | None => String::from(
                "This build applies them differently. Start the earlier build, which finds its data; stop that cleanly, and this \
                 build keeps the earlier results. But if another member has answered writes with this build, the earlier one would \
                 change those, so read the manual first",
            ),
        }
    }
}
