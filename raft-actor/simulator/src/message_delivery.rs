//! Carries messages from one server to another, and loses, delays or repeats them as the faults in force demand.

use std::sync::Arc;

use raft_actor::envelope::{Body, Envelope};

use super::delayed_election_messages::is_about_an_election;
use super::event_loop::{Engine, Event};
use super::faults::FaultKind;
use super::network::{OutgoingPacket, SendingProcess};

/// What the network has done to a message that arrives: delayed or repeated it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DeliveryFault {
    pub(super) is_late: bool,
    pub(super) is_again: bool,
}

impl Engine {
    /// Passes the messages that the nodes have sent on to the simulated network.
    pub(super) fn send_outgoing(&mut self) {
        let mut outgoing = std::mem::take(&mut self.outgoing);
        self.network.take_outgoing(&mut outgoing);
        for sent in outgoing.drain(..) {
            match sent {
                OutgoingPacket::Message { envelope, is_urgent } => self.transmit(envelope, is_urgent),
                OutgoingPacket::Hello(link) => self.connect(link),
            }
        }
        self.outgoing = outgoing;
    }

    fn transmit(&mut self, envelope: Box<Envelope>, is_urgent: bool) {
        if self.network.is_cut((envelope.from, envelope.to)) {
            self.tally.messages_cut += 1;
            self.count_network_fault((envelope.from, envelope.to));
            self.checks.on_drop(&envelope);
            return;
        }
        if self.gets_stuck(&envelope, is_urgent) {
            self.checks.on_drop(&envelope);
            return;
        }
        // Every transfer begins with a question at offset 0. Later ones may come seconds after the peer has the file.
        let begins = matches!(&envelope.body, Body::SnapshotChunk(chunk) if chunk.is_question() && chunk.offset == 0);
        self.snapshots_sent += u64::from(begins);
        if let Some(envelope) = self.apply_intercept_rule(envelope) {
            self.schedule_delivery(envelope, is_urgent);
        }
    }

    pub(super) fn schedule_delivery(&mut self, envelope: Box<Envelope>, is_urgent: bool) {
        self.sent += 1;
        let queued = self.occupy_link(&envelope, is_urgent);
        let number = self.sent;
        let link = (envelope.from, envelope.to);
        let sender = self.network.last_process(link.0);
        if self.chance.happens(self.noise.loss) {
            self.tally.count(FaultKind::Loss);
            self.checks.on_drop(&envelope);
            return;
        }
        if self.chance.happens(self.noise.repetition) {
            let (delay, is_late) = self.link_delay(link, is_about_an_election(&envelope));
            let why = DeliveryFault { is_late, is_again: true };
            self.schedule_in(
                queued + delay,
                Event::Deliver { envelope: envelope.clone(), number, sender: Arc::clone(&sender), why },
            );
        }
        self.release_held(&envelope);
        let Some(envelope) = self.maybe_hold_message(envelope, number, &sender) else { return };
        let (delay, is_late) = self.link_delay(link, is_about_an_election(&envelope));
        self.schedule_in(
            queued + delay,
            Event::Deliver { envelope, number, sender, why: DeliveryFault { is_late, is_again: false } },
        );
    }

    /// Returns the delay of a message, and whether it counts as late.
    pub(super) fn delay(&mut self, is_about_an_election: bool) -> (u64, bool) {
        let noise = &self.noise;
        let lateness = if is_about_an_election { noise.lateness_in_elections } else { noise.lateness };
        if self.chance.happens(lateness) {
            return (self.chance.between(1_000..=self.noise.late_us_max.max(1_000)), true);
        }
        (self.chance.between(self.noise.delay_us.clone()), false)
    }

    pub(super) fn deliver(&mut self, envelope: Envelope, number: u64, sender: &SendingProcess, why: DeliveryFault) {
        let link = (envelope.from, envelope.to);
        let Some(station) = self.network.listening_host(link.1) else { return };
        self.checks.on_arrival(&envelope);
        self.record_foreign_message(&envelope);
        self.tally.add(FaultKind::Delay, u64::from(why.is_late));
        self.tally.add(FaultKind::Repetition, u64::from(why.is_again));
        if self.network.arrives_out_of_order(number, link) {
            self.tally.count(FaultKind::Reordering);
        }
        station.inbound.deliver(envelope, sender.credit());
    }
}
