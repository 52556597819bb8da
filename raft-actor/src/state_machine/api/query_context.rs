//! The index and the log time of a state, for queries and with results.

use std::num::NonZeroU64;
use std::time::{Duration, SystemTime};

use raft_actor_core::LogIndex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::clock::{DATE_MS_MAX, millis, unix_millis};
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
    /// The date of the handlers at this time, in milliseconds since 1970, if the group has one.
    pub(crate) date_ms: Option<NonZeroU64>,
}

/// Returns the [date of the handlers](crate::date_and_random) in a state with this context. Only an entry moves it on.
pub fn date_of(ctx: &QueryContext) -> Option<SystemTime> {
    Some(SystemTime::UNIX_EPOCH + ctx.date_since_1970()?)
}

/// Returns the same context with this [date](date_of), for the [timers](crate::date_and_random::DateTimers) of a state within another one.
pub fn with_date(ctx: QueryContext, date: Option<SystemTime>) -> QueryContext {
    QueryContext { date_ms: date.and_then(|date| NonZeroU64::new(unix_millis(date).min(DATE_MS_MAX))), ..ctx }
}

impl QueryContext {
    /// Creates the context of a state at this index and log time, for a unit test of a query.
    pub const fn for_test(index: u64, time: Duration) -> Self {
        Self::new(LogIndex::new(index), time, 0)
    }

    pub(crate) const fn new(index: LogIndex, time: Duration, version: u32) -> Self {
        Self { index, time, version, revision: revision::NEWEST, history: HistoryId::new(0), date_ms: None }
    }

    pub(crate) fn date_since_1970(&self) -> Option<Duration> {
        Some(Duration::from_millis(self.date_ms?.get()))
    }

    /// Returns the context that the next command would leave, if the leader gave it this log time and the date of its clock.
    pub(crate) fn at_leaders_date(self, time: Duration, unix_ms: u64) -> Self {
        let time = self.time.max(Duration::from_millis(millis(time)));
        Self { time, date_ms: self.date_ms.max(NonZeroU64::new(unix_ms.min(DATE_MS_MAX))), ..self }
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

    /// Returns the [log time](crate::ApplyContext::time) of the last applied entry. In a linearizable read or a lease read, that is
    /// [recent](crate::StateMachine::queries_read_time) if the actor has `#[handlers]`, or if the state machine asks for it. Otherwise it lags in an
    /// idle group. To act at a certain time, use an [alarm](crate::StateMachine::alarm).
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
