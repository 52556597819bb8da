//! One outgoing connection: connects, performs the handshake, writes, and reconnects when it breaks.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::transport::{Hello, Refusal};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::handshake::{self, Greeting, HandshakeError, Lane};
use super::queue::{Dropped, Limits, Queue};
use super::whereabouts::{self, Failures, Whereabouts};
use super::{Count, Shared, TcpOptions, moved};
use crate::backoff::Backoff;
use crate::dial::{DialError, Place};
use crate::stream::{Half, Stream};
use crate::tls::TlsProblem;

/// The outgoing connection to one peer.
pub(super) struct Link {
    pub(super) peer: NodeId,
    /// The possible addresses of the peer. The connections for Raft messages and for snapshots share them.
    whereabouts: Rc<RefCell<Whereabouts>>,
    lane: Lane,
    limits: Limits,
    pub(super) queue: RefCell<Queue>,
    is_connected: Cell<bool>,
    /// Notified when there is something to write.
    filled: Notify,
    /// Notified when there is a reason to reconnect before the delay is over.
    retry: Notify,
}

impl Link {
    pub(super) fn new(peer: NodeId, whereabouts: Rc<RefCell<Whereabouts>>, lane: Lane, options: &TcpOptions) -> Self {
        let (queue, limits) = (RefCell::new(Queue::default()), Limits::of(options, lane));
        let (is_connected, filled, retry) = (Cell::new(false), Notify::new(), Notify::new());
        Self { peer, whereabouts, lane, limits, queue, is_connected, filled, retry }
    }

    pub(super) fn push(&self, envelope: &Envelope, shared: &Shared) -> Result<(), Dropped> {
        let mut queue = self.queue.borrow_mut();
        if queue.push(envelope, &self.limits)? {
            self.filled.notify_one();
        }
        shared.counters.queue_is(self.lane, queue.bytes());
        Ok(())
    }

    pub(super) fn is_connected(&self) -> bool {
        self.is_connected.get()
    }

    /// Waits until there is something to write.
    pub(super) async fn filled(&self) {
        self.filled.notified().await;
    }

    /// Ends the delay before the next attempt to connect, if there is one.
    pub(super) fn retry_now(&self) {
        self.retry.notify_waiters();
    }
}

/// Why a connection to one address failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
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
        let problem = if let HandshakeError::Io(error) = &error { TlsProblem::in_error(error) } else { None };
        problem.map_or(Self::Handshake(error), Self::Tls)
    }
}

impl ConnectError {
    /// Returns whether the peer's machine answers that nothing listens there.
    fn says_that_nobody_listens(&self) -> bool {
        matches!(self, Self::Dial(DialError::Io(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

impl Failures {
    /// Returns whether the peer has left all addresses that were tried: at each, either no connection opens or another
    /// node answers. A connection that opens but brings no answer proves nothing, because it may end at a proxy that
    /// cannot reach the peer.
    pub(super) fn show_that_it_has_moved(&self) -> bool {
        self.0.iter().all(|(_, error)| match error {
            ConnectError::Dial(_) => true,
            ConnectError::Unanswered(_) | ConnectError::Tls(_) => false,
            ConnectError::Handshake(error) => matches!(
                error,
                HandshakeError::WrongNode { .. }
                    | HandshakeError::Refused(Refusal::Target { .. } | Refusal::Cluster { .. })
            ),
        })
    }

    /// Returns whether an IP address was found for every name.
    pub(super) fn are_at_known_places(&self) -> bool {
        self.0.iter().all(|(place, _)| place.address.is_some())
    }

    /// Returns why the peer refuses this host, if it does. A refusal with the reason "wrong node" comes from another
    /// node at one of the addresses, so it is returned only if there is no other refusal.
    pub(super) fn refusal(self) -> Option<Refusal> {
        let refusals = self.0.into_iter().filter_map(|(_, error)| match error {
            ConnectError::Handshake(HandshakeError::Refused(refusal)) => Some(refusal),
            ConnectError::Dial(_) | ConnectError::Unanswered(_) | ConnectError::Tls(_) | ConnectError::Handshake(_) => {
                None
            }
        });
        refusals.min_by_key(|refusal| matches!(refusal, Refusal::Target { .. }))
    }
}

/// Keeps the connection for Raft messages open, and reconnects for ever.
pub(super) async fn run(link: Rc<Link>, shared: Rc<Shared>) {
    let mut wait = Backoff::new(shared.options.reconnect_delay_min, shared.options.reconnect_delay_max);
    let mut last_refusal = None;
    let mut was_there = false;
    loop {
        match connect(&link, &shared, &mut was_there).await {
            Ok((stream, hello, place)) => {
                (last_refusal, was_there) = (None, true);
                let since = Instant::now();
                serve(&link, &shared, stream, &hello, &place).await;
                // A connection that closes soon after it was opened is not a success, so it does not reset the
                // reconnect delay.
                if since.elapsed() >= shared.options.reconnect_delay_max {
                    wait.reset();
                }
            }
            Err(failures) => {
                tracing::debug!(peer = %link.peer, %failures, "cannot connect");
                if link.queue.borrow_mut().set_open(false) {
                    // The messages that waited for the first connection are lost.
                    shared.inbound.unreachable(link.peer);
                }
                if link.whereabouts.borrow_mut().is_unreachable(Instant::now()) {
                    whereabouts::warn(link.peer, &failures);
                }
                if failures.show_that_it_has_moved() {
                    shared.search.notify_one();
                }
                match failures.refusal() {
                    Some(refusal) => {
                        wait.exhaust();
                        shared.counters.one(Count::ConnectRefused);
                        tell_refusal(&link, &shared, refusal, &mut last_refusal);
                    }
                    None => shared.counters.one(Count::ConnectFailed),
                }
            }
        }
        tokio::select! {
            () = tokio::time::sleep(wait.next()) => {}
            () = link.retry.notified() => {
                // Keep a short delay. Otherwise two hosts that accept and then disconnect each other would reconnect in
                // an endless loop.
                wait.reset();
                tokio::time::sleep(wait.next()).await;
            }
        }
    }
}

/// Tells the host that a peer has refused its connection, and again when the reason changes. The transport keeps trying
/// to connect, because the peer may admit this host later.
fn tell_refusal(link: &Link, shared: &Shared, refusal: Refusal, last: &mut Option<Refusal>) {
    if last.as_ref() != Some(&refusal) {
        *last = Some(refusal.clone());
        shared.inbound.refused(link.peer, refusal);
    } else {
        shared.inbound.still_refused(link.peer, &refusal);
    }
}

/// Connects to the first address at which the peer answers and accepts this host. `was_there` is true from a successful
/// connection until the transport reports that the peer's process has ended.
pub(super) async fn connect(link: &Link, shared: &Shared, was_there: &mut bool) -> Result<Connection, Failures> {
    let mut failures = Failures::default();
    let promising = link.whereabouts.borrow().promising();
    if let Some(connection) = try_all(link, shared, promising, was_there, &mut failures).await {
        return Ok(connection);
    }
    let elsewhere = if failures.show_that_it_has_moved() { link.whereabouts.borrow().elsewhere() } else { Vec::new() };
    try_all(link, shared, elsewhere, was_there, &mut failures).await.ok_or(failures)
}

/// A connection that is ready for messages, the peer, and its address.
pub(super) type Connection = (Stream, Hello, Place);

async fn try_all(
    link: &Link,
    shared: &Shared,
    addresses: impl IntoIterator<Item = String, IntoIter: Clone>,
    was_there: &mut bool,
    failures: &mut Failures,
) -> Option<Connection> {
    let (addresses, before) = (addresses.into_iter(), failures.0.len());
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
        let introduced = match opened {
            Ok(stream) => {
                let whom = format_args!("node {}", link.peer);
                shared.introduce(stream, whom, async |stream| greet(link, shared, stream).await).await
            }
            Err(error) => Err(error.into()),
        };
        match introduced {
            Ok((stream, hello)) => {
                link.whereabouts.borrow_mut().reached(&place);
                return Some((stream, hello, place));
            }
            Err(error) => {
                let is_gone = error.says_that_nobody_listens() && link.whereabouts.borrow().was_at(&place);
                if is_gone && std::mem::take(was_there) {
                    // The process of the peer has ended, not only the connection.
                    shared.inbound.hung_up(link.peer);
                }
                failures.0.push((place, error));
            }
        }
    }
}

/// Performs the handshake, and checks that the right peer answers.
async fn greet(link: &Link, shared: &Shared, mut stream: Stream) -> Result<(Stream, Hello), ConnectError> {
    let limit = shared.options.handshake_timeout;
    let mut greeting = Greeting::new(shared.hello.clone(), link.peer, link.lane);
    (greeting.port, greeting.credentials) = (shared.port, shared.inbound.credentials());
    let greeted = timeout(limit, handshake::greet(&mut stream, &greeting));
    let hello = greeted.await.map_err(|_| ConnectError::Unanswered(limit))??;
    if let Stream::Tls(stream) = &stream {
        stream.is_node(hello.node, &shared.hello.cluster).map_err(TlsProblem::from)?;
    }
    Ok((stream, hello))
}

/// Writes the queue until the connection breaks.
async fn serve(link: &Link, shared: &Shared, stream: Stream, hello: &Hello, place: &Place) {
    shared.counters.one(Count::Connected);
    tracing::info!(peer = %link.peer, address = %place, "connected");
    link.is_connected.set(true);
    link.queue.borrow_mut().set_open(true);
    shared.inbound.confirmed(hello);
    let stream = RefCell::new(stream);
    let error = tokio::select! {
        biased;
        Err(error) = hung_up(Half(&stream)) => error,
        Err(error) = write(link, shared, Half(&stream)) => error,
        never = moved::report(link.peer, &link.whereabouts, shared) => match never {},
    };
    link.is_connected.set(false);
    link.queue.borrow_mut().set_open(false);
    shared.counters.one(Count::Disconnected);
    tracing::info!(peer = %link.peer, address = %place, %error, "disconnected");
    shared.inbound.unreachable(link.peer);
}

/// Waits until the peer closes the connection. The peer never sends anything after the handshake, so reading is the
/// only way to notice that.
pub(super) async fn hung_up(mut reader: Half<'_>) -> io::Result<Infallible> {
    let said = reader.read(&mut [0; 1]).await?;
    let what = if said == 0 { "closed by the peer" } else { "the peer has sent unexpected data" };
    Err(io::Error::other(what))
}

async fn write(link: &Link, shared: &Shared, mut writer: Half<'_>) -> io::Result<Infallible> {
    let mut buffer = Vec::new();
    loop {
        buffer = link.queue.borrow_mut().take(buffer);
        if buffer.is_empty() {
            link.filled().await;
        }
        write_all(link, shared, &mut writer, &buffer).await?;
    }
}

/// Writes data from the queue, unless there is no progress for too long.
pub(super) async fn write_all(link: &Link, shared: &Shared, writer: &mut Half<'_>, mut left: &[u8]) -> io::Result<()> {
    while !left.is_empty() {
        let stalled = |_| io::Error::new(io::ErrorKind::TimedOut, "the peer accepts no more data");
        let write = async {
            let written = writer.write(left).await?;
            if written == left.len() {
                // TLS may still buffer a part of the data. Without TLS, flushing does nothing.
                writer.flush().await?;
            }
            io::Result::Ok(written)
        };
        let written = timeout(shared.options.stall_timeout, write).await.map_err(stalled)??;
        shared.counters.add(Count::BytesOut, written);
        if link.lane == Lane::Bulk {
            shared.counters.add(Count::BulkBytesOut, written);
        }
        left = &left[written..];
    }
    Ok(())
}
