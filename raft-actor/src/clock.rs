//! The only place that reads the time.
//!
//! A host normally runs on the clock of the machine. A simulation passes a [`TimeSource`] instead. Then nothing in the
//! host reads the machine's time. The source also decides how long work takes that needs time on real hardware, such as
//! writing to a disk.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime};

use raft_actor_core::Time;
use tokio::time::Instant;

/// A monotonic clock. All actors of a host share one, so that its readings can be compared.
///
/// The machine's clock follows the clock of the tokio runtime that it is used in. If a test pauses or advances that
/// one, this clock pauses or advances with it.
#[derive(Debug, Clone)]
pub struct Clock {
    source: ClockSource,
    /// Only the hosts of a test's cluster have this.
    skipped: Option<SkippedTime>,
}

/// The time that a test has skipped. It counts for the date and for the log time, and for no timeout. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct SkippedTime(Arc<AtomicU64>);

impl SkippedTime {
    pub(crate) fn add(&self, time: Duration) {
        self.0.fetch_add(deadline_millis(time), Ordering::SeqCst);
    }

    pub(crate) fn get(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::SeqCst))
    }
}

#[derive(Clone)]
enum ClockSource {
    Machine {
        start: Instant,
        /// The time since boot, as [`boot_time`] returned it just before this clock started.
        boot_time_at_start: Option<Duration>,
    },
    Given(Arc<dyn TimeSource>),
}

/// A source of time that replaces the machine's clock in simulations.
pub trait TimeSource: Send + Sync + 'static {
    /// Returns the time now. It never goes backwards.
    fn now(&self) -> Time;

    /// Wakes `waker` when [`now`](Self::now) has reached `time`, or earlier. A later call does not cancel this one.
    fn wake_at(&self, time: Time, waker: &Waker);

    /// Returns how long this work takes in the simulation, in addition to the real time that it needs.
    fn duration_of(&self, work: SimulatedWork) -> Duration;

    /// Returns how long the simulated computer has been suspended in total, which [`now`](Self::now) does not show.
    fn suspended(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether [`duration_of`](Self::duration_of) is always zero. If so, a node uses direct calls instead of
    /// messages where it can, as it does on the machine's clock.
    fn takes_no_time(&self) -> bool {
        false
    }

    /// Returns what the simulated computer's calendar shows, as the time since 1970. It may jump in both directions. By default it is
    /// 2027-01-15 08:00 UTC plus [`now`](Self::now).
    fn calendar_since_1970(&self) -> Duration {
        Duration::from_secs(1_800_000_000) + self.now().since(Time::ZERO)
    }
}

/// Work that takes time on real hardware.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SimulatedWork {
    /// Making the writes to the log durable.
    Sync,
    /// Applying entries to the state machine.
    Apply {
        /// The number of entries.
        entries: usize,
    },
    /// Writing a snapshot of the state machine.
    Save,
    /// Loading a snapshot into the state machine.
    Load,
}

impl Clock {
    /// Returns the machine's clock. It starts now, a little after [`Time::ZERO`].
    #[expect(clippy::disallowed_methods, reason = "this is the place")]
    pub fn start() -> Self {
        // Read the boot time first, so that the clock that includes suspensions is never behind the clock that omits
        // them.
        let boot_time_at_start = boot_time();
        Self { source: ClockSource::Machine { start: Instant::now(), boot_time_at_start }, skipped: None }
    }

    /// Returns a clock that shows the time of `source`.
    pub fn of(source: Arc<dyn TimeSource>) -> Self {
        Self { source: ClockSource::Given(source), skipped: None }
    }

    pub(crate) fn with_skipped(self, skipped: Option<SkippedTime>) -> Self {
        Self { skipped, ..self }
    }

    pub(crate) fn skipped(&self) -> Option<&SkippedTime> {
        self.skipped.as_ref()
    }

    /// Returns the time now.
    pub fn now(&self) -> Time {
        match &self.source {
            ClockSource::Machine { start, .. } => Time::ZERO.after(start.elapsed()).after(Duration::from_micros(1)),
            ClockSource::Given(source) => source.now(),
        }
    }

    /// Waits until `time`. Accurate to a millisecond, and never early. On the machine's clock it needs a tokio runtime.
    #[expect(clippy::disallowed_methods, reason = "this is the place")]
    pub async fn sleep_until(&self, time: Time) {
        match &self.source {
            ClockSource::Machine { start, .. } => tokio::time::sleep_until(*start + time.since(Time::ZERO)).await,
            ClockSource::Given(source) => Sleep { source: Arc::clone(source), until: time, asleep: None }.await,
        }
    }

    /// Waits for `duration`; see [`sleep_until`](Self::sleep_until).
    pub async fn sleep(&self, duration: Duration) {
        self.sleep_until(self.now().after(duration)).await;
    }

    /// Returns the time now on a clock that also runs while the machine is suspended. It is ahead of [`now`](Self::now) by
    /// [`suspended`](Self::suspended). Only Linux has such a clock. On other systems, this is `now`.
    pub(crate) fn now_with_suspensions(&self) -> Time {
        match &self.source {
            ClockSource::Machine { boot_time_at_start, .. } => match (boot_time(), boot_time_at_start) {
                (Some(now), Some(start)) => {
                    Time::ZERO.after(now.saturating_sub(*start)).after(Duration::from_micros(1))
                }
                (None, _) | (_, None) => self.now(),
            },
            ClockSource::Given(source) => {
                // First read the clock that stops while the machine is suspended. A suspension between the two readings
                // is then included.
                let now = source.now();
                now.after(source.suspended())
            }
        }
    }

    /// Returns how long the machine has been suspended since this clock started. [`now`](Self::now) does not show that
    /// time. Only Linux reports it, and a virtual machine that is paused from outside does not notice. The result may be
    /// too small by the time between two readings of clocks, but it is never too large.
    pub(crate) fn suspended(&self) -> Duration {
        match &self.source {
            ClockSource::Machine { .. } => {
                // First read the clock that includes suspensions. If the thread is interrupted between the two
                // readings, the result is then too small, not too large.
                let all = self.now_with_suspensions();
                all.since(self.now())
            }
            ClockSource::Given(source) => source.suspended(),
        }
    }

    /// Returns the date in milliseconds since 1970. It may jump in both directions.
    #[expect(clippy::disallowed_methods, reason = "this is the place")]
    pub(crate) fn unix_ms(&self) -> u64 {
        match &self.source {
            ClockSource::Machine { .. } => {
                unix_millis(SystemTime::now() + self.skipped().map_or(Duration::ZERO, SkippedTime::get))
            }
            ClockSource::Given(source) => millis(source.calendar_since_1970()),
        }
    }

    /// Returns bytes that no client can predict. A simulation derives them from its time, so that it can be repeated.
    #[expect(clippy::disallowed_methods, reason = "a builder's seed is too short for secrets")]
    pub(crate) fn seed(&self) -> [u8; 32] {
        match &self.source {
            ClockSource::Machine { .. } => rand::random(),
            ClockSource::Given(source) => std::array::from_fn(|at| source.now().as_micros().to_le_bytes()[at % 8]),
        }
    }

    /// Returns whether work takes no simulated time. If so, a node can call a function directly and use the result at
    /// once.
    pub(crate) fn takes_no_time(&self) -> bool {
        match &self.source {
            ClockSource::Machine { .. } => true,
            ClockSource::Given(source) => source.takes_no_time(),
        }
    }

    /// Returns how long `work` takes in addition to the real time that it needs. Zero except in a simulation.
    pub(crate) fn duration_of(&self, work: SimulatedWork) -> Duration {
        match &self.source {
            ClockSource::Machine { .. } => Duration::ZERO,
            ClockSource::Given(source) => source.duration_of(work),
        }
    }
}

/// Returns the whole milliseconds of a duration.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the whole milliseconds since 1970, or 0 for an earlier date.
pub(crate) fn unix_millis(date: SystemTime) -> u64 {
    date.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

/// The end of the year 9999, in milliseconds since 1970. Each platform's `SystemTime` can hold it.
pub(crate) const DATE_MS_MAX: u64 = 253_402_300_799_999;

/// Returns the milliseconds of a deadline, rounded up, so that nothing happens before it.
pub(crate) fn deadline_millis(deadline: Duration) -> u64 {
    millis(deadline.saturating_add(Duration::from_nanos(999_999)))
}

/// Returns the time since the machine was booted, including the time when it was suspended.
#[cfg(target_os = "linux")]
fn boot_time() -> Option<Duration> {
    use rustix::time::{ClockId, clock_gettime};
    Duration::try_from(clock_gettime(ClockId::Boottime)).ok()
}

#[cfg(not(target_os = "linux"))]
fn boot_time() -> Option<Duration> {
    None
}

impl fmt::Debug for ClockSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Machine { start, .. } => f.debug_struct("Machine").field("start", start).finish(),
            Self::Given(source) => f.debug_tuple("Given").field(&source.now()).finish(),
        }
    }
}

/// A future that waits until a [`TimeSource`] has reached a time.
struct Sleep {
    source: Arc<dyn TimeSource>,
    until: Time,
    /// The waker that was already registered with the source.
    asleep: Option<Waker>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.source.now() >= self.until {
            return Poll::Ready(());
        }
        // Register each waker once. A source that keeps a list of sleepers would otherwise get an entry for each poll.
        if !self.asleep.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            self.source.wake_at(self.until, cx.waker());
            self.asleep = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}
