//! Decides when calls to a distant shard leave although a batch is in flight.
//!
//! Calls to a near shard wait for the response to the previous batch, because fewer batches save processor time. For a distant shard,
//! that wait would double the latency. So its batches leave evenly over the time that a response takes.

use std::time::Duration;

use raft_actor::consensus::Time;

/// A shard is distant if its responses take at least this long.
const DISTANT_FROM: Duration = Duration::from_millis(20);
/// The least time between two batches.
const SPACING_MIN: Duration = Duration::from_millis(8);
/// How many batches leave in the time of one response. So a call waits for a twentieth of that time, on average.
const BATCHES_PER_RESPONSE: u32 = 10;
/// Maximum number of batches in flight. It leaves room for responses that are late.
const BATCHES_MAX: usize = 16;

/// The times of the batches to one shard.
#[derive(Debug, Default)]
pub(super) struct BatchPace {
    /// About the shortest time of a recent response. It falls at once and rises slowly, so that a failover or a busy moment does not look
    /// like distance.
    latency: Option<Duration>,
    departed_at: Time,
}

impl BatchPace {
    pub(super) fn record_departure(&mut self, now: Time) {
        self.departed_at = now;
    }

    pub(super) fn record_response(&mut self, took: Duration) {
        self.latency = Some(self.latency.map_or(took, |before| took.min(before + took.saturating_sub(before) / 16)));
    }

    /// Returns when another batch may leave, or `None` if it has to wait for a response.
    pub(super) fn next_batch_at(&self, in_flight: usize) -> Option<Time> {
        let latency = self.latency.filter(|latency| *latency >= DISTANT_FROM && in_flight < BATCHES_MAX)?;
        Some(self.departed_at.after((latency / BATCHES_PER_RESPONSE).max(SPACING_MIN)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_responses(millis: &[u64]) -> BatchPace {
        let mut pace = BatchPace::default();
        millis.iter().for_each(|took| pace.record_response(Duration::from_millis(*took)));
        pace.record_departure(Time::from_millis(1_000));
        pace
    }

    #[test]
    fn only_a_distant_shard_gets_overlapping_batches() {
        assert_eq!(after_responses(&[300, 100]).next_batch_at(1), Some(Time::from_millis(1_010)));
        assert_eq!(after_responses(&[100]).next_batch_at(BATCHES_MAX), None);
        assert_eq!(after_responses(&[2, 100, 100]).next_batch_at(1), None);
        assert_eq!(after_responses(&[]).next_batch_at(1), None);
    }
}
