//! Measures in rounds whether a future voter keeps up with the growing log (dissertation 4.2.1).
//!
//! When a round begins, the leader notes where its log ends. The round ends when the future voter holds all entries up
//! to there. The first round may take as long as a snapshot takes to send. If the future voter is fast enough, each
//! round is shorter than the one before. Once a round takes less than an election timeout, the server may become a
//! voter, because commits will not wait longer than that for it.

use std::time::Duration;

use crate::{LogIndex, Time};

/// The progress of a learner that is to become a voter: its current catch-up round, and whether the previous one was
/// quick enough.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CatchUp {
    /// The last index of the leader's log when the current catch-up round began.
    end: LogIndex,
    began_at: Time,
    /// Whether the previous catch-up round took less than an election timeout.
    is_quick: bool,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(CatchUp { relative: [began_at], exact: [end, is_quick] });

impl CatchUp {
    /// Begins the first catch-up round of a future voter. The leader's log ends at `last`.
    pub(crate) fn begin(last: LogIndex, now: Time) -> Self {
        Self { end: last, began_at: now, is_quick: false }
    }

    /// Records that the peer holds the log through `matched`. If that ends the current catch-up round, the next one
    /// begins, with a log that now ends at `last`.
    pub(crate) fn record_match_index(&mut self, matched: LogIndex, last: LogIndex, now: Time, timeout: Duration) {
        if matched >= self.end {
            *self = Self { end: last, began_at: now, is_quick: now.since(self.began_at) < timeout };
        }
    }

    /// Returns whether the previous catch-up round took less than `timeout`, and the current one has not taken longer
    /// yet.
    pub(crate) fn keeps_up(&self, now: Time, timeout: Duration) -> bool {
        self.is_quick && now.since(self.began_at) < timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(100);

    fn at_ms(ms: u64) -> Time {
        Time::from_micros(ms * 1_000)
    }

    fn index(n: u64) -> LogIndex {
        LogIndex::new(n)
    }

    #[test]
    fn peer_slow_only_in_first_round_catches_up() {
        let mut rounds = CatchUp::begin(index(1_000), at_ms(0));
        rounds.record_match_index(index(999), index(1_400), at_ms(500), TIMEOUT);
        assert!(!rounds.keeps_up(at_ms(500), TIMEOUT), "the first round has not ended");
        rounds.record_match_index(index(1_000), index(1_500), at_ms(900), TIMEOUT);
        assert!(!rounds.keeps_up(at_ms(900), TIMEOUT), "the first round took too long");
        rounds.record_match_index(index(1_500), index(1_510), at_ms(950), TIMEOUT);
        assert!(rounds.keeps_up(at_ms(950), TIMEOUT));
        assert!(!rounds.keeps_up(at_ms(1_050), TIMEOUT), "the current round already takes too long");
    }

    #[test]
    fn peer_slower_than_log_growth_never_catches_up() {
        let mut rounds = CatchUp::begin(index(10), at_ms(0));
        for round in 1..50 {
            let now = at_ms(round * 100);
            rounds.record_match_index(index(round * 10), index(round * 10 + 10), now, TIMEOUT);
            assert!(!rounds.keeps_up(now, TIMEOUT));
        }
    }
}
