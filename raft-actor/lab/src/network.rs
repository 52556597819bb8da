//! The network between the servers.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_actor_core::{Message, NodeId};

use crate::kv_machine::Snapshot;
use crate::random::Random;
use crate::small_map::SmallMap;

/// A message on its way.
#[derive(Debug, Clone)]
pub(crate) struct Packet {
    pub(crate) id: u64,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) sent_us: u64,
    /// When the message arrives, unless it is lost.
    pub(crate) arrives_us: u64,
    /// Why the message is lost, or `None` if it will arrive.
    pub(crate) loss: Option<LossReason>,
    pub(crate) message: Message,
    /// The content of an InstallSnapshot.
    pub(crate) snapshot: Option<Arc<Snapshot>>,
}

/// Why a message is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LossReason {
    /// The network loses some messages at random.
    Chance,
    /// The link is cut.
    Cut,
    /// The user has dropped the message.
    Dropped,
    /// The receiver does not run.
    Stopped,
}

impl LossReason {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Chance => "chance",
            Self::Cut => "cut",
            Self::Dropped => "dropped",
            Self::Stopped => "stopped",
        }
    }
}

impl Packet {
    /// Returns when the message leaves the network: at its arrival or, if it is lost, after half of its travel time.
    fn ends_us(&self) -> u64 {
        if self.loss.is_some() { self.sent_us.midpoint(self.arrives_us) } else { self.arrives_us }
    }
}

/// One direction of a link: sender and receiver.
pub(crate) type Link = (NodeId, NodeId);

/// The state of one direction of a link.
#[derive(Debug, Clone, Default)]
pub(crate) struct LinkState {
    pub(crate) is_cut: bool,
    /// The minimum delay, if it differs from the settings.
    pub(crate) delay_us: Option<u64>,
    /// When the last message on this link arrives. Later messages do not overtake it.
    latest_us: u64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Network {
    /// All messages on their way, ordered by the time at which they arrive or vanish, then by number.
    packets: BTreeMap<(u64, u64), Box<Packet>>,
    last_id: u64,
    links: SmallMap<Link, LinkState>,
    /// How many of 1000 messages are lost.
    pub(crate) loss_permille: u64,
}

impl Network {
    /// Returns an empty network. The numbers of its messages continue those of this network.
    pub(crate) fn without_packets(&self) -> Self {
        Self { last_id: self.last_id, ..Self::default() }
    }

    /// Sends a message. Returns its number.
    pub(crate) fn send(
        &mut self,
        now_us: u64,
        usual_us: u64,
        random: &mut Random,
        link: Link,
        (message, snapshot): (Message, Option<Arc<Snapshot>>),
    ) -> u64 {
        let (from, to) = link;
        let is_lost = random.chance_permille(self.loss_permille);
        let way = self.link(link);
        let least_us = way.delay_us.unwrap_or(usual_us);
        // A snapshot is larger than a few entries, so it takes longer.
        let travel_us = (least_us + random.below(least_us / 2 + 1)) * if snapshot.is_some() { 3 } else { 1 };
        let arrives_us = (now_us + travel_us).max(way.latest_us);
        way.latest_us = arrives_us;
        let loss = if way.is_cut { Some(LossReason::Cut) } else { is_lost.then_some(LossReason::Chance) };
        self.last_id += 1;
        let packet = Packet { id: self.last_id, from, to, sent_us: now_us, arrives_us, loss, message, snapshot };
        self.packets.insert((packet.ends_us(), packet.id), Box::new(packet));
        self.last_id
    }

    /// Returns all messages on their way.
    pub(crate) fn packets(&self) -> impl Iterator<Item = &Packet> {
        self.packets.values().map(|packet| &**packet)
    }

    /// Returns when the next message arrives or vanishes.
    pub(crate) fn due_us(&self) -> Option<u64> {
        self.packets.first_key_value().map(|((ends_us, _), _)| *ends_us)
    }

    /// Removes and returns the next message that has arrived or vanished by now.
    pub(crate) fn take_due(&mut self, now_us: u64) -> Option<Box<Packet>> {
        let first = self.packets.first_entry().filter(|first| first.key().0 <= now_us)?;
        Some(first.remove())
    }

    /// Returns the state of one direction of a link.
    pub(crate) fn link(&mut self, link: Link) -> &mut LinkState {
        self.links.entry(link)
    }

    /// Returns the directions of links that are cut or whose delay differs from the settings.
    pub(crate) fn changed_links(&self) -> impl Iterator<Item = &(Link, LinkState)> {
        self.links.iter().filter(|(_, way)| way.is_cut || way.delay_us.is_some())
    }

    /// Cuts one direction of a link. Messages on their way there are lost.
    pub(crate) fn cut(&mut self, link: Link) {
        self.link(link).is_cut = true;
        self.drop_packets(LossReason::Cut, |packet| (packet.from, packet.to) == link);
    }

    /// Repairs all links.
    pub(crate) fn heal(&mut self) {
        self.links.iter_mut().for_each(|(_, way)| way.is_cut = false);
    }

    /// Loses the messages for which `is_meant` returns true. Returns whether there was such a message.
    pub(crate) fn drop_packets(&mut self, loss: LossReason, is_meant: impl Fn(&Packet) -> bool) -> bool {
        let meant = self.packets.iter().filter(|(_, packet)| packet.loss.is_none() && is_meant(packet));
        let places: Vec<(u64, u64)> = meant.map(|(place, _)| *place).collect();
        for place in &places {
            if let Some(mut packet) = self.packets.remove(place) {
                packet.loss = Some(loss);
                self.packets.insert((packet.ends_us(), packet.id), packet);
            }
        }
        !places.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::{Term, TimeoutNow};

    use super::*;

    fn send(network: &mut Network, random: &mut Random, now_us: u64) -> u64 {
        let message = Message::TimeoutNow(TimeoutNow { term: Term::new(1) });
        network.send(now_us, 1_000, random, (NodeId::new(1), NodeId::new(2)), (message, None))
    }

    /// A message takes at most one and a half times the delay of its link.
    #[test]
    fn link_delivers_in_order_with_bounded_delay() {
        let mut network = Network::default();
        let mut random = Random::new(3);
        let sent: Vec<u64> = (0..200).map(|at| send(&mut network, &mut random, at * 10)).collect();
        let mut arrived = Vec::new();
        while let Some(due_us) = network.due_us() {
            assert!(network.take_due(due_us - 1).is_none());
            let packet = network.take_due(due_us).expect("it is due");
            assert!((1_000..=1_500).contains(&(due_us - packet.sent_us)), "{packet:?}");
            arrived.push(packet.id);
        }
        assert_eq!(arrived, sent);
    }

    #[test]
    fn lost_message_vanishes_halfway() {
        let mut network = Network::default();
        let mut random = Random::new(3);
        let dropped = send(&mut network, &mut random, 0);
        let cut = send(&mut network, &mut random, 0);
        assert!(network.drop_packets(LossReason::Dropped, |packet| packet.id == dropped));
        assert!(!network.drop_packets(LossReason::Dropped, |packet| packet.id == dropped), "it is lost already");
        network.cut((NodeId::new(1), NodeId::new(2)));
        let first = network.take_due(750).expect("half of 1 500 at most");
        let second = network.take_due(750).expect("half of 1 500 at most");
        let mut losses = [(first.id, first.loss), (second.id, second.loss)];
        losses.sort_unstable_by_key(|(id, _)| *id);
        assert_eq!(losses, [(dropped, Some(LossReason::Dropped)), (cut, Some(LossReason::Cut))]);
    }
}
