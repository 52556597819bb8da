//! Lets a member go on after an edit of the program. A developer has overwritten the earlier build, and so cannot return to it.

use raft_actor_core::LogIndex;

use super::replay_decision::Decision;
use super::{Guarded, StateGuard};
use crate::encoding::StateHash;

impl StateGuard {
    /// Turns the refusal of a replay into its acceptance, if the member runs for development. A failed attempt to load the state of
    /// the stop may have changed the state, so that must still be the `replayed` one.
    pub(super) fn accept_after_edit(
        &self,
        decision: Decision,
        machine: &dyn Guarded,
        replayed: Option<&StateHash>,
    ) -> Decision {
        if decision != Decision::Refuse || !self.setup.accepts_any_replay {
            return decision;
        }
        let present = machine.digest().0.compute(&|| true).ok();
        let is_intact = present.zip(replayed).is_some_and(|(present, replayed)| present.whole == replayed.whole);
        if is_intact { Decision::ContinueAsAccepted } else { decision }
    }

    /// See [`Status::results_kept_through`](crate::handle::Status::results_kept_through). `applied`: the last entry of the state that
    /// the machine has loaded.
    pub(crate) fn results_kept_through(&self, applied: LogIndex) -> Option<LogIndex> {
        // A founder starts with the first entry, which is no command.
        let has_inherited_log = self.follows_other_build && self.setup.replays_through.index > LogIndex::new(1);
        let members_must_agree = self.setup.is_strict || self.replay.is_running();
        if !has_inherited_log || !members_must_agree {
            return None;
        }
        if self.record.diverged.is_some() {
            return Some(LogIndex::ZERO);
        }
        Some(self.record.at_stop.map_or(applied, |stop| stop.position.index))
    }
}

/// Says how to go on after a lost field. Giving its values up deletes data, so even a developer has to ask for that, with this name.
pub(super) fn advise_on_loss_after_edit(name: &str) -> String {
    format!(
        "To keep them, undo the edit, or keep the stored name, with #[serde(rename = \"old name\")] or #[serde(flatten)]. To give up only \
         these values, and keep the other data, set the option accept_replay to {name}"
    )
}

pub(super) fn warn_of_emptied_database() {
    tracing::warn!(
        "the database was emptied, and this build fills it from the log by its own rules, so the results of past commands may change. This \
         node runs for development, and continues. A node in production would refuse that"
    );
}

/// `problem`: why the state of the stop is of no use, if there is one.
pub(super) fn warn_of_edit(entries: &str, problem: Option<String>) {
    tracing::warn!(
        problem,
        "the replay of {entries} gives another state than before, so the results of past commands have changed. This node runs for \
         development, and continues with the new results. A node in production would refuse them"
    );
}
