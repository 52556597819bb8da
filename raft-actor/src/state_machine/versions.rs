//! The two numbers that say by which rules a group applies its commands.
//!
//! The *version* belongs to the application, and the *revision* to this library: it counts the changes in how the
//! library's own [collections](crate::collections) apply a command. The leader raises both [in the same
//! way](crate::node), by an entry in the log, once all members understand them.
//!
//! | revision | what it changes |
//! |---|---|
//! | 0 | the rules of version 0.1.1 |
//! | 1 | an alarm names its timers; timers with equal deadlines fire in the order in which they were set; an outbox counts an ended claim as a failed attempt |
//! | 2 | nothing depends on the bytes that a build encodes: not the limit of a feed, the eviction of a session, or a queue of entities |
//! | 3 | a database gets [preambles](super::Preamble), and SQLite takes the date and random numbers from them; entities take idempotency keys |
//! | 4 | any state machine takes idempotency keys; a shard keeps no entity that its first command leaves unchanged, and limits jobs by their size |

/// The newest revision that this build understands.
pub(crate) const REVISION: u32 = 4;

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
        } else if revision > REVISION {
            Err(format!(
                "the group uses revision {revision} of the rules of raft-actor, and this build knows them up to \
                 revision {REVISION}"
            ))
        } else {
            Ok(())
        }
    }
}
