//! Decides how many bytes may be on their way to one peer.
//!
//! Bytes that a link cannot carry yet only wait in a queue, where they delay the entries of other groups. So the window is
//! what the peer was measured to take in two round trips and a *moment*, a quarter of the minimum election timeout.
//!
//! A round trip is the time of a message that has waited behind no other one. It includes the distance and the peer's
//! sync. So a long link keeps its throughput: as long as no queue forms, the window at least doubles in each round trip.

use std::time::Duration;

/// Minimum size of the window. A message with fewer bytes before it counts as alone on its link.
const BYTES_MIN: u64 = 32 << 10;
/// Size of the window until something is measured.
const FIRST_BYTES: u64 = 256 << 10;
/// Minimum number of messages into which a window is divided. If one message could fill the window, its round trip would
/// grow with the window, and the window with it.
const MESSAGES_MIN: u64 = 4;

/// The number of bytes that may be sent to a peer and not be acknowledged yet.
#[derive(Debug, Clone, Copy)]
pub struct InflightWindow {
    bytes: u64,
    round_trip_us: u64,
}

impl Default for InflightWindow {
    fn default() -> Self {
        Self { bytes: FIRST_BYTES, round_trip_us: 0 }
    }
}

impl InflightWindow {
    /// Returns the size of the window in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the maximum size of a message with more than one entry.
    pub(crate) fn message_bytes_max(&self) -> u64 {
        (self.bytes / MESSAGES_MIN).max(BYTES_MIN)
    }

    /// Returns whether a message of `bytes` may follow `bytes_before`. One that is larger than the window travels alone.
    pub(crate) fn admits(&self, bytes_before: u64, bytes: u64) -> bool {
        bytes_before < BYTES_MIN || bytes_before + bytes <= self.bytes
    }

    /// Records how long the acknowledgement of a message of `bytes` took, which was sent while `bytes_before` were in flight.
    pub fn record_ack(&mut self, bytes_before: u64, bytes: u64, took: Duration, election_timeout: Duration) {
        let micros = |duration: Duration| u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let took_us = micros(took).max(1);
        self.round_trip_us = if bytes_before < BYTES_MIN { took_us } else { self.round_trip_us.min(took_us) };
        let target_us = self.round_trip_us.saturating_mul(2).saturating_add(micros(election_timeout) / 4);
        let carried = (bytes_before + bytes).saturating_mul(target_us) / took_us;
        // A message that was quick enough only shows a lower bound, because there may have been no more to send.
        self.bytes = carried.max(if took_us <= target_us { self.bytes } else { BYTES_MIN });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// Sends as much as the window admits for a minute. Returns the share of the link that was used, in percent, and how
    /// long the last message took, in milliseconds.
    fn saturate(window: &mut InflightWindow, bytes_per_ms: u64, distance_ms: u64, entry_bytes: u64) -> (u64, u64) {
        let mut inflight = VecDeque::new();
        let mut inflight_bytes = 0;
        let mut now = 0;
        let mut free_at = 0;
        let mut delivered = 0;
        let mut took = 0;
        while now < 60_000 {
            let bytes = window.message_bytes_max().clamp(entry_bytes, 1 << 20);
            while window.admits(inflight_bytes, bytes) {
                free_at = now.max(free_at) + bytes / bytes_per_ms;
                inflight.push_back((now, free_at + distance_ms, inflight_bytes, bytes));
                inflight_bytes += bytes;
            }
            let (sent_at, acked_at, before, bytes) = inflight.pop_front().expect("an empty link admits a message");
            now = acked_at;
            took = acked_at - sent_at;
            inflight_bytes -= bytes;
            delivered += bytes;
            window.record_ack(before, bytes, Duration::from_millis(took), Duration::from_secs(1));
        }
        (100 * delivered / (now * bytes_per_ms), took)
    }

    #[test]
    fn slow_link_is_full_and_has_a_short_queue() {
        for bytes_per_ms in [500, 2_500, 12_500] {
            let (used, took_ms) = saturate(&mut InflightWindow::default(), bytes_per_ms, 1, 100);
            assert!(used >= 95 && took_ms <= 600, "{bytes_per_ms} kB/s: {used} %, {took_ms} ms");
        }
    }

    #[test]
    fn long_link_is_full() {
        for entry_bytes in [100, 1 << 20] {
            let (used, _) = saturate(&mut InflightWindow::default(), 12_500, 400, entry_bytes);
            assert!(used >= 95, "entries of {entry_bytes} bytes: {used} %");
        }
    }

    #[test]
    fn window_shrinks_to_two_large_entries_when_the_link_gets_slow() {
        let mut window = InflightWindow::default();
        saturate(&mut window, 25_000, 1, 1 << 20);
        assert!(window.bytes() > 6 << 20, "{window:?}");
        let (used, _) = saturate(&mut window, 500, 1, 1 << 20);
        assert!(used >= 95 && window.bytes() < 3 << 20, "{used} %, {window:?}");
    }
}
