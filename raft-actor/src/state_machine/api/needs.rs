//! Why a group should rise to a later [revision].

use crate::revision;

/// A set of reasons. The lowest bits stand for the revisions, and the highest for reasons that say nothing about earlier revisions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Needs(pub(crate) u32);

impl Needs {
    /// The next message of an outbox and the positions of a feed need a history, and pending messages need an age.
    pub(crate) const HISTORY: Self = Self(1 << 31);
    /// A state that has applied nothing has an outbox or a feed. That matters only while the group is founded.
    pub(crate) const FIRST_HISTORY: Self = Self(1 << 30);
    /// A call to an address has been applied.
    pub(crate) const ORDERED_CALLS: Self = Self(1 << 29);
    /// The group waits for its first build in charge. That needs all members, so it is no reason to pass over a silent one.
    pub(crate) const FIRST_SWITCH: Self = Self(1 << 28);

    /// Returns the need for the rules of this revision and of all earlier ones.
    #[inline]
    pub(crate) fn rules_of(revision: u32) -> Self {
        Self((1 << revision.min(28)) - 1)
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.0 |= other.0;
    }

    pub(crate) fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns the lowest revision that meets these needs in an existing group.
    #[inline]
    pub(crate) fn revision(self) -> u32 {
        let of_switch = if self.contains(Self::FIRST_SWITCH) { revision::ONE_BUILD_BY_DEFAULT } else { 0 };
        self.revision_of_commands().max(of_switch)
    }

    /// Like [`revision`](Self::revision), for the needs that a command may have.
    #[inline]
    pub(crate) fn revision_of_commands(self) -> u32 {
        let of = |need, revision| if self.contains(need) { revision } else { 0 };
        let apart = of(Self::HISTORY, revision::HISTORIES).max(of(Self::ORDERED_CALLS, revision::ORDERED_CALLS));
        self.0.trailing_ones().max(apart)
    }
}
