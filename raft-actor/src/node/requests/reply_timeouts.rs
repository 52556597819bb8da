//! How long a node waits for the leader's answer to a forwarded request before it considers the answer lost.
//!
//! A busy leader answers late, and requests that are sent again make it busier. So the timeout follows the time that
//! answers take, and doubles each time that none has come. Large commands get the time that they need on a slow link.

use std::time::Duration;

use raft_actor_core::Time;

/// The timeout is this many times the time that the last answer took.
const LATENCY_FACTOR: u32 = 4;
/// While no answer comes, the timeout grows to at most this many times the shortest one.
const BACKOFF_FACTOR_MAX: u32 = 8;
/// Maximum timeout that a slow answer sets. The answer may only seem slow, because this process was paused.
const MEASURED_MAX: Duration = Duration::from_secs(20);

/// Returns how long commands of this size may take on two slow links in a row, each of about 1 Mbit/s.
pub(super) fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs((bytes >> 16) as u64)
}

#[derive(Debug)]
pub(super) struct ReplyTimeouts {
    shortest: Duration,
    reads: Duration,
    writes: Duration,
    /// The id of a write whose answer was missed, and when it was sent. A late answer shows how long answers take.
    missed_write: Option<(u64, Time)>,
}

impl ReplyTimeouts {
    pub(super) fn new(shortest: Duration) -> Self {
        Self { shortest, reads: shortest, writes: shortest, missed_write: None }
    }

    /// Returns the timeout of the next request.
    pub(super) fn of(&self, is_read: bool) -> Duration {
        if is_read { self.reads } else { self.writes }
    }

    /// Adapts the timeout to `after`, the time that the leader took to answer.
    pub(super) fn record_reply_time(&mut self, is_read: bool, after: Duration) {
        *self.timeout_mut(is_read) = after.saturating_mul(LATENCY_FACTOR).min(MEASURED_MAX).max(self.shortest);
    }

    /// No answer has come in time. Doubles the timeout.
    pub(super) fn record_missed_reply(&mut self, is_read: bool) {
        let longest = self.shortest.saturating_mul(BACKOFF_FACTOR_MAX);
        let timeout = self.timeout_mut(is_read);
        // A slow answer may have set a longer timeout than this limit. Keep it.
        *timeout = timeout.saturating_mul(2).min(longest).max(*timeout);
    }

    /// Remembers a write that this node no longer waits for, unless the answer to an earlier one may still come.
    pub(super) fn expect_late_reply(&mut self, id: u64, sent_at: Time) {
        self.missed_write.take_if(|(_, earlier)| sent_at.since(*earlier) > MEASURED_MAX);
        self.missed_write.get_or_insert((id, sent_at));
    }

    /// An answer has come for which no caller waits.
    pub(super) fn record_late_reply(&mut self, id: u64, now: Time) {
        if let Some((_, sent_at)) = self.missed_write.take_if(|(missed, _)| *missed == id) {
            self.record_reply_time(false, now.since(sent_at));
        }
    }

    fn timeout_mut(&mut self, is_read: bool) -> &mut Duration {
        if is_read { &mut self.reads } else { &mut self.writes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_to_an_abandoned_write_sets_the_timeout() {
        let mut timeout = ReplyTimeouts::new(Duration::from_millis(500));
        let at = |seconds| Time::ZERO.after(Duration::from_secs(seconds));
        timeout.expect_late_reply(1, at(0));
        timeout.expect_late_reply(2, at(1));
        timeout.record_late_reply(1, at(3));
        assert_eq!(timeout.of(false), Duration::from_secs(12));
    }

    #[test]
    fn reply_timeout_adapts_to_leader_speed() {
        let ms = Duration::from_millis;
        let mut timeout = ReplyTimeouts::new(ms(500));
        timeout.record_missed_reply(false);
        timeout.record_missed_reply(false);
        assert_eq!((timeout.of(false), timeout.of(true)), (ms(2_000), ms(500)));
        (0..100).for_each(|_| timeout.record_missed_reply(false));
        assert_eq!(timeout.of(false), ms(4_000));
        timeout.record_reply_time(false, ms(900));
        assert_eq!(timeout.of(false), ms(3_600));
        timeout.record_reply_time(false, ms(600_000));
        assert_eq!(timeout.of(false), ms(20_000), "a pause does not set a timeout of 40 minutes");
        timeout.record_reply_time(false, ms(1));
        assert_eq!(timeout.of(false), ms(500));
    }
}
