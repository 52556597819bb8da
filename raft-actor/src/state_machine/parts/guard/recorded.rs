//! The values that a member's record keeps of its states and snapshots.

use raft_actor_core::LogPosition;
use serde::{Deserialize, Serialize};

use crate::encoding::StateHash;
use crate::executable::Build;
use crate::state_machine::formats::snapshots::SnapshotId;

/// Maximum number of recorded states. The last one decides, and the others say where a difference arose.
const STATES_MAX: usize = 8;

/// The hash of a state that a check has confirmed, or with which this member has led or stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordedState {
    pub(super) position: LogPosition,
    pub(super) hash: StateHash,
}

impl RecordedState {
    /// Returns whether `later` has a new field, and lacks one in which this state had values.
    pub(super) fn suggests_rename_in(&self, later: &StateHash) -> bool {
        later.has_fields_beyond(&self.hash) && self.hash.has_values_beyond(later)
    }
}

/// Adds the newest state. The states that stay are the denser the newer they are.
pub(super) fn add_state(states: &mut Vec<RecordedState>, state: RecordedState) {
    let newest = state.position.index;
    states.retain(|earlier| earlier.position.index < newest);
    states.push(state);
    if states.len() > STATES_MAX {
        let index = |at: usize| states[at].position.index;
        let gap_per_age = |at: &usize| index(at + 1).since(index(at - 1)) * 64 / newest.since(index(*at));
        let densest = (1..STATES_MAX).min_by_key(gap_per_age).unwrap_or_default();
        states.remove(densest);
    }
}

/// What a build that has served has made of a snapshot that another build may have written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoadedSnapshot {
    pub(super) id: SnapshotId,
    pub(super) build: Build,
    pub(super) hash: Option<StateHash>,
    /// Whether the member has to replace it, because a new member would refuse it.
    pub(super) is_outdated: bool,
}

#[cfg(test)]
mod tests {
    use raft_actor_core::{LogIndex, Term};

    use super::*;

    #[test]
    fn recorded_states_are_few_and_densest_at_the_end() {
        let mut states = Vec::new();
        for index in 1..=1_000 {
            add_state(
                &mut states,
                RecordedState {
                    position: LogPosition::new(Term::new(1), LogIndex::new(index)),
                    hash: StateHash::opaque(0),
                },
            );
        }
        let indexes = Vec::from_iter(states.iter().map(|state| state.position.index.get()));
        assert_eq!((indexes.len(), indexes[0], indexes[STATES_MAX - 1]), (STATES_MAX, 1, 1_000));
        assert!(indexes[STATES_MAX - 3] > 950, "{indexes:?}");
    }
}
