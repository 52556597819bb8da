//! Tells the operator why members have diverged, and what to do. The advice names a member to repair from only if no other state has
//! answered writes.

use raft_actor_core::NodeId;

use super::StateCheck;
use super::right_state::{SharedState, is_majority_right};
use crate::envelope::Trust;

const PAGE: &str = "docs/operate/RECOVERY.md#a-diverged-member";
const HOW_TO_LOOK: &str = "Compare the members' answers with what clients were told, as docs/operate/RECOVERY.md#which-state-is-right describes";
const CHANGED_RULE: &str = "Some members have applied writes with another build than the leader that has answered them, so probably \
    a rule was changed without a new version. Otherwise apply is not deterministic. Run one build on all members";
const NOT_DETERMINISTIC: &str = "Probably apply is not deterministic: it reads a clock, a random number, a file or a setting, or \
    depends on the order of a HashMap or HashSet. Or it was changed without a new version, or another program has changed the data. \
    Correct that";

pub(super) fn for_divergence(check: &StateCheck, states: &[SharedState]) -> String {
    let has_mixed_builds =
        states.iter().any(|state| matches!(state.standing.trust, Trust::Unconfirmed | Trust::Refuted));
    let cause = if has_mixed_builds { CHANGED_RULE } else { NOT_DETERMINISTIC };
    let majority = check.state_of_majority(states);
    let is_majority_confirmed = majority.is_some_and(|majority| majority.standing.is_confirmed());
    if majority.is_some_and(|majority| majority.standing.trust == Trust::Recalled) {
        return format!(
            "The nodes {:?} had another state before, and refuse their replay with this build. Start the earlier build on them and on \
             the diverged nodes; see docs/operate/RECOVERY.md#a-replay-that-differs",
            numbers(&check.majority)
        );
    }
    if !is_majority_confirmed && !check.not_compared.is_empty() {
        return format!(
            "{cause}, and then check again when the nodes {:?} run the same build and answer, because they may show which state is \
             right; see {PAGE}",
            numbers(check.not_compared.keys())
        );
    }
    if let Some(member) = check.acknowledged.first() {
        return format!(
            "{cause}, and then give them the state that has answered the writes: raftctl repair --from {member}; see {PAGE}. If \
             that node is lost, choose another one with raftctl repair --from ID --force"
        );
    }
    match majority.zip(check.majority.first()) {
        Some((majority, member)) if is_majority_right(majority, states) => {
            format!(
                "{cause}, and then give all members the state of the majority: raftctl repair --from {member}; see {PAGE}"
            )
        }
        Some((_, member)) => {
            let doubt = if is_majority_confirmed {
                "clients may have seen another one than that of the majority"
            } else {
                "no check has confirmed that of the majority"
            };
            format!(
                "{cause}. The library cannot know which state is right, because {doubt}. {HOW_TO_LOOK}. Then repair from the right \
                 member: raftctl repair --from ID --force. Only if the majority is right, that is raftctl repair --from {member}; see {PAGE}"
            )
        }
        None => format!(
            "{cause}. The library cannot know which state is right, because none has a majority. {HOW_TO_LOOK}. Then choose the \
             state to keep: raftctl repair --from ID; see {PAGE}"
        ),
    }
}

fn numbers<'a>(members: impl IntoIterator<Item = &'a NodeId>) -> Vec<u64> {
    Vec::from_iter(members.into_iter().map(|id| id.get()))
}
