//! How long a node waits for the leader's answer to a forwarded request before it considers the answer lost.
//!
//! A busy leader answers late, and requests that are sent again make it busier. So the timeout follows the time that
//! answers take, and doubles each time that none has come.

use std::time::Duration;

/// The timeout is this many times the time that the last answer took.
const LATENCY_FACTOR: u32 = 4;
/// While no answer comes, the timeout grows to at most this many times the shortest one.
const BACKOFF_FACTOR_MAX: u32 = 8;
/// Maximum timeout that a slow answer sets. The answer may only seem slow, because this process was paused.
const MEASURED_MAX: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct ReplyTimeouts {
    shortest: Duration,
    reads: Duration,
    writes: Duration,
}

impl ReplyTimeouts {
    pub(super) fn new(shortest: Duration) -> Self {
        Self { shortest, reads: shortest, writes: shortest }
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

    fn timeout_mut(&mut self, is_read: bool) -> &mut Duration {
        if is_read { &mut self.reads } else { &mut self.writes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
