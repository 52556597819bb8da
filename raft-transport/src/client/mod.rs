//! Uses a cluster without running a node.
//!
//! [`RemoteClient`] connects to the hosts of a cluster over TCP, on the port that the hosts use among themselves. It
//! keeps one connection, to the leader if it knows the leader, and sends many requests over it concurrently. It finds
//! the leader, follows it when it changes, and repeats lost requests. Commands are sent in a session, so each is
//! applied once.
//!
//! | file | content |
//! |---|---|
//! | `background_task` | follows the leader, and handles deadlines |
//! | `connection_pool` | the connections, which the clients of several groups share |
//! | `connection` | one connection, and whether it is silent |
//! | `environment` | time, chance, tasks and connections, which come from `system`, or in the simulator from `simulated` |
//! | `keyed` | commands with idempotency keys |
//! | `raft_client` | typed messages and waiting reads |
//! | `requests` | all unanswered requests, whose fate the [engine](raft_actor::internal::engine) decides |
//! | `address_book` | the addresses of nodes |
//! | `response_future` | the futures that callers wait for |
//! | `builder` | options of a connection |

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use raft_actor::envelope::ForwardKind;
use raft_actor::internal::engine::Repetition;
use raft_actor::internal::remote;
use raft_actor::{GroupId, NodeId, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tokio::time::Instant;

mod address_book;
mod background_task;
mod builder;
mod connection;
mod connection_pool;
mod environment;
mod error;
mod keyed;
mod options;
mod raft_client;
mod requests;
mod response_future;
#[cfg(feature = "sim")]
mod simulated;
mod system;

pub use builder::ClientBuilder;
pub use error::{AttemptError, ConnectError, RemoteError, WaitingFor};
pub use keyed::KeyedClient;
pub use options::ClientOptions;
pub use response_future::{RemoteAnswer, RemoteAnswers};

use background_task::SharedClientState;
use connection_pool::ConnectionPool;
use environment::AbortOnDrop;
use requests::{Outcome, OutcomeRecipient, PendingRequest, PendingRequests};
use system::System;

/// Maximum duration until a deadline. It is so long that it makes no difference, and cannot overflow the clock.
const LONGEST: Duration = Duration::from_secs(30 * 365 * 24 * 3_600);

/// Returns the time after this duration. `Duration::MAX` from the user means that there is no deadline.
fn deadline_after(duration: Duration, since: Instant) -> Instant {
    since + duration.min(LONGEST)
}

/// No code of the user runs under the locks of a client, so their data is consistent even after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Maximum size of everything in a frame that is not the request itself, such as headers.
const FRAME_OVERHEAD_BYTES: u32 = 4096;

/// A client for a service that uses a cluster without running a node. It is cheap to clone, `Send` and `Sync`. All
/// clones share one connection and one session.
///
/// Each command is applied **once**. Whatever happens on the way, the client repeats it within its session until the
/// deadline. [`without_session`](RemoteClient::without_session) switches that off.
/// [CLIENTS](raft_actor::manual::guide::clients) explains the guarantees.
///
/// Typed messages, waiting reads, outboxes and feeds are methods of [`RaftClient`](raft_actor::RaftClient).
///
/// The client runs on the tokio runtime on which [`connect`](RemoteClient::connect) is called, which can be of any
/// kind, and ends with it. Its futures can be awaited on any runtime.
///
/// ```no_run
/// use raft_actor::prelude::*;
/// use raft_transport::RemoteClient;
/// # use raft_actor::internal::test_counter::Counter;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let nodes = ["10.0.0.1:7101", "10.0.0.2:7101", "10.0.0.3:7101"];
/// let counter = RemoteClient::<Counter>::connect("counters", nodes).await?;
/// let sum = counter.apply_once(5).await?; // added once, even if the leader dies meanwhile
/// assert!(counter.read(()).await? >= sum);
/// # Ok(())
/// # }
/// ```
///
/// # Changing to another node
/// The client must be able to reach the leader, because a follower tells it who leads, but does not forward its requests. The
/// client switches to another node if the connection breaks, or if the node does not answer for one second. That second counts from
/// the first unanswered request, even if that request has a shorter timeout. With a longer timeout, the wait doubles with each
/// silent node, up to that timeout.
///
/// A client remembers up to 512 addresses, including those of removed members. When it needs a new connection, it tries all current
/// members, and then one removed member. It repeats this, each time with the next removed member, until a node answers. Removed
/// members are probably gone, so trying all of them each time would delay the failover.
///
/// An idle client pings its node every five seconds. The client switches to another node if the current node does not answer, was
/// removed from the cluster, or has no leader any more.
///
/// With several groups, the clients that `client.group(id)` returns share one list of addresses, and one connection to each host.
/// If a host stops answering for one group, only that group's client switches to another host. If it stops answering for all, for
/// example because a proxy has silently dropped the connection, the clients close the connection.
///
/// # Order and backpressure
/// If you send several commands without waiting for their responses, they are applied in the order of sending. This holds only
/// while the leader and the connection stay the same, and the leader refuses none of them as overloaded.
///
/// If the client has too many requests in progress (by default 65 536, or 64 MiB in total), new ones fail at once with
/// `Overloaded`. [`ClientOptions`] sets these limits. A node accepts up to 1 024 clients. Connections from other members have a
/// separate limit, so clients cannot lock them out.
///
/// # Large answers and slow networks
/// A client can safely start many large reads at once, for example 250 reads of 1 MiB each on one connection. The node keeps the
/// answers in a limited buffer until it can send them. Large reads may fill only a part of this buffer. While that part is full,
/// further large reads wait for their turn. The answers to commands and small reads still fit, so these requests can finish before
/// the large reads.
///
/// On a slow network, raise the request timeout (five seconds by default) with `with_timeout`, because the timeout includes the
/// transfer of large messages. The client does not mistake a long transfer for a failed node, so it stays connected.
///
/// If a client stops reading from its socket for ten seconds while the node has answers to send, the node closes the connection and
/// logs a warning. To change that time, set `TcpOptions::stall_timeout` on the node.
pub struct RemoteClient<S: StateMachine> {
    core: Arc<GroupClient>,
    session: Option<Arc<SessionGuard>>,
    timeout: Duration,
    machine: PhantomData<fn() -> S>,
}

/// The client of one group. It ends when the last handle and the last future are dropped.
struct GroupClient {
    shared: Arc<SharedClientState>,
    _task: AbortOnDrop,
}

impl GroupClient {
    /// Waits until one of the addresses has answered.
    fn connect(settings: builder::ConnectSettings) -> BoxFuture<'static, Result<Arc<Self>, ConnectError>> {
        let builder::ConnectSettings { cluster, addresses, options, tls, environment } = settings;
        Box::pin(async move {
            let environment = environment.unwrap_or_else(|| Arc::new(System::new(cluster, tls)));
            let deadline = deadline_after(options.timeout, environment.now());
            let pool = ConnectionPool::new(environment, addresses, options.clone());
            let core = Self::get_or_start(&pool, options);
            let mut attempts = core.shared.watch_attempts();
            while !*attempts.borrow_and_update() {
                if lock(&pool.book).all_failed_permanently()
                    || !matches!(pool.environment.until(deadline, attempts.changed()).await, Some(Ok(())))
                {
                    return Err(ConnectError { attempts: lock(&pool.book).failures() });
                }
            }
            Ok(core)
        })
    }

    /// Returns the client of the group that `options` names, and starts it unless it runs.
    fn get_or_start(pool: &Arc<ConnectionPool>, options: ClientOptions) -> Arc<Self> {
        let mut groups = lock(&pool.groups);
        let group = options.group;
        groups.get(&group).and_then(Weak::upgrade).unwrap_or_else(|| {
            let shared = Arc::new(SharedClientState::new(Arc::clone(pool), options));
            let _task = pool.environment.spawn(background_task::run(Arc::clone(&shared)));
            let client = Arc::new(Self { shared, _task });
            groups.retain(|_, client| client.strong_count() > 0);
            groups.insert(group, Arc::downgrade(&client));
            client
        })
    }

    /// Queues encoded requests, and returns where the outcome of each will arrive.
    fn submit(
        &self,
        kind: ForwardKind,
        encoded: Vec<Result<bytes::Bytes, RemoteError>>,
        session: Option<u64>,
        timeout: Duration,
    ) -> Vec<Result<oneshot::Receiver<Outcome>, RemoteError>> {
        let shared = &self.shared;
        let repetition = match (kind, session) {
            (ForwardKind::Write, Some(_)) => Repetition::SafeWrite,
            (ForwardKind::Write, None) => Repetition::UnsafeWrite,
            _ => Repetition::Read,
        };
        let (answers, is_sent) = shared.with_requests(|requests| {
            let now = shared.now();
            let is_idle = requests.is_idle();
            let mut push = |bytes| {
                let (sender, receiver): (oneshot::Sender<Outcome>, _) = oneshot::channel();
                let waiter = OutcomeRecipient::Caller(sender);
                let request = PendingRequest::new(kind, repetition, bytes, deadline_after(timeout, now), waiter);
                requests.push(request, session, now).map(|()| receiver)
            };
            let pushed: Vec<_> = encoded.into_iter().map(|bytes| bytes.and_then(&mut push)).collect();
            if is_idle {
                requests.flush(now);
            }
            (pushed, is_idle)
        });
        if !is_sent {
            shared.notify();
        }
        answers
    }
}

/// Keeps a session open while a handle or a future uses it.
struct SessionGuard {
    shared: Arc<SharedClientState>,
    id: u64,
}

impl SessionGuard {
    fn new(shared: &Arc<SharedClientState>) -> Arc<Self> {
        let id = shared.with_requests(PendingRequests::open_session);
        Arc::new(Self { shared: Arc::clone(shared), id })
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        self.shared.with_requests(|requests| requests.close_session(self.id, self.shared.now()));
    }
}

impl<S: StateMachine> RemoteClient<S> {
    /// Connects to the first of these nodes that answers. Some nodes of the cluster are enough, because they know the
    /// addresses of the others.
    ///
    /// # Errors
    /// If none of them accepts the client within the default timeout.
    ///
    /// # Panics
    /// Outside of a tokio runtime with I/O and time.
    pub async fn connect<A: Into<String>>(
        cluster: impl Into<String>,
        addresses: impl IntoIterator<Item = A>,
    ) -> Result<Self, ConnectError> {
        Self::builder(cluster, addresses).connect().await
    }

    /// Begins a connection with other options than the default ones, for example with TLS.
    pub fn builder<A: Into<String>>(
        cluster: impl Into<String>,
        addresses: impl IntoIterator<Item = A>,
    ) -> ClientBuilder<S> {
        ClientBuilder::new(cluster.into(), addresses.into_iter().map(Into::into).collect())
    }

    /// Connects like [`connect`](Self::connect), with other limits than the default ones.
    ///
    /// # Errors
    /// If none of them accepts the client within `options.timeout`.
    ///
    /// # Panics
    /// Outside of a tokio runtime with I/O and time.
    pub async fn connect_with<A: Into<String>>(
        cluster: impl Into<String>,
        addresses: impl IntoIterator<Item = A>,
        options: ClientOptions,
    ) -> Result<Self, ConnectError> {
        Self::builder(cluster, addresses).options(options).connect().await
    }

    fn with_new_session(core: Arc<GroupClient>, timeout: Duration) -> Self {
        Self { session: Some(SessionGuard::new(&core.shared)), core, timeout, machine: PhantomData }
    }

    /// Replicates a command and applies it once. Returns the response of the state machine.
    ///
    /// The command is sent even if the future is never polled. Consecutive commands are applied in their order, unless
    /// the leader or the connection changes meanwhile.
    ///
    /// # Errors
    /// See [`RemoteError`]. Check its [`maybe_applied`](RemoteError::maybe_applied) before you retry.
    pub fn write(&self, command: S::Command) -> RemoteAnswer<S::Response> {
        self.submit_one(ForwardKind::Write, self.encode_command(command))
    }

    /// Sends many commands like [`write`](RemoteClient::write), several of them in each message. Returns the outcomes
    /// in the order of the commands.
    pub fn write_many(&self, commands: impl IntoIterator<Item = S::Command>) -> RemoteAnswers<S::Response> {
        let encoded = commands.into_iter().map(|command| self.encode_command(command)).collect();
        RemoteAnswers::new(self.submit_all(ForwardKind::Write, encoded))
    }

    /// Answers a query linearizably: it sees every write that was answered before the query was sent, to whichever
    /// client.
    ///
    /// # Errors
    /// See [`RemoteError`].
    pub fn read(&self, query: S::Query) -> RemoteAnswer<S::Answer> {
        self.submit_one(ForwardKind::Read, self.encode(query))
    }

    /// Answers a query as linearizably as [`read`](RemoteClient::read). If the leader has a lease, it uses the lease,
    /// which saves a round trip; see [`RaftHandle::read_lease`](raft_actor::RaftHandle::read_lease).
    ///
    /// # Errors
    /// See [`RemoteError`].
    pub fn read_lease(&self, query: S::Query) -> RemoteAnswer<S::Answer> {
        self.submit_one(ForwardKind::LeaseRead, self.encode(query))
    }

    /// Answers a query from the current state of the node that this client is connected to. It works without a
    /// majority, but the state may be arbitrarily old if the node is cut off. If that node has not caught up since its start, the
    /// client asks another one.
    ///
    /// # Errors
    /// See [`RemoteError`].
    pub fn read_local(&self, query: S::Query) -> RemoteAnswer<S::Answer> {
        self.submit_one(ForwardKind::ReadLocal, self.encode(query))
    }

    /// Returns a client with the same connection and another session. A session has up to 1 024 commands in progress at
    /// a time, and further ones wait. Commands in another session do not wait for these.
    #[must_use]
    pub fn session(&self) -> Self {
        Self { session: Some(SessionGuard::new(&self.core.shared)), ..self.clone() }
    }

    /// Returns a client with the same connection and without a session. Its commands are smaller, and the cluster
    /// remembers nothing about them. If the leader changes or the connection breaks while a command is in progress, the
    /// command is not repeated, but fails with [`RemoteError::Unknown`].
    #[must_use]
    pub fn without_session(&self) -> Self {
        Self { session: None, ..self.clone() }
    }

    /// Returns a client of another group of the same cluster, with a session of its own and the same options. The clients of
    /// all groups share one connection to each node that leads some of them. Keep the client, because each new one opens
    /// a session. If no node has the group, its requests fail with [`WaitingFor::NoSuchGroup`], or with
    /// [`RemoteError::GroupDestroyed`] if it was destroyed.
    #[must_use]
    pub fn group<T: StateMachine>(&self, group: impl Into<GroupId>) -> RemoteClient<T> {
        let shared = &self.core.shared;
        let options = ClientOptions { group: group.into(), ..(*shared.options).clone() };
        RemoteClient::with_new_session(GroupClient::get_or_start(&shared.pool, options), self.timeout)
    }

    /// Returns the same client with another timeout for its requests. `Duration::MAX` means no timeout.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// Returns the node that the client is connected to at the moment.
    pub fn connected_to(&self) -> Option<NodeId> {
        self.core.shared.lock().connected_node()
    }

    fn submit_one<A: DeserializeOwned + Send>(
        &self,
        kind: ForwardKind,
        encoded: Result<bytes::Bytes, RemoteError>,
    ) -> RemoteAnswer<A> {
        self.submit_all(kind, vec![encoded]).pop().expect("one request, one answer")
    }

    fn encode_command(&self, command: S::Command) -> Result<bytes::Bytes, RemoteError> {
        self.check_size(remote::encode_command(command).map_err(|error| match error {
            remote::BadCommand::Malformed(_) => RemoteError::BadRequest {},
            remote::BadCommand::UnwrittenField(reason) => RemoteError::UnwrittenField { reason },
        })?)
    }

    fn encode<Q>(&self, request: Q) -> Result<bytes::Bytes, RemoteError>
    where
        Q: Serialize + DeserializeOwned + Send,
    {
        self.check_size(remote::encode_request(request).map_err(|_| RemoteError::BadRequest {})?)
    }

    fn check_size(&self, encoded: bytes::Bytes) -> Result<bytes::Bytes, RemoteError> {
        let bytes_max = u64::from(self.core.shared.options.frame_bytes_max.saturating_sub(FRAME_OVERHEAD_BYTES));
        let bytes = encoded.len() as u64;
        if bytes > bytes_max { Err(RemoteError::TooLarge { bytes, bytes_max }) } else { Ok(encoded) }
    }

    fn submit_all<A>(&self, kind: ForwardKind, encoded: Vec<Result<bytes::Bytes, RemoteError>>) -> Vec<RemoteAnswer<A>>
    where
        A: DeserializeOwned + Send,
    {
        let is_write = kind == ForwardKind::Write;
        let session = if is_write { self.session.as_ref() } else { None };
        let answers = self.core.submit(kind, encoded, session.map(|session| session.id), self.timeout);
        answers
            .into_iter()
            .map(|pushed| RemoteAnswer::new(Arc::clone(&self.core), session.cloned(), is_write, pushed))
            .collect()
    }
}

impl<S: StateMachine> Clone for RemoteClient<S> {
    fn clone(&self) -> Self {
        Self {
            core: Arc::clone(&self.core),
            session: self.session.clone(),
            timeout: self.timeout,
            machine: PhantomData,
        }
    }
}

impl<S: StateMachine> fmt::Debug for RemoteClient<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteClient").field("connected_to", &self.connected_to()).finish_non_exhaustive()
    }
}
