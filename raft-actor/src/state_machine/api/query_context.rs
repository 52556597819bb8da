//! The index and the log time of a state, for queries and with results.

use std::time::Duration;

use raft_actor_core::LogIndex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::clock::millis;
use crate::history::HistoryId;
use crate::revision;

/// How far the log was applied to the state that a query sees.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueryContext {
    index: LogIndex,
    time: Duration,
    version: u32,
    revision: u32,
    pub(crate) history: HistoryId,
}

impl QueryContext {
    /// Creates the context of a state at this index and log time, for a unit test of a query.
    pub const fn for_test(index: u64, time: Duration) -> Self {
        Self::new(LogIndex::new(index), time, 0)
    }

    pub(crate) const fn new(index: LogIndex, time: Duration, version: u32) -> Self {
        Self { index, time, version, revision: revision::NEWEST, history: HistoryId::new(0) }
    }

    /// Returns the same context with another [`version`](Self::version).
    #[must_use]
    pub const fn with_version(self, version: u32) -> Self {
        Self { version, ..self }
    }

    /// Returns the same context with another revision of the library's own rules than the newest.
    #[must_use]
    pub const fn with_revision(mut self, revision: u32) -> Self {
        self.revision = revision;
        self
    }

    /// Returns the revision of the library's own rules that the group uses.
    pub const fn revision(&self) -> u32 {
        self.revision
    }

    /// Returns the history to which the [index](Self::index) belongs. It is 0 in the query of an entity.
    pub const fn history(&self) -> HistoryId {
        self.history
    }

    /// Returns the index of the last applied entry. The state contains all commands up to it, and no later one.
    pub const fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the [log time](crate::ApplyContext::time) of the last applied entry. Only entries move it on, so it lags
    /// in an idle group. To act at a certain time, use an [alarm](crate::StateMachine::alarm).
    pub const fn time(&self) -> Duration {
        self.time
    }

    /// Returns the [version of commands](crate::ApplyContext::version) that the group uses.
    pub const fn version(&self) -> u32 {
        self.version
    }
}

/// A result, with the index and the log time of the command that gave it, or of the state that answered the query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stamped<T> {
    /// The result.
    pub value: T,
    /// The index in the log.
    pub index: LogIndex,
    /// The log time, in whole milliseconds.
    pub time: Duration,
}

impl<T> Stamped<T> {
    pub(crate) const fn new(value: T, index: LogIndex, time: Duration) -> Self {
        Self { value, index, time }
    }
}

/// Written as a list, because sessions remember many responses, and the names of the fields would be most of each.
impl<T: Serialize> Serialize for Stamped<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.index, millis(self.time), &self.value).serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Stamped<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (index, time_ms, value) = Deserialize::deserialize(deserializer)?;
        Ok(Self { value, index, time: Duration::from_millis(time_ms) })
    }
}
