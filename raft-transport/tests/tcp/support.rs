//! Hosts that use the transport, and sockets with which tests speak its protocol directly.

use std::cell::RefCell;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::consensus::{GroupId, Message, PreVoteReply, Term};
use raft_actor::envelope::{Body, Envelope, Forward, ForwardKind, ForwardReply, codec};
use raft_actor::internal::frame::{Frame, FrameWriter};
use raft_actor::transport::{
    ClientRequest, ClusterIncarnationId, DirectoryId, FlowControlCredit, Hello, Inbound, LargePackets,
    MembershipClaims, Refusal, Transport,
};
use raft_test_clusters::{Patience, PortBlock};
use raft_transport::{Tcp, TcpCounterKind, TcpCounters, TcpOptions};
use serde::{Deserialize, Serialize};

/// How long a test waits for an expected event. Only a failing test waits that long.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(20);

pub(crate) fn node(id: u64) -> NodeId {
    NodeId::from(id)
}

/// Returns the introduction of node `id` in the cluster of the tests.
pub(crate) fn hello(id: u64) -> Hello {
    Hello {
        node: node(id),
        cluster: "test".to_owned(),
        incarnation: ClusterIncarnationId(7),
        directory: DirectoryId(100 + id),
        address: "127.0.0.1:1".to_owned(),
    }
}

/// Returns an address on which nothing listens, and which no other test gets until the calling thread ends.
///
/// A node keeps dialling a peer that is gone. If the system gave that port to another test, the node could find a peer with the same id there.
pub(crate) fn reserved_address() -> String {
    thread_local! {
        static BLOCKS: RefCell<Vec<PortBlock>> = const { RefCell::new(Vec::new()) };
    }
    let block = PortBlock::reserve();
    let address = block.raft(0);
    BLOCKS.with_borrow_mut(|blocks| blocks.push(block));
    address
}

/// Returns limits with short timeouts.
pub(crate) fn options() -> TcpOptions {
    TcpOptions { reconnect_delay_max: Duration::from_millis(50), ..TcpOptions::default() }
}

/// An event that the transport reports to its host.
#[derive(Debug, PartialEq)]
pub(crate) enum Event {
    Delivered(Envelope),
    Confirmed(Hello),
    Refused(NodeId, Refusal),
    Unreachable(NodeId),
    HungUp(NodeId),
    Moved { peer: NodeId, to: String, left: Vec<String> },
}

/// A host that accepts the members of its cluster and records all events.
struct RecordingHost {
    hello: Hello,
    events: Mutex<Sender<Event>>,
    /// The messages that this test host pretends not to have processed, so that their senders are slowed down. `None`
    /// if every message counts as processed at once.
    held: Arc<Mutex<Option<HeldCredits>>>,
}

/// Flow-control credits that the test withholds from the transport, so that their messages count as unprocessed.
/// `is_held` selects these messages.
struct HeldCredits {
    credits: Vec<FlowControlCredit>,
    is_held: fn(&Envelope) -> bool,
}

impl RecordingHost {
    fn record(&self, event: Event) {
        // Sending the event fails if the test has already ended.
        let _ = self.events.lock().unwrap().send(event);
    }
}

impl Inbound for RecordingHost {
    fn credentials(&self) -> MembershipClaims {
        MembershipClaims::default()
    }

    fn admit_with(&self, hello: &Hello, _: &MembershipClaims) -> Result<(), Refusal> {
        if hello.cluster != self.hello.cluster {
            return Err(Refusal::Cluster { ours: self.hello.cluster.clone() });
        }
        if hello.incarnation != self.hello.incarnation {
            return Err(Refusal::Incarnation);
        }
        Ok(())
    }

    fn confirmed(&self, by: &Hello) {
        self.record(Event::Confirmed(by.clone()));
    }

    fn refused(&self, by: NodeId, refusal: Refusal) {
        self.record(Event::Refused(by, refusal));
    }

    fn deliver(&self, envelope: Envelope, credit: FlowControlCredit) {
        if let Some(held) = &mut *self.held.lock().unwrap()
            && (held.is_held)(&envelope)
        {
            held.credits.push(credit);
        }
        self.record(Event::Delivered(envelope));
    }

    fn unreachable(&self, peer: NodeId) {
        self.record(Event::Unreachable(peer));
    }

    fn hung_up(&self, peer: NodeId) {
        self.record(Event::HungUp(peer));
    }

    fn has_moved(&self, peer: NodeId, address: &str, left: &[String]) {
        self.record(Event::Moved { peer, to: address.to_owned(), left: left.to_vec() });
    }

    /// Answers a client with as many bytes as it requests.
    fn asked(&self, request: ClientRequest, credit: FlowControlCredit) {
        let wanted = |bytes: &bytes::Bytes| std::str::from_utf8(bytes).unwrap().parse().unwrap_or(0);
        let outcomes = request.forward.requests.iter().map(|bytes| Ok(vec![0; wanted(bytes)].into())).collect();
        (request.replies)(ForwardReply { id: request.forward.id, first: 0, outcomes });
        drop(credit);
    }
}

/// Returns a host whose events are dropped, for a transport that fails to start.
pub(crate) fn stub_host() -> Arc<dyn Inbound> {
    Arc::new(RecordingHost { hello: hello(1), events: Mutex::new(channel().0), held: Arc::default() })
}

enum Command {
    Send(Box<Envelope>),
    SetAddress(NodeId, String),
    Forget(NodeId),
    Probe(NodeId, Duration, Sender<LargePackets>),
    /// Confirms that all earlier commands were carried out.
    Barrier(Sender<()>),
    /// Drops the transport and confirms that. The thread continues.
    Stop(Sender<()>),
}

/// A started transport on its own thread.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) address: String,
    pub(crate) counters: Arc<TcpCounters>,
    events: Receiver<Event>,
    commands: tokio::sync::mpsc::UnboundedSender<Command>,
    held: Arc<Mutex<Option<HeldCredits>>>,
    thread: Option<JoinHandle<()>>,
}

impl Node {
    pub(crate) fn start(id: u64) -> Self {
        Self::start_with(hello(id), options())
    }

    pub(crate) fn start_with(hello: Hello, options: TcpOptions) -> Self {
        Self::start_on(Tcp::bind(reserved_address()).unwrap().options(options), hello)
    }

    pub(crate) fn start_on(tcp: Tcp, mut hello: Hello) -> Self {
        let id = hello.node;
        let address = tcp.address();
        let counters = tcp.counters();
        hello.address.clone_from(&address);
        let (commands, mut inbox) = tokio::sync::mpsc::unbounded_channel();
        let (events_in, events) = channel();
        let held = Arc::new(Mutex::new(None));
        let host =
            Arc::new(RecordingHost { hello: hello.clone(), events: Mutex::new(events_in), held: Arc::clone(&held) });
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            tokio::task::LocalSet::new().block_on(&runtime, async {
                let mut outbound = Some(Box::new(tcp).start(hello, host).unwrap());
                while let Some(command) = inbox.recv().await {
                    match (command, &outbound) {
                        (Command::Send(envelope), Some(outbound)) => drop(outbound.send(*envelope)),
                        (Command::SetAddress(peer, address), Some(outbound)) => outbound.set_address(peer, &address),
                        (Command::Forget(peer), Some(outbound)) => outbound.forget(peer),
                        (Command::Probe(peer, patience, found), Some(outbound)) => {
                            found.send(outbound.probe_large_packets(peer, patience).await).unwrap();
                        }
                        (Command::Barrier(done), _) => done.send(()).unwrap(),
                        (Command::Stop(done), _) => {
                            outbound = None;
                            done.send(()).unwrap();
                        }
                        (_, None) => panic!("the transport was stopped"),
                    }
                }
            });
        });
        Self { id, address, counters, events, commands, held, thread: Some(thread) }
    }

    fn command(&self, command: Command) {
        assert!(self.commands.send(command).is_ok(), "the node's thread is gone");
    }

    pub(crate) fn probe_large_packets(&self, peer: NodeId, patience: Duration) -> LargePackets {
        let (found, result) = channel();
        self.command(Command::Probe(peer, patience, found));
        result.recv().unwrap()
    }

    pub(crate) fn send(&self, envelope: Envelope) {
        self.command(Command::Send(Box::new(envelope)));
    }

    pub(crate) fn set_address(&self, peer: NodeId, address: &str) {
        self.command(Command::SetAddress(peer, address.to_owned()));
    }

    pub(crate) fn forget(&self, peer: NodeId) {
        self.command(Command::Forget(peer));
    }

    /// Waits until all messages are queued, sent or dropped.
    pub(crate) fn await_sends_processed(&self) {
        let (done, reached) = channel();
        self.command(Command::Barrier(done));
        reached.recv_timeout(WAIT_MAX).unwrap();
    }

    /// Drops the transport. Its thread continues.
    pub(crate) fn stop_transport(&self) {
        let (done, stopped) = channel();
        self.command(Command::Stop(done));
        stopped.recv_timeout(WAIT_MAX).unwrap();
    }

    /// Connects to `other`, and waits until it has accepted the connection.
    pub(crate) fn connect(&self, other: &Self) {
        self.set_address(other.id, &other.address);
        self.wait_confirmed_by(other.id);
    }

    /// Sends the message with this mark, and checks that it is the next one that `other` receives.
    #[track_caller]
    pub(crate) fn assert_reaches(&self, other: &Self, mark: u64) {
        self.send(message(self.id, other.id, mark));
        assert_eq!(other.next_delivered(), message(self.id, other.id, mark));
    }

    pub(crate) fn count(&self, count: TcpCounterKind) -> u64 {
        self.counters.get(count)
    }

    /// Waits for an event, and ignores the earlier ones.
    pub(crate) fn wait_for_event<T>(&self, what: &str, is_it: impl FnMut(Event) -> Option<T>) -> T {
        let mut events = std::iter::from_fn(|| self.events.recv_timeout(WAIT_MAX).ok());
        events.find_map(is_it).unwrap_or_else(|| panic!("node {} has not got {what}; {:?}", self.id, self.counters))
    }

    pub(crate) fn wait_confirmed_by(&self, peer: NodeId) {
        self.wait_for_event("a confirmation", |event| {
            matches!(event, Event::Confirmed(by) if by.node == peer).then_some(())
        });
    }

    pub(crate) fn wait_refused_by(&self, peer: NodeId) -> Refusal {
        self.wait_for_event("a refusal", |event| match event {
            Event::Refused(by, refusal) if by == peer => Some(refusal),
            _ => None,
        })
    }

    pub(crate) fn wait_for_loss(&self, peer: NodeId) {
        let is_lost = |event| event == Event::Unreachable(peer) || event == Event::HungUp(peer);
        self.wait_for_event("the loss of a peer", |event| is_lost(event).then_some(()));
    }

    /// Waits for the report that a peer has ended its connection.
    pub(crate) fn wait_for_disconnect(&self, peer: NodeId) {
        self.wait_for_event("a peer that ends its connection", |event| (event == Event::HungUp(peer)).then_some(()));
    }

    pub(crate) fn next_delivered(&self) -> Envelope {
        self.wait_for_event("a message", |event| match event {
            Event::Delivered(envelope) => Some(envelope),
            _ => None,
        })
    }

    /// Returns the messages received so far.
    pub(crate) fn delivered_so_far(&self) -> Vec<Envelope> {
        let message = |event| if let Event::Delivered(envelope) = event { Some(envelope) } else { None };
        self.events.try_iter().filter_map(message).collect()
    }

    /// Returns the peers that were reported as unreachable so far.
    pub(crate) fn lost_so_far(&self) -> Vec<NodeId> {
        let peer = |event| if let Event::Unreachable(peer) = event { Some(peer) } else { None };
        self.events.try_iter().filter_map(peer).collect()
    }

    /// Returns the peers that were reported to have ended their connection so far.
    pub(crate) fn disconnected_so_far(&self) -> Vec<NodeId> {
        let peer = |event| if let Event::HungUp(peer) = event { Some(peer) } else { None };
        self.events.try_iter().filter_map(peer).collect()
    }

    /// Waits for a condition that only the counters show.
    pub(crate) fn wait_for_counters(&self, what: &str, mut is_so: impl FnMut(&Self) -> bool) {
        let patience = Patience { limit: WAIT_MAX, pause: Duration::from_millis(2) };
        assert!(patience.poll(|| is_so(self).then_some(())).is_some(), "not in time: {what}; {:?}", self.counters);
    }

    /// Makes the transport treat all further received messages as unprocessed, by withholding their flow-control
    /// credits.
    pub(crate) fn hold_credit(&self) {
        self.hold_credit_of(|_| true);
    }

    /// Makes the transport treat further received messages as unprocessed if `is_held` selects them.
    pub(crate) fn hold_credit_of(&self, is_held: fn(&Envelope) -> bool) {
        *self.held.lock().unwrap() = Some(HeldCredits { credits: Vec::new(), is_held });
    }

    /// Returns how many received messages the transport still treats as unprocessed.
    pub(crate) fn held_credits(&self) -> usize {
        self.held.lock().unwrap().as_ref().map_or(0, |held| held.credits.len())
    }

    pub(crate) fn release_credit(&self) {
        self.held.lock().unwrap().take();
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let (closed, _) = tokio::sync::mpsc::unbounded_channel();
        self.commands = closed;
        let result = self.thread.take().unwrap().join();
        if !std::thread::panicking() {
            result.unwrap();
        }
    }
}

/// Starts nodes 1 and 2, and connects the first to the second.
pub(crate) fn connected_pair() -> (Node, Node) {
    connected_pair_with(options())
}

/// Like [`connected_pair`], with these options for node 1.
pub(crate) fn connected_pair_with(options: TcpOptions) -> (Node, Node) {
    let a = Node::start_with(hello(1), options);
    let b = Node::start(2);
    a.connect(&b);
    (a, b)
}

/// Opens a port at which the test plays node 7, and gives its address to `from`.
pub(crate) fn listen_as_node_7(from: &Node) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    from.set_address(node(7), &listener.local_addr().unwrap().to_string());
    listener
}

/// Returns a small message. `mark` identifies it.
pub(crate) fn message(from: NodeId, to: NodeId, mark: u64) -> Envelope {
    let reply = PreVoteReply { term: Term::new(mark), granted: true };
    Envelope { from, to, group: GroupId::from(1), body: Body::Raft(Message::PreVoteReply(reply)) }
}

/// Returns a message of about this size.
pub(crate) fn large_message(from: NodeId, to: NodeId, mark: u64, bytes: usize) -> Envelope {
    let requests = vec![vec![0; bytes].into()];
    let forward = Forward { id: mark, timeout_ms: 1, kind: ForwardKind::Write, term: None, requests };
    Envelope { from, to, group: GroupId::from(1), body: Body::Forward(forward) }
}

/// Returns the number by which a test recognizes a message of any kind.
pub(crate) fn message_id(envelope: &Envelope) -> u64 {
    match &envelope.body {
        Body::Raft(message) => message.term().get(),
        Body::Forward(forward) => forward.id,
        Body::ForwardReply(reply) => reply.id,
        Body::SnapshotChunk(chunk) => chunk.offset,
        Body::SnapshotReply(reply) => reply.received,
        Body::Pulse(pulse) => pulse.run,
    }
}

/// Returns the encoded frame of a message.
pub(crate) fn frame(envelope: &Envelope) -> Vec<u8> {
    let mut out = Vec::new();
    codec::encode(envelope, u32::MAX, &mut out).unwrap();
    out
}

pub(crate) const GREETING: u8 = 1;
pub(crate) const WELCOME: u8 = 2;
pub(crate) const REFUSED: u8 = 3;

/// The tests define the messages of the handshake themselves, so that they fail if the wire format changes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) magic: String,
    pub(crate) version_min: u8,
    pub(crate) version_max: u8,
    pub(crate) lane: String,
    pub(crate) to: u64,
    pub(crate) hello: Hello,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Welcome {
    pub(crate) version: u8,
    pub(crate) hello: Hello,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Refused {
    pub(crate) refusal: Refusal,
    pub(crate) text: String,
}

/// Returns the introduction of node `from` to node `to`.
pub(crate) fn greeting(from: u64, to: NodeId) -> Greeting {
    let magic = "raft-actor".to_owned();
    let lane = "Raft".to_owned();
    Greeting { magic, version_min: 1, version_max: 1, lane, to: to.get(), hello: hello(from) }
}

pub(crate) fn handshake_frame<H: Serialize>(kind: u8, header: &H) -> Vec<u8> {
    let mut out = Vec::new();
    FrameWriter::begin(&mut out, 0, kind, header, u32::MAX).finish().unwrap();
    out
}

/// A socket that the test controls.
pub(crate) struct RawSocket(pub TcpStream);

impl RawSocket {
    pub(crate) fn connect(to: &Node) -> Self {
        Self::from_stream(TcpStream::connect(&to.address).unwrap())
    }

    pub(crate) fn from_stream(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
        stream.set_write_timeout(Some(WAIT_MAX)).unwrap();
        Self(stream)
    }

    pub(crate) fn accept(listener: &TcpListener) -> Self {
        Self::from_stream(listener.accept().unwrap().0)
    }

    /// Accepts a connection as node 7, and completes the handshake. Also returns whether the connection is for Raft
    /// messages or for snapshots.
    pub(crate) fn accept_as_node_7(listener: &TcpListener) -> (Self, String) {
        let mut raw = Self::accept(listener);
        let (kind, greeting): (u8, Greeting) = raw.read_header();
        assert_eq!(kind, GREETING);
        raw.write(&handshake_frame(WELCOME, &Welcome { version: 1, hello: hello(7) }));
        (raw, greeting.lane)
    }

    /// Connects, and sends this greeting.
    pub(crate) fn greet(greeting: &Greeting, to: &Node) -> Self {
        let mut raw = Self::connect(to);
        raw.write(&handshake_frame(GREETING, greeting));
        raw
    }

    /// Connects as node `from`, and completes the handshake.
    pub(crate) fn connect_admitted(from: u64, to: &Node) -> Self {
        let mut raw = Self::greet(&greeting(from, to.id), to);
        let (kind, welcome): (u8, Welcome) = raw.read_header();
        assert_eq!((kind, welcome.hello.node, welcome.version), (WELCOME, to.id, 1));
        raw
    }

    /// Sends `greeting`, and returns the reason of the refusal.
    pub(crate) fn expect_refusal<H: Serialize>(greeting: &H, to: &Node) -> Refusal {
        Self::expect_refusal_of_kind(GREETING, greeting, to)
    }

    /// Sends a first message of another kind, and returns the reason of the refusal.
    pub(crate) fn expect_refusal_of_kind<H: Serialize>(kind: u8, greeting: &H, to: &Node) -> Refusal {
        let mut raw = Self::connect(to);
        raw.write(&handshake_frame(kind, greeting));
        let (kind, refused): (u8, Refused) = raw.read_header();
        assert_eq!(kind, REFUSED);
        assert_eq!(refused.text, refused.refusal.to_string());
        raw.wait_closed();
        refused.refusal
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).unwrap();
    }

    /// Writes to a peer that may close the connection meanwhile.
    pub(crate) fn try_write(&mut self, bytes: &[u8]) {
        let _ = self.0.write_all(bytes);
    }

    pub(crate) fn read_frame(&mut self) -> Vec<u8> {
        let mut length = [0; 4];
        self.0.read_exact(&mut length).unwrap();
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut frame).unwrap();
        frame
    }

    /// Reads a frame of the handshake.
    pub(crate) fn read_header<H: serde::de::DeserializeOwned>(&mut self) -> (u8, H) {
        let bytes = self.read_frame();
        let frame = Frame::parse(&bytes, 0).unwrap();
        (frame.kind, frame.header().unwrap())
    }

    /// Waits until the other end has closed the connection without sending anything.
    pub(crate) fn wait_closed(&mut self) {
        match self.0.read(&mut [0; 1]) {
            Ok(0) => {}
            Ok(_) => panic!("the other end sends data instead of closing"),
            Err(error) if is_closed(&error) => {}
            Err(error) => panic!("the other end does not close: {error}"),
        }
    }

    /// Closes the connection for writing, and waits until the other end has closed it as well.
    pub(crate) fn close_and_wait(mut self) {
        let _ = self.0.shutdown(Shutdown::Write);
        self.wait_closed();
    }
}

pub(crate) fn is_closed(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe)
}

/// A host that gets invalid input, and a peer of it that works correctly.
pub(crate) struct HostAndPeer {
    pub(crate) target: Node,
    pub(crate) friend: Node,
    next_mark: std::cell::Cell<u64>,
}

impl HostAndPeer {
    pub(crate) fn start(options: TcpOptions) -> Self {
        let pair = Self {
            target: Node::start_with(hello(1), options),
            friend: Node::start(2),
            next_mark: std::cell::Cell::new(1_000_000),
        };
        pair.friend.connect(&pair.target);
        pair
    }

    /// Checks that the host still receives the messages of the correct peer, and has accepted no others.
    pub(crate) fn assert_serves_only_peer(&self) {
        self.friend.assert_reaches(&self.target, self.next_mark.replace(self.next_mark.get() + 1));
    }

    /// Checks that the host still receives the messages of the correct peer. Messages of node `other` are ignored.
    pub(crate) fn assert_serves_peer(&self, other: u64) {
        let sent = message(self.friend.id, self.target.id, 1);
        self.friend.send(sent.clone());
        let heard = |event| match event {
            Event::Delivered(envelope) if envelope.from != node(other) => Some(envelope),
            _ => None,
        };
        assert_eq!(self.target.wait_for_event("the friend", heard), sent);
    }
}
