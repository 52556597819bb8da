//! Newtypes for the numbers of Raft, so that the compiler rejects a term where an index is expected.

use std::cmp::Ordering;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Identifies a server of a cluster. Never reused for another server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(u64);

/// Identifies one Raft group (one replicated log). A server can be a member of many groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupId(u64);

/// A term (§5.1): a logical clock with at most one leader in each term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Term(u64);

/// An index in the log (§5.3). The first entry has index 1; [`LogIndex::ZERO`] is the position before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LogIndex(u64);

/// Identifies one entry: no two different entries share term and index (Log Matching, §5.3).
///
/// Positions are ordered by term first, then by index. So comparing the last positions of two logs tells which log is
/// more up-to-date (§5.4.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct LogPosition {
    /// Term of the leader that created the entry.
    pub term: Term,
    /// Index of the entry in the log.
    pub index: LogIndex,
}

/// The number of a write that a member has ordered from its storage, counted from 1. A log index would not identify the
/// write, because two leaders can make a member write the same index twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct WriteSeq(u64);

/// Numbers the AppendEntries that a leader sends. The reply echoes the number, so the leader knows which message it
/// answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Round(u64);

/// Identifies one case of damage to a member's log. The storage that finds the damage chooses a number that it never
/// used before. If only the leader notices that entries are lost, the leader chooses a number with the highest bit set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DamageId(pub u64);

impl DamageId {
    /// The damage id for entries that an operator has declared lost, because no other member is left that could have
    /// them. The next start removes it from the hard state.
    pub const GIVEN_UP: Self = Self(1 << 62);

    /// Returns the id for a loss that a leader has noticed. `round` is the number of the last AppendEntries that the
    /// leader has sent, so each loss in one leadership gets a different id.
    pub(crate) fn found_by_leader(round: Round) -> Self {
        Self(1 << 63 | round.get())
    }

    /// Returns whether the storage found the damage and truncated the log there. Otherwise a leader noticed it, and the
    /// log is unchanged, or the member rejoins.
    pub fn is_found_by_storage(self) -> bool {
        self.0 >> 63 == 0 && self.is_fault()
    }
}

/// The random id that a data directory gets at its first start. It identifies the disk that holds a member's votes and
/// acknowledged entries, so that a wiped disk can be told from a restart. The value itself has no meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DirectoryId(pub u64);

impl fmt::Display for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Identifies a batch of proposals between the node and the core. The node chooses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalId(pub u64);

/// Identifies a batch of linearizable reads between the node and the core. The node chooses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadId(pub u64);

/// A reading of the node's monotonic clock, in microseconds since an arbitrary start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Time(u64);

/// Implements the methods of a number that counts up, such as a term or an index.
macro_rules! counting {
    ($name:ident, $prefix:literal) => {
        impl $name {
            /// Zero, which comes before the first number in use, 1.
            pub const ZERO: Self = Self(0);

            /// Wraps the plain number `n`.
            pub const fn new(n: u64) -> Self {
                Self(n)
            }

            /// Returns this value as a plain `u64`.
            pub const fn get(self) -> u64 {
                self.0
            }

            /// Returns the next value. It saturates, so that a hostile peer's `u64::MAX` cannot wrap around.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.saturating_add(1))
            }
        }

        impl From<$name> for u64 {
            fn from(n: $name) -> Self {
                n.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
    };
}

counting!(Term, "");
counting!(LogIndex, "");
counting!(WriteSeq, "w");
counting!(Round, "r");

macro_rules! named {
    ($name:ident) => {
        impl $name {
            /// Returns the id `n`.
            pub const fn new(n: u64) -> Self {
                Self(n)
            }

            /// Returns this id as a plain `u64`.
            pub const fn get(self) -> u64 {
                self.0
            }
        }

        impl From<u64> for $name {
            fn from(n: u64) -> Self {
                Self(n)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

named!(NodeId);
named!(GroupId);

impl LogIndex {
    /// Returns the previous index; [`LogIndex::ZERO`] stays [`LogIndex::ZERO`].
    #[must_use]
    pub const fn prev(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// Returns the index `count` entries later (saturating).
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0.saturating_add(count))
    }

    /// Returns the index `count` entries earlier, but at least [`LogIndex::ZERO`].
    #[must_use]
    pub const fn minus(self, count: u64) -> Self {
        Self(self.0.saturating_sub(count))
    }

    /// Returns the number of entries in `earlier+1 ..= self`, or 0 if `earlier` is not earlier.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl LogPosition {
    /// The position before the first entry of every log.
    pub const ZERO: Self = Self { term: Term::ZERO, index: LogIndex::ZERO };

    /// Returns the position with this term and index.
    pub const fn new(term: Term, index: LogIndex) -> Self {
        Self { term, index }
    }

    /// Returns whether a log with an entry at this position cannot have one at `other`: an index holds one entry, and
    /// terms never decrease along a log (§5.3).
    pub fn rules_out(self, other: Self) -> bool {
        match other.index.cmp(&self.index) {
            Ordering::Less => other.term > self.term,
            Ordering::Equal => other.term != self.term,
            Ordering::Greater => other.term < self.term,
        }
    }
}

/// Printed as `index@term`.
impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

impl Time {
    /// The clock's arbitrary start.
    pub const ZERO: Self = Self(0);
    /// A time that is never reached.
    pub const NEVER: Self = Self(u64::MAX);

    /// Returns the time `micros` microseconds after the clock's start.
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Returns the time `millis` milliseconds after the clock's start.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis.saturating_mul(1000))
    }

    /// Returns the microseconds since the clock's start.
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// Returns this time plus `duration`, at most [`Time::NEVER`].
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)))
    }

    /// Returns the time that passed since `earlier`, or zero if `earlier` is in the future.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_rules_out_incompatible_positions() {
        let at = |term, index| LogPosition::new(Term::new(term), LogIndex::new(index));
        let is_ruled_out = |other| at(3, 5).rules_out(other);
        assert!(!is_ruled_out(at(3, 5)));
        assert!(is_ruled_out(at(2, 5)) && is_ruled_out(at(4, 5)), "an index holds only one entry");
        assert!(is_ruled_out(at(2, 6)) && !is_ruled_out(at(3, 6)) && !is_ruled_out(at(9, 6)));
        assert!(is_ruled_out(at(4, 4)) && !is_ruled_out(at(3, 4)) && !is_ruled_out(at(1, 4)));
    }
}
