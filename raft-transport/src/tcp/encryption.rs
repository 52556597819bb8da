//! Decides which connections of a host are encrypted, and reports those that TLS has prevented.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use litemap::LiteMap;
use raft_actor::internal::Remedy;
use raft_actor::transport::Refusal;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::handshake::{self, HostOrClientGreeting};
use super::peer_link::ConnectError;
use super::{TcpCounterKind, TcpOptions, TransportState, socket};
use crate::dial::DialError;
use crate::stream::Stream;
use crate::tls::Tls;

/// Minimum time between two warnings of the same kind.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// When each kind of warning was last logged.
#[derive(Debug, Default)]
pub(super) struct WarningThrottle(LiteMap<TcpCounterKind, Instant>);

impl WarningThrottle {
    /// Returns whether to log a warning of this kind now.
    fn is_due(&mut self, kind: TcpCounterKind, now: Instant) -> bool {
        let is_due = self.0.get(&kind).is_none_or(|last| now.duration_since(*last) >= WARNING_INTERVAL);
        if is_due {
            self.0.insert(kind, now);
        }
        is_due
    }
}

impl TransportState {
    /// Answers the TLS handshake, if the other side begins one. Returns `None` if it fails.
    pub(super) async fn accept_tls(&self, stream: TcpStream, address: SocketAddr) -> Option<Stream> {
        let Some(tls) = &self.tls else { return Some(Stream::Plain(stream)) };
        let mut first = [0];
        // Ignore an error of `peek`, because the next read fails as well.
        let _ = stream.peek(&mut first).await;
        if !handshake::is_tls(first[0]) {
            return Some(Stream::Plain(stream));
        }
        match tls.accept(stream).await {
            Ok(stream) => Some(Stream::Tls(stream)),
            Err(problem) if problem.is_closed_by_peer() => {
                self.counters.increment(TcpCounterKind::HandshakeCutOff);
                crate::log::debug!(%address, "closed before TLS was established");
                None
            }
            Err(problem) => {
                self.counters.increment(problem.count());
                self.warn_of_tls(problem.count(), None, format_args!("closed a connection from {address}: {problem}"));
                None
            }
        }
    }

    /// Establishes TLS on a connection that this host has opened, if it uses TLS, and performs the handshake with `greet`.
    /// `whom` names the other side in a warning.
    pub(super) async fn connect_tls<T>(
        &self,
        opened: Result<TcpStream, DialError>,
        whom: fmt::Arguments<'_>,
        dead_after: Duration,
        greet: impl AsyncFn(Stream) -> Result<T, ConnectError>,
    ) -> Result<T, ConnectError> {
        let stream = opened?;
        let TcpOptions { connect_timeout, handshake_timeout: limit, .. } = self.options;
        socket::configure_stream(&stream, dead_after).map_err(DialError::Io)?;
        let Some(tls) = &self.tls else { return greet(Stream::Plain(stream)).await };
        let address = stream.peer_addr().map_err(DialError::Io)?;
        let introduced = match timeout(limit, tls.connect(stream)).await {
            Ok(Ok(stream)) => greet(Stream::Tls(stream)).await,
            Ok(Err(problem)) => Err(problem.into()),
            Err(_) => Err(ConnectError::Unanswered(limit)),
        };
        let problem = match introduced {
            Err(ConnectError::Tls(problem)) => problem,
            introduced => return introduced,
        };
        if tls.is_required() || !problem.is_closed_by_peer() {
            self.counters.increment(problem.count());
            self.warn_of_tls(problem.count(), None, format_args!("no TLS with {whom} at {address}: {problem}"));
        }
        if tls.is_required() {
            return Err(problem.into());
        }
        crate::log::info!(%address, "connects to {whom} without TLS, because the other side does not use it");
        let stream = self.dialer.open(address, connect_timeout).await?;
        socket::configure_stream(&stream, dead_after).map_err(DialError::Io)?;
        greet(Stream::Plain(stream)).await
    }

    /// Checks that a new connection is encrypted, if this host requires that, and that the certificate of the other side is
    /// that of the node or client that it claims to be.
    pub(super) fn check_encryption(&self, newcomer: &HostOrClientGreeting, stream: &Stream) -> Result<(), Refusal> {
        let stream = match stream {
            Stream::Plain(_) if self.tls.as_ref().is_some_and(Tls::is_required) => return Err(Refusal::Unencrypted),
            Stream::Plain(_) => return Ok(()),
            Stream::Tls(stream) => stream,
        };
        match newcomer {
            HostOrClientGreeting::Peer(greeting) => {
                stream.check_is_node(greeting.hello.node, &greeting.hello.cluster)?
            }
            HostOrClientGreeting::Client(greeting) => stream.check_is_client(&greeting.cluster)?,
        }
        Ok(())
    }

    /// Logs a warning, unless there was one of the same kind within the last minute.
    pub(super) fn warn_of_tls(&self, kind: TcpCounterKind, remedy: Option<Remedy>, message: fmt::Arguments<'_>) {
        if self.tls_warnings.borrow_mut().is_due(kind, Instant::now()) {
            crate::log::warn!(remedy = remedy.map(Remedy::logged), "{message}");
        } else {
            crate::log::debug!("{message}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_warning_is_logged_once_a_minute() {
        let mut warnings = WarningThrottle::default();
        let start = Instant::now();
        let mut logged = |kind, from: u64, to: u64| {
            (from..to).filter(|second| warnings.is_due(kind, start + Duration::from_secs(*second))).count()
        };
        assert_eq!(logged(TcpCounterKind::TlsExpired, 0, 60), 1);
        assert_eq!(logged(TcpCounterKind::TlsForeignCa, 59, 60), 1);
        assert_eq!(logged(TcpCounterKind::TlsExpired, 60, 300), 4);
    }
}
