//! One outgoing connection: connects, performs the handshake, writes, and reconnects when it breaks.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::internal::engine::Backoff;
use raft_actor::transport::Refusal;
use tokio::io::{AsyncWriteExt, WriteHalf};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::handshake::{self, ConnectionKind, Greeting, HandshakeError, Welcome};
use super::peer_addresses::{self, ConnectFailures, PeerAddresses};
use super::receipts::Receipts;
use super::send_queue::{DropReason, SendQueue, SendQueueLimits};
use super::{TcpCounterKind, TcpOptions, TransportState, moved_peers, urgent_connection};
use crate::dial::{CandidateAddress, DialError};
use crate::stream::Stream;
use crate::tls::TlsProblem;

/// The outgoing connection to one peer.
pub(super) struct PeerLink {
    pub(super) peer: NodeId,
    /// The possible addresses of the peer. All connections to it share them.
    peer_addresses: Rc<RefCell<PeerAddresses>>,
    lane: ConnectionKind,
    limits: SendQueueLimits,
    pub(super) queue: RefCell<SendQueue>,
    is_connected: Cell<bool>,
    /// Notified when there is something to write.
    filled: Notify,
    /// Notified when there is a reason to reconnect before the delay is over.
    retry: Notify,
    /// The connection for urgent messages, if this is the one for Raft messages.
    urgent: Option<Box<PeerLink>>,
}

impl PeerLink {
    pub(super) fn new(
        peer: NodeId,
        peer_addresses: Rc<RefCell<PeerAddresses>>,
        lane: ConnectionKind,
        options: &TcpOptions,
    ) -> Self {
        let queue = RefCell::new(SendQueue::default());
        let limits = SendQueueLimits::from_options(options, lane);
        let is_connected = Cell::new(false);
        let filled = Notify::new();
        let retry = Notify::new();
        let urgent = (lane == ConnectionKind::Raft)
            .then(|| Box::new(Self::new(peer, Rc::clone(&peer_addresses), ConnectionKind::Urgent, options)));
        Self { peer, peer_addresses, lane, limits, queue, is_connected, filled, retry, urgent }
    }

    /// Returns the connection for an urgent message. That is this one, until a separate one is open.
    pub(super) fn for_urgent_message(&self) -> &Self {
        let Some(urgent) = &self.urgent else { return self };
        if urgent.is_connected() {
            return urgent;
        }
        urgent.filled.notify_one();
        self
    }

    pub(super) fn has_urgent_connection(&self) -> bool {
        self.urgent.as_ref().is_some_and(|urgent| urgent.is_connected())
    }

    pub(super) fn set_connected(&self, is_connected: bool) {
        self.is_connected.set(is_connected);
        self.queue.borrow_mut().set_open(is_connected);
    }

    pub(super) fn push(&self, envelope: &Envelope, shared: &TransportState) -> Result<(), DropReason> {
        let mut queue = self.queue.borrow_mut();
        if queue.push(envelope, &self.limits)? {
            self.filled.notify_one();
        }
        shared.counters.record_queue_size(self.lane, queue.bytes());
        Ok(())
    }

    pub(super) fn is_connected(&self) -> bool {
        self.is_connected.get()
    }

    /// Waits until there is something to write.
    pub(super) async fn wait_for_messages(&self) {
        self.filled.notified().await;
    }

    /// Ends the delay before the next attempt to connect, if there is one.
    pub(super) fn retry_now(&self) {
        self.retry.notify_waiters();
    }
}

/// Why a connection to one address failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("no answer to our handshake within {0:?}")]
    Unanswered(Duration),
    #[error(transparent)]
    Tls(#[from] TlsProblem),
    #[error("handshake failed: {0}")]
    Handshake(HandshakeError),
}

impl From<HandshakeError> for ConnectError {
    fn from(error: HandshakeError) -> Self {
        // The peer checks this host's certificate only after this host has finished its TLS handshake. So a rejected
        // certificate appears as an I/O error of the protocol's handshake.
        let problem = if let HandshakeError::Io(error) = &error { TlsProblem::find_in_error(error) } else { None };
        problem.map_or(Self::Handshake(error), Self::Tls)
    }
}

impl ConnectError {
    /// Returns whether the peer's machine answers that nothing listens there.
    pub(super) fn is_connection_refused(&self) -> bool {
        matches!(self, Self::Dial(DialError::Io(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

impl ConnectFailures {
    /// Returns whether the peer has left all addresses that were tried: at each, either no connection opens or another
    /// node answers. A connection that opens but brings no answer proves nothing, because it may end at a proxy that
    /// cannot reach the peer.
    pub(super) fn indicate_peer_moved(&self) -> bool {
        self.0.iter().all(|(_, error)| match error {
            ConnectError::Dial(error) => !error.was_accepted(),
            ConnectError::Unanswered(_) | ConnectError::Tls(_) => false,
            ConnectError::Handshake(error) => matches!(
                error,
                HandshakeError::WrongNode { .. }
                    | HandshakeError::Refused(Refusal::Target { .. } | Refusal::Cluster { .. })
            ),
        })
    }

    /// Returns whether an IP address was found for every name.
    pub(super) fn are_all_resolved(&self) -> bool {
        self.0.iter().all(|(place, _)| place.address.is_some())
    }

    /// Returns why the peer refuses this host, if it does. A refusal with the reason "wrong node" comes from another
    /// node at one of the addresses, so it is returned only if there is no other refusal.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        let refusals = self.0.iter().filter_map(|(_, error)| match error {
            ConnectError::Handshake(HandshakeError::Refused(refusal)) => Some(refusal),
            ConnectError::Dial(_) | ConnectError::Unanswered(_) | ConnectError::Tls(_) | ConnectError::Handshake(_) => {
                None
            }
        });
        refusals.min_by_key(|refusal| matches!(refusal, Refusal::Target { .. })).cloned()
    }
}

/// How many refused connections are reported as the end of the peer's process. One report is not enough, because the peer's last
/// heartbeat comes over another connection. If it arrives after the report, the followers believe in their leader again.
const EXIT_REPORTS: u8 = 3;

/// Keeps the connection for Raft messages open, and reconnects for ever.
pub(super) async fn run(link: Rc<PeerLink>, shared: Rc<TransportState>) {
    let mut wait = Backoff::new(shared.options.reconnect_delay_min, shared.options.reconnect_delay_max);
    let mut last_refusal = None;
    let mut exit_reports_left = 0;
    loop {
        match connect(&link, &shared, &mut exit_reports_left).await {
            Ok((stream, welcome, place)) => {
                last_refusal = None;
                exit_reports_left = EXIT_REPORTS;
                let since = Instant::now();
                serve_connection(&link, &shared, stream, &welcome, &place).await;
                // A connection that closes soon after it was opened is not a success, so it does not reset the
                // reconnect delay.
                if since.elapsed() >= shared.options.reconnect_delay_max {
                    wait.reset();
                }
            }
            Err(failures) => {
                crate::log::debug!(peer = %link.peer, %failures, "cannot connect");
                if link.queue.borrow_mut().set_open(false) {
                    // The messages that waited for the first connection are lost.
                    shared.inbound.unreachable(link.peer);
                }
                if link.peer_addresses.borrow_mut().record_unreachable(Instant::now()) {
                    peer_addresses::warn_unreachable(link.peer, &failures);
                }
                if failures.indicate_peer_moved() {
                    shared.search.notify_one();
                }
                match failures.refusal() {
                    Some(refusal) => {
                        wait.set_to_maximum();
                        shared.counters.increment(TcpCounterKind::ConnectRefused);
                        report_refusal(&link, &shared, refusal, &mut last_refusal);
                    }
                    None => shared.counters.increment(TcpCounterKind::ConnectFailed),
                }
            }
        }
        tokio::select! {
            () = tokio::time::sleep(wait.next_delay(rand::random())) => {}
            () = link.retry.notified() => {
                // Keep a short delay. Otherwise two hosts that accept and then disconnect each other would reconnect in
                // an endless loop.
                wait.reset();
                tokio::time::sleep(wait.next_delay(rand::random())).await;
            }
        }
    }
}

/// Tells the host that a peer has refused its connection, and again when the reason changes. The transport keeps trying
/// to connect, because the peer may admit this host later.
fn report_refusal(link: &PeerLink, shared: &TransportState, refusal: Refusal, last: &mut Option<Refusal>) {
    if last.as_ref() != Some(&refusal) {
        *last = Some(refusal.clone());
        shared.inbound.refused(link.peer, refusal);
    } else {
        shared.inbound.still_refused(link.peer, &refusal);
    }
}

/// Connects to the first address at which the peer answers and accepts this host. Reports a refused connection as the end of the
/// peer's process, as long as `exit_reports_left` is above zero.
pub(super) async fn connect(
    link: &PeerLink,
    shared: &TransportState,
    exit_reports_left: &mut u8,
) -> Result<Connection, ConnectFailures> {
    let mut failures = ConnectFailures::default();
    let promising = link.peer_addresses.borrow().preferred();
    if let Some(connection) = try_all_addresses(link, shared, promising, exit_reports_left, &mut failures).await {
        return Ok(connection);
    }
    let elsewhere = if failures.indicate_peer_moved() { link.peer_addresses.borrow().fallbacks() } else { Vec::new() };
    try_all_addresses(link, shared, elsewhere, exit_reports_left, &mut failures).await.ok_or(failures)
}

/// A connection that is ready for messages, the answer of the peer, and its address.
pub(super) type Connection = (Stream, Welcome, CandidateAddress);

async fn try_all_addresses(
    link: &PeerLink,
    shared: &TransportState,
    addresses: Vec<String>,
    exit_reports_left: &mut u8,
    failures: &mut ConnectFailures,
) -> Option<Connection> {
    let before = failures.0.len();
    let mut dial = shared.dialer.dial(addresses.clone(), shared.options.connect_timeout);
    loop {
        let (place, opened) = tokio::select! {
            biased;
            next = dial.next() => next?,
            () = link.retry.notified() => {
                // The peer runs now, perhaps at an address that has just failed. Begin again, because an address that
                // loses all packets would delay the next attempt for the whole timeout.
                failures.0.truncate(before);
                dial = shared.dialer.dial(addresses.clone(), shared.options.connect_timeout);
                continue;
            }
        };
        let whom = format_args!("node {}", link.peer);
        let dead_after = shared.dead_after(link.lane);
        match shared.connect_tls(opened, whom, dead_after, async |stream| greet(link, shared, stream).await).await {
            Ok((stream, welcome)) => {
                link.peer_addresses.borrow_mut().record_reached(&place);
                shared.addresses_changed.notify_waiters();
                return Some((stream, welcome, place));
            }
            Err(error) => {
                let is_gone = error.is_connection_refused() && link.peer_addresses.borrow().last_answered_at(&place);
                if is_gone && *exit_reports_left > 0 {
                    *exit_reports_left -= 1;
                    // The process of the peer has ended, not only the connection.
                    shared.inbound.hung_up(link.peer);
                }
                failures.0.push((place, error));
            }
        }
    }
}

/// Performs the handshake, and checks that the right peer answers.
async fn greet(
    link: &PeerLink,
    shared: &TransportState,
    mut stream: Stream,
) -> Result<(Stream, Welcome), ConnectError> {
    let limit = shared.options.handshake_timeout;
    let mut greeting = Greeting::new(shared.hello.clone(), link.peer, link.lane);
    greeting.port = shared.port;
    greeting.credentials = shared.inbound.credentials();
    let greeted = timeout(limit, handshake::greet(&mut stream, &greeting));
    let welcome = greeted.await.map_err(|_| ConnectError::Unanswered(limit))??;
    if let Stream::Tls(stream) = &stream {
        stream.check_is_node(welcome.hello.node, &shared.hello.cluster).map_err(TlsProblem::from)?;
    }
    Ok((stream, welcome))
}

/// Writes the queue until the connection breaks.
async fn serve_connection(
    link: &PeerLink,
    shared: &TransportState,
    stream: Stream,
    welcome: &Welcome,
    place: &CandidateAddress,
) {
    shared.counters.increment(TcpCounterKind::Connected);
    crate::log::info!(peer = %link.peer, address = %place, "connected");
    link.set_connected(true);
    shared.inbound.confirmed(&welcome.hello);
    let urgent = if welcome.urgent_lane { link.urgent.as_deref() } else { None };
    let error = tokio::select! {
        biased;
        Err(error) = write_queue(link, shared, stream, welcome) => error,
        Some(Err(error)) = async { Some(urgent_connection::run(urgent?, shared).await) } => error,
        never = moved_peers::report_move(link.peer, &link.peer_addresses, shared) => match never {},
    };
    urgent.into_iter().chain([link]).for_each(|link| link.set_connected(false));
    shared.counters.increment(TcpCounterKind::Disconnected);
    crate::log::info!(peer = %link.peer, address = %place, %error, "disconnected");
    shared.inbound.unreachable(link.peer);
}

/// Writes the messages of the queue until the connection breaks. Only the connection for snapshots ends without an error,
/// when its queue has been empty for a while.
pub(super) async fn write_queue(
    link: &PeerLink,
    shared: &TransportState,
    stream: Stream,
    welcome: &Welcome,
) -> io::Result<()> {
    let (reader, mut writer) = tokio::io::split(stream);
    let monitor = if link.lane == ConnectionKind::Urgent { None } else { shared.monitor.as_ref() };
    let receipts = Receipts::new(link.lane, welcome, monitor.map(|monitor| (monitor.clone(), link.peer)));
    let write = async {
        let mut buffer = Vec::new();
        loop {
            buffer = link.queue.borrow_mut().take(buffer);
            if !buffer.is_empty() {
                write_all(link, shared, &receipts, &mut writer, &buffer).await?;
            } else if link.lane == ConnectionKind::Bulk {
                let filled = timeout(shared.options.bulk_idle_timeout, link.wait_for_messages()).await;
                if filled.is_err() && link.queue.borrow().bytes() == 0 {
                    return Ok(());
                }
            } else {
                link.wait_for_messages().await;
            }
        }
    };
    tokio::select! {
        biased;
        error = receipts.read_until_closed(reader, &shared.own_queue) => Err(error),
        written = write => written,
    }
}

/// Writes data from the queue, unless there is no progress for too long.
async fn write_all(
    link: &PeerLink,
    shared: &TransportState,
    receipts: &Receipts,
    writer: &mut WriteHalf<Stream>,
    mut left: &[u8],
) -> io::Result<()> {
    while !left.is_empty() {
        let stalled = |_| io::Error::new(io::ErrorKind::TimedOut, "the peer accepts no more data");
        let write = async {
            let allowed = left.len().min(receipts.wait_for_space().await);
            let written = writer.write(&left[..allowed]).await?;
            receipts.record_written(written);
            // TLS may still buffer a part of the data. Without TLS, flushing does nothing.
            writer.flush().await?;
            io::Result::Ok(written)
        };
        let written = timeout(shared.options.stall_timeout, write).await.map_err(stalled)??;
        shared.counters.add(TcpCounterKind::BytesOut, written);
        if link.lane == ConnectionKind::Bulk {
            shared.counters.add(TcpCounterKind::BulkBytesOut, written);
        }
        left = &left[written..];
    }
    Ok(())
}
