//! What the program, the operator and the log demand of the guard in one run. This is pure code.

use std::sync::Arc;

use raft_actor_core::{LogIndex, LogPosition};

use crate::callers::{Fault, FaultCause};
use crate::executable::Build;
use crate::verdict::Stop;

/// The rules of one run. They do not change while the member runs.
#[derive(Debug, Clone, Default)]
pub(crate) struct GuardRules {
    /// `None` if the executable cannot be read.
    pub(crate) build: Option<Build>,
    /// Whether the releases that had a lenient mode did not use it for this program.
    pub(crate) was_always_strict: bool,
    /// The names of what the operator accepts, with commas between them: a changed replay, a lost field, or both.
    pub(crate) accepts_replay_of: Option<Arc<str>>,
    /// See [`accept_any_replay`](crate::internal::accept_any_replay).
    pub(crate) accepts_any_replay: bool,
    /// The end of the log when the member started. It may have applied the entries up to there before.
    pub(crate) replays_through: LogPosition,
    /// Whether the state machine gives digests.
    pub(crate) has_digest: bool,
    /// Whether the state machine is rebuilt from the log at each start.
    pub(crate) is_in_memory: bool,
    /// Whether the guard may ask for a snapshot that the program has not asked for. A program that needs none may save nothing.
    pub(crate) may_take_snapshots: bool,
}

impl GuardRules {
    /// Returns whether a replay can be compared with recorded states at all.
    pub(super) fn can_compare(&self) -> bool {
        self.has_digest && self.build.is_some() && self.is_in_memory
    }

    /// Returns whether the option `accept_replay` has this name.
    pub(super) fn accepts(&self, name: &str) -> bool {
        is_accepted(self.accepts_replay_of.as_deref(), name)
    }

    /// Returns why the member must not serve, if a verdict has stopped it. `diverged`: the entry of that verdict, and its message.
    pub(super) fn divergence(&self, diverged: Option<&(LogIndex, String)>, stop: Stop) -> Option<Fault> {
        let (index, reason) = diverged?;
        if !self.has_digest {
            return None;
        }
        let fault = Fault::new(FaultCause::Diverged, *index, reason.as_str());
        Some(Fault { passes_queries_on: stop == Stop::PassesOn, ..fault })
    }
}

/// Returns whether the value of the option `accept_replay` has this name. A changed replay and a lost field each have their own.
pub(crate) fn is_accepted(option: Option<&str>, name: &str) -> bool {
    let Some(names) = option else { return false };
    names.split(',').any(|accepted| accepted == name)
}

/// Returns whether that value accepts each replay, as the command `dev` does. No message names it, because it must not reach production.
pub(crate) fn is_for_development(option: Option<&str>) -> bool {
    is_accepted(option, "dev")
}

/// Returns what the operator gives `accept_replay` to give up the results of the `recorded` build. An option that was left in place
/// must not accept the next upgrade too.
pub(super) fn name_of_replay(recorded: Build, follows_other_build: bool) -> String {
    format!("{recorded}{}", if follows_other_build { "" } else { "-same" })
}
