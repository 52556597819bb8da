//! Numbers a leader's AppendEntries, so that the replies show whether it is still in contact with a quorum
//! (dissertation 6.2).
//!
//! Every AppendEntries carries a number, its [`Round`], and the reply echoes it. The echo proves that the peer followed
//! this leader at some moment *after* the AppendEntries was sent. The arrival time of the echo proves nothing, because
//! the reply may have been delayed. So the last contact with a peer counts as the time when the leader sent the
//! message, not when the reply arrived.

use std::collections::VecDeque;
use std::time::Duration;

use crate::{Round, Settings, Time, prefetch};

/// Numbers the AppendEntries that a leader sends in one term, and remembers when it sent them.
#[derive(Debug, Clone)]
pub(crate) struct AppendRoundTracker {
    elected_at: Time,
    last: Round,
    /// The numbers (rounds) of some of the sent messages with their sending times, oldest first. A round that is not
    /// listed counts as sent together with the last listed one before it: perhaps a little too early, but never too
    /// late.
    moments: VecDeque<(Round, Time)>,
    /// Minimum time between two messages whose sending time is recorded, so that memory is bounded however many are
    /// sent.
    grain: Duration,
    /// Minimum time for which the sending time of a message is remembered.
    memory: Duration,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(AppendRoundTracker { relative: [elected_at, moments], exact: [last, grain, memory] });

/// Maximum number of messages per minimum election timeout whose sending time is recorded in
/// `AppendRoundTracker::moments`.
const MOMENTS_PER_TIMEOUT: u32 = 64;

impl AppendRoundTracker {
    pub(crate) fn new(settings: &Settings, elected_at: Time) -> Self {
        let timeout = settings.election_timeout_min();
        Self {
            elected_at,
            last: Round::ZERO,
            moments: VecDeque::new(),
            grain: timeout / MOMENTS_PER_TIMEOUT,
            memory: timeout * 2,
        }
    }

    /// Returns the number (round) of the last AppendEntries sent.
    pub(crate) fn last(&self) -> Round {
        self.last
    }

    /// Returns the number (round) for an AppendEntries that is sent now.
    pub(crate) fn next_round(&mut self, now: Time) -> Round {
        self.last = self.last.next();
        if self.moments.back().is_none_or(|(_, moment)| now >= moment.after(self.grain)) {
            while self.moments.get(1).is_some_and(|(_, next)| now.since(*next) > self.memory) {
                self.moments.pop_front();
            }
            self.moments.push_back((self.last, now));
        }
        self.last
    }

    /// Returns when `round` was sent, or a slightly earlier time. A later time would make the last contact with a peer
    /// seem too recent.
    pub(crate) fn sent_at(&self, round: Round) -> Time {
        // Most replies answer the latest messages.
        if let Some(&(_, moment)) = self.moments.back().filter(|(first, _)| *first <= round) {
            return moment;
        }
        let moments_through = self.moments.partition_point(|(first, _)| *first <= round);
        moments_through.checked_sub(1).map_or(self.elected_at, |at| self.moments[at].1)
    }

    /// Asks the processor for the memory that the next write needs.
    pub(crate) fn prefetch(&self) {
        prefetch::back(&self.moments);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rounds() -> AppendRoundTracker {
        AppendRoundTracker::new(
            &Settings { election_timeout_ms_min: 64, ..Settings::default() },
            Time::from_millis(1000),
        )
    }

    #[test]
    fn round_timestamp_is_never_later_than_its_send() {
        let mut rounds = rounds();
        let sent: Vec<(Round, Time)> = (0..2000_u64)
            .map(|step| {
                let now = Time::from_micros(1_000_000 + step * 100);
                (rounds.next_round(now), now)
            })
            .collect();
        for (round, time) in sent {
            let dated = rounds.sent_at(round);
            assert!(dated <= time, "{round} was sent at {time:?} and dated {dated:?}");
            let is_recent = Time::from_micros(1_199_900).since(time) < Duration::from_millis(64);
            assert!(!is_recent || time.since(dated) <= Duration::from_millis(1), "{round} {time:?} {dated:?}");
        }
    }

    #[test]
    fn memory_for_sent_rounds_is_bounded() {
        let mut rounds = rounds();
        (0..100_000_u64).for_each(|step| {
            rounds.next_round(Time::from_micros(1_000_000 + step * 10));
        });
        assert!(rounds.moments.len() < 140, "{} samples", rounds.moments.len());
    }
}
