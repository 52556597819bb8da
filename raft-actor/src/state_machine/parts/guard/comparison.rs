//! Compares the present state with a recorded one, and rules out the harmless reasons for another hash.

use std::error::Error;

use super::any_state::AnyState;
use super::machine::Guarded;
use super::record::Record;
use super::recorded::RecordedState;
use super::setup::GuardSetup;
use super::unstable_digest::{StabilityTest, warn_of_unstable_digest};
use crate::encoding::skipped::{Unread, take_skipped};
use crate::encoding::{Comparison, StateHash};
use crate::state_machine::parts::sessions::Sessions;

/// A recorded state, with all that is needed to compare another state with it.
pub(super) struct Reference<'a> {
    setup: &'a GuardSetup,
    record: &'a Record,
    recorded: &'a RecordedState,
}

impl<'a> Reference<'a> {
    pub(super) fn new(setup: &'a GuardSetup, record: &'a Record, recorded: &'a RecordedState) -> Self {
        Self { setup, record, recorded }
    }

    /// Compares the hash of the replayed state with the recorded state, and notes in it whether the digest is unstable.
    pub(super) fn compare_hashes(&self, machine: &dyn Guarded, replayed: &mut StateHash) -> Comparison {
        let comparison = self.compare_as_known(machine, replayed);
        if comparison == Comparison::Same {
            return comparison;
        }
        self.test_stability(machine, replayed);
        if !replayed.varies() {
            return comparison;
        }
        if self.record.states().last() == Some(self.recorded) {
            warn_of_unstable_digest();
        }
        self.compare_as_known(machine, replayed)
    }

    /// Returns the hash of a state that was just loaded, and notes in it whether the digest is unstable.
    pub(super) fn hash_of_loaded(&self, machine: &dyn Guarded) -> std::io::Result<StateHash> {
        let mut loaded = machine.digest().0.compute(&|| true)?;
        let is_same_build = !self.record.follows_other_build();
        if loaded.compare(&self.recorded.hash, is_same_build) == Comparison::Differs {
            self.test_stability(machine, &mut loaded);
        }
        Ok(loaded)
    }

    fn test_stability(&self, machine: &dyn Guarded, hash: &mut StateHash) {
        let is_same_build = !self.record.follows_other_build();
        let notices = &self.setup.notices;
        let test = StabilityTest {
            digest: |state: &dyn AnyState| state.compared_digest(),
            is_explained: &|hash| hash.compare(&self.recorded.hash, is_same_build) != Comparison::Differs,
            is_needed: &|| notices.is_running(),
        };
        test.run(machine.state().copy(), hash);
    }

    /// The hashes of fields overlook some differences, such as that between `None` and `Some(0)`. The state of a stop shows those too.
    fn compare_as_known(&self, machine: &dyn Guarded, replayed: &StateHash) -> Comparison {
        let is_same_build = !self.record.follows_other_build();
        let comparison = replayed.compare(&self.recorded.hash, is_same_build);
        if comparison != Comparison::Same || replayed.whole == self.recorded.hash.whole {
            return comparison;
        }
        let shares_fields = replayed.shares_fields_with(&self.recorded.hash);
        if shares_fields && replayed.has_fields_beyond(&self.recorded.hash) {
            return self.compare_nones(machine, replayed);
        }
        match self.hash_of_stop_state(machine) {
            // If this build skips a stored field, that field may have been renamed. The stored state then lacks values that the
            // replay has rebuilt, so a difference proves nothing.
            Ok(Some(saved)) if take_skipped().is_empty() => saved.compare(replayed, true),
            Ok(None) if shares_fields => self.compare_nones(machine, replayed),
            _ if shares_fields => Comparison::Same,
            _ => Comparison::Unknown,
        }
    }

    /// Compares only the options that the recorded state has too with the state of the stop. That is for a build with a new field, which
    /// only the replay fills, and for a state with a handwritten `load`.
    fn compare_nones(&self, machine: &dyn Guarded, replayed: &StateHash) -> Comparison {
        if !replayed.has_none_in_fields_of(&self.recorded.hash) {
            return Comparison::Same;
        }
        let (saved, unread) = Unread::during(|| self.hash_of_stop_state_in_copy(machine));
        let Some(saved) = saved else { return Comparison::Same };
        let differs = !saved.has_same_nones(replayed, &self.recorded.hash);
        if differs && unread.skipped.is_empty() { Comparison::Differs } else { Comparison::Same }
    }

    /// Returns the hash of what this build reads from the state of the stop, if that is the recorded one and serde saves it.
    pub(super) fn hash_of_stop_state(&self, machine: &dyn Guarded) -> Result<Option<StateHash>, Box<dyn Error>> {
        let Some(id) = self.record.stop_state_at(self.recorded.position) else { return Ok(None) };
        let file = machine.snapshots().open_stop_state(id)?;
        take_skipped();
        let Some(digest) = machine.digest_of_saved(&mut machine.snapshots().body(&file)) else { return Ok(None) };
        Ok(Some(digest?.compute(&|| true)?))
    }

    fn hash_of_stop_state_in_copy(&self, machine: &dyn Guarded) -> Option<StateHash> {
        let id = self.record.stop_state_at(self.recorded.position)?;
        let file = machine.snapshots().open_stop_state(id).ok()?;
        let mut body = machine.snapshots().body(&file);
        let mut copy = machine.state().copy()?;
        Sessions::skip(&mut body).ok()?;
        copy.read_state(&mut machine.state().schema().open(&mut body).ok()?).ok()?;
        copy.compared_digest().compute(&|| true).ok()
    }
}
