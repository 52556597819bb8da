//! The clock of a server. It can run fast, run slowly, and be set forward.

use raft_actor_core::Time;

/// The time that all clocks show at the beginning. It is an hour and not zero, as on hosts that have been running for a
/// while.
const FIRST_READING_US: u64 = 3_600_000_000;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    /// Virtual time at which the clock was last set.
    set_at_us: u64,
    shown_us: u64,
    /// Rate of the clock: 1000 is correct, 1100 gains a tenth.
    permille: u64,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self { set_at_us: 0, shown_us: FIRST_READING_US, permille: 1000 }
    }

    pub(crate) fn rate_permille(&self) -> u64 {
        self.permille
    }

    /// Returns the time that this clock shows at the virtual time `now_us`.
    pub(crate) fn read(&self, now_us: u64) -> Time {
        let passed_us = now_us.saturating_sub(self.set_at_us);
        Time::from_micros(self.shown_us.saturating_add(passed_us.saturating_mul(self.permille) / 1000))
    }

    /// Returns the virtual time at which the clock will read `time`, or `None` if it never will.
    pub(crate) fn virtual_time_of(&self, time: Time) -> Option<u64> {
        if time == Time::NEVER {
            return None;
        }
        let left_us = time.as_micros().saturating_sub(self.shown_us);
        if self.permille == 1000 {
            // This is the fast path for correct clocks, because the function is called for every event.
            return left_us.checked_add(self.set_at_us);
        }
        left_us.checked_mul(1000)?.div_ceil(self.permille).checked_add(self.set_at_us)
    }

    /// Returns the virtual time at which the clock showed `time`, even if the clock was set since then.
    pub(crate) fn past_virtual_time_of(&self, time: Time) -> u64 {
        match self.shown_us.checked_sub(time.as_micros()) {
            Some(before_us) => self.set_at_us.saturating_sub(before_us.saturating_mul(1000) / self.permille),
            None => self.virtual_time_of(time).unwrap_or(u64::MAX),
        }
    }

    /// Changes the rate from now on.
    pub(crate) fn set_rate(&mut self, now_us: u64, permille: u64) {
        *self = Self { set_at_us: now_us, shown_us: self.read(now_us).as_micros(), permille: permille.max(1) };
    }

    /// Stops the clock for this many microseconds of virtual time.
    pub(crate) fn stop_for(&mut self, now_us: u64, us: u64) {
        *self = Self { set_at_us: now_us + us, shown_us: self.read(now_us).as_micros(), permille: self.permille };
    }

    /// Sets the clock to `time`, unless the clock already shows a later time.
    pub(crate) fn set_forward(&mut self, now_us: u64, time: Time) {
        let shown_us = self.read(now_us).as_micros().max(time.as_micros());
        *self = Self { set_at_us: now_us, shown_us, permille: self.permille };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_reaches_a_time_exactly_when_predicted() {
        for permille in [1, 333, 999, 1000, 1001, 3000] {
            let mut clock = Clock::new();
            clock.set_rate(77, permille);
            for ahead_us in [0, 1, 7, 1000, 123_457] {
                let time = Time::from_micros(clock.read(77).as_micros() + ahead_us);
                let at_us = clock.virtual_time_of(time).expect("it comes");
                assert!(clock.read(at_us) >= time, "{permille} {ahead_us}");
                assert!(ahead_us == 0 || clock.read(at_us - 1) < time, "{permille} {ahead_us}");
            }
        }
        assert_eq!(Clock::new().virtual_time_of(Time::NEVER), None);
    }

    #[test]
    fn clock_that_is_set_forward_never_goes_back() {
        let mut clock = Clock::new();
        let before = clock.read(5_000);
        clock.set_forward(5_000, Time::ZERO);
        assert_eq!(clock.read(5_000), before);
        clock.set_forward(5_000, Time::from_micros(before.as_micros() + 9));
        assert_eq!(clock.read(5_001).as_micros(), before.as_micros() + 10);
        assert_eq!(clock.past_virtual_time_of(before), 4_991, "9 us before it was set, by what it shows");
    }
}
