//! The known peers, their addresses, and the connections to them.

use std::cell::RefCell;
use std::rc::Rc;

use litemap::LiteMap;
use raft_actor::NodeId;
use raft_actor::envelope::{Body, Envelope};

use super::handshake::ConnectionKind;
use super::peer_addresses::{AnnouncedAddressChange, PeerAddresses};
use super::peer_link::{self, PeerLink};
use super::send_queue::DropReason;
use super::{AbortTaskOnDrop, TcpCounterKind, TransportState, complain, snapshot_connection};

/// All peers that this host may send to.
#[derive(Default)]
pub(super) struct OutgoingConnections {
    peers: LiteMap<NodeId, Peer>,
}

/// A peer and the connections to it. Dropping it closes them.
#[derive(Default)]
pub(super) struct Peer {
    peer_addresses: Rc<RefCell<PeerAddresses>>,
    links: LiteMap<ConnectionKind, OpenLink>,
}

struct OpenLink {
    link: Rc<PeerLink>,
    task: AbortTaskOnDrop,
}

impl Peer {
    /// Returns whether the connection for Raft messages works. `None` if this host does not try to connect.
    fn is_connected(&self) -> Option<bool> {
        self.links.get(&ConnectionKind::Raft).map(|open| open.link.is_connected())
    }
}

impl OutgoingConnections {
    pub(super) fn forget(&mut self, peer: NodeId) -> Option<Peer> {
        self.peers.remove(&peer)
    }

    /// Returns the best address of each peer for which the `RaftHost` has given this transport an address.
    pub(super) fn known_addresses(&self) -> Vec<(NodeId, String)> {
        self.peers
            .iter()
            .filter_map(|(node, peer)| Some((*node, peer.peer_addresses.borrow().best_address()?)))
            .collect()
    }

    pub(super) fn best_address(&self, peer: NodeId) -> Option<String> {
        self.peers.get(&peer)?.peer_addresses.borrow().best_address()
    }

    pub(super) fn is_connected(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).and_then(Peer::is_connected) == Some(true)
    }

    /// Returns the addresses of the connected peers, to ask them for the others. Empty if no peer is missing.
    pub(super) fn connected_addresses(&self) -> Vec<String> {
        if self.peers.values().all(|peer| peer.is_connected() != Some(false)) {
            return Vec::new();
        }
        let connected = self.peers.values().filter(|peer| peer.is_connected() == Some(true));
        connected.filter_map(|peer| peer.peer_addresses.borrow().reached_at()).map(|at| at.to_string()).collect()
    }

    /// Records where another host believes `peer` to be. Returns `false` if this host has no address for that peer.
    pub(super) fn add_address_hint(&self, peer: NodeId, address: &str) -> bool {
        let Some(peer) = self.peers.get(&peer).filter(|peer| peer.peer_addresses.borrow().is_configured()) else {
            return false;
        };
        peer.peer_addresses.borrow_mut().add_address_hint(address);
        true
    }

    pub(super) fn clear(&mut self) {
        self.peers.clear();
    }
}

/// Returns the connection for a message. Parts of snapshots have a connection of their own. All other messages,
/// including the answers to these parts, use the one for Raft messages.
fn connection_kind_of(body: &Body) -> ConnectionKind {
    match body {
        Body::Raft(_) | Body::Forward(_) | Body::ForwardReply(_) | Body::SnapshotReply(_) | Body::Pulse(_) => {
            ConnectionKind::Raft
        }
        Body::SnapshotChunk(_) => ConnectionKind::Bulk,
    }
}

impl TransportState {
    /// Sends a message. Returns false if it was certainly dropped.
    pub(super) fn send(self: &Rc<Self>, envelope: &Envelope, is_urgent: bool) -> bool {
        let peer = envelope.to;
        let lane = connection_kind_of(&envelope.body);
        let link = self.get_or_open_link(peer, lane, true);
        let pushed = match &link {
            Some(link) if is_urgent => link.for_urgent_message().push(envelope, self),
            Some(link) => link.push(envelope, self),
            None => Err(DropReason::Unconnected),
        };
        match pushed {
            Ok(()) => {
                self.counters.increment(TcpCounterKind::MessagesOut);
                true
            }
            Err(dropped) => {
                self.counters.increment(dropped.count());
                if lane == ConnectionKind::Bulk {
                    self.counters.increment(TcpCounterKind::BulkDropped);
                }
                if let DropReason::Unsendable(error) = dropped {
                    complain!(self, %peer, group = %envelope.group, %error, "a message cannot be sent");
                }
                // A peer that still gets heartbeats is not unreachable. If its leaders were told so, they would send all
                // entries again that still wait in the full queue.
                let is_only_slow =
                    dropped == DropReason::Full && !is_urgent && link.is_some_and(|link| link.has_urgent_connection());
                if lane == ConnectionKind::Raft && !is_only_slow {
                    self.inbound.unreachable(peer);
                }
                false
            }
        }
    }

    /// Records an address of `peer` from the host, and connects at once.
    pub(super) fn set_address(self: &Rc<Self>, peer: NodeId, address: &str) {
        if peer == self.hello.node {
            return;
        }
        let mut outgoing = self.outgoing.borrow_mut();
        let known = outgoing.peers.entry(peer).or_default();
        let is_new = known.peer_addresses.borrow_mut().add_configured(address);
        self.addresses_changed.notify_waiters();
        // The peer has moved or will move, so the messages for the old address are dropped.
        let closed = if is_new { std::mem::take(&mut known.links) } else { LiteMap::new() };
        drop(outgoing);
        self.report_lost_queue(peer, &closed);
        self.get_or_open_link(peer, ConnectionKind::Raft, false);
    }

    /// Handles an incoming connection from `peer`. The peer runs, so connect to it without delay. `address` is the
    /// address that the peer has sent, if any, and whether that address is certain.
    pub(super) fn on_peer_connected(self: &Rc<Self>, peer: NodeId, address: Option<(String, bool)>) {
        let mut outgoing = self.outgoing.borrow_mut();
        let is_known = outgoing.peers.contains_key(&peer);
        if !is_known && (address.is_none() || outgoing.peers.len() >= self.options.connections_max) {
            return;
        }
        // The `RaftHost` may not have given this transport an address for the peer yet, but still has to answer it.
        // Then use the address that the peer has sent.
        let known = outgoing.peers.entry(peer).or_default();
        let is_told = known.peer_addresses.borrow().is_configured();
        let is_connected = known.is_connected() == Some(true);
        let announced = address.map_or(AnnouncedAddressChange::Same, |(address, is_certain)| {
            known.peer_addresses.borrow_mut().record_announced(address, is_certain)
        });
        self.addresses_changed.notify_waiters();
        let must_reconnect = match announced {
            AnnouncedAddressChange::Same => false,
            AnnouncedAddressChange::First => !is_connected,
            // The peer has restarted at another address. If its old machine is gone, nothing else reports that the old
            // connection is broken.
            AnnouncedAddressChange::Moved => true,
        };
        if !must_reconnect {
            return known.links.values().for_each(|open| open.link.retry_now());
        }
        let closed = std::mem::take(&mut known.links);
        drop(outgoing);
        self.report_lost_queue(peer, &closed);
        if is_told {
            self.get_or_open_link(peer, ConnectionKind::Raft, false);
        }
    }

    /// Reports the loss of messages that waited for the old address.
    fn report_lost_queue(&self, peer: NodeId, closed: &LiteMap<ConnectionKind, OpenLink>) {
        let Some(OpenLink { link, .. }) = closed.get(&ConnectionKind::Raft) else { return };
        if link.is_connected() {
            self.counters.increment(TcpCounterKind::Disconnected);
        }
        if link.queue.borrow_mut().set_open(false) {
            self.inbound.unreachable(peer);
        }
    }

    /// Returns the connection to `peer`, and opens it on first use. Returns `None` if the address is unknown.
    ///
    /// `for_message` says whether there is a message to send. If that message causes the connection to open, it and
    /// later messages are queued until then. They are lost if the first attempt to connect fails. Without this
    /// queueing, a host could not answer a peer that it does not connect to by itself, such as a removed member.
    fn get_or_open_link(
        self: &Rc<Self>,
        peer: NodeId,
        lane: ConnectionKind,
        for_message: bool,
    ) -> Option<Rc<PeerLink>> {
        let mut outgoing = self.outgoing.borrow_mut();
        let Peer { peer_addresses, links } = outgoing.peers.get_mut(&peer)?;
        let open = links.entry(lane).or_insert_with(|| {
            let link = Rc::new(PeerLink::new(peer, Rc::clone(peer_addresses), lane, &self.options));
            link.queue.borrow_mut().set_open(for_message);
            let task = if lane == ConnectionKind::Bulk {
                AbortTaskOnDrop::spawn(snapshot_connection::run(Rc::clone(&link), Rc::clone(self)))
            } else {
                AbortTaskOnDrop::spawn(peer_link::run(Rc::clone(&link), Rc::clone(self)))
            };
            OpenLink { link, task }
        });
        Some(Rc::clone(&open.link))
    }

    /// Removes the connection for snapshots. Its task calls this before it ends. The next snapshot opens another one.
    pub(super) fn remove_snapshot_link(&self, link: &Rc<PeerLink>) {
        let mut outgoing = self.outgoing.borrow_mut();
        let Some(peer) = outgoing.peers.get_mut(&link.peer) else { return };
        if peer.links.get(&ConnectionKind::Bulk).is_some_and(|open| Rc::ptr_eq(&open.link, link))
            && let Some(open) = peer.links.remove(&ConnectionKind::Bulk)
        {
            open.task.detach();
        }
    }
}
