//! Delays between attempts.

use std::time::Duration;

/// Maximum delay, whatever the user configures. A longer one could overflow when it is doubled.
const LONGEST: Duration = Duration::from_secs(365 * 24 * 3_600);

/// The delay before the next attempt. It doubles up to a limit. Half of it is random, so that clients that lost the
/// same node do not all return at once.
#[derive(Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    /// Returns delays that grow from `min` to `max`.
    pub fn new(min: Duration, max: Duration) -> Self {
        let min = min.min(LONGEST);
        let max = max.min(LONGEST);
        Self { min, max, next: min }
    }

    /// Sets the delay to its minimum.
    pub fn reset(&mut self) {
        self.next = self.min;
    }

    /// Sets the delay to its maximum, because the last attempt failed in a way that a quick retry would only repeat.
    pub fn set_to_maximum(&mut self) {
        self.next = self.max;
    }

    /// Returns the next delay, whose random half is determined by `random`.
    pub fn next_delay(&mut self, random: u64) -> Duration {
        let now = self.next.min(self.max);
        self.next = (now * 2).min(self.max);
        now - now / 2_048 * u32::try_from(random % 1_024).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A wait is never shorter than half of its nominal length.
    #[test]
    fn backoff_doubles_up_to_limit_with_jitter() {
        let min = Duration::from_millis(20);
        let max = Duration::from_secs(1);
        let mut backoff = Backoff::new(min, max);
        let mut expected = min;
        for _ in 0..20 {
            let wait = backoff.next_delay(u64::MAX);
            assert!(wait <= expected && wait >= expected / 2, "{wait:?} of {expected:?}");
            expected = (expected * 2).min(max);
        }
        backoff.reset();
        assert!(backoff.next_delay(u64::MAX) <= min);
        backoff.set_to_maximum();
        assert!(backoff.next_delay(u64::MAX) >= max / 2);
    }

    #[test]
    fn maximum_backoff_does_not_overflow() {
        let mut backoff = Backoff::new(Duration::MAX, Duration::MAX);
        assert!((0..3).all(|_| backoff.next_delay(u64::MAX) >= LONGEST / 2));
    }
}
