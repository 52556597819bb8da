//! Carries messages over TCP.
//!
//! Every host listens on one address, and opens a connection to every peer that it sends to. A connection carries
//! messages in one direction only, from the host that opened it. So that host is responsible for reconnecting it, and
//! the two directions fail independently, as Raft expects.
//!
//! | file | content |
//! |---|---|
//! | `address` | the address of a node |
//! | `handshake` | the beginning of a connection |
//! | `encryption` | which connections use TLS |
//! | `incoming` | accepting connections, and the accepted peers |
//! | `receive` | reading the messages of one peer |
//! | `outgoing` | the known peers |
//! | `peer_addresses` | the possible addresses of a peer |
//! | `peer_link` | one outgoing connection: connect, write, reconnect |
//! | `frames` | splitting a stream into frames |
//! | `clients` | serving clients without a node |
//! | `client_roles` | what each of them may do |
//! | `client_frames` | memory for their large requests |
//! | `client_answers` | memory for their answers |
//! | `urgent_connection` | a second connection to the same peer, for heartbeats, votes and replies |
//! | `snapshot_connection` | a third one for snapshots, opened and closed as needed |
//! | `receipts`, `link_window` | how many bytes a connection leaves in the network |
//! | `send_queue` | messages that wait to be written |
//! | `moved_peers` | noticing that a peer has moved for good |
//! | `address_check` | finding out which nodes answer at an address, before a founding |
//! | `seed_discovery` | finding the members of a cluster through one of them |
//! | `probes` | what listens at an address, and whether large packets reach a peer |
//! | `socket` | options of the operating system's sockets |
//!
//! Everything runs in tasks on the thread on which the transport was started. Only the counters are shared with other
//! threads. Whatever a remote host does, memory stays within [`TcpOptions`], other connections continue, and the
//! counters record it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::transport::{
    AddressOwner, AddressRule, Hello, Inbound, LargePackets, LinkMonitor, MetricSource, Outbound, Probe, Transport,
};
use tokio::net::TcpListener;
use tokio::sync::{Notify, Semaphore};
use tokio::task::AbortHandle;
use tokio::time::Instant;

mod address;
mod address_check;
mod client_answers;
mod client_frames;
mod client_roles;
mod clients;
mod counters;
mod encryption;
pub(crate) mod frames;
pub(crate) mod handshake;
mod incoming;
mod link_window;
mod metrics;
mod moved_peers;
mod options;
mod outgoing;
mod peer_addresses;
pub(crate) mod peer_link;
mod probes;
mod receipts;
pub(crate) mod receive;
pub(crate) mod seed_discovery;
mod send_queue;
mod snapshot_connection;
pub(crate) mod socket;
mod urgent_connection;

pub use address::{AddressError, NodeAddress};
#[doc(hidden)]
pub use address_check::AddressCheck;
pub use counters::{TcpCounterKind, TcpCounters};
pub use options::TcpOptions;

use client_frames::ClientFrameBudget;
use client_roles::ListedRoles;
pub(crate) use clients::CLIENT_NODE_ID;
use encryption::WarningThrottle;
use incoming::IncomingConnections;
use outgoing::OutgoingConnections;
use socket::BoundListener;

use crate::Role;
use crate::dial::Dialer;
use crate::tls::Tls;

/// Minimum time between two warnings about unknown connections and faulty peers. The others go to the debug log, and
/// the counters record all of them.
const WARNING_INTERVAL: Duration = Duration::from_secs(5);

/// Logs a warning, unless there was one recently. A flood of connections must not flood the log.
macro_rules! complain {
    ($shared:expr, $($what:tt)+) => {
        if $shared.may_warn() { crate::log::warn!($($what)+) } else { crate::log::debug!($($what)+) }
    };
}
use complain;

/// A buffer that has grown beyond this size is released when it is empty. A smaller one is kept for the next batch.
const KEPT_BUFFER_BYTES_MAX: usize = 4 << 20;

/// Carries messages over TCP. It listens as soon as it is created.
///
/// On an address beyond loopback, a host starts only with `tls`, or with [`insecure`](Self::insecure).
///
/// ```
/// use raft_actor::transport::Transport;
/// use raft_transport::Tcp;
///
/// let tcp = Tcp::bind("127.0.0.1:0")?; // port 0: any free one
/// assert!(!tcp.address().ends_with(":0"));
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Tcp {
    listener: BoundListener,
    local: SocketAddr,
    advertised: Option<String>,
    seeds: Vec<String>,
    address_questions: Option<tokio::sync::mpsc::Receiver<address_check::Question>>,
    options: TcpOptions,
    counters: Arc<TcpCounters>,
    dialer: Dialer,
    tls: Option<Tls>,
    is_insecure: bool,
    listed_roles: Option<ListedRoles>,
    monitor: Option<LinkMonitor>,
}

impl Tcp {
    /// Listens on `address`. Connections wait in the kernel until the host starts.
    ///
    /// # Errors
    /// If the address cannot be resolved or is in use.
    pub fn bind(address: impl ToSocketAddrs) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let local = listener.local_addr()?;
        Ok(Self {
            listener: BoundListener::new(listener),
            local,
            advertised: None,
            seeds: Vec::new(),
            address_questions: None,
            options: TcpOptions::default(),
            counters: Arc::new(TcpCounters::new()),
            dialer: Dialer::of_system(),
            tls: None,
            is_insecure: false,
            listed_roles: None,
            monitor: None,
        })
    }

    /// Sets the address that others use, if it differs from the one listened on. That is the case with address
    /// translation, or when listening on `0.0.0.0`.
    #[must_use]
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.advertised = Some(address.into());
        self
    }

    /// Encrypts the connections, and checks which nodes and clients are at their other ends. The certificate has to name
    /// this node. Needs the feature `tls`.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Allows an address beyond loopback without TLS, or with `TlsMode::Prefer`. Every program that reaches the port can then read
    /// and change all data and the members. This call turns no TLS off.
    #[must_use]
    pub fn insecure(mut self) -> Self {
        self.is_insecure = true;
        self
    }

    /// Limits the clients whose certificates have no role of their own, or a higher one. `role_of` gets the names in a certificate.
    #[doc(hidden)]
    #[must_use]
    pub fn listed_roles(mut self, role_of: impl Fn(&[String]) -> Option<Role> + Send + Sync + 'static) -> Self {
        self.listed_roles = Some(ListedRoles(Arc::new(role_of)));
        self
    }

    /// Sets the addresses of one or more members of a cluster that runs, whatever their ids. A host that
    /// [joins](raft_actor::HostBuilder::join) that cluster asks them for the addresses of all members, and connects to
    /// these. It asks again whenever it misses a member. The host's own address may be among them.
    #[must_use]
    pub fn seeds<A: Into<String>>(mut self, addresses: impl IntoIterator<Item = A>) -> Self {
        self.seeds = addresses.into_iter().map(Into::into).collect();
        self
    }

    /// Sets other limits than the default ones.
    #[must_use]
    pub fn options(mut self, options: TcpOptions) -> Self {
        self.options = options;
        self
    }

    /// Returns the counters of this transport. They stay valid after it was started.
    pub fn counters(&self) -> Arc<TcpCounters> {
        Arc::clone(&self.counters)
    }

    /// Returns the address that the transport listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Returns the address that this host announces to peers: the one that the operator has set, or else the listening
    /// address. Returns an empty string if peers can use neither.
    fn announced_address(&self, hello: &Hello) -> String {
        let operator = self.advertised.iter().chain([&hello.address]);
        let address =
            operator.cloned().chain([self.local.to_string()]).find(|address| peer_addresses::is_usable(address));
        address.unwrap_or_default()
    }

    /// Warns if the announced port differs from the listening port. If that is a typing error, other nodes cannot reach
    /// this one, and nothing else would report it.
    fn warn_of_port_mismatch(&self, announced: &str) {
        let listens = self.local.port();
        if announced.parse::<NodeAddress>().is_ok_and(|address| address.port() != listens) {
            crate::log::warn!(
                "this node listens on port {listens}, but others are told to reach it at {announced}. That works only if \
                 something forwards the connections, such as the port mapping of a container"
            );
        }
    }

    /// Fails if other machines could use this port without a certificate, unless the program has asked for that.
    fn check_protection(&self) -> Result<(), String> {
        let is_protected =
            self.local.ip().to_canonical().is_loopback() || self.tls.as_ref().is_some_and(Tls::is_required);
        if is_protected || self.is_insecure {
            return Ok(());
        }
        Err(format!(
            "every program that reaches {} could read and change all data and the members. To protect it, call \
             .tls(Tls::from_secret(FILE)?) on Tcp, with the feature tls and the cluster's secret. Only if the cluster has none yet, \
             save the output of raftctl secret in a new file, and copy that to all nodes. \
             On a network that you trust, and with TlsMode::Prefer while a running cluster changes to TLS, call \
             .insecure()",
            self.local
        ))
    }
}

impl Transport for Tcp {
    fn start(self: Box<Self>, mut hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        self.check_protection().map_err(|refusal| io::Error::new(io::ErrorKind::InvalidInput, refusal))?;
        hello.address = self.announced_address(&hello);
        if let Some(Err(problem)) = self.tls.as_ref().map(|tls| tls.use_for_node(&hello.cluster, hello.node)) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, problem));
        }
        if !handshake::hello_fits_frame(&hello) {
            let limit = "the cluster's name and the address must be shorter: they do not fit into a handshake";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, limit));
        }
        self.warn_of_port_mismatch(&hello.address);
        let credit_bytes = usize::try_from(self.options.credit_bytes).unwrap_or(usize::MAX);
        let clients_credit = Arc::new(Semaphore::new(credit_bytes.min(Semaphore::MAX_PERMITS)));
        let frame_bytes_max = usize::try_from(self.options.frame_bytes_max).unwrap_or(usize::MAX / 2);
        // Without an address of its own to announce, this host sends only its port. Peers see its IP address in the
        // connection.
        let port = hello.address.is_empty().then_some(self.local.port());
        let shared = Rc::new(TransportState {
            outgoing: RefCell::new(OutgoingConnections::default()),
            incoming: RefCell::new(IncomingConnections::new(TcpListener::from_std(self.listener.take())?)),
            options: self.options,
            counters: self.counters,
            hello,
            inbound,
            last_warning: Cell::new(None),
            clients_credit,
            clients_frames: ClientFrameBudget::new(2 * frame_bytes_max, client_frames::FRAME_TIMEOUT),
            clients_answer_bytes: Arc::default(),
            addresses_changed: Notify::new(),
            dialer: self.dialer,
            port,
            tls: self.tls,
            listed_roles: self.listed_roles,
            monitor: self.monitor,
            tls_warnings: RefCell::default(),
            search: Notify::new(),
            own_queue: link_window::OwnQueueSeenAt::default(),
        });
        let accept = AbortTaskOnDrop::spawn(incoming::accept_loop(Rc::clone(&shared)));
        let find = AbortTaskOnDrop::spawn(seed_discovery::find_members(Rc::clone(&shared), self.seeds));
        let renew = shared
            .tls
            .clone()
            .map(|tls| AbortTaskOnDrop::spawn(async move { match tls.reload_certificates_forever().await {} }));
        let check = self
            .address_questions
            .map(|questions| AbortTaskOnDrop::spawn(address_check::answer_questions(Rc::clone(&shared), questions)));
        Ok(Rc::new(TcpOutbound { shared, _tasks: [Some(accept), Some(find), renew, check] }))
    }

    fn address(&self) -> String {
        self.advertised.clone().unwrap_or_else(|| self.local.to_string())
    }

    fn check_peers(&self, own: NodeId, peers: &BTreeMap<NodeId, String>) -> Result<(), String> {
        address::check_peer_addresses(own, peers)
    }

    fn monitor_links(&mut self, monitor: LinkMonitor) -> bool {
        self.monitor = Some(monitor);
        true
    }

    fn metrics(&self) -> Option<MetricSource> {
        let counters = self.counters();
        let tls = self.tls.clone();
        Some(Arc::new(move |metrics| metrics::add_metrics(&counters, tls.as_ref(), metrics)))
    }

    fn address_rule(&self) -> Option<AddressRule> {
        Some(|text| match text.parse::<NodeAddress>() {
            Ok(address) => Ok(address.to_string()),
            Err(error) => Err(error.to_string()),
        })
    }

    fn message_bytes_max(&self) -> u64 {
        self.options.frame_bytes_max.into()
    }

    fn reconnect_delay_max(&self) -> Duration {
        self.options.reconnect_delay_max
    }
}

/// The state that the tasks of a transport share. Its cells must not be borrowed during an await or a call of the host,
/// because the host may call back.
struct TransportState {
    options: TcpOptions,
    counters: Arc<TcpCounters>,
    hello: Hello,
    inbound: Arc<dyn Inbound>,
    outgoing: RefCell<OutgoingConnections>,
    incoming: RefCell<IncomingConnections>,
    last_warning: Cell<Option<Instant>>,
    /// The limit for unprocessed bytes from clients. All clients share it, because they come and go and none has
    /// priority.
    clients_credit: Arc<Semaphore>,
    clients_frames: Rc<ClientFrameBudget>,
    /// The bytes of answers that wait for all clients together.
    clients_answer_bytes: Arc<AtomicUsize>,
    /// Notified when the addresses that clients get may have changed.
    addresses_changed: Notify,
    dialer: Dialer,
    /// The listening port that this host sends to peers if it does not know its own address; see
    /// [`Greeting`](handshake::Greeting).
    port: Option<u16>,
    tls: Option<Tls>,
    listed_roles: Option<ListedRoles>,
    tls_warnings: RefCell<WarningThrottle>,
    /// Notified when there is a reason to ask for the members again: a peer is at none of its addresses, or a host of
    /// another cluster has connected, which may be at the address of a seed.
    search: Notify,
    own_queue: link_window::OwnQueueSeenAt,
    /// `None` if the host has given none.
    monitor: Option<LinkMonitor>,
}

impl TransportState {
    /// Returns how long the other end of an outgoing connection may give no sign of life.
    fn dead_after(&self, lane: handshake::ConnectionKind) -> Duration {
        match &self.monitor {
            // No election waits for a snapshot, and its receiver stops reading while its disk is busy.
            Some(monitor) if lane != handshake::ConnectionKind::Bulk => self.options.dead_after(monitor.dead_after()),
            Some(_) | None => self.options.stall_timeout,
        }
    }

    fn may_warn(&self) -> bool {
        let now = Instant::now();
        let may = self.last_warning.get().is_none_or(|last| now.duration_since(last) >= WARNING_INTERVAL);
        if may {
            self.last_warning.set(Some(now));
        }
        may
    }
}

/// A started transport. Dropping it frees the port at once and ends all its tasks.
struct TcpOutbound {
    shared: Rc<TransportState>,
    _tasks: [Option<AbortTaskOnDrop>; 4],
}

impl Outbound for TcpOutbound {
    fn send(&self, envelope: Envelope) -> bool {
        self.shared.send(&envelope, false)
    }

    fn send_urgent(&self, envelope: Envelope) -> bool {
        self.shared.send(&envelope, true)
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.shared.set_address(peer, address);
    }

    fn forget(&self, peer: NodeId) {
        let forgotten = self.shared.outgoing.borrow_mut().forget(peer);
        self.shared.incoming.borrow_mut().forget(peer);
        drop(forgotten);
        self.shared.addresses_changed.notify_waiters();
    }

    fn identify(&self, address: &str) -> Probe<AddressOwner> {
        let shared = Rc::clone(&self.shared);
        let address = address.to_owned();
        Box::pin(async move { probes::identify(&shared, &address).await })
    }

    fn probe_large_packets(&self, peer: NodeId, patience: Duration) -> Probe<LargePackets> {
        let shared = Rc::clone(&self.shared);
        Box::pin(async move { probes::probe_large_packets(&shared, peer, patience).await })
    }
}

impl Drop for TcpOutbound {
    fn drop(&mut self) {
        self.shared.outgoing.borrow_mut().clear();
        self.shared.incoming.borrow_mut().close();
    }
}

/// A task that ends when this value is dropped.
#[derive(Debug)]
struct AbortTaskOnDrop(Option<AbortHandle>);

impl AbortTaskOnDrop {
    fn spawn(future: impl Future<Output = ()> + 'static) -> Self {
        // Box the future, because the compiler generates tokio's code for a task again for each type.
        let future: Pin<Box<dyn Future<Output = ()>>> = Box::pin(future);
        Self(Some(tokio::task::spawn_local(future).abort_handle()))
    }

    /// Lets the task continue after this value is dropped.
    fn detach(mut self) {
        self.0 = None;
    }
}

impl Drop for AbortTaskOnDrop {
    fn drop(&mut self) {
        if let Some(handle) = &self.0 {
            handle.abort();
        }
    }
}
