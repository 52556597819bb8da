//! Connections that carry nothing more although neither end is told, as behind a wrong MTU or a firewall that has lost its state.
//!
//! As with TCP, all later messages wait behind the first one that does not pass, until the sender gives the connection up.

use raft_actor::consensus::NodeId;
use raft_actor::envelope::Envelope;

use super::bandwidth::frame_bytes;
use super::event_loop::{Engine, Event};
use super::network::Link;

/// What does not pass on a stuck link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stuck {
    /// Urgent messages have a connection of their own, which still works.
    Data,
    Everything,
}

impl Engine {
    pub(crate) fn limit_frames(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>, bytes_max: Option<u64>) {
        self.network.limit_frames((from.into(), to.into()), bytes_max);
    }

    pub(crate) fn kill_connections_in_silence(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>) {
        let link = (one.into(), other.into());
        self.mark_stuck(link, Stuck::Everything);
        self.mark_stuck((link.1, link.0), Stuck::Everything);
    }

    /// Returns whether a message that is being sent gets no further.
    pub(super) fn gets_stuck(&mut self, envelope: &Envelope, is_urgent: bool) -> bool {
        let link = (envelope.from, envelope.to);
        let needed = if is_urgent { Stuck::Everything } else { Stuck::Data };
        if self.network.frame_limit(link).is_some_and(|bytes_max| frame_bytes(envelope) > bytes_max) {
            self.mark_stuck(link, needed);
        }
        self.stuck_links.get(&link).is_some_and(|(stuck, _)| *stuck >= needed)
    }

    fn mark_stuck(&mut self, link: Link, stuck: Stuck) {
        let Some(sender) = self.network.listening_host(link.0) else { return };
        if let Some((before, _)) = self.stuck_links.get_mut(&link) {
            *before = stuck.max(*before);
            return;
        }
        self.stuck_links.insert(link, (stuck, sender.run));
        let dead_after = sender.monitor.map(|monitor| monitor.dead_after()).unwrap_or_default();
        self.schedule_in(u64::try_from(dead_after.as_micros()).unwrap_or(u64::MAX / 4), Event::GivesUpConnection(link));
    }

    pub(super) fn give_up_connection(&mut self, link: Link) {
        let Some((_, run)) = self.stuck_links.remove(&link) else { return };
        if let Some(sender) = self.network.listening_host(link.0).filter(|sender| sender.run == run) {
            self.network.reconnect(link);
            sender.inbound.unreachable(link.1);
        }
    }
}
