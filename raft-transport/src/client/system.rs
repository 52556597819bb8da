//! The environment of a client outside of simulations: a tokio runtime, and TCP with or without TLS.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use futures_util::future::{BoxFuture, FutureExt, abortable};
use raft_actor::envelope::Envelope;
use raft_actor::envelope::codec::{self, DecodeError};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::codec::Decoder;

use super::connection::Inbox;
use super::environment::{AbortOnDrop, Environment, Link, OpenedLink};
use super::error::AttemptError;
use super::options::ClientOptions;
use crate::dial::{DialError, Dialer};
use crate::shared_writer::{PushError, SharedWriter};
use crate::stream::{ReadHalf, Stream};
use crate::tcp::frames::FrameDecoder;
use crate::tcp::handshake::ClientWelcome;
use crate::tcp::peer_link::ConnectError;
use crate::tcp::receive::shrink_buffer;
use crate::tcp::seed_discovery::greet_member;
use crate::tcp::socket;
use crate::tls::Tls;

/// The clock and the network of the operating system.
pub(super) struct System {
    /// The runtime on which the first client has connected. All tasks run there.
    runtime: Handle,
    cluster: String,
    dialer: Dialer,
    tls: Option<Tls>,
    /// Keeps the certificate up to date.
    _renewal: Option<AbortOnDrop>,
}

impl System {
    pub(super) fn new(cluster: String, tls: Option<Tls>) -> Self {
        let _renewal = tls.clone().map(|tls| {
            tls.use_for_client(&cluster);
            let (task, handle) = abortable(tls.reload_certificates_forever());
            tokio::spawn(task);
            AbortOnDrop(handle)
        });
        Self { runtime: Handle::current(), cluster, dialer: Dialer::of_system(), tls, _renewal }
    }
}

impl Environment for System {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()> {
        let _runtime = self.runtime.enter();
        sleep_until(at).boxed()
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn spawn_detached(&self, task: BoxFuture<'static, ()>) {
        self.runtime.spawn(task);
    }

    fn open<'a>(
        &'a self,
        address: &'a str,
        options: &'a ClientOptions,
        inbox: Arc<Inbox>,
    ) -> BoxFuture<'a, Result<OpenedLink, AttemptError>> {
        Box::pin(async move {
            let ClientOptions { frame_bytes_max, stall_timeout, .. } = *options;
            let (stream, welcome) = open_stream(self, options, address).await?;
            let (reader, writer) = stream.into_split().map_err(DialError::Io)?;
            // The write buffer needs no limit of its own, because the clients already limit their requests.
            let writer = Arc::new(SharedWriter::new(writer, frame_bytes_max));
            let link = Arc::clone(&writer);
            let transfer = Box::pin(async move {
                tokio::select! {
                    biased;
                    Err(error) = read_replies(&inbox, reader, frame_bytes_max) => error,
                    Err(error) = writer.run(stall_timeout, |_, waited| inbox.on_transfer(waited)) => error,
                }
            });
            Ok(OpenedLink { node: welcome.hello.node, members: welcome.members, link, transfer })
        })
    }
}

impl Link for SharedWriter {
    fn send(&self, envelope: &Envelope) -> Result<(), PushError> {
        self.push(envelope)
    }

    fn close(&self) {
        Self::close(self);
    }
}

/// Reads messages, and passes them to the inbox.
async fn read_replies(inbox: &Inbox, mut reader: ReadHalf, frame_bytes_max: u32) -> io::Result<Infallible> {
    let mut frames = FrameDecoder::new(frame_bytes_max);
    let mut buffer = BytesMut::new();
    loop {
        let Some(frame) = frames.decode(&mut buffer)? else {
            let continued_at = (!buffer.is_empty()).then(Instant::now);
            if reader.read_buf(&mut buffer).await? == 0 {
                return Err(io::Error::other("closed by the node"));
            }
            continued_at.iter().for_each(|at| inbox.on_transfer(at.elapsed()));
            continue;
        };
        match codec::decode(&frame) {
            Ok(envelope) => inbox.on_message(envelope),
            // The data after an invalid frame cannot be trusted.
            Err(DecodeError::Frame(error)) => return Err(io::Error::other(error)),
            Err(error) => crate::log::debug!(%error, "ignored a message"),
        }
        let bytes = frame.len();
        drop(frame);
        shrink_buffer(&mut buffer, bytes);
    }
}

/// Connects to the node at `address`. If a name stands for several addresses, the first one at which a node accepts the
/// client is used.
async fn open_stream(
    system: &System,
    options: &ClientOptions,
    address: &str,
) -> Result<(Stream, ClientWelcome), AttemptError> {
    let mut dial = system.dialer.dial([address.to_owned()], options.connect_timeout);
    let mut failure = None;
    while let Some((_, opened)) = dial.next().await {
        let introduced = match opened {
            Ok(stream) => handshake(system, options, stream).await.map_err(AttemptError::from),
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
async fn handshake(
    system: &System,
    options: &ClientOptions,
    stream: TcpStream,
) -> Result<(Stream, ClientWelcome), ConnectError> {
    let ClientOptions { connect_timeout, handshake_timeout: limit, stall_timeout, .. } = *options;
    let greet = |stream| greet_member(stream, &system.cluster, limit);
    let prepare = |stream: &TcpStream| socket::configure_stream(stream, stall_timeout).map_err(DialError::Io);
    prepare(&stream)?;
    let Some(tls) = &system.tls else { return greet(Stream::Plain(stream)).await };
    let address = stream.peer_addr().map_err(DialError::Io)?;
    let introduced = match timeout(limit, tls.connect(stream)).await {
        Ok(Ok(stream)) => greet(Stream::Tls(stream)).await,
        Ok(Err(problem)) => Err(problem.into()),
        Err(_) => Err(ConnectError::Unanswered(limit)),
    };
    match introduced {
        Err(ConnectError::Tls(error)) if !tls.is_required() => {
            crate::log::info!(%address, "connects without TLS: {error}");
            let stream = system.dialer.open(address, connect_timeout).await?;
            prepare(&stream)?;
            greet(Stream::Plain(stream)).await
        }
        introduced => introduced,
    }
}
