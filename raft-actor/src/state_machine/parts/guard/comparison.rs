//! Compares the present state with a recorded one, and rules out the harmless reasons for another hash.

use super::any_state::AnyState;
use super::record::RecordedState;
use super::unstable_digest::{StabilityTest, warn_of_unstable_digest};
use super::{Guarded, StateGuard};
use crate::encoding::skipped::{Unread, take_skipped};
use crate::encoding::{Comparison, StateHash};
use crate::state_machine::parts::sessions::Sessions;

impl StateGuard {
    /// Compares the hash of the replayed state with a recorded state, and notes in it whether the digest is unstable.
    pub(super) fn compare_hashes(
        &self,
        machine: &dyn Guarded,
        replayed: &mut StateHash,
        recorded: &RecordedState,
    ) -> Comparison {
        let comparison = self.compare_as_known(machine, replayed, recorded);
        if comparison == Comparison::Same {
            return comparison;
        }
        self.test_stability(machine, replayed, recorded);
        if !replayed.varies() {
            return comparison;
        }
        if self.record.states.last() == Some(recorded) {
            warn_of_unstable_digest();
        }
        self.compare_as_known(machine, replayed, recorded)
    }

    /// Returns the hash of a state that was just loaded, and notes in it whether the digest is unstable.
    pub(super) fn hash_of_loaded(&self, machine: &dyn Guarded, recorded: &RecordedState) -> std::io::Result<StateHash> {
        let mut loaded = machine.digest().0.compute(&|| true)?;
        if loaded.compare(&recorded.hash, !self.follows_other_build) == Comparison::Differs {
            self.test_stability(machine, &mut loaded, recorded);
        }
        Ok(loaded)
    }

    fn test_stability(&self, machine: &dyn Guarded, hash: &mut StateHash, recorded: &RecordedState) {
        let notices = &self.setup.notices;
        let test = StabilityTest {
            digest: |state: &dyn AnyState| state.compared_digest(),
            is_explained: &|hash| hash.compare(&recorded.hash, !self.follows_other_build) != Comparison::Differs,
            is_needed: &|| notices.is_running(),
        };
        test.run(machine.state().copy(), hash);
    }

    /// The hashes of fields overlook some differences, such as that between `None` and `Some(0)`. The state of a stop shows those too.
    fn compare_as_known(&self, machine: &dyn Guarded, replayed: &StateHash, recorded: &RecordedState) -> Comparison {
        let comparison = replayed.compare(&recorded.hash, !self.follows_other_build);
        if comparison != Comparison::Same || replayed.whole == recorded.hash.whole {
            return comparison;
        }
        let shares_fields = replayed.shares_fields_with(&recorded.hash);
        if shares_fields && replayed.has_fields_beyond(&recorded.hash) {
            return self.compare_nones(machine, replayed, recorded);
        }
        match self.hash_of_stop_state(machine, recorded) {
            // If this build skips a stored field, that field may have been renamed. The stored state then lacks values that the
            // replay has rebuilt, so a difference proves nothing.
            Ok(Some(saved)) if take_skipped().is_empty() => saved.compare(replayed, true),
            Ok(None) if shares_fields => self.compare_nones(machine, replayed, recorded),
            _ if shares_fields => Comparison::Same,
            _ => Comparison::Unknown,
        }
    }

    /// Compares only the options that the recorded state has too with the state of the stop. That is for a build with a new field, which
    /// only the replay fills, and for a state with a handwritten `load`.
    fn compare_nones(&self, machine: &dyn Guarded, replayed: &StateHash, recorded: &RecordedState) -> Comparison {
        if !replayed.has_none_in_fields_of(&recorded.hash) {
            return Comparison::Same;
        }
        let (saved, unread) = Unread::during(|| self.hash_of_stop_state_in_copy(machine, recorded));
        let differs = saved.is_some_and(|saved| !saved.has_same_nones(replayed, &recorded.hash));
        if differs && unread.skipped.is_empty() { Comparison::Differs } else { Comparison::Same }
    }

    fn hash_of_stop_state_in_copy(&self, machine: &dyn Guarded, recorded: &RecordedState) -> Option<StateHash> {
        let file = machine.snapshots().open_stop_state(self.stop_state_at(recorded)?).ok()?;
        let mut body = machine.snapshots().body(&file);
        let mut copy = machine.state().copy()?;
        Sessions::load(&mut body).and_then(|_| copy.read_state(&mut body)).ok()?;
        copy.compared_digest().compute(&|| true).ok()
    }
}
