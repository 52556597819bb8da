//! A link: the proxy for the connections that one node opens to another. It has a listener, and a handle with which a
//! test causes faults.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::connection::Connection;
use super::link_counters::{AtomicCounts, increment};
use super::{LinkCounts, LinkFaults};

/// Maximum number of connections that wait to be accepted. It is larger than any burst of reconnects.
const BACKLOG: i32 = 1024;
/// Size of the kernel's receive buffer. It is small, so that a slow link has an effect soon.
const RECEIVE_BUFFER_BYTES: usize = 32 << 10;

/// The proxy for the connections that one node opens to another. Clones share their state.
#[derive(Debug, Clone)]
pub struct Link {
    shared: Arc<LinkState>,
}

/// The state that the handle, the listener and the connections share.
#[derive(Debug)]
pub(super) struct LinkState {
    address: SocketAddr,
    pub(super) target: SocketAddr,
    orders: watch::Sender<RequestedFaults>,
    pub(super) counts: AtomicCounts,
}

/// The faults that the test has requested from a proxy link.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RequestedFaults {
    pub(super) faults: LinkFaults,
    /// Number of times that the test has requested to reset all connections.
    pub(super) resets: u64,
    /// Number of times that the test has requested to abandon all connections; see [`Link::abandon`].
    pub(super) abandons: u64,
    /// Number of times that the test has requested to forget all connections; see [`Link::forget`].
    pub(super) forgets: u64,
}

impl Link {
    pub(super) fn open(runtime: &Handle, target: SocketAddr) -> io::Result<Self> {
        let port = ReservedPort::reserve()?;
        let listener = port.listen()?;
        let address = port.address;
        let orders = watch::Sender::new(RequestedFaults::default());
        let shared = Arc::new(LinkState { address, target, orders, counts: AtomicCounts::default() });
        runtime.spawn(accept(Arc::clone(&shared), port, listener));
        Ok(Self { shared })
    }

    /// Returns the address to connect to instead of the target.
    pub fn address(&self) -> SocketAddr {
        self.shared.address
    }

    /// Sets the behaviour of the link, also for open connections.
    pub fn set(&self, faults: LinkFaults) {
        self.shared.orders.send_if_modified(|orders| {
            let news = orders.faults != faults;
            orders.faults = faults;
            news
        });
    }

    /// Resets all open connections at both ends.
    pub fn reset(&self) {
        self.shared.orders.send_modify(|orders| orders.resets += 1);
    }

    /// Resets all open connections at the end that has opened them. The other end gets neither a notice nor any data
    /// until the link is [reset](Link::reset).
    pub fn abandon(&self) {
        self.shared.orders.send_modify(|orders| orders.abandons += 1);
    }

    /// Drops all packets of the open connections from now on, as a firewall that has lost its state does. Neither end gets a notice
    /// until the link is [reset](Link::reset), and new connections work. Only on Linux does the kernel stop acknowledging too.
    pub fn forget(&self) {
        self.shared.orders.send_modify(|orders| orders.forgets += 1);
    }

    /// Returns the counters of this link's traffic and faults.
    pub fn counts(&self) -> LinkCounts {
        self.shared.counts.counts()
    }
}

/// Reserves a port, so that no other process gets it while the link is not listening.
#[derive(Debug)]
struct ReservedPort {
    address: SocketAddr,
    /// A socket that reserves the port, but never listens. If no other socket listens there, the kernel refuses
    /// connections.
    _guard: Socket,
}

impl ReservedPort {
    fn reserve() -> io::Result<Self> {
        let guard = bind_socket(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
        let address = guard.local_addr()?.as_socket().expect("an IPv4 socket has an address");
        Ok(Self { address, _guard: guard })
    }

    fn listen(&self) -> io::Result<Socket> {
        let socket = bind_socket(self.address)?;
        // The connections that this socket accepts inherit the size of its buffer.
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        socket.listen(BACKLOG)?;
        socket.set_nonblocking(true)?;
        Ok(socket)
    }
}

fn bind_socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    // Allow two sockets on the same port: one that only reserves it, and one that listens.
    socket.set_reuse_address(true)?;
    #[cfg(all(unix, not(target_os = "linux")))]
    socket.set_reuse_port(true)?;
    socket.bind(&SockAddr::from(address))?;
    Ok(socket)
}

/// Accepts connections until the runtime ends.
async fn accept(shared: Arc<LinkState>, port: ReservedPort, first: Socket) {
    let mut orders = shared.orders.subscribe();
    let mut listener = Some(TcpListener::from_std(first.into()).expect("a listening socket"));
    loop {
        let refuse = orders.borrow_and_update().faults.refuse;
        if refuse && listener.take().is_some() {
            increment(&shared.counts.deaf);
        }
        if !refuse && listener.is_none() {
            let socket = port.listen().expect("the port is reserved");
            listener = Some(TcpListener::from_std(socket.into()).expect("a listening socket"));
        }
        let Some(listener) = &listener else {
            orders.changed().await.expect("the link owns the sender");
            continue;
        };
        tokio::select! {
            changed = orders.changed() => changed.expect("the link owns the sender"),
            accepted = listener.accept() => {
                // If accepting fails, the connection was already closed again. Continue with the next one.
                if let Ok((stream, _)) = accepted {
                    increment(&shared.counts.accepted);
                    tokio::spawn(Connection::new(Arc::clone(&shared), orders.clone()).forward(stream));
                }
            }
        }
    }
}
