//! Accepts connections, and keeps track of the accepted peers.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use litemap::LiteMap;
use raft_actor::NodeId;
use raft_actor::envelope::codec::VERSION;
use raft_actor::internal::Remedy;
use raft_actor::transport::{Hello, Refusal};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::counters::UnencryptedCountGuard;
use super::handshake::{self, ConnectionKind, Greeting, HandshakeError, HostOrClientGreeting};
use super::receipts::ConfirmingReader;
use super::{
    AbortTaskOnDrop, TcpCounterKind, TcpOptions, TransportState, clients, complain, peer_addresses, receive, socket,
};
use crate::descriptors::{self, DescriptorAvailability};
use crate::stream::Stream;

/// Delay after a failure of the listener, for example because the process has no file descriptors left.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Maximum number of concurrent handshakes while the process is running out of file descriptors.
const SCARCE_HANDSHAKES_MAX: usize = 4;

/// All incoming connections.
#[derive(Default)]
pub(super) struct IncomingConnections {
    /// `None` after the transport was stopped.
    listener: Option<TcpListener>,
    next_connection: u64,
    /// Connections whose handshake is not complete, oldest first.
    unidentified: LiteMap<u64, AbortTaskOnDrop>,
    admitted: LiteMap<(NodeId, ConnectionKind), AdmittedPeer>,
    /// Connections of clients, by connection number.
    clients: LiteMap<u64, AbortTaskOnDrop>,
}

/// What the transport remembers about an accepted peer.
struct AdmittedPeer {
    /// The number and the task of the peer's connection. `None` if the connection is closed, but the host still
    /// processes messages from it.
    connection: Option<(u64, AbortTaskOnDrop)>,
    /// How many more bytes the peer may send before this host has to process earlier ones. This allowance outlives the
    /// connection, so that a peer cannot get more by reconnecting.
    credit: Arc<Semaphore>,
}

impl IncomingConnections {
    pub(super) fn new(listener: TcpListener) -> Self {
        Self { listener: Some(listener), ..Self::default() }
    }

    /// Stops listening, and closes all connections.
    pub(super) fn close(&mut self) {
        if let Some(listener) = self.listener.take() {
            socket::stop_listening((&listener).into());
        }
        self.unidentified.clear();
        self.admitted.clear();
        self.clients.clear();
    }

    /// Removes the connection of a client that has ended by itself.
    fn remove_client(&mut self, connection: u64) {
        if let Some(task) = self.clients.remove(&connection) {
            task.detach();
        }
    }

    /// Closes the connections that `peer` has opened.
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.admitted.retain(|(node, _), _| *node != peer);
    }

    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<Option<io::Result<(TcpStream, SocketAddr)>>> {
        match &self.listener {
            Some(listener) => listener.poll_accept(cx).map(Some),
            None => Poll::Ready(None),
        }
    }

    /// Records `connection` as the current one of its peer. Returns the peer's limit for unprocessed bytes, or `None`
    /// if there are too many peers.
    fn admit(
        &mut self,
        key: (NodeId, ConnectionKind),
        connection: (u64, AbortTaskOnDrop),
        shared: &TransportState,
    ) -> Option<Arc<Semaphore>> {
        let TcpOptions { credit_bytes, connections_max, .. } = shared.options;
        let credit_bytes = usize::try_from(credit_bytes).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
        // Connections for urgent messages are counted apart, so that they take no peer's place.
        let counts = |other: &&(NodeId, ConnectionKind)| {
            (other.1 == ConnectionKind::Urgent) == (key.1 == ConnectionKind::Urgent)
        };
        let is_full = |all: &Self| all.admitted.keys().filter(counts).count() >= connections_max;
        if !self.admitted.contains_key(&key) && is_full(self) {
            self.admitted
                .retain(|_, known| known.connection.is_some() || known.credit.available_permits() < credit_bytes);
            if is_full(self) {
                connection.1.detach();
                return None;
            }
        }
        let new = || AdmittedPeer { connection: None, credit: Arc::new(Semaphore::new(credit_bytes)) };
        let place = self.admitted.entry(key).or_insert_with(new);
        if let Some(_older) = place.connection.replace(connection) {
            // The peer opens a second connection only if the first one no longer works for it.
            shared.counters.increment(TcpCounterKind::ClosedReplaced);
        }
        Some(Arc::clone(&place.credit))
    }

    /// Records that `connection` has ended by itself.
    fn remove_connection(&mut self, key: (NodeId, ConnectionKind), connection: u64) {
        if let Some(place) = self.admitted.get_mut(&key)
            && place.connection.as_ref().is_some_and(|(current, _)| *current == connection)
            && let Some((_, task)) = place.connection.take()
        {
            task.detach();
        }
    }
}

/// Accepts connections until the transport is stopped.
pub(super) async fn accept_loop(shared: Rc<TransportState>) {
    loop {
        match poll_fn(|cx| shared.incoming.borrow().poll_accept(cx)).await {
            Some(Ok((stream, address))) => {
                shared.counters.increment(TcpCounterKind::Accepted);
                accept_connection(&shared, stream, address);
            }
            Some(Err(error)) => {
                shared.counters.increment(TcpCounterKind::AcceptFailed);
                complain!(shared, %error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
            None => return,
        }
    }
}

fn accept_connection(shared: &Rc<TransportState>, stream: TcpStream, address: SocketAddr) {
    let mut incoming = shared.incoming.borrow_mut();
    let handshakes_max = match descriptors::supply(&stream) {
        DescriptorAvailability::Ample => shared.options.handshakes_max,
        DescriptorAvailability::Scarce | DescriptorAvailability::Exhausted => {
            shared.options.handshakes_max.min(SCARCE_HANDSHAKES_MAX)
        }
    };
    while incoming.unidentified.len() >= handshakes_max.max(1) {
        let oldest = incoming.unidentified.first().map(|(id, _)| *id);
        incoming.unidentified.retain(|id, _| Some(*id) != oldest);
        shared.counters.increment(TcpCounterKind::HandshakeCrowdedOut);
    }
    let connection = incoming.next_connection;
    incoming.next_connection += 1;
    let task = AbortTaskOnDrop::spawn(serve_connection(Rc::clone(shared), stream, address, connection));
    incoming.unidentified.insert(connection, task);
}

/// Runs an incoming connection from the handshake to its end.
async fn serve_connection(shared: Rc<TransportState>, stream: TcpStream, address: SocketAddr, connection: u64) {
    let introduced = handshake(&shared, stream, address);
    let newcomer = timeout(shared.options.handshake_timeout, introduced).await.unwrap_or_else(|_| {
        shared.counters.increment(TcpCounterKind::HandshakeTimedOut);
        complain!(shared, %address, "closed a connection to the port for nodes: the other side has not introduced \
                                     itself in time");
        None
    });
    // The task is missing if the connection was closed meanwhile.
    let Some(task) = shared.incoming.borrow_mut().unidentified.remove(&connection) else { return };
    let (greeting, mut stream) = match newcomer {
        Some((HostOrClientGreeting::Peer(greeting), stream)) => (greeting, stream),
        Some((HostOrClientGreeting::Client(_), stream)) => {
            shared.incoming.borrow_mut().clients.insert(connection, task);
            let _counted = count_unencrypted(&shared, &stream);
            clients::serve(&shared, stream, address).await;
            return shared.incoming.borrow_mut().remove_client(connection);
        }
        None => return task.detach(),
    };
    let key = (greeting.hello.node, greeting.lane);
    let credit = shared.incoming.borrow_mut().admit(key, (connection, task), &shared);
    let Some(credit) = credit else {
        shared.counters.increment(TcpCounterKind::ClosedTooMany);
        complain!(shared, peer = %greeting.hello.node, %address, "closed the connection of a node: there are too many");
        return;
    };
    let welcome = handshake::send_welcome(&mut stream, &shared.hello, greeting.receipts);
    if let Ok(Ok(())) = timeout(shared.options.handshake_timeout, welcome).await {
        shared.counters.increment(TcpCounterKind::Admitted);
        let _counted = count_unencrypted(&shared, &stream);
        let listens_at = peer_addresses::announced(&greeting.hello.address, greeting.port, address.ip());
        shared.on_peer_connected(greeting.hello.node, listens_at);
        let reader = ConfirmingReader::new(&mut stream, greeting.receipts);
        let reason = receive::run(&shared, reader, key, greeting.hello.directory, credit).await;
        shared.counters.increment(reason.count());
        crate::log::debug!(peer = %greeting.hello.node, %address, %reason, "closed");
    } else {
        shared.counters.increment(TcpCounterKind::HandshakeCutOff);
    }
    shared.incoming.borrow_mut().remove_connection(key, connection);
}

fn count_unencrypted(shared: &TransportState, stream: &Stream) -> Option<UnencryptedCountGuard> {
    matches!(stream, Stream::Plain(_)).then(|| shared.counters.count_unencrypted())
}

/// Performs the handshake. Returns `None` if the connection is refused.
async fn handshake(
    shared: &TransportState,
    stream: TcpStream,
    address: SocketAddr,
) -> Option<(HostOrClientGreeting, Stream)> {
    if let Err(error) = socket::configure_stream(&stream, shared.options.stall_timeout) {
        crate::log::debug!(%error, "cannot set the options of a connection");
    }
    let supply = descriptors::supply(&stream);
    let mut stream = shared.accept_tls(stream, address).await?;
    let refusal = match HostOrClientGreeting::read(&mut stream).await {
        Ok(newcomer) => match check_connection(shared, &newcomer, &stream, address, supply) {
            Ok(()) => return Some((newcomer, stream)),
            Err(refusal) => {
                match refusal {
                    Refusal::Unencrypted | Refusal::Certificate { .. } => {
                        shared.warn_of_tls(
                            TcpCounterKind::of_refusal(&refusal),
                            refusal.remedy(),
                            format_args!("refused {address}: {refusal}"),
                        );
                    }
                    _ => crate::log::debug!(%address, %refusal, "refused"),
                }
                if refusal == Refusal::Incarnation {
                    shared.search.notify_one();
                }
                refusal
            }
        },
        Err(HandshakeError::Version) => Refusal::Version { ours: VERSION },
        Err(HandshakeError::Io(error)) => {
            shared.counters.increment(TcpCounterKind::HandshakeCutOff);
            crate::log::debug!(%address, %error, "closed before the handshake was complete");
            return None;
        }
        Err(HandshakeError::Tls) => {
            shared.counters.increment(TcpCounterKind::NotAHandshake);
            shared.counters.increment(TcpCounterKind::TlsUnexpected);
            let advice = "it uses TLS, and this node does not. Start this node with a certificate, \
                          or the other side without one";
            shared.warn_of_tls(
                TcpCounterKind::TlsUnexpected,
                Some(Remedy::UseCertificate),
                format_args!("closed a connection from {address}: {advice}"),
            );
            return None;
        }
        Err(error) => {
            shared.counters.increment(TcpCounterKind::NotAHandshake);
            complain!(shared, %address, %error, "closed a connection to the port for nodes: the other side is not a \
                                                 node");
            return None;
        }
    };
    shared.counters.increment(TcpCounterKind::of_refusal(&refusal));
    if let Err(error) = handshake::send_refusal(&mut stream, &refusal).await {
        crate::log::debug!(%error, "could not send a refusal");
    }
    None
}

/// Decides whether to accept a new connection. The last file descriptors are reserved for peers.
fn check_connection(
    shared: &TransportState,
    newcomer: &HostOrClientGreeting,
    stream: &Stream,
    from: SocketAddr,
    supply: DescriptorAvailability,
) -> Result<(), Refusal> {
    shared.check_encryption(newcomer, stream)?;
    match newcomer {
        HostOrClientGreeting::Peer(greeting) => check_peer(shared, greeting, from),
        HostOrClientGreeting::Client(greeting) if greeting.cluster != shared.hello.cluster => {
            Err(Refusal::Cluster { ours: shared.hello.cluster.clone() })
        }
        HostOrClientGreeting::Client(_)
            if shared.incoming.borrow().clients.len() >= shared.options.client_connections_max =>
        {
            Err(Refusal::Crowded)
        }
        HostOrClientGreeting::Client(_) if supply != DescriptorAvailability::Ample => Err(Refusal::Crowded),
        HostOrClientGreeting::Client(_) => Ok(()),
    }
}

/// Checks that the peer is looking for this node, and that the host accepts it.
fn check_peer(shared: &TransportState, greeting: &Greeting, from: SocketAddr) -> Result<(), Refusal> {
    let ours = shared.hello.node;
    if greeting.to != ours {
        return Err(Refusal::Target { ours });
    }
    if greeting.hello.node == ours {
        return Err(Refusal::Identity { node: ours });
    }
    // A peer that does not know its own address has sent only its port.
    let address = peer_addresses::announced(&greeting.hello.address, greeting.port, from.ip());
    let address = address.map(|(address, _)| address).unwrap_or_default();
    shared.inbound.admit_with(&Hello { address, ..greeting.hello.clone() }, &greeting.credentials)
}
