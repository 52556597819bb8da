//! Decides how many bytes of a connection may be in the network.
//!
//! TCP fills the queue before the slowest hop, which can hold seconds of data. All connections share that queue, so heartbeats
//! would wait in it although they have a connection of their own. A leader's window cannot prevent that, because it counts
//! whole entries, and only those of one group. So a connection writes no more than it was measured to carry in a short time.

use std::cell::Cell;
use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Number of bytes that one receipt confirms. The window counts such blocks.
pub(super) const BLOCK_BYTES: usize = 16 << 10;
const BLOCKS_MIN: usize = 2;
const BLOCKS_MAX: usize = 4096;
/// A block that takes this much longer than the round trip has waited in a queue.
const QUEUED_FROM: Duration = Duration::from_millis(50);
/// After a pause, the link may be slower than it was. A short link is then measured anew, which costs it little time.
const PAUSE: Duration = Duration::from_millis(500);
const SHORT_ROUND_TRIP: Duration = Duration::from_millis(10);

/// When any connection of a host last noticed a queue that it may have caused.
pub(super) type OwnQueueSeenAt = Cell<Option<Instant>>;

/// The bytes that one connection has written, and for which it has no receipt yet.
#[derive(Debug)]
pub(super) struct LinkWindow {
    /// How long a block may wait in the network.
    delay_max: Duration,
    blocks: usize,
    round_trip: Duration,
    /// For each complete block, when it was written, and how many blocks were in flight with it.
    inflight: VecDeque<(Instant, usize)>,
    /// The bytes that were written after the last complete block.
    rest_bytes: usize,
    last_receipt: Instant,
}

impl LinkWindow {
    pub(super) fn new(delay_max: Duration, now: Instant) -> Self {
        let round_trip = Duration::ZERO;
        let inflight = VecDeque::new();
        Self { delay_max, blocks: BLOCKS_MIN, round_trip, inflight, rest_bytes: 0, last_receipt: now }
    }

    /// Returns how many bytes may be written now.
    pub(super) fn free_bytes(&mut self, now: Instant) -> usize {
        if self.inflight.is_empty() && self.round_trip < SHORT_ROUND_TRIP && now - self.last_receipt >= PAUSE {
            self.blocks = BLOCKS_MIN;
        }
        (self.blocks * BLOCK_BYTES).saturating_sub(self.inflight.len() * BLOCK_BYTES + self.rest_bytes)
    }

    pub(super) fn record_written(&mut self, bytes: usize, now: Instant) {
        self.rest_bytes += bytes;
        while self.rest_bytes >= BLOCK_BYTES {
            self.rest_bytes -= BLOCK_BYTES;
            self.inflight.push_back((now, self.inflight.len() + 1));
        }
    }

    /// Records that the oldest block has arrived. Returns false if none was in flight.
    pub(super) fn record_receipt(&mut self, own_queue: &OwnQueueSeenAt, now: Instant) -> bool {
        let Some((written_at, inflight)) = self.inflight.pop_front() else { return false };
        let took = now - written_at;
        self.last_receipt = now;
        // Distance and other hosts' traffic are part of the round trip, but this host's own queue is not. Otherwise each of
        // its connections would allow for the queue of the others, and the queue would grow without end.
        if inflight > BLOCKS_MIN && took >= self.round_trip + QUEUED_FROM {
            own_queue.set(Some(now));
        }
        let was_alone = inflight <= BLOCKS_MIN && own_queue.get().is_none_or(|seen_at| seen_at < written_at);
        self.round_trip = if was_alone { took } else { self.round_trip.min(took) };
        // All short links have the same target, so that none of them pushes another one out of a queue that they share.
        // On a long link that loses packets, most blocks wait for a retransmission, which is no queue. It takes one more round
        // trip, and TCP begins it up to a quarter of a round trip late.
        let allowance = self.round_trip.min(self.delay_max) * 4 / 3;
        let target = self.delay_max.max(self.round_trip + allowance);
        let work = inflight as u128 * target.as_micros();
        let took_us = took.as_micros().max(1);
        let blocks = |count| usize::try_from(count).unwrap_or(BLOCKS_MAX).clamp(BLOCKS_MIN, BLOCKS_MAX);
        self.blocks = if took <= target {
            // The window at most doubles in a round trip, because many links let a short burst pass at full speed.
            self.blocks.max(blocks(work.div_ceil(took_us)).min(2 * inflight))
        } else {
            blocks(work / took_us)
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets connections begin three seconds apart, and write all they may into one queue for a minute. The distance appears
    /// after a second. Returns the share of the link that they use in percent, and the longest wait in the queue in ms.
    fn share_a_link(connections: u64, bytes_per_ms: u64, distance_ms: u64) -> (u64, u64) {
        let start = Instant::now();
        let own_queue = OwnQueueSeenAt::default();
        let mut windows: Vec<_> =
            (0..connections).map(|_| LinkWindow::new(Duration::from_millis(200), start)).collect();
        let block_us = 1_000 * BLOCK_BYTES as u64 / bytes_per_ms;
        let mut receipts = VecDeque::<(u64, usize)>::new();
        let mut free_at = 0;
        let mut busy_us = 0;
        let mut wait_max = 0;
        for now_us in (0..60_000_000).step_by(1_000) {
            let now = start + Duration::from_micros(now_us);
            while let Some(&(_, at)) = receipts.front().filter(|(due, _)| *due <= now_us) {
                assert!(windows[at].record_receipt(&own_queue, now));
                receipts.pop_front();
                busy_us += block_us;
            }
            for (at, window) in windows.iter_mut().enumerate() {
                while now_us >= 3_000_000 * at as u64 && window.free_bytes(now) > 0 {
                    window.record_written(BLOCK_BYTES, now);
                    free_at = now_us.max(free_at) + block_us;
                    wait_max = (free_at - now_us).max(wait_max);
                    receipts.push_back((free_at + if now_us > 1_000_000 { 1_000 * distance_ms } else { 0 }, at));
                }
            }
        }
        (busy_us / 600_000, wait_max / 1_000)
    }

    #[test]
    fn connections_fill_a_slow_link_but_not_its_queue() {
        for (connections, bytes_per_ms) in [(1, 125), (2, 500), (4, 500), (2, 2_500), (6, 12_500)] {
            let (used, wait_ms) = share_a_link(connections, bytes_per_ms, 1);
            assert!(used >= 95 && wait_ms <= 700, "{connections} on {bytes_per_ms} kB/s: {used} %, {wait_ms} ms");
        }
    }

    #[test]
    fn link_that_has_become_long_is_filled_again() {
        for distance_ms in [30, 100, 200, 250, 400] {
            let (used, wait_ms) = share_a_link(1, 12_500, distance_ms);
            // A new distance of just the target looks like a full link, so that one takes longest to find.
            assert!(used >= 75 && wait_ms <= 400, "{distance_ms} ms: {used} %, {wait_ms} ms");
        }
    }

    /// With a loss of 1 %, every ninth block needs a retransmission, and the blocks behind it wait too.
    #[test]
    fn retransmissions_on_a_long_link_are_no_queue() {
        const ROUND_TRIP_MS: u64 = 150;
        let start = Instant::now();
        let own_queue = OwnQueueSeenAt::default();
        let mut window = LinkWindow::new(Duration::from_millis(200), start);
        let mut receipts = VecDeque::new();
        let mut written = 0;
        for now_ms in 0..60_000 {
            let now = start + Duration::from_millis(now_ms);
            while receipts.front().is_some_and(|due_ms| *due_ms <= now_ms) {
                assert!(window.record_receipt(&own_queue, now));
                receipts.pop_front();
            }
            // The link carries a block every two milliseconds.
            if now_ms % 2 == 0 && window.free_bytes(now) > 0 {
                window.record_written(BLOCK_BYTES, now);
                written += 1;
                let retransmission_ms = if written % 9 == 0 { ROUND_TRIP_MS * 5 / 4 } else { 0 };
                receipts.push_back(now_ms + ROUND_TRIP_MS + retransmission_ms);
            }
        }
        let percent = written / 300;
        assert!(percent >= 90, "the connection uses {percent} % of the link");
    }

    #[test]
    fn receipt_for_an_incomplete_block_is_refused() {
        let now = Instant::now();
        let mut window = LinkWindow::new(Duration::from_millis(200), now);
        window.record_written(BLOCK_BYTES - 1, now);
        assert!(!window.record_receipt(&OwnQueueSeenAt::default(), now));
    }
}
