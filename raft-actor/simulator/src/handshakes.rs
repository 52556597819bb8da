//! Opens connections between servers: a host introduces itself, and the other one admits or refuses it.

use raft_actor::NodeId;
use raft_actor::transport::{Hello, Refusal};

use super::event_loop::{Engine, Event};
use super::network::Link;

/// Time before a node retries to connect to a peer, in microseconds.
const RECONNECT_US: std::ops::RangeInclusive<u64> = 50_000..=250_000;
/// Time before a node that waits to be added retries to connect to a peer that has refused it, in microseconds.
const REFUSED_RETRY_US: u64 = 1_000_000;

impl Engine {
    /// Begins to connect a node to a peer.
    pub(super) fn connect(&mut self, link: Link) {
        let Some(station) = self.network.listening_host(link.0) else { return };
        if self.is_second_founder(link.0) {
            return;
        }
        if self.network.begin_connecting(link) {
            let (delay, _) = self.link_delay(link, false);
            self.schedule_in(delay, Event::Hello { link, run: station.run });
        }
    }

    /// Removes a node from the network. If `is_told` is true, its connections are reset, and each peer notices the end of the
    /// process once a new connection is refused. That takes three times its distance. In a network with distances, each peer reports the
    /// next two refusals too, like the TCP transport.
    pub(super) fn disconnect(&mut self, node: NodeId, is_told: bool) {
        let peers = self.network.remove_node(node);
        if !is_told {
            return;
        }
        for peer in peers {
            let link = (peer.hello.node, node);
            if self.distances.is_empty() {
                // One report is the harder case: after a late heartbeat, the failover takes a whole election timeout.
                peer.inbound.hung_up(node);
                continue;
            }
            let one_way_us = self.distances.get(&link).copied().unwrap_or(0);
            for earlier_refusals in 0..3 {
                let after_us = 3 * one_way_us + earlier_refusals * (2 * one_way_us + RECONNECT_US.start());
                self.schedule_in(after_us, Event::NoticesExit { link, run: peer.run });
            }
        }
    }

    pub(super) fn notice_exit(&mut self, link: Link, run: u64) {
        if let Some(peer) = self.network.listening_host(link.0).filter(|peer| peer.run == run)
            && !self.network.is_connected(link)
        {
            peer.inbound.hung_up(link.1);
        }
    }

    pub(super) fn deliver_hello(&mut self, link: Link, run: u64) {
        let Some(sender) = self.network.listening_host(link.0).filter(|station| station.run == run) else { return };
        let verdict = match self.network.listening_host(link.1) {
            Some(receiver) if self.node(link.1).pauses == 0 && !self.network.is_cut(link) => {
                self.on_hello_arrived(link);
                let credentials = sender.inbound.credentials();
                receiver.inbound.admit_with(&sender.hello, &credentials).map(|()| Box::new(receiver.hello))
            }
            Some(_) | None => Err(Refusal::Busy),
        };
        let (delay, _) = self.link_delay((link.1, link.0), false);
        self.schedule_in(delay, Event::Admitted { link, run, verdict });
    }

    pub(super) fn on_handshake_reply(&mut self, link: Link, run: u64, verdict: Result<Box<Hello>, Refusal>) {
        let Some(sender) = self.network.listening_host(link.0).filter(|station| station.run == run) else { return };
        let back = (link.1, link.0);
        let is_answered = !self.network.is_cut(back) && self.network.listening_host(link.1).is_some();
        if !(is_answered && verdict.is_ok()) && self.network.drop_queued_messages(link) {
            sender.inbound.unreachable(link.1);
        }
        match verdict {
            Ok(hello) if is_answered => {
                self.network.finish_connecting(link, true);
                sender.inbound.confirmed(&hello);
            }
            Err(refusal) if is_answered && refusal != Refusal::Busy => {
                self.network.refuse(link, refusal.clone());
                sender.inbound.refused(link.1, refusal);
                let may_change = (self.has_operator() || self.setup.runs_program) && !self.is_foreign(link.1);
                if may_change || !sender.inbound.credentials().joining.is_empty() {
                    // The refused node may want to join. It keeps trying until an operator or the leader has changed the
                    // membership so that it is accepted.
                    self.schedule_in(REFUSED_RETRY_US, Event::Hello { link, run });
                }
            }
            Ok(_) | Err(_) => {
                let again = self.chance.between(RECONNECT_US);
                self.schedule_in(again, Event::Hello { link, run });
            }
        }
    }
}
