//! Links that carry a limited number of bytes in a second.

use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::envelope::{Envelope, codec};

use super::event_loop::{Engine, Event};
use super::faults::DELAY_US;
use super::network::Link;

/// The sender learns of each arrival of this many bytes, as with the receipts of the TCP transport.
const REPORTED_BYTES: u64 = 16 << 10;

/// A link with a queue. Urgent messages pass the queue, as on a connection of their own, but use the same bandwidth.
#[derive(Debug, Default)]
pub(super) struct LimitedLink {
    bytes_per_second: u64,
    /// When the queue is empty again.
    free_at_us: u64,
    /// The bytes that were queued since the last report of an arrival.
    unreported_bytes: u64,
}

pub(super) fn frame_bytes(envelope: &Envelope) -> u64 {
    let mut frame = Vec::new();
    codec::encode(envelope, u32::MAX, &mut frame).expect("a node sends only what can be encoded");
    frame.len() as u64
}

impl Engine {
    pub(crate) fn set_bandwidth(
        &mut self,
        from: impl Into<NodeId>,
        to: impl Into<NodeId>,
        bytes_per_second: Option<u64>,
    ) {
        let link = (from.into(), to.into());
        match bytes_per_second {
            Some(bytes) => self.limited_links.entry(link).or_default().bytes_per_second = bytes.max(1),
            None => drop(self.limited_links.remove(&link)),
        }
    }

    pub(crate) fn link_backlog(&self, from: impl Into<NodeId>, to: impl Into<NodeId>) -> Duration {
        let free_at_us = self.limited_links.get(&(from.into(), to.into())).map_or(0, |link| link.free_at_us);
        Duration::from_micros(free_at_us.saturating_sub(self.now_us()))
    }

    /// Queues a message on its link. Returns the microseconds until its last byte has left.
    pub(super) fn occupy_link(&mut self, envelope: &Envelope, is_urgent: bool) -> u64 {
        let now_us = self.now_us();
        let Some(link) = self.limited_links.get_mut(&(envelope.from, envelope.to)) else { return 0 };
        let bytes = frame_bytes(envelope);
        let rate = link.bytes_per_second;
        let takes_us = bytes * 1_000_000 / rate;
        // Messages leave far enough apart that the usual jitter does not reorder them.
        link.free_at_us =
            link.free_at_us.max(now_us) + if is_urgent { takes_us } else { takes_us.max(*DELAY_US.end()) };
        if is_urgent {
            return takes_us;
        }
        let left_us = link.free_at_us - now_us;
        let unreported = link.unreported_bytes + bytes;
        link.unreported_bytes = unreported % REPORTED_BYTES;
        for block in 1..=unreported / REPORTED_BYTES {
            let rest_us = (unreported - block * REPORTED_BYTES) * 1_000_000 / rate;
            self.schedule_in(left_us.saturating_sub(rest_us), Event::BytesArrive((envelope.from, envelope.to)));
        }
        left_us
    }

    pub(super) fn report_arrival(&self, (from, to): Link) {
        if let Some(monitor) = self.network.listening_host(from).and_then(|sender| sender.monitor) {
            monitor.record_arrival(to);
        }
    }
}
