//! The simulated network. It collects the messages that nodes send, and the simulation decides when and whether each
//! arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::transport::{
    DirectoryId, FlowControlCredit, Hello, Inbound, LargePackets, LinkMonitor, Outbound, Probe, Refusal, Transport,
};

use super::invariant_checks::ClusterChecks;

/// One direction between two nodes: the sender and the receiver.
pub(super) type Link = (NodeId, NodeId);

/// The links between the nodes. All clones share one network.
#[derive(Clone)]
pub(super) struct Network {
    wire: Arc<Mutex<NetworkState>>,
    checks: ClusterChecks,
}

#[derive(Default)]
struct NetworkState {
    hosts: BTreeMap<NodeId, ListeningHost>,
    /// The process that each node has last started.
    processes: BTreeMap<NodeId, Arc<SendingProcess>>,
    /// Links on which the receiver has accepted the sender, and the sender knows it.
    connected: BTreeSet<Link>,
    /// Links on which the sender tries to connect, or was refused. A refused link stays in this set until one of its
    /// two nodes restarts.
    connecting: BTreeSet<Link>,
    /// Links whose sender has [forgotten](Outbound::forget) the receiver.
    forgotten: BTreeSet<Link>,
    /// Links whose sender has been given the address of the receiver, and names it to remote clients.
    addressed: BTreeSet<Link>,
    /// The messages that wait until their link is connected. The first of them has caused the sender to connect.
    waiting: BTreeMap<Link, Vec<OutgoingPacket>>,
    /// The reason of the last refusal on each link.
    refused: BTreeMap<Link, Refusal>,
    /// The newest message that has arrived on each link, to detect reordering.
    newest: BTreeMap<Link, u64>,
    /// Links on which nothing arrives, with the number of faults that cut each.
    cuts: BTreeMap<Link, u32>,
    /// The size of the largest frame that passes, for each link with a wrong MTU.
    frame_limits: BTreeMap<Link, u64>,
    outgoing: Vec<OutgoingPacket>,
}

/// A host that accepts connections.
#[derive(Clone)]
pub(super) struct ListeningHost {
    pub(super) hello: Hello,
    pub(super) inbound: Arc<dyn Inbound>,
    pub(super) monitor: Option<LinkMonitor>,
    /// The number of the node's current run, which counts its starts.
    pub(super) run: u64,
}

/// What a connection tells its receiver of the sender. A message may outlive that process.
pub(super) struct SendingProcess {
    disk: DirectoryId,
}

impl SendingProcess {
    pub(super) fn credit(&self) -> FlowControlCredit {
        FlowControlCredit::none().sent_from(self.disk)
    }
}

/// What a node sends on the simulated network: a message or a handshake.
pub(super) enum OutgoingPacket {
    /// An ordinary message to another node.
    Message { envelope: Box<Envelope>, is_urgent: bool },
    /// The first message on a connection, with which the sender introduces itself.
    Hello(Link),
}

impl Network {
    pub(super) fn new(checks: ClusterChecks) -> Self {
        Self { wire: Arc::default(), checks }
    }

    fn lock_state(&self) -> MutexGuard<'_, NetworkState> {
        // Every critical section leaves the sets consistent, so a poisoned lock is safe to use.
        self.wire.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a handle to the same network that reports a node's messages to the given safety checker.
    pub(super) fn with_checks(&self, checks: ClusterChecks) -> Self {
        Self { wire: Arc::clone(&self.wire), checks }
    }

    /// Creates the transport for one run of a node. Snapshots travel in messages of at most `piece_bytes_max` bytes.
    pub(super) fn transport(&self, node: NodeId, run: u64, piece_bytes_max: u64) -> SimTransport {
        SimTransport { network: self.clone(), node, run, piece_bytes_max, monitor: None }
    }

    pub(super) fn listening_host(&self, node: NodeId) -> Option<ListeningHost> {
        self.lock_state().hosts.get(&node).cloned()
    }

    /// Returns the process that a node has last started.
    pub(super) fn last_process(&self, node: NodeId) -> Arc<SendingProcess> {
        Arc::clone(&self.lock_state().processes[&node])
    }

    /// Returns the hosts whose addresses a node has.
    pub(super) fn known_hosts(&self, node: NodeId) -> Vec<NodeId> {
        self.lock_state().addressed.iter().filter(|link| link.0 == node).map(|link| link.1).collect()
    }

    /// Moves everything that nodes have sent to `taken`, which must be empty.
    pub(super) fn take_outgoing(&self, taken: &mut Vec<OutgoingPacket>) {
        std::mem::swap(&mut self.lock_state().outgoing, taken);
    }

    pub(super) fn is_cut(&self, link: Link) -> bool {
        let wire = self.lock_state();
        !wire.cuts.is_empty() && wire.cuts.contains_key(&link)
    }

    /// Drops everything on this link. If a link was cut several times, it works again after as many calls of
    /// [`heal`](Self::heal).
    pub(super) fn cut(&self, link: Link) {
        *self.lock_state().cuts.entry(link).or_default() += 1;
    }

    pub(super) fn heal(&self, link: Link) {
        let mut wire = self.lock_state();
        if let Some(count) = wire.cuts.get_mut(&link) {
            *count -= 1;
            if *count == 0 {
                wire.cuts.remove(&link);
            }
        }
    }

    pub(super) fn limit_frames(&self, link: Link, bytes_max: Option<u64>) {
        let limits = &mut self.lock_state().frame_limits;
        match bytes_max {
            Some(bytes_max) => limits.insert(link, bytes_max),
            None => limits.remove(&link),
        };
    }

    pub(super) fn frame_limit(&self, link: Link) -> Option<u64> {
        self.lock_state().frame_limits.get(&link).copied()
    }

    pub(super) fn remove_frame_limits(&self) {
        self.lock_state().frame_limits.clear();
    }

    pub(super) fn heal_all(&self) {
        self.lock_state().cuts.clear();
    }

    /// Makes the sender of this link connect to its receiver once both are running.
    pub(super) fn request_connection(&self, link: Link) {
        self.lock_state().outgoing.push(OutgoingPacket::Hello(link));
    }

    /// Begins to connect. Returns false if the link is connected or another attempt is in progress.
    pub(super) fn begin_connecting(&self, link: Link) -> bool {
        let mut wire = self.lock_state();
        !wire.connected.contains(&link) && wire.connecting.insert(link)
    }

    pub(super) fn finish_connecting(&self, link: Link, is_connected: bool) {
        let mut wire = self.lock_state();
        wire.connecting.remove(&link);
        if is_connected {
            wire.refused.remove(&link);
            wire.connected.insert(link);
            wire.forgotten.remove(&link);
            let waiting = wire.waiting.remove(&link).unwrap_or_default();
            wire.outgoing.extend(waiting);
        }
    }

    /// Drops the messages that wait for this link, because an attempt to connect has failed. Returns whether there were
    /// any.
    pub(super) fn drop_queued_messages(&self, link: Link) -> bool {
        let mut wire = self.lock_state();
        wire.forgotten.remove(&link);
        wire.waiting.remove(&link).is_some()
    }

    /// Records that the receiver has refused the sender's connection. The sender tries again only if it is waiting to
    /// join the cluster.
    pub(super) fn refuse(&self, link: Link, refusal: Refusal) {
        let mut wire = self.lock_state();
        wire.connected.remove(&link);
        wire.refused.insert(link, refusal);
    }

    pub(super) fn refusal(&self, link: Link) -> Option<Refusal> {
        self.lock_state().refused.get(&link).cloned()
    }

    /// Records the arrival of a message. Returns whether a message that was sent later has already arrived.
    pub(super) fn arrives_out_of_order(&self, sent: u64, link: Link) -> bool {
        let mut wire = self.lock_state();
        let newest = wire.newest.entry(link).or_default();
        let is_late = sent < *newest;
        *newest = sent.max(*newest);
        is_late
    }

    /// Closes the connection on this link, and tells both ends. The sender connects again.
    pub(super) fn reset(&self, link: Link) {
        let mut wire = self.lock_state();
        if !wire.connected.remove(&link) {
            return;
        }
        wire.outgoing.push(OutgoingPacket::Hello(link));
        let ends = [link, (link.1, link.0)].map(|(end, other)| (wire.hosts.get(&end).cloned(), other));
        drop(wire);
        for (station, other) in ends {
            if let Some(station) = station {
                station.inbound.hung_up(other);
            }
        }
    }

    /// Closes the connection on this link without telling the receiver. The sender connects again.
    pub(super) fn reconnect(&self, link: Link) {
        let mut wire = self.lock_state();
        if wire.connected.remove(&link) {
            wire.outgoing.push(OutgoingPacket::Hello(link));
        }
    }

    /// Returns whether the sender of this link has a connection.
    pub(super) fn is_connected(&self, link: Link) -> bool {
        self.lock_state().connected.contains(&link)
    }

    /// Removes a node from the network. Returns the hosts that were connected to it.
    pub(super) fn remove_node(&self, node: NodeId) -> Vec<ListeningHost> {
        let mut wire = self.lock_state();
        wire.hosts.remove(&node);
        let is_of = |link: &Link| link.0 == node || link.1 == node;
        let peers: Vec<ListeningHost> = wire
            .connected
            .iter()
            .filter(|link| link.1 == node)
            .filter_map(|link| wire.hosts.get(&link.0).cloned())
            .collect();
        wire.connected.retain(|link| !is_of(link));
        wire.connecting.retain(|link| !is_of(link));
        wire.forgotten.retain(|link| link.0 != node);
        wire.addressed.retain(|link| link.0 != node);
        wire.waiting.retain(|link, _| link.0 != node);
        peers
    }
}

/// The transport of a node on the simulated [`Network`].
pub(super) struct SimTransport {
    network: Network,
    node: NodeId,
    run: u64,
    piece_bytes_max: u64,
    monitor: Option<LinkMonitor>,
}

impl Transport for SimTransport {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let Self { network, node, run, piece_bytes_max: _, monitor } = *self;
        let process = SendingProcess { disk: hello.directory };
        network.lock_state().processes.insert(node, Arc::new(process));
        network.lock_state().hosts.insert(node, ListeningHost { hello, inbound: Arc::clone(&inbound), monitor, run });
        Ok(Rc::new(SimOutbound { network, node, run, inbound }))
    }

    fn address(&self) -> String {
        format!("sim:{}", self.node)
    }

    fn monitor_links(&mut self, monitor: LinkMonitor) -> bool {
        self.monitor = Some(monitor);
        true
    }

    fn snapshot_message_bytes_max(&self) -> u64 {
        self.piece_bytes_max
    }
}

struct SimOutbound {
    network: Network,
    node: NodeId,
    run: u64,
    inbound: Arc<dyn Inbound>,
}

impl SimOutbound {
    fn push(&self, envelope: Envelope, is_urgent: bool) -> bool {
        self.network.checks.on_departure(&envelope);
        let link = (self.node, envelope.to);
        let message = OutgoingPacket::Message { envelope: Box::new(envelope), is_urgent };
        let mut wire = self.network.lock_state();
        if wire.connected.contains(&link) {
            wire.outgoing.push(message);
            return true;
        }
        // A host that this node has forgotten can connect again. As with TCP, the first message to that host then opens
        // the connection in this direction. That message and later ones wait until the connection is open.
        if wire.connected.contains(&(link.1, link.0)) && wire.forgotten.remove(&link) {
            wire.waiting.insert(link, Vec::new());
            wire.outgoing.push(OutgoingPacket::Hello(link));
        }
        if let Some(waiting) = wire.waiting.get_mut(&link) {
            waiting.push(message);
            return true;
        }
        if !wire.connecting.contains(&link) {
            wire.outgoing.push(OutgoingPacket::Hello(link));
        }
        drop(wire);
        self.inbound.unreachable(link.1);
        false
    }
}

impl Outbound for SimOutbound {
    fn send(&self, envelope: Envelope) -> bool {
        self.push(envelope, false)
    }

    fn send_urgent(&self, envelope: Envelope) -> bool {
        self.push(envelope, true)
    }

    fn set_address(&self, peer: NodeId, _: &str) {
        let mut wire = self.network.lock_state();
        wire.forgotten.remove(&(self.node, peer));
        wire.addressed.insert((self.node, peer));
        wire.outgoing.push(OutgoingPacket::Hello((self.node, peer)));
    }

    fn forget(&self, peer: NodeId) {
        let mut wire = self.network.lock_state();
        for link in [(self.node, peer), (peer, self.node)] {
            wire.connected.remove(&link);
            wire.connecting.remove(&link);
        }
        wire.forgotten.insert((self.node, peer));
        wire.addressed.remove(&(self.node, peer));
        wire.waiting.remove(&(self.node, peer));
    }

    fn probe_large_packets(&self, peer: NodeId, _: std::time::Duration) -> Probe<LargePackets> {
        let network = &self.network;
        let is_cut = network.is_cut((self.node, peer)) || network.is_cut((peer, self.node));
        let found = if is_cut || network.listening_host(peer).is_none() {
            LargePackets::Unknown
        } else if network.frame_limit((self.node, peer)).is_some() {
            LargePackets::Dropped
        } else {
            LargePackets::Pass
        };
        Box::pin(std::future::ready(found))
    }
}

impl Drop for SimOutbound {
    fn drop(&mut self) {
        let mut wire = self.network.lock_state();
        if wire.hosts.get(&self.node).is_some_and(|station| station.run == self.run) {
            wire.hosts.remove(&self.node);
        }
    }
}
