//! Shows other threads what waits in a state: jobs, and idempotency keys.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use raft_actor_core::Time;

use super::sessions::SharedSessions;
use crate::clock::{Clock, millis};
use crate::revision;
use crate::state_machine::api::backlog::Backlog;
use crate::state_machine::api::key_table::KeyLimits;
use crate::state_machine::api::query_context::QueryContext;

/// Passes the reports of a state machine to its [`SharedBacklog`], unless they say nothing new.
pub(crate) struct BacklogPublisher {
    /// `None` if no member runs this state machine.
    shared: Option<Arc<SharedBacklog>>,
    /// Whether the last report had anything.
    had_backlog: bool,
    /// The log time of the last report. The gauges of keys need to know when it has moved.
    reported_time: Duration,
}

impl BacklogPublisher {
    pub(crate) fn new(shared: Option<Arc<SharedBacklog>>) -> Self {
        Self { shared, had_backlog: false, reported_time: Duration::ZERO }
    }

    pub(crate) fn key_limits(&self) -> KeyLimits {
        self.shared.as_ref().map(|shared| shared.key_limits).unwrap_or_default()
    }

    pub(crate) fn publish_database_date(&self, since_1970: Option<Duration>) {
        if let Some(shared) = &self.shared {
            shared.database_date_ms.store(since_1970.map_or(0, millis), Ordering::Relaxed);
        }
    }

    #[inline]
    pub(crate) fn publish(&mut self, backlog: Backlog, ctx: &QueryContext, sessions: &SharedSessions) {
        let have_keys_aged = self.reported_time != ctx.time() && sessions.lock().has_keys();
        let has_backlog = !backlog.is_empty();
        let is_news = has_backlog || self.had_backlog || have_keys_aged;
        self.reported_time = ctx.time();
        self.had_backlog = has_backlog;
        if is_news && let Some(shared) = &self.shared {
            shared.publish(backlog, ctx);
        }
    }
}

/// The last report of a member's state machine, which any thread can read.
pub(crate) struct SharedBacklog {
    /// The report, its log time, and since when the state has had that time.
    last: Mutex<(Backlog, Duration, Time)>,
    sessions: SharedSessions,
    key_limits: KeyLimits,
    clock: Clock,
    clock_offset_s: AtomicU64,
    /// The date that a database has reached by its preambles, in milliseconds since 1970, or 0.
    database_date_ms: AtomicU64,
}

impl SharedBacklog {
    pub(crate) fn new(sessions: SharedSessions, key_limits: KeyLimits, clock: Clock) -> Self {
        Self {
            last: Mutex::default(),
            sessions,
            key_limits,
            clock,
            clock_offset_s: AtomicU64::new(0),
            database_date_ms: AtomicU64::new(0),
        }
    }

    fn publish(&self, mut backlog: Backlog, ctx: &QueryContext) {
        // Earlier jobs have no times.
        backlog.oldest_job.take_if(|_| ctx.revision() < revision::HISTORIES);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        *last = (backlog, ctx.time(), if ctx.time() == last.1 { last.2 } else { self.clock.now() });
    }

    /// Only an entry removes the keys that have ended, so an idle group still stores them. They do not count.
    pub(crate) fn read(&self) -> Backlog {
        let (mut backlog, time, since) = self.last.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let keys = self.sessions.lock().keys.clone();
        backlog.add_keys_at(&keys, self.key_limits, millis(time + self.clock.now().since(since)));
        backlog
    }

    /// Returns the names of all sessions.
    pub(crate) fn clients(&self) -> Vec<String> {
        self.sessions.lock().client_names().cloned().collect()
    }

    /// Returns by how much the date of the handlers is ahead of this node's clock.
    pub(crate) fn date_ahead(&self) -> Duration {
        Duration::from_millis(self.sessions.lock().date_ahead_ms(self.clock.unix_ms()))
    }

    /// Returns the [date of a database](crate::OnDisk::date_at) at the last entry that it has applied, in milliseconds since 1970.
    pub(crate) fn database_date_ms(&self) -> Option<u64> {
        let date_ms = self.database_date_ms.load(Ordering::Relaxed);
        (date_ms > 0).then_some(date_ms)
    }

    pub(crate) fn set_clock_offset(&self, offset: Duration) {
        self.clock_offset_s.store(offset.as_secs(), Ordering::Relaxed);
    }

    /// Returns by how many seconds this node's clock has differed from its leader's at the last comparison.
    pub(crate) fn clock_offset_s(&self) -> u64 {
        self.clock_offset_s.load(Ordering::Relaxed)
    }

    /// The age also grows while no entry moves the log time.
    pub(crate) fn oldest_job_age(&self) -> Duration {
        let (backlog, _, since) = &*self.last.lock().unwrap_or_else(PoisonError::into_inner);
        backlog.oldest_job.map_or(Duration::ZERO, |age| age + self.clock.now().since(*since))
    }
}
