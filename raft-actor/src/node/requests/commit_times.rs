//! Measures how long this leader's commands take to be committed.

use std::collections::VecDeque;
use std::sync::Arc;

use raft_actor_core::{LogIndex, Time};

use crate::latency::Histogram;

/// Commands that this leader has appended, until they are committed. There is one item for each batch, so the limits for
/// commands in progress also bound their number.
#[derive(Debug)]
pub(in crate::node) struct CommitLatencyTracker {
    /// The index of the last command of each batch, the number of its commands, and when they were appended.
    pub(in crate::node) appended: VecDeque<(LogIndex, u64, Time)>,
    pub(in crate::node) times: Arc<Histogram>,
}

impl CommitLatencyTracker {
    /// Creates a tracker of commit times that records them in the histogram `times`.
    pub(super) fn new(times: Arc<Histogram>) -> Self {
        Self { appended: VecDeque::new(), times }
    }

    /// Adds `count` commands that were appended at `at`. The last of them has the index `last`.
    pub(super) fn appended(&mut self, last: LogIndex, count: u64, at: Time) {
        self.appended.push_back((last, count, at));
    }

    /// Records the commands up to index `through`, which are committed now.
    pub(super) fn committed(&mut self, through: LogIndex, now: Time) {
        while let Some((_, count, at)) = self.appended.front().copied().filter(|(last, ..)| *last <= through) {
            self.appended.pop_front();
            self.times.record(now.since(at), count);
        }
    }

    /// Forgets all commands, because this node no longer leads. It may not learn when the next leader commits them.
    pub(super) fn clear(&mut self) {
        self.appended.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commit_latency_counts_each_command_once() {
        let mut times = CommitLatencyTracker::new(Arc::default());
        times.appended(LogIndex::new(3), 3, Time::from_millis(10));
        times.appended(LogIndex::new(5), 2, Time::from_millis(20));
        for (through, counted, sum_ms) in [(2, 0, 0), (4, 3, 60), (5, 5, 80), (9, 5, 80)] {
            times.committed(LogIndex::new(through), Time::from_millis(30));
            let read = times.times.read();
            assert_eq!((read.count, read.sum.as_millis()), (counted, sum_ms), "through {through}");
        }
    }

    #[test]
    fn commands_of_a_former_leader_do_not_count() {
        let mut times = CommitLatencyTracker::new(Arc::default());
        times.appended(LogIndex::new(3), 3, Time::from_millis(10));
        times.clear();
        times.committed(LogIndex::new(9), Time::from_millis(30));
        assert_eq!(times.times.read().count, 0);
    }
}
