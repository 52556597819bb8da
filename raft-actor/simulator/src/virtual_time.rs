//! Simulated time: one for the whole simulation, and a clock for each server, which may run fast or slow and may jump.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use raft_actor::consensus::Time;
use raft_actor::internal::clock::{SimulatedWork, TimeSource};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

/// The virtual time: microseconds since the simulation began.
#[derive(Debug, Clone, Default)]
pub(super) struct VirtualTime(Arc<AtomicU64>, Arc<Mutex<MaxClockGain>>);

/// How far a clock would be ahead of the virtual time if it always ran as fast as the fastest one, and made all jumps.
#[derive(Debug, Default)]
struct MaxClockGain {
    /// The gain in microseconds at the virtual time `at`.
    us: u64,
    at: u64,
    /// The rates of all clocks that are fast.
    rates: Vec<u64>,
}

impl VirtualTime {
    pub(super) fn now(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, micros: u64) {
        self.0.store(micros, Ordering::Relaxed);
    }

    /// Returns the gain of the clocks until now.
    fn clock_gain(&self) -> MutexGuard<'_, MaxClockGain> {
        let mut gain = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.now();
        let excess = gain.rates.iter().max().map_or(0, |rate| rate - CORRECT_RATE);
        gain.us += (now.saturating_sub(gain.at) * excess).div_ceil(CORRECT_RATE);
        gain.at = now;
        gain
    }
}

/// The rate of a correct clock: microseconds that it advances in a million microseconds of virtual time.
pub(super) const CORRECT_RATE: u64 = 1_000_000;

/// What a correct calendar shows at the virtual time 0, in seconds since 1970.
pub(super) const CALENDAR_START_S: u64 = 1_800_000_000;

/// The clock of a server, which also decides how long its disk and its state machine take.
#[derive(Debug)]
pub(super) struct NodeClock {
    world: VirtualTime,
    /// Whether syncing and applying take no time, whatever durations are set.
    takes_no_time: bool,
    state: Mutex<ClockState>,
}

#[derive(Debug)]
struct ClockState {
    /// The time that this server's clock showed at the virtual time `world_base`.
    local_base: u64,
    /// The virtual time at which the clock showed `local_base`.
    world_base: u64,
    /// Microseconds that the clock advances in a million microseconds of virtual time.
    rate: u64,
    sleepers: BTreeMap<(Time, u64), Waker>,
    sleepers_ever: u64,
    sync: WorkDurationRange,
    apply: WorkDurationRange,
    /// Number of syncs that were started, including those of snapshots.
    syncs: u64,
    /// Number of times that commands were applied or a snapshot was loaded.
    applies: u64,
    /// When the latest sync ends or has ended.
    synced_at: Time,
    /// When all work that has begun ends or has ended.
    busy_until: Time,
    /// How far the calendar is ahead of this clock, in seconds.
    calendar_error_s: i64,
    chance: ChaCha8Rng,
}

/// The duration of one piece of work, drawn between these two values in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WorkDurationRange {
    pub(super) min_us: u64,
    pub(super) max_us: u64,
}

impl WorkDurationRange {
    /// Work that takes no time.
    pub(super) const INSTANT: Self = Self { min_us: 0, max_us: 0 };

    /// Work that always takes the same time.
    pub(super) fn constant(duration: Duration) -> Self {
        let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX / 4);
        Self { min_us: us, max_us: us }
    }

    fn draw(self, chance: &mut ChaCha8Rng) -> Duration {
        if self.max_us == 0 {
            Duration::ZERO
        } else {
            Duration::from_micros(chance.random_range(self.min_us..=self.max_us))
        }
    }
}

impl NodeClock {
    /// Creates a correct clock for a server. `sync` is the range of durations of the server's disk syncs.
    pub(super) fn new(world: VirtualTime, seed: u64, sync: WorkDurationRange) -> Self {
        let state = ClockState {
            // Clocks of different machines show unrelated times.
            local_base: 1 + seed % 1_000_000,
            world_base: world.now(),
            rate: CORRECT_RATE,
            sleepers: BTreeMap::new(),
            sleepers_ever: 0,
            sync,
            apply: WorkDurationRange::INSTANT,
            syncs: 0,
            applies: 0,
            synced_at: Time::ZERO,
            busy_until: Time::ZERO,
            calendar_error_s: 0,
            chance: ChaCha8Rng::seed_from_u64(seed),
        };
        Self { world, takes_no_time: false, state: Mutex::new(state) }
    }

    /// Returns the clock of a server on which syncing and applying take no time.
    pub(super) fn with_instant_work(self) -> Self {
        Self { takes_no_time: true, ..self }
    }

    fn state(&self) -> MutexGuard<'_, ClockState> {
        // Every critical section leaves the state consistent, so a poisoned lock is safe to use.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the rate: from now on, the clock advances by `parts` microseconds in a million.
    pub(super) fn set_rate(&self, parts: u64) {
        let world = self.world.now();
        let mut state = self.state();
        state.local_base = state.at(world);
        state.world_base = world;
        let mut gain = self.world.clock_gain();
        if let Some(place) = gain.rates.iter().position(|rate| *rate == state.rate) {
            gain.rates.swap_remove(place);
        }
        gain.rates.extend((parts > CORRECT_RATE).then_some(parts));
        state.rate = parts.max(1);
    }

    /// Returns the time of a clock that always runs as fast as the fastest one in the simulation, and makes all jumps.
    pub(super) fn fastest_clock_time(&self) -> Time {
        Time::from_micros(self.world.now() + self.world.clock_gain().us)
    }

    /// Makes the clock advance at the correct rate again. It does not go back to the correct time.
    pub(super) fn reset_rate(&self) {
        self.set_rate(CORRECT_RATE);
    }

    /// Moves the clock forward, as after a suspension of the machine. A monotonic clock never goes back.
    pub(super) fn jump(&self, by: Duration) {
        let by_us = u64::try_from(by.as_micros()).unwrap_or(u64::MAX / 4);
        self.state().local_base += by_us;
        self.world.clock_gain().us += by_us;
    }

    /// Lets the calendar be ahead of the true date by this many seconds, and less than one more, whatever this clock has gained or lost.
    pub(super) fn set_calendar_error(&self, seconds: i64) {
        let world = self.world.now();
        let mut state = self.state();
        let gained_us = state.at(world).cast_signed() - world.cast_signed();
        state.calendar_error_s = seconds - gained_us.div_euclid(1_000_000);
    }

    /// Sets the duration of syncs from now on.
    pub(super) fn set_sync_duration(&self, pace: WorkDurationRange) {
        self.state().sync = pace;
    }

    /// Sets the duration of applying one entry from now on.
    pub(super) fn set_apply_duration(&self, pace: WorkDurationRange) {
        self.state().apply = pace;
    }

    /// Returns how many syncs were started so far.
    pub(super) fn sync_count(&self) -> u64 {
        self.state().syncs
    }

    /// Returns how often commands were applied or a snapshot was loaded so far.
    pub(super) fn apply_count(&self) -> u64 {
        self.state().applies
    }

    /// Returns the virtual time at which the first timer expires.
    pub(super) fn next_timer_expiry(&self) -> Option<u64> {
        let state = self.state();
        let ((local, _), _) = state.sleepers.first_key_value()?;
        let ahead = local.as_micros().saturating_sub(state.local_base);
        Some(state.world_base + (ahead.saturating_mul(CORRECT_RATE)).div_ceil(state.rate))
    }

    /// Wakes all tasks whose timers have expired.
    pub(super) fn wake_due_timers(&self) {
        let mut state = self.state();
        let now = Time::from_micros(state.at(self.world.now()));
        let later = state.sleepers.split_off(&(now, u64::MAX));
        let due = std::mem::replace(&mut state.sleepers, later);
        drop(state);
        due.into_values().for_each(Waker::wake);
    }

    /// Drops the timers of a process that has ended.
    pub(super) fn drop_timers(&self) {
        let mut state = self.state();
        state.synced_at = Time::ZERO;
        state.busy_until = Time::ZERO;
        let gone = std::mem::take(&mut state.sleepers);
        drop(state);
        drop(gone);
    }

    /// Returns how long the current sync will still take.
    pub(super) fn sync_time_left(&self) -> Duration {
        let state = self.state();
        state.synced_at.since(Time::from_micros(state.at(self.world.now())))
    }

    /// Returns how long the disk and the state machines still need for the work that they have begun. Its duration is drawn at its
    /// start, so it can outlast the fault that has made it slow.
    pub(super) fn work_time_left(&self) -> Duration {
        let now = self.now();
        self.state().busy_until.since(now)
    }
}

impl ClockState {
    fn at(&self, world: u64) -> u64 {
        self.local_base + (world - self.world_base).saturating_mul(self.rate) / CORRECT_RATE
    }
}

impl TimeSource for NodeClock {
    fn now(&self) -> Time {
        Time::from_micros(self.state().at(self.world.now()))
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        let mut state = self.state();
        state.sleepers_ever += 1;
        let key = (time, state.sleepers_ever);
        state.sleepers.insert(key, waker.clone());
    }

    fn calendar_since_1970(&self) -> Duration {
        let start = CALENDAR_START_S.saturating_add_signed(self.state().calendar_error_s);
        Duration::from_secs(start) + self.now().since(Time::ZERO)
    }

    fn takes_no_time(&self) -> bool {
        self.takes_no_time
    }

    fn duration_of(&self, work: SimulatedWork) -> Duration {
        if self.takes_no_time {
            return Duration::ZERO;
        }
        let state = &mut *self.state();
        match work {
            SimulatedWork::Sync | SimulatedWork::Save => state.syncs += 1,
            SimulatedWork::Apply { .. } | SimulatedWork::Load => state.applies += 1,
        }
        let now = Time::from_micros(state.at(self.world.now()));
        let duration = match work {
            SimulatedWork::Sync => {
                let duration = state.sync.draw(&mut state.chance);
                state.synced_at = now.after(duration);
                duration
            }
            SimulatedWork::Apply { entries } => {
                state.apply.draw(&mut state.chance) * u32::try_from(entries.min(1000)).expect("a thousand at most")
            }
            // A snapshot syncs a file and its directory. The disk is as slow for them as it is for the log.
            SimulatedWork::Save => state.sync.draw(&mut state.chance) * 2,
            SimulatedWork::Load => state.apply.draw(&mut state.chance) * 100,
        };
        state.busy_until = state.busy_until.max(now.after(duration));
        duration
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock() -> (VirtualTime, NodeClock) {
        let world = VirtualTime::default();
        (world.clone(), NodeClock::new(world, 7, WorkDurationRange::INSTANT))
    }

    #[test]
    fn fast_clock_wakes_sleepers_early() {
        let (world, clock) = clock();
        let start = clock.now();
        clock.set_rate(2_000_000);
        clock.wake_at(start.after(Duration::from_millis(10)), Waker::noop());
        assert_eq!(clock.next_timer_expiry(), Some(5_000));
        world.set(5_000);
        clock.wake_due_timers();
        assert_eq!(clock.next_timer_expiry(), None);
    }

    #[test]
    fn slow_batch_outlasts_its_fault() {
        let (world, clock) = clock();
        clock.set_apply_duration(WorkDurationRange::constant(Duration::from_millis(10)));
        clock.duration_of(SimulatedWork::Apply { entries: 1_000 });
        world.set(1_000_000);
        clock.set_apply_duration(WorkDurationRange::INSTANT);
        clock.duration_of(SimulatedWork::Apply { entries: 1 });
        assert_eq!(clock.work_time_left(), Duration::from_secs(9));
        clock.drop_timers();
        assert_eq!(clock.work_time_left(), Duration::ZERO);
    }

    #[test]
    fn clock_jump_makes_sleepers_due() {
        let (world, clock) = clock();
        clock.wake_at(clock.now().after(Duration::from_secs(10)), Waker::noop());
        world.set(1_000);
        clock.jump(Duration::from_secs(60));
        assert!(clock.next_timer_expiry().is_some_and(|at| at <= 1_000));
    }

    #[test]
    fn clock_never_goes_back() {
        let (world, clock) = clock();
        let mut last = clock.now();
        for (at, rate) in [(1_000, 1_500_000), (2_000, 500_000), (2_000, 1_000_000), (9_000, 999_999)] {
            world.set(at);
            clock.set_rate(rate);
            assert!(clock.now() >= last);
            last = clock.now();
        }
    }
}
