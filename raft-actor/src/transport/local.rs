//! Connects the hosts of one process directly, without sockets or encoding.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use litemap::LiteMap;
use raft_actor_core::NodeId;

use super::{DirectoryId, FlowControlCredit, Hello, Inbound, MembershipClaims, Outbound, Refusal, Transport};
use crate::envelope::Envelope;
use crate::registry::Registry;

/// A network within one process. Hosts reach each other if their transports belong to the same network.
///
/// Tests can cut and heal links by hand, to see how a cluster reacts.
///
/// ```
/// use raft_actor::transport::{LocalNetwork, Transport};
///
/// let network = LocalNetwork::default();
/// assert_eq!(network.transport(1).address(), "local:1");
/// ```
#[derive(Clone, Default)]
pub struct LocalNetwork {
    shared: Arc<NetworkState>,
}

#[derive(Default)]
struct NetworkState {
    stations: Registry<NodeId, Arc<LocalHost>>,
    links: Mutex<LinkTable>,
    /// Incremented whenever a link may have been lost. Hosts cache which others they reach, and discard the cache when
    /// this changes.
    changes: AtomicU64,
}

/// A host on the network.
struct LocalHost {
    hello: Hello,
    inbound: Arc<dyn Inbound>,
}

#[derive(Default)]
struct LinkTable {
    /// Links that are cut, as (sender, receiver).
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Pairs of hosts, each with its data directory at that time. The second host has admitted the first.
    admitted: BTreeSet<(NodeAndDirectory, NodeAndDirectory)>,
    /// Pairs of hosts, each with its data directory at that time. The second host has refused the first, which
    /// presented these credentials.
    refused: LiteMap<(NodeAndDirectory, NodeAndDirectory), (MembershipClaims, Refusal)>,
}

/// A node and its data directory.
type NodeAndDirectory = (NodeId, DirectoryId);

impl LocalNetwork {
    /// Returns the transport of `node` on this network, for the host's builder.
    pub fn transport(&self, node: impl Into<NodeId>) -> LocalTransport {
        LocalTransport { network: self.clone(), node: node.into() }
    }

    /// Drops every message from `from` to `to` from now on. The other direction stays as it is.
    pub fn cut(&self, from: impl Into<NodeId>, to: impl Into<NodeId>) {
        let link = (from.into(), to.into());
        self.links().cut.insert(link);
        self.mark_links_changed();
        if let Some(sender) = self.shared.stations.get(&link.0) {
            sender.inbound.unreachable(link.1);
        }
    }

    /// Undoes [`cut`](Self::cut).
    pub fn heal(&self, from: impl Into<NodeId>, to: impl Into<NodeId>) {
        let from = from.into();
        let to = to.into();
        self.links().cut.remove(&(from, to));
        if let (Some(sender), Some(receiver)) = (self.shared.stations.get(&from), self.shared.stations.get(&to)) {
            self.handshake(&sender, &receiver);
        }
    }

    /// Cuts every link of `node`, in both directions.
    pub fn isolate(&self, node: impl Into<NodeId>) {
        let node = node.into();
        for other in self.other_nodes(node) {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    /// Heals every link of `node`, in both directions.
    pub fn rejoin(&self, node: impl Into<NodeId>) {
        let node = node.into();
        for other in self.other_nodes(node) {
            self.heal(node, other);
            self.heal(other, node);
        }
    }

    fn other_nodes(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.shared.stations.values().into_iter().map(|station| station.hello.node).filter(move |other| *other != node)
    }

    fn mark_links_changed(&self) {
        self.shared.changes.fetch_add(1, Ordering::AcqRel);
    }

    fn links(&self) -> std::sync::MutexGuard<'_, LinkTable> {
        // No panic can leave the sets inconsistent, so continue with a poisoned mutex.
        self.shared.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets which hosts have admitted `node` and which ones it has admitted, because a host that restarts has to
    /// receive all confirmations and refusals again.
    fn forget(&self, node: NodeId) {
        self.forget_links(|from, to| from == node || to == node);
    }

    /// Forgets the admissions and refusals of the chosen links, so that their hosts introduce themselves again.
    fn forget_links(&self, is_chosen: impl Fn(NodeId, NodeId) -> bool) {
        let mut links = self.links();
        links.admitted.retain(|(from, to)| !is_chosen(from.0, to.0));
        links.refused.retain(|(from, to), _| !is_chosen(from.0, to.0));
        self.mark_links_changed();
    }

    /// Introduces `sender` to `receiver`, unless that has happened already. Returns whether messages may pass.
    fn handshake(&self, sender: &LocalHost, receiver: &LocalHost) -> bool {
        let link = (sender.hello.node, receiver.hello.node);
        let seats = ((link.0, sender.hello.directory), (link.1, receiver.hello.directory));
        {
            let links = self.links();
            if links.cut.contains(&link) {
                return false;
            }
            if links.admitted.contains(&seats) {
                return true;
            }
        }
        let credentials = sender.inbound.credentials();
        let refused = self.links().refused.get(&seats).filter(|(then, _)| *then == credentials).cloned();
        if let Some((_, refusal)) = refused {
            sender.inbound.still_refused(receiver.hello.node, &refusal);
            return false;
        }
        let verdict = receiver.inbound.admit_with(&sender.hello, &credentials);
        let mut links = self.links();
        match verdict {
            Ok(()) => {
                links.admitted.insert(seats);
                // Introduce the receiver to the sender as well. The sender may have refused it earlier, and the
                // receiver may have no message to send that would introduce it again.
                let is_mutual = links.admitted.contains(&(seats.1, seats.0));
                drop(links);
                sender.inbound.confirmed(&receiver.hello);
                if !is_mutual {
                    self.handshake(receiver, sender);
                }
                true
            }
            Err(refusal) => {
                // A busy receiver is asked again with the next message, so its refusal is not recorded. Neither is the
                // refusal of a sender that waits to be added, because that sender may be admitted at any time.
                if refusal != Refusal::Busy && credentials.joining.is_empty() {
                    links.refused.insert(seats, (credentials, refusal.clone()));
                }
                drop(links);
                sender.inbound.refused(receiver.hello.node, refusal);
                false
            }
        }
    }
}

impl fmt::Debug for LocalNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalNetwork").finish_non_exhaustive()
    }
}

/// The connection of one node to a [`LocalNetwork`].
#[derive(Debug)]
pub struct LocalTransport {
    network: LocalNetwork,
    node: NodeId,
}

impl Transport for LocalTransport {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let station = Arc::new(LocalHost { hello, inbound });
        let network = self.network;
        if network.shared.stations.get(&self.node).is_some() {
            let text = format!("node {} runs on this network already; stop that one first", self.node);
            return Err(io::Error::new(io::ErrorKind::AddrInUse, text));
        }
        network.forget(self.node);
        network.shared.stations.insert(self.node, Arc::clone(&station));
        network.mark_links_changed();
        for other in network.shared.stations.values() {
            if other.hello.node != self.node {
                network.handshake(&station, &other);
                network.handshake(&other, &station);
            }
        }
        Ok(Rc::new(LocalOutbound { network, station, reached: RefCell::default(), reached_at: Cell::new(0) }))
    }

    fn address(&self) -> String {
        format!("local:{}", self.node)
    }
}

struct LocalOutbound {
    network: LocalNetwork,
    station: Arc<LocalHost>,
    /// Hosts that this one has reached since the network last changed.
    reached: RefCell<LiteMap<NodeId, Weak<LocalHost>>>,
    reached_at: Cell<u64>,
}

impl LocalOutbound {
    /// Returns the host `to` if an earlier message reached it and no link has changed since.
    fn cached_host(&self, to: NodeId) -> Option<Arc<LocalHost>> {
        let changes = self.network.shared.changes.load(Ordering::Acquire);
        if self.reached_at.replace(changes) != changes {
            self.reached.borrow_mut().clear();
        }
        self.reached.borrow().get(&to)?.upgrade()
    }
}

impl Outbound for LocalOutbound {
    fn send(&self, envelope: Envelope) -> bool {
        let to = envelope.to;
        if let Some(receiver) = self.cached_host(to) {
            receiver.inbound.deliver(envelope, FlowControlCredit::none().sent_from(self.station.hello.directory));
            return true;
        }
        match self.network.shared.stations.get(&to) {
            Some(receiver) if self.network.handshake(&self.station, &receiver) => {
                self.reached.borrow_mut().insert(to, Arc::downgrade(&receiver));
                receiver.inbound.deliver(envelope, FlowControlCredit::none().sent_from(self.station.hello.directory));
                true
            }
            Some(_) | None => {
                self.station.inbound.unreachable(to);
                false
            }
        }
    }

    /// Introduces the two hosts at once instead of with the first message, as a real network would.
    fn set_address(&self, peer: NodeId, _: &str) {
        if let Some(receiver) = self.network.shared.stations.get(&peer) {
            self.network.handshake(&self.station, &receiver);
        }
    }

    fn forget(&self, peer: NodeId) {
        let node = self.station.hello.node;
        self.network.forget_links(|from, to| (from, to) == (node, peer) || (from, to) == (peer, node));
    }
}

impl Drop for LocalOutbound {
    fn drop(&mut self) {
        let node = self.station.hello.node;
        self.network.shared.stations.remove_if(&node, |station| Arc::ptr_eq(station, &self.station));
        self.network.mark_links_changed();
        for other in self.network.shared.stations.values() {
            other.inbound.hung_up(node);
        }
    }
}
