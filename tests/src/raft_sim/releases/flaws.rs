//! A build that stores a value which it cannot read, and an operator who gives such builds up.

use serde::de::Error;
use serde::{Deserialize, Deserializer};

use super::checks::observe;
use super::operator::{Launch, Operator};
use super::shops::Build;

/// Returns whether the build with this fee adds a note to this order.
pub(super) fn writes_note(fee: u64, id: u64) -> bool {
    observe(|seen| {
        let writes = seen.features.unreadable_fee == Some(fee) && id % 13 == 5;
        seen.has_notes |= writes;
        writes
    })
}

/// Only the build that writes notes cannot read them, as if they had `skip_serializing_if` without `default` there.
pub(super) fn read_notes<'de, const FEE: u64, D: Deserializer<'de>>(from: D) -> Result<Vec<u64>, D::Error> {
    let notes = Vec::deserialize(from)?;
    let is_unreadable = observe(|seen| seen.features.unreadable_fee == Some(FEE));
    if is_unreadable && !notes.is_empty() { Err(D::Error::missing_field("text")) } else { Ok(notes) }
}

impl Operator<'_> {
    /// Returns whether this build can certainly load the present state.
    pub(super) fn can_load(&self, build: Build) -> bool {
        !(self.features.is_unreadable(build) && observe(|seen| seen.has_notes))
    }

    /// Returns a build without a bug, which can load the present state.
    pub(super) fn correct_build(&mut self) -> Build {
        let correct =
            Build::RELEASES.into_iter().filter(|build| !self.features.has_bug(*build) && self.can_load(*build));
        *self.chance.pick(&Vec::from_iter(correct))
    }

    /// Gives all nodes another build if a node has failed its trial with the target, and has to fail it.
    pub(super) fn correct_target(&mut self) {
        let is_stalled = |node| {
            let why = self.builds(node).and_then(|builds| builds.not_ready);
            self.is_current(node) && why.is_some_and(|why| why.contains("failed its trial"))
        };
        if self.can_load(self.target) || !self.machines.ids().into_iter().any(is_stalled) {
            return;
        }
        self.world.situations_mut().release_was_given_up += 1;
        self.target = self.other_build();
        for node in self.machines.ids() {
            let signal = self.any_signal();
            let accepts = self.launch(node).accepts;
            self.restart(node, Launch { accepts, ..Launch::of(self.target) }, signal);
        }
    }
}
