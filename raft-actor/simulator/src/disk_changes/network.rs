//! Connections between processes, as the TCP transport has them.
//!
//! A process opens a main connection to each peer, and a second one for urgent messages. Each has its own handshake, and
//! stays with the process that has answered it. The receiver keeps one connection for each node and lane. The sender may
//! learn only much later that its connection was closed.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::transport::{FlowControlCredit, Hello, Inbound, MembershipClaims, Outbound, Refusal, Transport};

use super::{Event, ServerId, TenantId, World};

/// Maximum time until a sender notices that a connection is broken, in microseconds.
const STALL_US_MAX: u64 = 2_500_000;

/// The index of a connection in [`Network::connections`].
type ConnectionId = usize;

#[derive(Default)]
pub(super) struct Network {
    connections: Vec<Connection>,
    /// Until when nothing passes from one server to another.
    pub(super) cut_until_us: BTreeMap<(ServerId, ServerId), u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lane {
    Main,
    Urgent,
}

#[derive(Clone, Copy)]
struct Connection {
    from: ServerId,
    peer: NodeId,
    lane: Lane,
    /// The server that has admitted the connection, once the sender knows that.
    to: Option<ServerId>,
    /// When the last message arrives. No later one overtakes it.
    busy_until_us: u64,
    /// Whether the sender will learn that the connection has ended.
    is_closing: bool,
}

pub(super) struct Packet(ConnectionId, Content);

enum Content {
    /// The sender's time to connect has come.
    Dial,
    Greeting(Box<(Hello, MembershipClaims)>),
    Verdict(ServerId, Result<Box<Hello>, Refusal>),
    /// A message, with the tenant whose log its sender had.
    Message(Box<Envelope>, Option<TenantId>),
    Closed,
}

/// A call of the host to its transport.
enum Call {
    Listen(Box<Listener>),
    Send(Box<Envelope>, Lane),
    SetAddress(NodeId, String),
    Forget(NodeId),
}

type Listener = (Hello, Arc<dyn Inbound>);

/// The state of the transport of one process.
pub(super) struct Endpoint {
    listener: Option<Box<Listener>>,
    calls: (Sender<Call>, Receiver<Call>),
    peers: BTreeMap<NodeId, Peer>,
    incoming: BTreeMap<(NodeId, Lane), (ConnectionId, Hello)>,
}

#[derive(Default)]
struct Peer {
    /// The known addresses, with the latest at the end.
    addresses: Vec<String>,
    outgoing: BTreeMap<Lane, ConnectionId>,
    /// The messages that wait for the first attempt to connect.
    waiting: Vec<Content>,
    refusal: Option<Refusal>,
    /// The server that has answered last, until the end of its process is reported.
    reached: Option<ServerId>,
}

impl Peer {
    /// Returns whether the address is new.
    fn add_address(&mut self, address: String) -> bool {
        let is_new = !self.addresses.contains(&address);
        self.addresses.extend(is_new.then_some(address));
        is_new
    }
}

impl Default for Endpoint {
    fn default() -> Self {
        Self { listener: None, calls: channel(), peers: BTreeMap::new(), incoming: BTreeMap::new() }
    }
}

impl Endpoint {
    pub(super) fn transport(&self, address: &str) -> impl Transport + use<> {
        Socket { address: address.to_owned(), calls: self.calls.0.clone() }
    }
}

struct Socket {
    address: String,
    calls: Sender<Call>,
}

impl Transport for Socket {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let _ = self.calls.send(Call::Listen(Box::new((hello, inbound))));
        Ok(Rc::new(*self))
    }

    fn address(&self) -> String {
        self.address.clone()
    }
}

impl Outbound for Socket {
    fn send(&self, envelope: Envelope) -> bool {
        self.calls.send(Call::Send(Box::new(envelope), Lane::Main)).is_ok()
    }

    fn send_urgent(&self, envelope: Envelope) -> bool {
        self.calls.send(Call::Send(Box::new(envelope), Lane::Urgent)).is_ok()
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        let _ = self.calls.send(Call::SetAddress(peer, address.to_owned()));
    }

    fn forget(&self, peer: NodeId) {
        let _ = self.calls.send(Call::Forget(peer));
    }
}

impl World {
    fn endpoint(&mut self, server: ServerId) -> &mut Endpoint {
        &mut self.servers[server].process.as_mut().expect("only a process uses its transport").endpoint
    }

    fn peer(&mut self, server: ServerId, peer: NodeId) -> &mut Peer {
        self.endpoint(server).peers.entry(peer).or_default()
    }

    fn listener(&self, server: ServerId) -> Option<&Listener> {
        self.servers[server].process.as_ref()?.endpoint.listener.as_deref()
    }

    fn host(&self, server: ServerId) -> &dyn Inbound {
        &*self.listener(server).expect("a transport starts before it is used").1
    }

    fn is_cut(&self, from: ServerId, to: ServerId) -> bool {
        self.network.cut_until_us.get(&(from, to)).is_some_and(|until| *until > self.time.now())
    }

    fn send_packet(&mut self, to: ServerId, packet: Packet, delay_us_max: u64) {
        let at_us = self.time.now() + self.chance.between(delay_us_max / 8..=delay_us_max);
        self.schedule_at(at_us, to, Event::Packet(packet));
    }

    pub(super) fn execute_transport_calls(&mut self, server: ServerId) {
        while let Ok(call) = self.endpoint(server).calls.1.try_recv() {
            match call {
                Call::Listen(listener) => {
                    self.checks.lock().disks.insert(listener.0.directory, server);
                    self.endpoint(server).listener = Some(listener);
                }
                Call::Send(envelope, lane) => self.send(server, envelope, lane),
                Call::SetAddress(peer, _) if peer == self.servers[server].node => {}
                Call::SetAddress(peer, address) => {
                    if self.peer(server, peer).add_address(address) || self.peer(server, peer).outgoing.is_empty() {
                        self.reconnect(server, peer, 0);
                    }
                }
                Call::Forget(peer) => {
                    self.endpoint(server).peers.remove(&peer);
                    self.close_incoming(server, |node| node == peer);
                }
            }
        }
    }

    fn open_connection(&mut self, server: ServerId, peer: NodeId, lane: Lane) -> Option<ConnectionId> {
        let id = *self.peer(server, peer).outgoing.get(&lane)?;
        self.network.connections[id].to.map(|_| id)
    }

    fn send(&mut self, server: ServerId, envelope: Box<Envelope>, lane: Lane) {
        let to = envelope.to;
        let tenant = self.checks.lock().tenant_of_message(server, &envelope);
        let message = Content::Message(envelope, tenant);
        if let Some(main) = self.open_connection(server, to, Lane::Main) {
            if !self.peer(server, to).outgoing.contains_key(&lane) {
                self.connect(server, to, lane, 0);
            }
            let id = self.open_connection(server, to, lane).unwrap_or(main);
            return self.transmit(id, message);
        }
        let peer = self.peer(server, to);
        if peer.outgoing.is_empty() && !peer.addresses.is_empty() {
            peer.waiting.push(message);
            self.connect(server, to, Lane::Main, 0);
        } else if peer.waiting.is_empty() {
            self.host(server).unreachable(to);
        } else {
            peer.waiting.push(message);
        }
    }

    fn transmit(&mut self, id: ConnectionId, message: Content) {
        let Connection { from, to: Some(to), busy_until_us, .. } = self.network.connections[id] else { return };
        if self.is_cut(from, to) {
            self.tally.messages_cut += 1;
            return self.close(id, STALL_US_MAX);
        }
        let stalls = !self.is_calm && self.chance.happens(self.habits.stall_parts);
        let delay_us = self.chance.between(50..=if stalls { STALL_US_MAX } else { self.habits.delay_us_max });
        let at_us = (self.time.now() + delay_us).max(busy_until_us + 1);
        self.network.connections[id].busy_until_us = at_us;
        self.schedule_at(at_us, to, Event::Packet(Packet(id, message)));
    }

    fn connect(&mut self, from: ServerId, peer: NodeId, lane: Lane, delay_us_max: u64) {
        let id = self.network.connections.len();
        self.network.connections.push(Connection { from, peer, lane, to: None, busy_until_us: 0, is_closing: false });
        self.peer(from, peer).outgoing.insert(lane, id);
        self.send_packet(from, Packet(id, Content::Dial), delay_us_max);
    }

    /// Gives up both connections to a peer, and opens the main one again.
    fn reconnect(&mut self, server: ServerId, peer: NodeId, delay_us_max: u64) {
        let was_open = self.open_connection(server, peer, Lane::Main).is_some();
        if !std::mem::take(&mut self.peer(server, peer).waiting).is_empty() || was_open {
            self.host(server).unreachable(peer);
        }
        self.peer(server, peer).outgoing.clear();
        self.connect(server, peer, Lane::Main, delay_us_max);
    }

    /// Lets the sender of a connection learn that it has ended.
    fn close(&mut self, id: ConnectionId, delay_us_max: u64) {
        if !std::mem::replace(&mut self.network.connections[id].is_closing, true) {
            self.send_packet(self.network.connections[id].from, Packet(id, Content::Closed), delay_us_max);
        }
    }

    fn close_at_receiver(&mut self, server: ServerId, id: ConnectionId) {
        let is_silent = !self.servers[server].has_power || self.is_cut(server, self.network.connections[id].from);
        let is_late = is_silent || (!self.is_calm && self.percent(40));
        self.close(id, if is_late { STALL_US_MAX } else { self.habits.delay_us_max });
    }

    /// Closes the connections that the chosen nodes have opened to this server.
    pub(super) fn close_incoming(&mut self, server: ServerId, is_chosen: impl Fn(NodeId) -> bool) {
        let Some(process) = &mut self.servers[server].process else { return };
        let closed: Vec<_> = process.endpoint.incoming.extract_if(.., |(node, _), _| is_chosen(*node)).collect();
        closed.into_iter().for_each(|(_, (id, _))| self.close_at_receiver(server, id));
    }

    pub(super) fn receive(&mut self, server: ServerId, Packet(id, content): Packet) {
        let Connection { peer, lane, .. } = self.network.connections[id];
        if self.listener(server).is_none() {
            return self.close_at_receiver(server, id);
        }
        if self.running(server).is_none() {
            return self.schedule_at(self.servers[server].paused_until_us, server, Event::Packet(Packet(id, content)));
        }
        // Finish other work first, so that the checks can attribute the next steps to this packet.
        self.run_server(server);
        let is_wanted = self.endpoint(server).peers.get(&peer).is_some_and(|to| to.outgoing.get(&lane) == Some(&id));
        match content {
            Content::Greeting(greeting) => self.on_greeting(server, id, greeting.0, &greeting.1),
            Content::Message(envelope, tenant) => self.on_message(server, id, *envelope, tenant),
            Content::Dial | Content::Verdict(..) | Content::Closed if !is_wanted => {}
            Content::Dial => self.dial(id),
            Content::Verdict(by, Ok(hello)) => self.on_welcome(id, by, &hello),
            Content::Verdict(_, Err(refusal)) => self.on_refusal(id, refusal),
            Content::Closed => self.retry(id),
        }
        self.run_server(server);
        let checks = &mut *self.checks.lock();
        checks.arriving = None;
        checks.sender = None;
    }

    fn retry(&mut self, id: ConnectionId) {
        let Connection { from, peer, lane, to, .. } = self.network.connections[id];
        if lane == Lane::Urgent && to.is_none() {
            self.connect(from, peer, lane, self.habits.reconnect_us_max);
        } else {
            self.reconnect(from, peer, self.habits.reconnect_us_max);
        }
    }

    /// Greets one of the servers that listen at the known addresses of the peer.
    fn dial(&mut self, id: ConnectionId) {
        let Connection { from, peer, .. } = self.network.connections[id];
        let addresses = self.peer(from, peer).addresses.clone();
        let found = addresses.iter().filter_map(|at| self.servers.iter().rposition(|server| server.address == *at));
        let (listening, refusing): (Vec<_>, Vec<_>) = found
            .filter(|to| self.servers[*to].has_power && !self.is_cut(from, *to) && !self.is_cut(*to, from))
            .partition(|to| self.listener(*to).is_some());
        if self.peer(from, peer).reached.take_if(|reached| refusing.contains(reached)).is_some() {
            self.host(from).hung_up(peer);
        }
        let (Some(to), Some((hello, host))) = (self.pick(&listening), self.listener(from)) else {
            return self.retry(id);
        };
        let greeting = Content::Greeting(Box::new((hello.clone(), host.credentials())));
        self.send_packet(to, Packet(id, greeting), self.habits.delay_us_max);
    }

    fn on_greeting(&mut self, server: ServerId, id: ConnectionId, hello: Hello, claims: &MembershipClaims) {
        let Connection { from, lane, .. } = self.network.connections[id];
        let node = hello.node;
        let Some((own, host)) = self.listener(server) else { return };
        let verdict = host.admit_with(&hello, claims).map(|()| Box::new(own.clone()));
        self.note(server, if verdict.is_ok() { "admits server" } else { "refuses server" }, from as u64);
        if verdict.is_ok() {
            if self.is_replaced(from) {
                self.on_replaced_admitted(from, server);
            }
            let peer = self.peer(server, node);
            if peer.add_address(hello.address.clone()) && !peer.outgoing.is_empty() {
                self.reconnect(server, node, 0);
            }
            if let Some((older, _)) = self.endpoint(server).incoming.insert((node, lane), (id, hello)) {
                self.close_at_receiver(server, older);
            }
        }
        self.send_packet(from, Packet(id, Content::Verdict(server, verdict)), self.habits.delay_us_max);
    }

    fn on_welcome(&mut self, id: ConnectionId, by: ServerId, hello: &Hello) {
        self.network.connections[id].to = Some(by);
        let Connection { from, peer, lane: Lane::Main, .. } = self.network.connections[id] else { return };
        self.host(from).confirmed(hello);
        let peer = self.peer(from, peer);
        peer.refusal = None;
        peer.reached = Some(by);
        std::mem::take(&mut peer.waiting).into_iter().for_each(|message| self.transmit(id, message));
    }

    fn on_refusal(&mut self, id: ConnectionId, refusal: Refusal) {
        if let Connection { from, peer, lane: Lane::Main, .. } = self.network.connections[id] {
            if self.peer(from, peer).refusal.replace(refusal.clone()).as_ref() == Some(&refusal) {
                self.host(from).still_refused(peer, &refusal);
            } else {
                self.host(from).refused(peer, refusal);
            }
        }
        self.retry(id);
    }

    fn on_message(&mut self, server: ServerId, id: ConnectionId, envelope: Envelope, tenant: Option<TenantId>) {
        let Connection { from, lane, .. } = self.network.connections[id];
        let incoming = &self.endpoint(server).incoming;
        let Some((_, hello)) = incoming.get(&(envelope.from, lane)).filter(|(open, _)| *open == id) else { return };
        let disk = hello.directory;
        let has_two_disks = incoming.values().any(|(_, other)| other.node == hello.node && other.directory != disk);
        self.situations.lanes_from_different_disks += u64::from(has_two_disks);
        self.checks.lock().sender = Some(from);
        let is_foreign = self.checks.lock().on_arrival(server, &envelope, tenant);
        self.situations.message_of_another_founding += u64::from(is_foreign);
        self.host(server).deliver(envelope, FlowControlCredit::none().sent_from(disk));
    }
}
