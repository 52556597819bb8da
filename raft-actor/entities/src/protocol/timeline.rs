//! The indexes, terms and times that entities see.
//!
//! They differ from those of the shard's log in two ways. An entry holds many messages, and each gets an index of its own. And a
//! restored shard has a new log, while its timers have to go on, and its fencing tokens must never fall.

use std::time::{Duration, SystemTime};

use raft_actor::internal::{date_of, with_date};
use raft_actor::{ApplyContext, LogIndex, LogPosition, QueryContext, Term, revision};
use serde::{Deserialize, Serialize};

use super::batch::INDEXES_PER_ENTRY;

/// A restored shard continues at this many indexes for each second since 2025, as a restored group does.
const INDEXES_PER_SECOND: u64 = 4_000_000;
const INDEXES_PER_TERM: u64 = 16_000;
const UNIX_SECONDS_AT_2025: u64 = 1_735_689_600;

/// How far a shard has applied its log, and by which rules. Entities use revision 1 at least.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) index: LogIndex,
    pub(crate) time: Duration,
    pub(crate) version: u32,
    pub(crate) revision: u32,
    /// Only the choice of timers needs the date, and the next entry brings it again.
    #[serde(skip)]
    pub(crate) date: Option<SystemTime>,
}

impl Progress {
    pub(crate) fn of_entry(ctx: &ApplyContext<'_>) -> Self {
        let date = ctx.nesting.date_and_seed().map(|given| given.now());
        Self { index: ctx.index(), time: ctx.time(), version: ctx.version(), revision: ctx.revision(), date }
    }

    pub(crate) fn of_query(ctx: &QueryContext) -> Self {
        Self {
            index: ctx.index(),
            time: ctx.time(),
            version: ctx.version(),
            revision: ctx.revision(),
            date: date_of(ctx),
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Timeline {
    index_base: u64,
    term_base: u64,
    /// The time of the entities when the log had the time `log_time_base`.
    time_base: Duration,
    log_time_base: Duration,
    /// The ranges of indexes that restores have left behind.
    pub(crate) lost: Vec<(LogIndex, LogIndex)>,
}

impl Timeline {
    /// Returns the index of the state after this entry.
    pub(crate) fn index_after(&self, entry: LogIndex) -> LogIndex {
        self.index(entry, INDEXES_PER_ENTRY - 1)
    }

    /// Returns the index after which the last restore has continued, or 0.
    pub(crate) fn restored_at(&self) -> LogIndex {
        self.lost.last().map_or(LogIndex::ZERO, |(_, end)| *end)
    }

    fn index(&self, entry: LogIndex, message: u64) -> LogIndex {
        LogIndex::new(
            self.index_base.saturating_add(entry.get().saturating_mul(INDEXES_PER_ENTRY)).saturating_add(message),
        )
    }

    pub(crate) fn time(&self, log_time: Duration) -> Duration {
        self.time_base.saturating_add(log_time.saturating_sub(self.log_time_base))
    }

    pub(crate) fn log_time(&self, time: Duration) -> Duration {
        self.log_time_base.saturating_add(time.saturating_sub(self.time_base))
    }

    /// Returns the context for the message with this number within an entry.
    pub(crate) fn apply_context(&self, entry: &ApplyContext<'_>, message: u64) -> ApplyContext<'static> {
        let position = LogPosition::new(
            Term::new(self.term_base.saturating_add(entry.term().get())),
            self.index(entry.index(), message),
        );
        ApplyContext::at_time(position, self.time(entry.time()))
            .with_version(entry.version())
            .with_history(entry.history())
            .with_revision(entry.revision().max(revision::TIMERS_AND_OUTBOXES))
    }

    pub(crate) fn query_context(&self, entry: Progress) -> QueryContext {
        let ctx = QueryContext::for_test(self.index_after(entry.index).get(), self.time(entry.time))
            .with_version(entry.version)
            .with_revision(entry.revision.max(revision::TIMERS_AND_OUTBOXES));
        if entry.date.is_some() { with_date(ctx, entry.date) } else { ctx }
    }

    /// Returns the timeline of a backup that is taken before this entry: a new log would go on from there.
    pub(crate) fn stopped_before(&self, entry: &ApplyContext<'_>) -> Self {
        Self {
            index_base: self.index_after(entry.index().prev()).get(),
            term_base: self.term_base.saturating_add(entry.term().get()),
            time_base: self.time(entry.time()),
            log_time_base: Duration::ZERO,
            lost: self.lost.clone(),
        }
    }

    /// Continues the timeline of a backup above all indexes that its cluster can have used since. If the clock is behind the backup,
    /// it leaves out the indexes of a day.
    pub(crate) fn resume(&mut self, log_time: Duration, unix_time: Duration) {
        let since = unix_time.saturating_sub(Duration::from_secs(UNIX_SECONDS_AT_2025));
        let by_clock = u64::try_from(since.as_millis() * u128::from(INDEXES_PER_SECOND / 1000)).ok();
        let above = by_clock
            .filter(|index| *index > self.index_base)
            .unwrap_or(self.index_base.saturating_add(86_400 * INDEXES_PER_SECOND));
        self.lost.push((LogIndex::new(self.index_base), LogIndex::new(above)));
        self.index_base = above;
        self.term_base = self.term_base.max(above / INDEXES_PER_TERM);
        self.log_time_base = log_time;
    }
}
