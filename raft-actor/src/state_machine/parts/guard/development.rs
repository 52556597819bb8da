//! Lets a member go on after an edit of the program. A developer has overwritten the earlier build, and so cannot return to it.

use super::machine::Guarded;
use super::replay_decision::{Decision, WrongEntries};
use super::rules::GuardRules;
use crate::builds::KEYS_FOLLOW_THE_SOURCE;
use crate::encoding::StateHash;

/// Turns the refusal of a replay into its acceptance, if the member runs for development. A failed attempt to load the state of
/// the stop may have changed the state, so that must still be the `replayed` one.
pub(super) fn accept_after_edit(
    rules: &GuardRules,
    decision: Decision,
    machine: &dyn Guarded,
    replayed: Option<&StateHash>,
) -> Decision {
    if decision != Decision::Refuse || !rules.accepts_any_replay {
        return decision;
    }
    let Ok(present) = machine.digest().0.compute(&|| true) else { return decision };
    let Some(replayed) = replayed else { return decision };
    let is_intact = present.whole == replayed.whole;
    if is_intact { Decision::ContinueAsAccepted } else { decision }
}

/// Says how to go on after a lost field. Giving its values up deletes data, so even a developer has to ask for that, with this name.
pub(super) fn advise_on_loss_after_edit(name: &str) -> String {
    format!(
        "To keep them, undo the edit, or keep the stored name, with #[serde(rename = \"old name\")] or #[serde(flatten)]. \
         {KEYS_FOLLOW_THE_SOURCE}. To give up only \
         these values, and keep the other data, set the option accept_replay to {name}"
    )
}

pub(super) fn warn_of_emptied_database() {
    crate::log::warn!(
        "the database was emptied, and this build fills it from the log by its own rules, so the results of past commands may change. This \
         node runs for development, and continues. A node in production would refuse that"
    );
}

/// `problem`: why the state of the stop is of no use, if there is one.
pub(super) fn warn_of_edit(entries: WrongEntries, problem: Option<String>) {
    crate::log::warn!(
        problem,
        "the replay of {entries} gives another state than before, so the results of past commands have changed. This node runs for \
         development, and continues with the new results. A node in production would refuse them"
    );
}
