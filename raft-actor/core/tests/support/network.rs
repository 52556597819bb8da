//! The messages in flight, and the links between servers.

use std::collections::{BTreeSet, VecDeque};

use raft_actor_core::{Message, NodeId};

/// A message in flight.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packet {
    pub from: NodeId,
    pub to: NodeId,
    pub message: Message,
}

/// The messages in flight, oldest first, and the links that are cut.
#[derive(Debug, Default)]
pub struct Network {
    /// The messages in flight.
    pub in_flight: VecDeque<Packet>,
    cut: BTreeSet<(NodeId, NodeId)>,
}

impl Network {
    /// Sends a message. Returns `false` if the link is cut, so that the message is lost.
    pub fn send(&mut self, packet: Packet) -> bool {
        let connected = self.is_link_up(packet.from, packet.to);
        if connected {
            self.in_flight.push_back(packet);
        }
        connected
    }

    /// Returns whether messages from `from` reach `to`.
    pub fn is_link_up(&self, from: NodeId, to: NodeId) -> bool {
        !self.cut.contains(&(from, to))
    }

    /// Cuts one direction of a link. Messages in flight there are lost.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cut.insert((from, to));
        self.in_flight.retain(|packet| (packet.from, packet.to) != (from, to));
    }

    /// Restores one direction of a link.
    pub fn heal_link(&mut self, from: NodeId, to: NodeId) {
        self.cut.remove(&(from, to));
    }

    /// Restores every link.
    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Takes all messages for which `wanted` holds.
    pub fn take_matching(&mut self, wanted: impl Fn(&Packet) -> bool) -> Vec<Packet> {
        let (taken, left) = std::mem::take(&mut self.in_flight).into_iter().partition(|packet| wanted(packet));
        self.in_flight = left;
        taken.into()
    }
}
