//! The results of the trials for one line of the figure.

use std::time::Duration;

/// The times without a leader in all trials for one curve of Figure 16, shortest first.
#[derive(Debug, Clone)]
pub struct Summary {
    trials: usize,
    /// Contains only trials in which a leader was elected.
    downtimes: Vec<Duration>,
}

impl Summary {
    /// Summarizes these trials. `None` is a trial without an elected leader.
    pub fn of(trials: impl IntoIterator<Item = Option<Duration>>) -> Self {
        let trials: Vec<Option<Duration>> = trials.into_iter().collect();
        let mut downtimes: Vec<Duration> = trials.iter().copied().flatten().collect();
        downtimes.sort_unstable();
        Self { trials: trials.len(), downtimes }
    }

    /// Returns the number of trials.
    pub fn trials(&self) -> usize {
        self.trials
    }

    /// Returns the number of trials in which a leader was elected before the time limit.
    pub fn elected(&self) -> usize {
        self.downtimes.len()
    }

    /// Returns the number of trials in which a leader was elected within `limit`.
    pub fn elected_within(&self, limit: Duration) -> usize {
        self.downtimes.partition_point(|downtime| *downtime <= limit)
    }

    /// Returns the time within which this percentage of all trials ended, or `None` if fewer trials elected a leader.
    pub fn percentile(&self, percent: usize) -> Option<Duration> {
        let rank = (self.trials * percent).div_ceil(100).max(1);
        self.downtimes.get(rank - 1).copied()
    }

    /// Returns the mean, or `None` if not all trials elected a leader.
    pub fn mean(&self) -> Option<Duration> {
        let count = u32::try_from(self.trials).ok().filter(|count| *count > 0)?;
        (self.elected() == self.trials).then(|| self.downtimes.iter().sum::<Duration>() / count)
    }

    /// Returns pairs of a time in milliseconds and the percentage of trials that ended within it.
    pub fn cumulative(&self) -> impl Iterator<Item = (f64, f64)> {
        let percent = 100.0 / self.trials.max(1) as f64;
        self.downtimes.iter().zip(1_u32..).map(move |(downtime, rank)| (ms(*downtime), f64::from(rank) * percent))
    }
}

/// Converts a duration to milliseconds.
pub(super) fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
