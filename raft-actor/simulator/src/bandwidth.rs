//! Links that carry a limited number of bytes in a second.

use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::envelope::{Envelope, codec};

use super::event_loop::Engine;
use super::faults::DELAY_US;

/// A link with a queue. Urgent messages pass the queue, as on a connection of their own, but use the same bandwidth.
#[derive(Debug, Default)]
pub(super) struct LimitedLink {
    bytes_per_second: u64,
    /// When the queue is empty again.
    free_at_us: u64,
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
        let mut frame = Vec::new();
        codec::encode(envelope, u32::MAX, &mut frame).expect("a node sends only what can be encoded");
        let takes_us = frame.len() as u64 * 1_000_000 / link.bytes_per_second;
        // Messages leave far enough apart that the usual jitter does not reorder them.
        link.free_at_us =
            link.free_at_us.max(now_us) + if is_urgent { takes_us } else { takes_us.max(*DELAY_US.end()) };
        if is_urgent { takes_us } else { link.free_at_us - now_us }
    }
}
