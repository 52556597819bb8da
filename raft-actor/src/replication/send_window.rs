//! Tracks how much of a snapshot was sent and acknowledged, and decides what to send next.

use std::ops::Range;
use std::time::Duration;

use raft_actor_core::{InflightWindow, Settings, Time};

/// Maximum number of snapshot bytes in one message, unless the transport allows less.
const CHUNK_BYTES: u64 = 256 << 10;
/// Maximum number of unacknowledged chunks per peer. A slow link gets fewer.
const WINDOW_CHUNKS: u64 = 16;
/// Upper bound for the size of a message without the bytes of its chunk.
const MESSAGE_OVERHEAD_BYTES: u64 = 1 << 10;
/// The sender gives up on a peer that has not replied for this many election timeouts.
const GIVE_UP_TIMEOUTS: u32 = 20;

/// Sizes and timeouts for sending snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SnapshotSendLimits {
    /// Snapshot bytes in one message.
    pub(crate) chunk_bytes: u64,
    /// Maximum number of bytes that were sent but not acknowledged. It bounds the memory of a transfer.
    pub(crate) window_bytes: u64,
    /// How long the peer may be silent before the sender asks for its state.
    pub(crate) ask_after: Duration,
    /// How long the peer may be silent before the sender gives up.
    pub(crate) give_up_after: Duration,
}

impl SnapshotSendLimits {
    /// Derives the values from a member's `settings` and the maximum message size of the transport, in bytes.
    pub(crate) fn of(settings: &Settings, message_bytes_max: u64) -> Self {
        let chunk_bytes = CHUNK_BYTES.min(message_bytes_max.saturating_sub(MESSAGE_OVERHEAD_BYTES)).max(1);
        let ask_after = settings.election_timeout_min();
        let give_up_after = ask_after * GIVE_UP_TIMEOUTS;
        Self { chunk_bytes, window_bytes: WINDOW_CHUNKS * chunk_bytes, ask_after, give_up_after }
    }
}

/// Which parts of a snapshot file were sent and acknowledged.
#[derive(Debug)]
pub(super) struct SendWindow {
    limits: SnapshotSendLimits,
    size_bytes: u64,
    /// The peer has all bytes before this offset. `None` until it has replied for the first time.
    acknowledged: Option<u64>,
    /// All bytes before this offset were sent.
    next: u64,
    /// Offset of the last gap that the peer reported, from which the sender has sent the file again.
    gap: Option<u64>,
    /// How much the link was measured to carry.
    link: InflightWindow,
    /// The chunk whose acknowledgement is being timed: its bytes, the bytes in flight before it, and when it was sent.
    timed: Option<(Range<u64>, u64, Time)>,
}

impl SendWindow {
    pub(super) fn new(size_bytes: u64, limits: SnapshotSendLimits) -> Self {
        Self {
            limits,
            size_bytes,
            acknowledged: None,
            next: 0,
            gap: None,
            link: InflightWindow::default(),
            timed: None,
        }
    }

    /// Returns the offset before which everything was sent.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// Records that the peer has all bytes before `received`.
    pub(super) fn acknowledge(&mut self, received: u64) {
        let acknowledged = self.acknowledged.map_or(received, |before| before.max(received));
        if self.acknowledged != Some(acknowledged) {
            self.gap = None;
        }
        self.acknowledged = Some(acknowledged);
        self.next = self.next.max(acknowledged);
    }

    /// Records a gap: the peer has all bytes before `received`, and then got a chunk that begins later.
    pub(super) fn record_gap(&mut self, received: u64) {
        // The peer reports the same gap for every chunk that arrives after it. Fill it only once.
        if self.gap == Some(received) || received >= self.next {
            return;
        }
        self.gap = Some(received);
        self.next = received;
        self.timed = None;
        // The peer may have less than before, because it has restarted.
        self.acknowledged = Some(self.acknowledged.map_or(received, |before| before.min(received)));
    }

    /// Lets the sender fill the last gap again when the peer next reports it, because the chunks that filled it may be
    /// lost as well.
    pub(super) fn allow_gap_resend(&mut self) {
        self.gap = None;
    }

    /// Returns the range of bytes to send now. It is empty if the window is full.
    pub(super) fn sendable_range(&self) -> Range<u64> {
        let Some(acknowledged) = self.acknowledged else { return self.next..self.next };
        let window_bytes = self.link.bytes().max(self.limits.chunk_bytes).min(self.limits.window_bytes);
        let end = acknowledged.saturating_add(window_bytes).min(self.size_bytes).max(self.next);
        // Send only complete chunks, except for the last one of the file.
        let end = if end == self.size_bytes { end } else { end - (end - self.next) % self.limits.chunk_bytes };
        self.next..end
    }

    /// Adapts the window if the timed chunk is acknowledged now.
    pub(super) fn adapt(&mut self, now: Time) {
        if let Some((chunk, before, sent_at)) = self.timed.take_if(|(chunk, ..)| Some(chunk.end) <= self.acknowledged) {
            self.link.record_ack(before, chunk.end - chunk.start, now.since(sent_at), self.limits.ask_after);
        }
    }

    /// Times the chunk that was just sent, unless an earlier one is being timed.
    pub(super) fn time_last_chunk(&mut self, now: Time) {
        let start = self.next.saturating_sub(self.limits.chunk_bytes);
        self.timed.get_or_insert((start..self.next, start.saturating_sub(self.acknowledged.unwrap_or(0)), now));
    }

    /// Records that everything before `end` was sent.
    pub(super) fn record_sent(&mut self, end: u64) {
        self.next = end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(size_bytes: u64) -> SendWindow {
        let second = Duration::from_secs(1);
        let limits =
            SnapshotSendLimits { chunk_bytes: 10, window_bytes: 40, ask_after: second, give_up_after: 2 * second };
        SendWindow::new(size_bytes, limits)
    }

    #[test]
    fn nothing_is_sent_before_peer_reports_offset() {
        let mut window = window(100);
        assert!(window.sendable_range().is_empty());
        window.acknowledge(30);
        assert_eq!(window.sendable_range(), 30..70);
    }

    #[test]
    fn bytes_in_flight_stay_within_window() {
        let mut window = window(100);
        window.acknowledge(0);
        assert_eq!(window.sendable_range(), 0..40);
        window.record_sent(40);
        assert!(window.sendable_range().is_empty());
        window.acknowledge(15);
        assert_eq!(window.sendable_range(), 40..50, "whole chunks");
        window.record_sent(50);
        window.acknowledge(50);
        window.record_sent(90);
        window.acknowledge(70);
        assert_eq!(window.sendable_range(), 90..100, "but for the last");
        window.acknowledge(60);
        assert_eq!(window.sendable_range(), 90..100, "a late answer takes nothing back");
    }

    #[test]
    fn gap_is_resent_once_despite_repeated_reports() {
        let mut window = window(100);
        window.acknowledge(0);
        window.record_sent(40);
        window.record_gap(10);
        assert_eq!(window.sendable_range(), 10..40);
        window.record_sent(40);
        window.record_gap(10);
        assert!(window.sendable_range().is_empty());
        window.allow_gap_resend();
        window.record_gap(10);
        assert_eq!(window.sendable_range(), 10..40, "what filled it was lost too");
    }

    #[test]
    fn chunks_lost_by_peer_are_resent() {
        let mut window = window(100);
        window.acknowledge(80);
        window.record_sent(100);
        window.record_gap(0);
        assert_eq!(window.sendable_range(), 0..40);
    }

    #[test]
    fn chunks_fit_into_the_messages_of_the_transport() {
        let settings = Settings::default();
        assert_eq!(SnapshotSendLimits::of(&settings, u64::MAX).chunk_bytes, CHUNK_BYTES);
        assert_eq!(SnapshotSendLimits::of(&settings, 10_000).chunk_bytes, 10_000 - MESSAGE_OVERHEAD_BYTES);
        assert_eq!(SnapshotSendLimits::of(&settings, 0).chunk_bytes, 1);
    }
}
