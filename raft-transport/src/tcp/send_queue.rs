//! The messages that wait to be written to one peer.

use raft_actor::envelope::Envelope;
use raft_actor::envelope::codec::{self, EncodeError};

use super::handshake::ConnectionKind;
use super::{KEPT_BUFFER_BYTES_MAX, TcpCounterKind, TcpOptions};

/// Encoded messages in two buffers. One collects messages while the other is being written, then they are exchanged. So
/// everything that arrives during a write goes into the next one, and each message is copied only once.
#[derive(Debug, Default)]
pub(super) struct SendQueue {
    /// Whether the queue accepts messages. It does while the peer is connected, and during a first attempt to connect
    /// that a message has caused.
    open: bool,
    waiting: Vec<u8>,
    waiting_messages: usize,
    /// Size of the buffer that is being written. It counts towards the limits.
    writing_bytes: usize,
    writing_messages: usize,
}

/// The limits of a queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct SendQueueLimits {
    bytes_max: usize,
    messages_max: usize,
    frame_bytes_max: u32,
}

impl SendQueueLimits {
    pub(super) fn from_options(options: &TcpOptions, lane: ConnectionKind) -> Self {
        let bytes_max = match lane {
            ConnectionKind::Raft | ConnectionKind::Urgent => options.queue_bytes_max,
            ConnectionKind::Bulk => options.bulk_queue_bytes_max,
        };
        Self { bytes_max, messages_max: options.queue_messages_max, frame_bytes_max: options.frame_bytes_max }
    }
}

/// Why a message was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DropReason {
    Unconnected,
    Full,
    Unsendable(EncodeError),
}

impl DropReason {
    pub(super) fn count(self) -> TcpCounterKind {
        match self {
            Self::Unconnected => TcpCounterKind::DroppedUnconnected,
            Self::Full => TcpCounterKind::DroppedQueueFull,
            Self::Unsendable(_) => TcpCounterKind::DroppedUnsendable,
        }
    }
}

impl SendQueue {
    /// Opens or closes the queue. Closing it drops its messages. Returns whether the queue was in the other state
    /// before.
    pub(super) fn set_open(&mut self, open: bool) -> bool {
        let news = self.open != open;
        if open {
            self.open = true;
        } else {
            *self = Self::default();
        }
        news
    }

    /// Encodes `envelope` into the queue. Returns whether the queue was empty, so that the writer has to be woken.
    pub(super) fn push(&mut self, envelope: &Envelope, limits: &SendQueueLimits) -> Result<bool, DropReason> {
        if !self.open {
            return Err(DropReason::Unconnected);
        }
        let idle = self.waiting.is_empty() && self.writing_bytes == 0;
        let messages = self.waiting_messages + self.writing_messages;
        // Check the limits before encoding, to save that work if the queue is full.
        if !idle && (self.bytes() >= limits.bytes_max || messages >= limits.messages_max) {
            return Err(DropReason::Full);
        }
        let start = self.waiting.len();
        codec::encode(envelope, limits.frame_bytes_max, &mut self.waiting).map_err(DropReason::Unsendable)?;
        // Check again now that the size of the message is known.
        if !idle && self.bytes() > limits.bytes_max {
            self.waiting.truncate(start);
            return Err(DropReason::Full);
        }
        self.waiting_messages += 1;
        Ok(start == 0)
    }

    /// Returns the waiting messages for writing, and collects the next ones in `empty`. The caller must have written
    /// the messages that an earlier call returned.
    pub(super) fn take(&mut self, mut empty: Vec<u8>) -> Vec<u8> {
        empty.clear();
        empty.shrink_to(KEPT_BUFFER_BYTES_MAX);
        let writing = std::mem::replace(&mut self.waiting, empty);
        self.writing_bytes = writing.len();
        self.writing_messages = std::mem::take(&mut self.waiting_messages);
        writing
    }

    /// Returns the number of bytes that wait or are being written.
    pub(super) fn bytes(&self) -> usize {
        self.waiting.len() + self.writing_bytes
    }
}

#[cfg(test)]
mod tests {
    use raft_actor::consensus::{GroupId, NodeId};
    use raft_actor::envelope::{Body, Forward, ForwardKind};

    use super::*;

    fn message(bytes: usize) -> Envelope {
        let requests = vec![vec![0; bytes].into()];
        let forward = Forward { id: 1, timeout_ms: 1, kind: ForwardKind::Write, term: None, requests };
        Envelope { from: NodeId::from(1), to: NodeId::from(2), group: GroupId::from(1), body: Body::Forward(forward) }
    }

    fn limits(bytes_max: usize, messages_max: usize) -> SendQueueLimits {
        SendQueueLimits { bytes_max, messages_max, frame_bytes_max: 1 << 20 }
    }

    fn default_limits() -> SendQueueLimits {
        SendQueueLimits::from_options(&TcpOptions::default(), ConnectionKind::Raft)
    }

    fn open_queue() -> SendQueue {
        let mut queue = SendQueue::default();
        assert!(queue.set_open(true));
        queue
    }

    #[test]
    fn nothing_is_kept_for_a_peer_without_a_connection() {
        let mut queue = SendQueue::default();
        assert_eq!(queue.push(&message(1), &default_limits()), Err(DropReason::Unconnected));
        queue.set_open(true);
        queue.push(&message(1), &default_limits()).unwrap();
        queue.set_open(false);
        queue.set_open(true);
        assert!(queue.take(Vec::new()).is_empty());
    }

    #[test]
    fn queued_messages_survive_connection_open() {
        let mut queue = open_queue();
        queue.push(&message(1), &default_limits()).unwrap();
        assert!(!queue.set_open(true));
        assert!(!queue.take(Vec::new()).is_empty());
    }

    #[test]
    fn only_the_first_message_wakes_the_writer() {
        let mut queue = open_queue();
        let limits = default_limits();
        assert_eq!(queue.push(&message(1), &limits), Ok(true));
        assert_eq!(queue.push(&message(1), &limits), Ok(false));
        queue.take(Vec::new());
        assert_eq!(queue.push(&message(1), &limits), Ok(true));
    }

    #[test]
    fn queued_and_in_flight_bytes_share_the_limit() {
        let mut queue = open_queue();
        let limits = limits(10_000, 1000);
        while queue.push(&message(1000), &limits).is_ok() {}
        assert!(queue.bytes() <= 10_000);
        let writing = queue.take(Vec::new());
        assert_eq!(queue.push(&message(1000), &limits), Err(DropReason::Full), "still being written");
        assert!(queue.take(writing).is_empty());
        queue.push(&message(1000), &limits).unwrap();
    }

    #[test]
    fn queued_message_count_is_bounded() {
        let mut queue = open_queue();
        let limits = limits(usize::MAX, 3);
        for _ in 0..3 {
            queue.push(&message(0), &limits).unwrap();
        }
        assert_eq!(queue.push(&message(0), &limits), Err(DropReason::Full));
        queue.take(Vec::new());
        assert_eq!(queue.push(&message(0), &limits), Err(DropReason::Full));
    }

    #[test]
    fn one_message_alone_may_exceed_queue_but_not_frame() {
        let mut queue = open_queue();
        let limits = limits(100, 10);
        queue.push(&message(5000), &limits).unwrap();
        assert_eq!(queue.push(&message(1), &limits), Err(DropReason::Full));
        queue.take(Vec::new());
        queue.take(Vec::new());
        assert!(matches!(queue.push(&message(2 << 20), &limits), Err(DropReason::Unsendable(_))));
    }
}
