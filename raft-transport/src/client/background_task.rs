//! The background task of a client: connects, follows the leader, reads answers and handles deadlines.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt;
use raft_actor::NodeId;
use raft_actor::envelope::codec::{self, DecodeError};
use raft_actor::envelope::{Body, Envelope};
use tokio::net::TcpStream;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::codec::FramedRead;

use super::error::AttemptError;
use super::options::ClientOptions;
use super::requests::PendingRequests;
use crate::backoff::Backoff;
use crate::dial::{DialError, Dialer};
use crate::shared_writer::SharedWriter;
use crate::stream::{ReadHalf, Stream};
use crate::tcp::frames::FrameDecoder;
use crate::tcp::handshake::{self, ClientWelcome};
use crate::tcp::receive::shrink_buffer;
use crate::tcp::socket;
use crate::tls::{Tls, TlsProblem};

/// How long to wait for the answers of a node that no longer leads.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(200);
/// Size of the buffer for one read from the socket.
const READ_BUFFER_BYTES: usize = 64 << 10;

/// The state that the task and all handles of a client share.
pub(super) struct ClientState {
    requests: Mutex<PendingRequests>,
    /// Notified when there is something to send, or a reason to connect to another node.
    news: Notify,
    /// Notified when the next deadline is earlier than before.
    alarm: Notify,
    /// Changes with every attempt to connect. The value is whether the attempt succeeded.
    attempts: watch::Sender<bool>,
    pub(super) options: Arc<ClientOptions>,
    cluster: String,
    dialer: Dialer,
    tls: Option<Tls>,
}

impl ClientState {
    pub(super) fn new(
        cluster: String,
        options: Arc<ClientOptions>,
        requests: PendingRequests,
        tls: Option<Tls>,
    ) -> Self {
        let (news, alarm, attempts) = (Notify::new(), Notify::new(), watch::Sender::new(false));
        let (requests, dialer) = (Mutex::new(requests), Dialer::of_system());
        Self { requests, news, alarm, attempts, options, cluster, dialer, tls }
    }

    /// Calls `change` on the locked set of unanswered requests. Outcomes are delivered to callers after the lock is
    /// released, because a waker may run arbitrary code.
    pub(super) fn with<R>(&self, change: impl FnOnce(&mut PendingRequests) -> R) -> R {
        let mut requests = self.lock();
        let before = requests.next_deadline();
        let result = change(&mut requests);
        let settled = requests.take_settled();
        let is_earlier = requests.next_deadline().is_some_and(|alarm| before.is_none_or(|before| alarm < before));
        let is_leaving = requests.is_leaving();
        drop(requests);
        if is_earlier {
            self.alarm.notify_one();
        }
        if is_leaving {
            self.news.notify_one();
        }
        for (caller, outcome) in settled {
            // The receiver was dropped; ignore the error.
            let _ = caller.send(outcome);
        }
        result
    }

    /// Wakes the task to send the requests that the caller could not send itself.
    pub(super) fn notify(&self) {
        self.news.notify_one();
    }

    pub(super) fn attempts(&self) -> watch::Receiver<bool> {
        self.attempts.subscribe()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, PendingRequests> {
        // If a thread has panicked while it held this lock, the state is still consistent, because no code of the user
        // runs under the lock.
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn close(&self) {
        self.with(|requests| requests.close(Instant::now()));
    }
}

/// Answers all callers when the task ends, for whatever reason.
struct ExitGuard(Arc<ClientState>);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Processes the requests until the task is aborted.
pub(super) async fn run(shared: Arc<ClientState>) {
    let sentinel = ExitGuard(shared);
    tokio::select! {
        biased;
        () = connect_loop(&sentinel.0) => {}
        _ = run_timers(&sentinel.0) => {}
        _ = renew_certificate(&sentinel.0) => {}
    }
}

async fn run_timers(shared: &ClientState) -> Infallible {
    loop {
        let alarm = shared.lock().next_deadline();
        match alarm {
            Some(at) if at <= Instant::now() => shared.with(|requests| {
                let now = Instant::now();
                requests.on_timer(now);
                requests.flush(now);
            }),
            Some(at) => tokio::select! {
                () = sleep_until(at) => {}
                () = shared.alarm.notified() => {}
            },
            None => shared.alarm.notified().await,
        }
    }
}

/// Keeps the certificate up to date, if there is one.
async fn renew_certificate(shared: &ClientState) -> Infallible {
    match &shared.tls {
        Some(tls) => tls.clone().renew().await,
        None => std::future::pending().await,
    }
}

/// Connects to one node after another. Ends only if there is no address.
async fn connect_loop(shared: &ClientState) {
    let ClientOptions { retry_delay_min, retry_delay_max, .. } = *shared.options;
    let mut wait = Backoff::new(retry_delay_min, retry_delay_max);
    while let Some(address) = shared.with(PendingRequests::next_address) {
        match open(shared, &address).await {
            Ok((stream, welcome)) => {
                let node = welcome.hello.node;
                shared.with(|requests| requests.book.record_members(&address, &welcome));
                tracing::debug!(%node, address, "connected");
                let since = Instant::now();
                let why = serve(shared, stream, node).await;
                tracing::debug!(%node, address, why = why.as_ref().map(tracing::field::display), "disconnected");
                if since.elapsed() >= retry_delay_max {
                    wait.reset();
                }
                if why.is_none() {
                    // The client itself has decided to leave this node, so it needs no delay here. If the node has
                    // named the leader, the client connects to the leader at once. Otherwise it has already waited.
                    continue;
                }
            }
            Err(error) => {
                tracing::debug!(address, %error, "cannot connect");
                shared.with(|requests| requests.book.record_failure(&address, Instant::now(), error));
                shared.attempts.send_replace(false);
            }
        }
        sleep(wait.next()).await;
    }
}

/// Connects to the node at `address`. If a name stands for several addresses, the first one at which a node accepts the
/// client is used.
async fn open(shared: &ClientState, address: &str) -> Result<(Stream, ClientWelcome), AttemptError> {
    let mut dial = shared.dialer.dial([address.to_owned()], shared.options.connect_timeout);
    let mut failure = None;
    while let Some((_, opened)) = dial.next().await {
        let introduced = match opened {
            Ok(stream) => handshake(shared, stream).await,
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
async fn handshake(shared: &ClientState, stream: TcpStream) -> Result<(Stream, ClientWelcome), AttemptError> {
    let ClientOptions { connect_timeout, handshake_timeout: limit, stall_timeout, .. } = *shared.options;
    let prepare = |stream: &TcpStream| socket::configure_stream(stream, stall_timeout).map_err(DialError::Io);
    prepare(&stream)?;
    let Some(tls) = &shared.tls else { return greet(shared, Stream::Plain(stream)).await };
    let address = stream.peer_addr().map_err(DialError::Io)?;
    let introduced = match timeout(limit, tls.connect(stream)).await {
        Ok(Ok(stream)) => greet(shared, Stream::Tls(stream)).await,
        Ok(Err(problem)) => Err(problem.into()),
        Err(_) => Err(AttemptError::Unanswered(limit)),
    };
    match introduced {
        Err(error) if error.is_tls_failure() && !tls.is_required() => {
            tracing::info!(%address, "connects without TLS: {error}");
            let stream = shared.dialer.open(address, connect_timeout).await?;
            prepare(&stream)?;
            greet(shared, Stream::Plain(stream)).await
        }
        introduced => introduced,
    }
}

/// Sends the client's greeting, waits until the node accepts it, and checks the certificate of the node.
async fn greet(shared: &ClientState, mut stream: Stream) -> Result<(Stream, ClientWelcome), AttemptError> {
    let limit = shared.options.handshake_timeout;
    let greeting = timeout(limit, handshake::greet_as_client(&mut stream, &shared.cluster)).await;
    let welcome = greeting.map_err(|_| AttemptError::Unanswered(limit))??;
    if let Stream::Tls(stream) = &stream {
        stream.is_node(welcome.hello.node, &shared.cluster).map_err(TlsProblem::from)?;
    }
    Ok((stream, welcome))
}

/// Sends requests to this node until there is a better one to use. Returns an error if the connection breaks first.
async fn serve(shared: &ClientState, stream: Stream, node: NodeId) -> Option<io::Error> {
    let options = &shared.options;
    let (reader, writer) = match stream.into_split() {
        Ok(halves) => halves,
        Err(error) => return Some(error),
    };
    // The connection's write buffer needs no limit of its own, because the client already limits the total size of all
    // requests.
    let pipe = Arc::new(SharedWriter::new(writer, usize::MAX, options.frame_bytes_max));
    shared.with(|requests| requests.connected(node, Arc::clone(&pipe), Instant::now()));
    shared.attempts.send_replace(true);
    let why = tokio::select! {
        biased;
        Err(error) = read(shared, reader) => Some(error),
        Err(error) = pipe.run(options.stall_timeout) => Some(error),
        () = send_until_leaving(shared) => None,
    };
    pipe.close();
    shared.with(|requests| requests.disconnected(Instant::now()));
    why
}

/// Reads answers.
async fn read(shared: &ClientState, reader: ReadHalf) -> io::Result<Infallible> {
    let mut reader =
        FramedRead::with_capacity(reader, FrameDecoder::new(shared.options.frame_bytes_max), READ_BUFFER_BYTES);
    while let Some(frame) = reader.next().await {
        let frame = frame?;
        match codec::decode(&frame) {
            Ok(Envelope { body: Body::ForwardReply(reply), .. }) => shared.with(|requests| {
                let now = Instant::now();
                requests.on_reply(reply, now);
                requests.flush(now);
            }),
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

/// Sends requests that arrive while others are in progress. All that are waiting are sent together. Ends when the
/// client should change to another node.
async fn send_until_leaving(shared: &ClientState) {
    loop {
        shared.news.notified().await;
        shared.with(|requests| requests.flush(Instant::now()));
        if shared.lock().is_leaving() {
            break;
        }
    }
    let answered = async {
        while !shared.lock().is_idle() {
            shared.news.notified().await;
        }
    };
    // If no answers come in time, the client repeats the requests at the next node.
    let _ = timeout(DRAIN_TIMEOUT, answered).await;
}
