//! Finds out whether one state has several digests, as it does if the program saves a `HashMap` through a `Vec`.
//!
//! Each load of a `HashMap` draws another order. So the guard saves a copy of the state, loads it several times, and compares the digests.
//! A difference that `apply` has caused is in the saved bytes, so every load has it, and it still counts. The test is expensive, so it runs
//! only after a difference was found.

use std::io;

use super::any_state::AnyState;
use crate::encoding::StateHash;
use crate::encoding::skipped::Unread;
use crate::state_machine::api::digest::Digest;

/// Minimum and maximum number of loads. A map with two entries keeps its order in every second one.
const LOADS: (usize, usize) = (4, 32);
/// Above the minimum, all loads together read at most this many bytes.
const LOADED_BYTES_MAX: usize = 4 << 20;

/// The test of one state.
pub(crate) struct StabilityTest<'a> {
    /// The digest that the tested hash comes from.
    pub(crate) digest: fn(&dyn AnyState) -> Digest,
    /// Returns whether the test has found enough, and may end.
    pub(crate) is_explained: &'a dyn Fn(&StateHash) -> bool,
    /// Returns false when the group has stopped.
    pub(crate) is_needed: &'a (dyn Fn() -> bool + Sync),
}

impl StabilityTest<'_> {
    /// Notes in `hash`, which belongs to the state of `copy`, how it varies. A state that cannot be copied or loaded counts as stable.
    pub(crate) fn run(&self, copy: Option<Box<dyn AnyState>>, hash: &mut StateHash) {
        self.run_within(LOADED_BYTES_MAX, copy, hash);
    }

    /// Like [`run`](Self::run), with all loads also for a large state. A comparison after each command would otherwise soon be unlucky.
    pub(super) fn run_thoroughly(&self, copy: Option<Box<dyn AnyState>>, hash: &mut StateHash) {
        self.run_within(usize::MAX, copy, hash);
    }

    fn run_within(&self, bytes_max: usize, copy: Option<Box<dyn AnyState>>, hash: &mut StateHash) {
        let Some(mut copy) = copy else { return };
        if let (Err(error), _) = Unread::during(|| self.compare_loads(bytes_max, &mut *copy, hash)) {
            crate::log::debug!(%error, "the stability of the digest cannot be tested");
        }
    }

    fn compare_loads(&self, bytes_max: usize, copy: &mut dyn AnyState, hash: &mut StateHash) -> io::Result<()> {
        let mut saved = Vec::new();
        copy.write_state(&mut saved)?;
        let mut previous = hash.clone();
        for load in 0..(bytes_max / saved.len().max(1)).clamp(LOADS.0, LOADS.1) {
            copy.read_state(&mut saved.as_slice())?;
            let loaded = (self.digest)(copy).compute(self.is_needed)?;
            // Other values after the first load only show that the digest covers something that is not saved.
            if load > 0 || loaded.is_equal_in_any_order(&previous) {
                hash.note_variation(&previous, &loaded);
            }
            if (hash.varies() && (self.is_explained)(hash)) || !(self.is_needed)() {
                break;
            }
            previous = loaded;
        }
        Ok(())
    }
}

pub(super) fn warn_of_unstable_digest() {
    crate::log::warn!(
        "equal states have different digests, probably because a HashMap or a HashSet is saved through a Vec. So a state in which only \
         the order of a list is wrong is not found. Sort that list before it is saved, or use a BTreeMap"
    );
}
