//! A build that stores a value which it cannot read, and an operator who gives up a build that cannot load the state.

use raft_actor::consensus::NodeId;
use serde::de::Error;
use serde::{Deserialize, Deserializer};

use super::checks::observe;
use super::operator::{Launch, Operator};
use super::process::Process;
use super::shops::Build;

/// Returns whether the build with this fee adds a note to this order.
pub(super) fn writes_note(fee: u64, id: u64) -> bool {
    observe(|seen| {
        let is_after_adoption = seen.first_order_with_note.is_some_and(|first| id >= first);
        let writes = seen.features.unreadable_fee == Some(fee) && is_after_adoption && id % 13 == 5;
        seen.has_notes |= writes;
        writes
    })
}

/// Returns whether this node adds a note to each order, which no other node does and no client sees.
pub(super) fn is_odd_member() -> bool {
    observe(|seen| seen.odd_member == Some(seen.running_node()))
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
        if self.is_migrated {
            return build.stores_cents();
        }
        let may_meet_flaw = build == Build::Cents && self.features.migration_flaw.is_some();
        let meets_own_notes = self.features.is_unreadable(build) && observe(|seen| seen.has_notes);
        !may_meet_flaw && !meets_own_notes
    }

    /// Returns a build without a bug, which can load the present state without a migration.
    pub(super) fn correct_build(&mut self) -> Build {
        let is_correct = |build: &Build| !self.features.has_bug(*build) && build.stores_cents() == self.is_migrated;
        let correct = Vec::from_iter(self.features.releases().filter(is_correct));
        *self.chance.pick(&correct)
    }

    pub(super) fn has_failed_trial(&self, node: NodeId) -> bool {
        self.is_current(node) && self.why_unready(node, "failed its trial").is_some()
    }

    /// Gives all nodes another build if the target cannot take charge. A trial that fails for no such reason is left to stall the run.
    pub(super) fn correct_target(&mut self) {
        let nodes = self.machines.ids();
        let fails_snapshots = |process: &Process| {
            self.features.is_unreadable(process.build) && process.admin.status().snapshot_failure.is_some()
        };
        // A build that cannot read its own state has no snapshot for a new member; see `docs/reference/LIMITS.md`.
        let keeps_member_out = nodes.iter().any(|node| self.machines.is_joining(*node))
            && nodes.iter().any(|node| self.process(*node).is_some_and(|process| fails_snapshots(&process)));
        let is_stalled = keeps_member_out || nodes.iter().any(|node| self.has_failed_trial(*node));
        if self.can_load(self.target) || !(is_stalled || self.is_migrated) {
            return;
        }
        self.world.situations_mut().release_was_given_up += 1;
        self.target = self.other_build();
        for node in self.machines.ids() {
            let signal = self.any_signal();
            self.restart(node, Launch::of(self.target), signal);
        }
    }
}
