//! Lets a busy shard collect its messages, because a batch costs as much as several messages.
//!
//! In each *window*, a shard may send about one partly filled batch to each other shard. A shard that has sent fewer lately does not
//! wait, and neither does a full batch. Deliveries get slow when the hosts run out of processor time. The window then grows with them,
//! so that the batches are fullest when that helps most. While few messages are on their way, a pause would collect nothing, so such
//! batches hardly count.

use std::time::Duration;

use raft_actor::consensus::Time;

const WINDOW_MIN: Duration = Duration::from_millis(200);
const WINDOW_MAX: Duration = Duration::from_secs(1);
/// Between these limits, the window lasts as long as this many deliveries take one after another.
const ROUND_TRIPS: u32 = 8;
/// With few shards, the window has room for this many batches nevertheless.
const BATCHES_MIN: u32 = 64;
/// Below this load, this many batches count as one. So an endless chain of messages still pauses.
const LOAD_MIN: usize = 4;
const IDLE_DISCOUNT: u32 = 64;

pub(super) struct Pacing {
    window: Duration,
    batches_per_window: u32,
    /// Each batch moves this time forward by its share of the window.
    used_until: Time,
}

impl Pacing {
    pub(super) fn new(shards: u32) -> Self {
        Self { window: WINDOW_MIN, batches_per_window: shards.max(BATCHES_MIN), used_until: Time::ZERO }
    }

    /// `load`: the number of its messages, plus that of the batches in flight.
    pub(super) fn record_partial_batch(&mut self, now: Time, load: usize) {
        let discount = if load < LOAD_MIN { IDLE_DISCOUNT } else { 1 };
        self.used_until = self.used_until.max(now).after(self.window / self.batches_per_window / discount);
    }

    /// Adapts the window to the time that a delivery took. It is an average, so one receiver that was down hardly changes it.
    pub(super) fn record_delivery(&mut self, took: Duration) {
        self.window = (15 * self.window + took.saturating_mul(ROUND_TRIPS).clamp(WINDOW_MIN, WINDOW_MAX)) / 16;
    }

    /// Returns how long partly filled batches have to wait from now on.
    pub(super) fn pause(&self, now: Time) -> Duration {
        self.used_until.since(now).saturating_sub(self.window).min(self.window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pause in milliseconds after deliveries with these times, and this many batches at once.
    fn pause_after(deliveries_ms: &[u64], batches: u32) -> u64 {
        let mut pacing = Pacing::new(64);
        let now = Time::from_millis(5_000);
        deliveries_ms.iter().for_each(|took| pacing.record_delivery(Duration::from_millis(*took)));
        (0..batches).for_each(|_| pacing.record_partial_batch(now, LOAD_MIN));
        (1e3 * pacing.pause(now).as_secs_f64()).round() as u64
    }

    #[test]
    fn one_batch_for_each_shard_never_waits() {
        assert_eq!([pause_after(&[], 64), pause_after(&[500; 200], 64)], [0, 0]);
    }

    #[test]
    fn single_messages_one_after_another_do_not_wait() {
        let mut pacing = Pacing::new(1);
        for now in (0..10_000).map(|hop| Time::ZERO.after(hop * Duration::from_micros(100))) {
            pacing.record_partial_batch(now, 1);
            assert_eq!(pacing.pause(now), Duration::ZERO);
        }
    }

    #[test]
    fn pause_follows_the_time_of_deliveries_within_limits() {
        assert_eq!([1, 50, 5_000].map(|took| pause_after(&[took; 200], 128)), [200, 400, 1_000]);
        assert_eq!(pause_after(&[[5_000; 200], [1; 200]].concat(), 128), 200, "the hosts have recovered");
        assert_eq!(pause_after(&[3_600_000], 128), 250, "one receiver was down for an hour");
    }
}
