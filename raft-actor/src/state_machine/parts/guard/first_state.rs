//! Continues from the first state that the group's first leader has written into the log.

use super::{GuardNotice, Guarded, StateGuard};
use crate::encoding::Comparison;
use crate::state_machine::formats::entry::FirstState;

impl StateGuard {
    /// Loads the first state of the log, unless this member's constructor has given the same one.
    pub(crate) fn adopt_first_state(&mut self, machine: &mut dyn Guarded, entry: &[u8]) -> Result<(), String> {
        let (first, saved) = FirstState::decode(entry).ok_or("the group's first state has a form of a newer build")?;
        let Some(own) = machine.describe_initial_state().hash else { return Ok(()) };
        let is_same_build = self.setup.build == Some(first.build);
        if self.record.keeps_first_state || own.compare(&first.hash, is_same_build) == Comparison::Same {
            return Ok(());
        }
        // A program may give each member its own values, such as its name. A strict one shows that by leaving them out of its digest.
        let digest = || machine.digest().0.compute(&|| true).ok().map(|hash| hash.whole);
        let has_same_digest = first.digest.is_some() && digest() == first.digest;
        if has_same_digest || (is_same_build && !self.setup.is_strict) {
            if !has_same_digest {
                tracing::warn!(
                    "this node's first state differs from the one in the log, although the executable is the same. This program is not \
                    strict, so the node keeps its own"
                );
                self.notify(GuardNotice::KeepsFirstState);
            }
            self.keep_first_state();
            return Ok(());
        }
        tracing::warn!(
            "this build has another first state than the one with which the group began. The node continues from \
            the one in the log; to change the state, write a command"
        );
        machine.adopt_initial_state(saved).map_err(|error| {
            format!("the group's first state cannot be loaded ({error}); new fields need #[serde(default)]")
        })
    }

    /// Each run of the constructor may give another state.
    fn keep_first_state(&mut self) {
        if !std::mem::replace(&mut self.record.keeps_first_state, true) {
            self.store_record();
        }
    }

    /// Another member has kept its own first state. Only so does the member that has written the first state learn of the difference.
    pub(crate) fn on_own_first_state(&mut self) {
        if !self.setup.is_strict {
            self.keep_first_state();
        }
    }
}
