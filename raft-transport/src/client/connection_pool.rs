//! The connections of a client: one for each node that is in use, shared by all its groups.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use futures_util::StreamExt;
use raft_actor::GroupId;
use raft_actor::envelope::codec::{self, DecodeError};
use raft_actor::envelope::{Body, Envelope};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{Mutex as AsyncMutex, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};
use tokio_util::codec::FramedRead;

use super::GroupClient;
use super::background_task::SharedClientState;
use super::error::AttemptError;
use super::options::ClientOptions;
use crate::dial::{DialError, Dialer};
use crate::shared_writer::SharedWriter;
use crate::stream::{ReadHalf, Stream};
use crate::tcp::frames::FrameDecoder;
use crate::tcp::handshake::{self, ClientWelcome};
use crate::tcp::receive::shrink_buffer;
use crate::tcp::socket;
use crate::tls::{Tls, TlsProblem};

/// Size of the buffer for one read from the socket.
const READ_BUFFER_BYTES: usize = 64 << 10;

/// What the clients of all groups share.
pub(super) struct ConnectionPool {
    /// The runtime on which the first client has connected. All tasks run there.
    pub(super) runtime: Handle,
    cluster: String,
    options: ClientOptions,
    dialer: Dialer,
    tls: Option<Tls>,
    /// Keeps the certificate up to date.
    _renewal: Option<AbortOnDrop>,
    by_address: Mutex<BTreeMap<String, Arc<AsyncMutex<LastConnectAttempt>>>>,
    /// The clients of the groups that are in use.
    pub(super) groups: Mutex<BTreeMap<GroupId, Weak<GroupClient>>>,
}

/// The outcome of the last attempt to connect to an address. Its lock is held during an attempt.
#[derive(Default)]
struct LastConnectAttempt {
    connection: Weak<Connection>,
    failure: Option<(Instant, AttemptError)>,
}

/// A connection to a node. It closes when no group uses it any more.
pub(super) struct Connection {
    pub(super) welcome: ClientWelcome,
    pub(super) pipe: Arc<SharedWriter>,
    routes: Arc<Routes>,
    error: watch::Receiver<Option<Arc<io::Error>>>,
    _task: AbortOnDrop,
}

/// The clients that get the replies of their groups.
type Routes = Mutex<BTreeMap<GroupId, Weak<SharedClientState>>>;

/// Passes the replies of a group to its client until it is dropped.
pub(super) struct ReplyRouteGuard<'a>(&'a Routes, &'a Arc<SharedClientState>);

/// A task that ends with this value.
pub(super) struct AbortOnDrop(pub(super) AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// No code of the user runs under these locks, so their data is consistent even after a panic.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ConnectionPool {
    pub(super) fn new(cluster: String, options: ClientOptions, tls: Option<Tls>) -> Arc<Self> {
        tls.iter().for_each(|tls| tls.use_for_client(&cluster));
        let _renewal =
            tls.clone().map(|tls| AbortOnDrop(tokio::spawn(tls.reload_certificates_forever()).abort_handle()));
        let (runtime, dialer, by_address, groups) =
            (Handle::current(), Dialer::of_system(), Mutex::default(), Mutex::default());
        Arc::new(Self { runtime, cluster, options, dialer, tls, _renewal, by_address, groups })
    }

    /// Returns the connection to the node at `address`, and opens it if there is none.
    pub(super) async fn connect(&self, address: &str) -> Result<Arc<Connection>, AttemptError> {
        let (asked_at, last) = (Instant::now(), self.last_attempt(address));
        let mut last = last.lock().await;
        if let Some(connection) = last.connection.upgrade().filter(|connection| connection.error.borrow().is_none()) {
            return Ok(connection);
        }
        // Groups that have waited for an attempt share its failure. Otherwise each would wait for those of all others.
        if let Some((_, error)) = last.failure.as_ref().filter(|(at, _)| *at > asked_at) {
            return Err(error.clone());
        }
        let opened = open_stream(self, address)
            .await
            .and_then(|(stream, welcome)| Connection::start(stream, welcome, &self.options));
        match &opened {
            Ok(connection) => last.connection = Arc::downgrade(connection),
            Err(error) => last.failure = Some((Instant::now(), error.clone())),
        }
        opened
    }

    fn last_attempt(&self, address: &str) -> Arc<AsyncMutex<LastConnectAttempt>> {
        let mut by_address = lock(&self.by_address);
        let is_connected = |last: &AsyncMutex<LastConnectAttempt>| {
            last.try_lock().is_ok_and(|last| last.connection.strong_count() > 0)
        };
        by_address.retain(|_, last| Arc::strong_count(last) > 1 || is_connected(last));
        Arc::clone(by_address.entry(address.to_owned()).or_default())
    }
}

impl Connection {
    fn start(stream: Stream, welcome: ClientWelcome, options: &ClientOptions) -> Result<Arc<Self>, AttemptError> {
        let ClientOptions { frame_bytes_max, stall_timeout, .. } = *options;
        let (reader, writer) = stream.into_split().map_err(DialError::Io)?;
        // The write buffer needs no limit of its own, because the clients already limit their requests.
        let pipe = Arc::new(SharedWriter::new(writer, usize::MAX, frame_bytes_max));
        let (routes, (report, error)) = (Arc::<Routes>::default(), watch::channel(None));
        let (writer, receivers) = (Arc::clone(&pipe), Arc::clone(&routes));
        let task = tokio::spawn(async move {
            let error = tokio::select! {
                biased;
                Err(error) = read_replies(&receivers, reader, frame_bytes_max) => error,
                Err(error) = writer.run(stall_timeout) => error,
            };
            writer.close();
            report.send_replace(Some(Arc::new(error)));
        });
        Ok(Arc::new(Self { welcome, pipe, routes, error, _task: AbortOnDrop(task.abort_handle()) }))
    }

    pub(super) fn route_replies_to<'a>(&'a self, client: &'a Arc<SharedClientState>) -> ReplyRouteGuard<'a> {
        lock(&self.routes).insert(client.options.group, Arc::downgrade(client));
        ReplyRouteGuard(&self.routes, client)
    }

    /// Waits until the connection has broken.
    pub(super) async fn wait_until_broken(&self) -> Arc<io::Error> {
        let error = self.error.clone().wait_for(Option::is_some).await.ok().and_then(|error| error.clone());
        error.unwrap_or_else(|| Arc::new(io::Error::other("its task has ended")))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.pipe.close();
    }
}

impl Drop for ReplyRouteGuard<'_> {
    fn drop(&mut self) {
        let (mut routes, group) = (lock(self.0), self.1.options.group);
        // A new client of the same group may already have taken the route.
        if routes.get(&group).is_some_and(|client| client.as_ptr() == Arc::as_ptr(self.1)) {
            routes.remove(&group);
        }
    }
}

/// Reads answers, and passes each to the client of its group.
async fn read_replies(routes: &Routes, reader: ReadHalf, frame_bytes_max: u32) -> io::Result<Infallible> {
    let mut reader = FramedRead::with_capacity(reader, FrameDecoder::new(frame_bytes_max), READ_BUFFER_BYTES);
    while let Some(frame) = reader.next().await {
        let frame = frame?;
        match codec::decode(&frame) {
            Ok(Envelope { body: Body::ForwardReply(reply), group, .. }) => {
                let client = lock(routes).get(&group).and_then(Weak::upgrade);
                if let Some(client) = client {
                    client.with_requests(|requests| {
                        let now = Instant::now();
                        requests.on_reply(reply, now);
                        requests.flush(now);
                    });
                }
            }
            Ok(_) => tracing::debug!("ignored a message that only hosts should get"),
            // The data after an invalid frame cannot be trusted.
            Err(DecodeError::Frame(error)) => return Err(io::Error::other(error)),
            Err(error) => tracing::debug!(%error, "ignored a message"),
        }
        let bytes = frame.len();
        drop(frame);
        shrink_buffer(reader.read_buffer_mut(), bytes);
    }
    Err(io::Error::other("closed by the node"))
}

/// Connects to the node at `address`. If a name stands for several addresses, the first one at which a node accepts the
/// client is used.
async fn open_stream(pool: &ConnectionPool, address: &str) -> Result<(Stream, ClientWelcome), AttemptError> {
    let mut dial = pool.dialer.dial([address.to_owned()], pool.options.connect_timeout);
    let mut failure = None;
    while let Some((_, opened)) = dial.next().await {
        let introduced = match opened {
            Ok(stream) => handshake(pool, stream).await,
            Err(error) => Err(error.into()),
        };
        match introduced {
            Ok(welcomed) => return Ok(welcomed),
            // Report a temporary failure rather than a permanent refusal. The client then tries this host name again,
            // even if one of its addresses always refuses the client.
            Err(error) if failure.as_ref().is_none_or(AttemptError::is_final) => failure = Some(error),
            Err(_) => {}
        }
    }
    let unknown = || AttemptError::Io(Arc::new(io::Error::new(io::ErrorKind::NotFound, "the name has no address")));
    Err(failure.unwrap_or_else(unknown))
}

/// Establishes TLS if this client uses it, and introduces the client.
async fn handshake(pool: &ConnectionPool, stream: TcpStream) -> Result<(Stream, ClientWelcome), AttemptError> {
    let ClientOptions { connect_timeout, handshake_timeout: limit, stall_timeout, .. } = pool.options;
    let prepare = |stream: &TcpStream| socket::configure_stream(stream, stall_timeout).map_err(DialError::Io);
    prepare(&stream)?;
    let Some(tls) = &pool.tls else { return greet(pool, Stream::Plain(stream)).await };
    let address = stream.peer_addr().map_err(DialError::Io)?;
    let introduced = match timeout(limit, tls.connect(stream)).await {
        Ok(Ok(stream)) => greet(pool, Stream::Tls(stream)).await,
        Ok(Err(problem)) => Err(problem.into()),
        Err(_) => Err(AttemptError::Unanswered(limit)),
    };
    match introduced {
        Err(error) if error.is_tls_failure() && !tls.is_required() => {
            tracing::info!(%address, "connects without TLS: {error}");
            let stream = pool.dialer.open(address, connect_timeout).await?;
            prepare(&stream)?;
            greet(pool, Stream::Plain(stream)).await
        }
        introduced => introduced,
    }
}

/// Sends the client's greeting, waits until the node accepts it, and checks the certificate of the node.
async fn greet(pool: &ConnectionPool, mut stream: Stream) -> Result<(Stream, ClientWelcome), AttemptError> {
    let limit = pool.options.handshake_timeout;
    let greeting = timeout(limit, handshake::greet_as_client(&mut stream, &pool.cluster)).await;
    let welcome = greeting.map_err(|_| AttemptError::Unanswered(limit))??;
    if let Stream::Tls(stream) = &stream {
        stream.check_is_node(welcome.hello.node, &pool.cluster).map_err(TlsProblem::from)?;
    }
    Ok((stream, welcome))
}
