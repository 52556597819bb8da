//! A connection of the HTTP port, which fails when its reader has stopped reading, and ends when it has been idle for long, or when
//! the server stops.

use std::any::Any;
use std::cell::Cell;
use std::io;
use std::ops::Deref;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use actix_web::HttpRequest;
use actix_web::dev::Extensions;
use actix_web::rt::net::TcpStream;
use futures_util::future::LocalBoxFuture;
use raft_actor::web::Metrics;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::idle::{IdleConnections, IdleTimer};
use crate::https;

/// How long a connection may take no byte before it is closed.
const STALL_MAX: Duration = Duration::from_secs(60);
/// The wait is divided into this many timers, so that a pause of this process uses up only one of them.
const STALL_TIMERS: u32 = 6;
/// Minimum time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of bytes that wait in the kernel and are not sent yet. By default these are megabytes for each stalled
/// reader, and a slow reader would have to take a third of them before its progress shows.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 64 << 10;
/// How long the client's machine may acknowledge nothing. Otherwise the kernel would repeat the events of a stream for a quarter of an hour.
/// It also ends a connection whose reader has stopped, so it lies above [`STALL_MAX`].
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(65);

/// The deadline for the readers of one server, and the count of those that have missed it. Clones share the count.
#[derive(Clone)]
pub(crate) struct StalledReaders {
    stall_max: Duration,
    cut_off: Arc<AtomicU64>,
    last_warning: Arc<Mutex<Option<Instant>>>,
}

impl Default for StalledReaders {
    fn default() -> Self {
        Self::cut_off_after(STALL_MAX)
    }
}

impl StalledReaders {
    pub(super) fn cut_off_after(stall_max: Duration) -> Self {
        Self { stall_max, cut_off: Arc::default(), last_warning: Arc::default() }
    }

    pub(super) fn cut_off(&self) -> u64 {
        self.cut_off.load(Relaxed)
    }

    pub(crate) fn add_metrics(&self, metrics: &mut Metrics) {
        let help = "Connections that were closed because their clients had stopped reading an answer.";
        metrics.counter("raft_http_readers_cut_off_total", help, self.cut_off());
    }

    fn record(&self, socket: Option<&TcpStream>) {
        self.cut_off.fetch_add(1, Relaxed);
        let mut last = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL) {
            *last = Some(Instant::now());
            let address = socket.and_then(|socket| socket.peer_addr().ok());
            crate::log::warn!(
                "the HTTP client at {} has read nothing of its answer for {:?}, so its connection is closed; \
                 raft_http_readers_cut_off_total counts all such clients",
                address.map_or_else(|| "an unknown address".to_owned(), |address| address.to_string()),
                self.stall_max
            );
        }
    }
}

/// How far a connection is with the stop of its server.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum StopPhase {
    #[default]
    Serving,
    /// The server stops, and the connection ends when the present answer is complete.
    AwaitsAnswer,
    /// That answer has `Connection: close`, so actix-http ends the connection.
    Announced,
    /// The connection takes no further request.
    Ended,
}

/// What the body of an answer and its connection know of each other.
#[derive(Default)]
pub(crate) struct ConnectionState {
    is_blocked: Cell<bool>,
    resets: Cell<bool>,
    is_closed_by_client: Cell<bool>,
    sends_events: Cell<bool>,
    /// The number of its [`ConnectionInUse`].
    uses: Cell<usize>,
    stop: Cell<StopPhase>,
}

impl ConnectionState {
    /// Returns whether bytes wait for the reader. The task of the connection is woken when that ends.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked.get()
    }

    /// Returns whether the client sends no more. It may still wait for an answer, but a browser does not.
    pub(crate) fn is_closed_by_client(&self) -> bool {
        self.is_closed_by_client.get()
    }

    /// Says whether the present answer has server-sent events. Their reader resumes at another node, so a stop does not wait for it.
    pub(crate) fn set_sends_events(&self, sends_events: bool) {
        self.sends_events.set(sends_events);
    }

    #[cfg(test)]
    pub(crate) fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.set(is_blocked);
    }

    /// Lets the connection end with a reset. The kernel then frees its buffers at once, and no client can take an answer
    /// that was cut short for a complete one.
    pub(crate) fn reset_on_close(&self) {
        self.resets.set(true);
    }

    /// Returns whether the server stops. The caller must then give its answer the header `Connection: close`.
    pub(crate) fn announce_stop(&self) -> bool {
        let is_stopping = self.stop.get() != StopPhase::Serving;
        if is_stopping {
            self.stop.set(StopPhase::Announced);
        }
        is_stopping
    }

    /// Ends the connection if the server stops and no request is in progress. Returns whether this call has ended it.
    fn end_if_unused(&self) -> bool {
        let ends = self.stop.get() == StopPhase::AwaitsAnswer && self.uses.get() == 0;
        if ends {
            self.stop.set(StopPhase::Ended);
        }
        ends
    }
}

/// Keeps a connection from counting as idle while a handler runs or a body is sent, however long they are silent.
pub(crate) struct ConnectionInUse(Rc<ConnectionState>);

impl ConnectionInUse {
    pub(crate) fn of(request: &HttpRequest) -> Self {
        let state = request.conn_data::<Rc<ConnectionState>>().cloned().unwrap_or_default();
        state.uses.update(|uses| uses + 1);
        Self(state)
    }
}

/// Returns whether the server of this crate has accepted the request, and not an `HttpServer` of the application.
pub(crate) fn is_on_own_server(request: &HttpRequest) -> bool {
    request.conn_data::<Rc<ConnectionState>>().is_some()
}

impl Deref for ConnectionInUse {
    type Target = Rc<ConnectionState>;

    fn deref(&self) -> &Rc<ConnectionState> {
        &self.0
    }
}

impl Drop for ConnectionInUse {
    fn drop(&mut self) {
        self.0.uses.update(|uses| uses - 1);
    }
}

/// A socket, with or without TLS.
pub(super) trait ByteStream: AsyncRead + AsyncWrite + Unpin + Any {}

impl<T: AsyncRead + AsyncWrite + Unpin + Any> ByteStream for T {}

pub(super) struct Connection {
    stream: Box<dyn ByteStream>,
    state: Rc<ConnectionState>,
    stalled: StalledReaders,
    /// While the stream takes no byte: the running timer, and how many have expired before it.
    stall: Option<(Pin<Box<Sleep>>, u32)>,
    idle: IdleTimer,
    /// Is ready when the server begins to stop. `None` after that.
    stop_signal: Option<LocalBoxFuture<'static, ()>>,
    /// The byte that [`wait_for_request`](Self::wait_for_request) has read, until the server takes it.
    first_byte: Option<u8>,
}

impl Connection {
    pub(super) fn new(stream: impl ByteStream, stalled: &StalledReaders, idle: &IdleConnections) -> Self {
        let stalled = stalled.clone();
        let idle = IdleTimer::start(idle);
        let connection = Self {
            stream: Box::new(stream),
            state: Rc::default(),
            stalled,
            stall: None,
            idle,
            stop_signal: None,
            first_byte: None,
        };
        #[cfg(target_os = "linux")]
        if let Some(socket) = connection.socket() {
            // Without these options, the connection only needs more memory, and for longer.
            let _ = SockRef::from(socket).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
            let _ = SockRef::from(socket).set_tcp_user_timeout(Some(UNACKNOWLEDGED_MAX));
        }
        connection
    }

    /// Lets the connection finish its present request after `stop_signal`, and take no further one.
    pub(super) fn end_after(&mut self, stop_signal: impl Future<Output = ()> + 'static) {
        self.stop_signal = Some(Box::pin(stop_signal));
    }

    /// Waits for the first byte of a request, as an idle connection does. Fails if the connection ends before.
    pub(super) async fn wait_for_request(&mut self) -> io::Result<()> {
        self.first_byte = Some(self.read_u8().await?);
        Ok(())
    }

    /// Returns whether the stop of the server has ended this connection.
    fn poll_stop(&mut self, context: &mut Context<'_>) -> bool {
        if self.stop_signal.take_if(|signal| signal.as_mut().poll(context).is_ready()).is_some() {
            self.state.stop.set(StopPhase::AwaitsAnswer);
        }
        self.state.end_if_unused();
        self.state.stop.get() == StopPhase::Ended
    }

    pub(super) fn state(&self) -> Rc<ConnectionState> {
        Rc::clone(&self.state)
    }

    pub(super) fn stream(&self) -> &dyn Any {
        &*self.stream
    }

    pub(super) fn socket(&self) -> Option<&TcpStream> {
        https::socket(self.stream(), &mut Extensions::new())
    }

    /// Passes on the result of a write or a flush. Returns an error in place of `Pending` once the reader has taken nothing
    /// for too long, or if a stop would have to wait for the reader of events.
    fn limit_stall<T>(&mut self, context: &mut Context<'_>, result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.stall = None;
            return result;
        }
        if self.state.sends_events.get() && self.state.stop.get() != StopPhase::Serving {
            self.state.reset_on_close();
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        self.state.is_blocked.set(true);
        let period = self.stalled.stall_max / STALL_TIMERS;
        let (timer, expired) = self.stall.get_or_insert_with(|| (Box::pin(sleep(period)), 0));
        while *expired < STALL_TIMERS {
            ready!(timer.as_mut().poll(context));
            timer.set(sleep(period));
            *expired += 1;
        }
        self.stalled.record(self.socket());
        self.state.reset_on_close();
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // A read without bytes is the end of the stream, after which the server closes the connection in order.
        if self.poll_stop(context) {
            return Poll::Ready(Ok(()));
        }
        if let Some(byte) = self.first_byte.take() {
            buffer.put_slice(&[byte]);
            return Poll::Ready(Ok(()));
        }
        // A client that sends requests and reads no answers would otherwise pile them up in the server's buffer.
        if self.state.is_blocked() {
            return Poll::Pending;
        }
        let room = buffer.remaining();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_ready() {
            self.state.is_closed_by_client.set(room > 0 && buffer.remaining() == room);
            self.idle.record_use();
            return read;
        }
        let has_request = self.state.uses.get() > 0;
        self.idle.poll_expired(context, has_request).map(Ok)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.idle.record_use();
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.limit_stall(context, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        if flushed.is_ready() && self.state.is_blocked.replace(false) {
            context.waker().wake_by_ref();
        }
        // The server flushes after the end of each answer, and has to read again to learn that the connection has ended.
        if self.state.end_if_unused() {
            context.waker().wake_by_ref();
        }
        self.limit_stall(context, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let closed = Pin::new(&mut self.stream).poll_shutdown(context);
        self.limit_stall(context, closed)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if self.state.resets.get()
            && let Some(socket) = self.socket()
        {
            // An error means that the client has gone.
            let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
        }
    }
}
