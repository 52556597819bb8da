//! How long commits, syncs and the state machine take, as histograms with fixed buckets.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor_core::Time;

/// Upper limits of the buckets in the units of their histogram. One more bucket holds everything above the last limit.
const LIMITS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000,
];

/// Counts durations by size. Any thread can record and read. It never allocates. Its unit is a microsecond by default.
#[derive(Debug, Default)]
pub(crate) struct Histogram<const UNIT_NS: u32 = 1_000> {
    buckets: [AtomicU64; LIMITS.len() + 1],
    sum_units: AtomicU64,
}

impl Latency {
    /// Reads several histograms as one.
    pub(crate) fn sum_of<'a, const UNIT_NS: u32>(histograms: impl Iterator<Item = &'a Histogram<UNIT_NS>>) -> Self {
        let total = Histogram::<UNIT_NS>::default();
        for Histogram { buckets, sum_units } in histograms {
            for (sum, part) in total.buckets.iter().zip(buckets).chain([(&total.sum_units, sum_units)]) {
                sum.fetch_add(part.load(Ordering::Relaxed), Ordering::Relaxed);
            }
        }
        total.read()
    }
}

impl<const UNIT_NS: u32> Histogram<UNIT_NS> {
    const UNITS_PER_SECOND: u64 = 1_000_000_000 / UNIT_NS as u64;

    fn duration_of(units: u64) -> Duration {
        Duration::new(units / Self::UNITS_PER_SECOND, (units % Self::UNITS_PER_SECOND) as u32 * UNIT_NS)
    }

    /// Records that each of `count` events took this long.
    pub(crate) fn record(&self, took: Duration, count: u64) {
        let of_seconds = took.as_secs().saturating_mul(Self::UNITS_PER_SECOND);
        let units = of_seconds.saturating_add((took.subsec_nanos() / UNIT_NS).into());
        let bucket = LIMITS.partition_point(|limit| *limit < units);
        self.buckets[bucket].fetch_add(count, Ordering::Relaxed);
        self.sum_units.fetch_add(units.saturating_mul(count), Ordering::Relaxed);
    }

    /// Returns the histogram's counts. They are read one by one, so an event that is recorded meanwhile may be in only
    /// some of them.
    pub(crate) fn read(&self) -> Latency {
        let counts: Vec<u64> = self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed)).collect();
        let mut count = 0;
        let up_to = LIMITS.into_iter().zip(&counts).map(|(limit, more)| {
            count += more;
            (Self::duration_of(limit), count)
        });
        Latency {
            up_to: up_to.collect(),
            count: counts.iter().sum(),
            sum: Self::duration_of(self.sum_units.load(Ordering::Relaxed)),
        }
    }
}

/// Measures how long work takes at present that is done again and again, such as a sync.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct WorkTimer {
    /// When the work in progress began.
    began: Option<Time>,
    /// How long the work took the last two times, and when it last ended.
    took: [Duration; 2],
    ended: Time,
}

impl WorkTimer {
    pub(crate) fn begin(&mut self, now: Time) {
        self.began = Some(now);
    }

    pub(crate) fn end(&mut self, now: Time) {
        *self = Self { began: None, took: [self.took[1], self.age(now)], ended: now };
    }

    /// Returns how long the work in progress has taken so far.
    pub(crate) fn age(&self, now: Time) -> Duration {
        self.began.map_or(Duration::ZERO, |began| now.since(began))
    }

    /// Returns how long the work takes. Finished work counts for `valid_for`, and only if it was that slow twice in a row.
    pub(crate) fn delay(&self, now: Time, valid_for: Duration) -> Duration {
        let is_valid = self.began.unwrap_or(now).since(self.ended) < valid_for;
        self.age(now).max(if is_valid { self.took[0].min(self.took[1]) } else { Duration::ZERO })
    }
}

/// How long events of one kind have taken since the node started.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Latency {
    /// For each upper limit of a bucket, in ascending order: how many events took at most this long.
    pub up_to: Vec<(Duration, u64)>,
    /// Total number of measured events.
    pub count: u64,
    /// Sum of the durations of all measured events.
    pub sum: Duration,
}

/// How long the steps of a write take on a node; see [`RaftAdmin::latencies`](crate::RaftAdmin::latencies).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Latencies {
    /// From appending a command to the log of this node, while it leads, until the command is committed and durable here.
    /// One event for each command.
    pub commit: Latency,
    /// Writing and syncing the log of the host, for all its groups. One event for each sync. Empty if the log does not use
    /// a disk.
    pub sync: Latency,
    /// How long the state machine takes to apply a batch of entries. One event for each batch.
    pub apply: Latency,
}

/// The histograms of one group. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct GroupLatencies {
    pub(crate) commit: Arc<Histogram>,
    pub(crate) apply: Arc<Histogram>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_buckets_are_cumulative() {
        let histogram: Histogram = Histogram::default();
        histogram.record(Duration::from_micros(100), 1);
        histogram.record(Duration::from_micros(101), 2);
        histogram.record(Duration::from_secs(60), 1);
        let read = histogram.read();
        assert_eq!(read.up_to[..2], [(Duration::from_micros(100), 1), (Duration::from_micros(250), 3)]);
        assert_eq!(read.up_to.last(), Some(&(Duration::from_secs(10), 3)), "a minute is above all limits");
        assert_eq!((read.count, read.sum), (4, Duration::from_micros(60_000_302)));
    }
}
