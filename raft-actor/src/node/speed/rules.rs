//! Decides from measured times what counts as slow, and when a slow leader hands over. No safety depends on these rules.

use std::time::Duration;

use raft_actor_core::Time;

use crate::envelope::SpeedReport;

/// The time between two measurements.
pub(super) const SAMPLE_EVERY: Duration = Duration::from_millis(250);
/// Shorter delays are not reported. So a member without a report may be this slow.
pub(super) const NOTICED: Duration = Duration::from_millis(25);
/// A member is *much* slower than another one if it takes this many times as long.
const MUCH_SLOWER: u32 = 4;
/// How long a leader has to be much slower than a voter, without a break, before it hands over.
const HAND_OVER_AFTER: Duration = Duration::from_secs(5);
/// How long a member declines the leadership after it has first handed it over, and after any later time at most.
const DECLINES_FIRST: Duration = Duration::from_secs(60);
const DECLINES_MAX: Duration = Duration::from_secs(24 * 3600);

impl SpeedReport {
    /// Returns how long a write would wait for this member if it led.
    pub(super) fn delay(&self) -> Duration {
        self.disk + self.machine
    }
}

pub(super) fn is_much_slower(delay: Duration, other: Duration) -> bool {
    delay >= other.max(NOTICED) * MUCH_SLOWER
}

/// Returns whether a voter would serve much worse than its leader, or could not even sync its vote before a transfer ends.
pub(super) fn is_too_slow_to_lead(voter: &SpeedReport, leader: &SpeedReport, election_timeout: Duration) -> bool {
    is_much_slower(voter.delay(), leader.delay()) || voter.disk >= election_timeout / 2
}

/// A delay that has lasted for three samples, so that a short pause does not count. It falls at once.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LastingDelay([Duration; 3]);

impl LastingDelay {
    pub(super) fn record(&mut self, sample: Duration) {
        self.0 = [self.0[1], self.0[2], if sample < NOTICED { Duration::ZERO } else { sample }];
    }

    pub(super) fn get(&self) -> Duration {
        self.0[0].min(self.0[1]).min(self.0[2])
    }

    /// Returns whether the last sample was slow.
    pub(super) fn has_begun(&self) -> bool {
        !self.0[2].is_zero()
    }
}

/// When a leader that is much slower than another voter hands over.
///
/// Leading itself may be what makes a member slow, for example through expensive reads. Then each successor gets slow in
/// turn. So a member that has handed over *declines* the leadership, four times as long each time, and it does not circle.
#[derive(Debug, Default)]
pub(super) struct HandOverRule {
    slower_since: Option<Time>,
    /// Number of attempts in this leadership. Writes wait during each, so the next one comes twice as late.
    attempts: u32,
    declined_for: Duration,
    declines_until: Time,
}

impl HandOverRule {
    /// Records whether a much faster voter could take over. Returns whether that has been so for long enough.
    pub(super) fn is_due(&mut self, has_faster_voter: bool, now: Time) -> bool {
        self.slower_since = has_faster_voter.then(|| self.slower_since.unwrap_or(now));
        self.slower_since.is_some_and(|since| now.since(since) >= HAND_OVER_AFTER * (1 << self.attempts.min(5)))
    }

    pub(super) fn record_attempt(&mut self, now: Time) {
        if self.attempts == 0 {
            // Forget a hand-over that is long ago.
            let is_recent = now.since(self.declines_until) < DECLINES_MAX;
            self.declined_for = (self.declined_for * 4 * u32::from(is_recent)).clamp(DECLINES_FIRST, DECLINES_MAX);
        }
        self.slower_since = None;
        self.attempts = self.attempts.saturating_add(1);
        self.declines_until = now.after(self.declined_for);
    }

    pub(super) fn on_role_change(&mut self) {
        self.slower_since = None;
        self.attempts = 0;
    }

    pub(super) fn declines_for(&self, now: Time) -> Duration {
        self.declines_until.since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_pause_is_no_lasting_delay() {
        let mut delay = LastingDelay::default();
        let lasting = [200, 450, 1, 300, 400, 350, 500, 2].map(|ms| {
            delay.record(Duration::from_millis(ms));
            delay.get().as_millis()
        });
        assert_eq!(lasting, [0, 0, 0, 0, 0, 300, 350, 0]);
    }

    #[test]
    fn failed_hand_overs_back_off() {
        let mut rule = HandOverRule::default();
        let mut attempt = |second: &u64| {
            let now = Time::from_millis(second * 1000);
            rule.is_due(*second != 3, now).then(|| rule.record_attempt(now)).is_some()
        };
        assert_eq!((0..90).filter(&mut attempt).collect::<Vec<_>>(), [9, 20, 41, 82]);
    }

    #[test]
    fn member_declines_longer_after_each_hand_over() {
        let mut rule = HandOverRule::default();
        let minutes = [0, 2, 10, 10_000].map(|minute| {
            let now = Time::from_millis(minute * 60_000);
            rule.record_attempt(now);
            rule.on_role_change();
            rule.declines_for(now).as_secs() / 60
        });
        assert_eq!(minutes, [1, 4, 16, 1]);
    }
}
