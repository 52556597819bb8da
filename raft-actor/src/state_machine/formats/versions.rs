//! The two numbers that say by which rules a group applies its commands.
//!
//! The *version* belongs to the application, and the [*revision*](crate::revision) to this library. The leader raises both
//! [in the same way](crate::node), by an entry in the log, once all members understand them.

use crate::revision;

/// A version of the application's commands, and a revision of the library's rules.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Versions {
    pub(crate) commands: u32,
    pub(crate) revision: u32,
}

impl Versions {
    /// Returns the lower of each number.
    pub(crate) fn lowest(self, other: Self) -> Self {
        Self { commands: self.commands.min(other.commands), revision: self.revision.min(other.revision) }
    }

    /// Returns the higher of each number.
    pub(crate) fn highest(self, other: Self) -> Self {
        Self { commands: self.commands.max(other.commands), revision: self.revision.max(other.revision) }
    }

    /// Returns whether at least one number is higher than that of `other`.
    pub(crate) fn exceeds(self, other: Self) -> bool {
        self.highest(other) != other
    }

    /// Fails if this build cannot apply commands by these rules. `known`: the version that the state machine understands.
    pub(crate) fn check(self, known: u32) -> Result<(), String> {
        let Self { commands, revision } = self;
        if commands > known {
            Err(format!(
                "the group uses version {commands} of its commands, and this build knows them up to version {known}"
            ))
        } else if revision > revision::NEWEST {
            Err(format!(
                "the group uses revision {revision} of the rules of raft-actor, and this build knows them up to \
                 revision {}",
                revision::NEWEST
            ))
        } else {
            Ok(())
        }
    }
}
