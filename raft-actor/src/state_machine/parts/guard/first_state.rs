//! Continues from the first state that the group's first leader has written into the log.

use super::any_state::AnyState;
use super::lost_fields::LossWatch;
use super::machine::Guarded;
use super::record::Record;
use super::setup::GuardSetup;
use super::unstable_digest::StabilityTest;
use crate::encoding::skipped::Unread;
use crate::encoding::{Comparison, StateHash};
use crate::state_machine::formats::entry::FirstState;

/// What the entry of the first state needs of the guard.
pub(super) struct FirstStateStep<'a> {
    pub(super) setup: &'a GuardSetup,
    pub(super) record: &'a mut Record,
    /// `None` unless the member compares its replay with the states of another build. Only then can it have lost values.
    pub(super) losses: Option<&'a mut LossWatch>,
}

impl FirstStateStep<'_> {
    /// Loads the first state of the log, unless this member's constructor has given the same one.
    pub(super) fn adopt(&mut self, machine: &mut dyn Guarded, entry: &[u8]) -> Result<(), String> {
        let (first, saved) = FirstState::decode(entry).ok_or("the group's first state has a form of a newer build")?;
        let saved = machine.state().schema().open_first_state(saved)?;
        let Some(own) = machine.describe_initial_state().hash else { return Ok(()) };
        let is_same_build = self.setup.rules.build == Some(first.build);
        let may_lose_values = own.has_lost_values_of(&first.hash) == Some(true);
        if self.record.keeps_first_state() || is_first_state(machine.state(), own, &first.hash, is_same_build, saved) {
            if may_lose_values {
                self.examine_unloaded(machine, saved);
            }
            return Ok(());
        }
        // A program may give each member its own values, such as its name. It shows that by leaving them out of its digest.
        if has_digest(machine, first.digest) {
            self.record.keep_first_state();
            return Ok(());
        }
        crate::log::warn!(
            "this build has another first state than the one with which the group began. The node continues from \
            the one in the log. To change the state, write a command. If each node is meant to have values of its own, leave them out \
            of a digest"
        );
        self.load(machine, saved).map_err(|error| {
            format!("the group's first state cannot be loaded ({error}); new fields need #[serde(default)]")
        })
    }

    /// Lets the machine continue from this first state, and notes the values that it drops.
    pub(super) fn load(&mut self, machine: &mut dyn Guarded, saved: &[u8]) -> std::io::Result<()> {
        let (adopted, unread) = Unread::during(|| machine.adopt_initial_state(saved));
        adopted?;
        self.examine(machine, saved, unread);
        Ok(())
    }

    /// Notes the values of the first state that this build would drop. Only a copy loads it, so the fields that serde skips stay.
    fn examine_unloaded(&mut self, machine: &dyn Guarded, saved: &[u8]) {
        let Some(mut copy) = machine.state().copy() else { return };
        let mut rest = saved;
        let (loaded, unread) = Unread::during(|| copy.read_state(&mut rest));
        if loaded.is_ok() {
            self.examine(machine, saved, unread);
        }
    }

    /// The machine may have loaded the first state, which is `saved`, and has left this of it unread.
    fn examine(&mut self, machine: &dyn Guarded, saved: &[u8], unread: Unread) {
        // The warning of skipped fields follows the batch.
        unread.note();
        if let Some(losses) = &mut self.losses {
            losses.examine_first_state(machine.state(), saved, unread);
        }
    }
}

/// Returns whether the state of the constructor, with the hash `own`, is what this build would read from the first state in the log.
fn is_first_state(
    state: &dyn AnyState,
    mut own: StateHash,
    first: &StateHash,
    is_same_build: bool,
    saved: &[u8],
) -> bool {
    if own.compare(first, is_same_build) == Comparison::Differs {
        let test = StabilityTest {
            digest: |state: &dyn AnyState| state.digest_of_all(),
            is_explained: &|own| own.compare(first, is_same_build) != Comparison::Differs,
            is_needed: &|| true,
        };
        test.run(state.copy(), &mut own);
    }
    match own.compare(first, is_same_build) {
        Comparison::Differs => false,
        Comparison::Same if own.whole == first.whole || !own.has_none_in_fields_of(first) => true,
        // If a number has become an option, a member with a snapshot reads `Some(0)` where the constructor has `None`.
        Comparison::Same => {
            let Some(read) = hash_of_saved(state, saved) else { return true };
            read.has_same_nones(&own, first)
        }
        Comparison::Unknown => {
            let Some(read) = hash_of_saved(state, saved) else { return false };
            read.compare(&own, true) == Comparison::Same || read.has_same_fields(&own, first)
        }
    }
}

/// Returns whether the present state has this digest.
fn has_digest(machine: &dyn Guarded, digest: Option<u64>) -> bool {
    let Some(digest) = digest else { return false };
    let Ok(hash) = machine.digest().0.compute(&|| true) else { return false };
    hash.whole == digest
}

fn hash_of_saved(state: &dyn AnyState, mut saved: &[u8]) -> Option<StateHash> {
    let mut copy = state.copy()?;
    Unread::during(|| copy.read_state(&mut saved)).0.ok()?;
    copy.digest_of_all().compute(&|| true).ok()
}
