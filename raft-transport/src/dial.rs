//! Opens a connection to a node that may be at any of several addresses.
//!
//! A node may have several addresses, and a name may stand for several as well. Some may be dead: packets to them are
//! lost, so no answer ever comes. Therefore each attempt gets only a head start before the next address is tried in
//! parallel, as in RFC 8305 ("Happy Eyeballs"). The caller checks that the right node answers, and otherwise requests
//! the next connection.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};

use crate::resolver::Resolver;

/// How long an attempt may take before the next address is tried in parallel (RFC 8305, section 5).
const HEAD_START: Duration = Duration::from_millis(250);
/// Maximum number of addresses that are tried for one connection.
const ADDRESSES_MAX: usize = 16;

/// Opens a connection to one address.
type ConnectFn = dyn Fn(SocketAddr) -> BoxFuture<'static, io::Result<TcpStream>> + Send + Sync;

/// Looks up names and opens connections.
#[derive(Clone)]
pub(crate) struct Dialer {
    names: Resolver,
    open: Arc<ConnectFn>,
}

impl Dialer {
    /// Uses the names and the network of the operating system.
    pub(crate) fn of_system() -> Self {
        Self::from_parts(Resolver::of_system(), |address| TcpStream::connect(address).boxed())
    }

    pub(crate) fn from_parts(
        names: Resolver,
        open: impl Fn(SocketAddr) -> BoxFuture<'static, io::Result<TcpStream>> + Send + Sync + 'static,
    ) -> Self {
        Self { names, open: Arc::new(open) }
    }

    /// Begins to connect to these addresses, each `HOST:PORT`, in their order. Each look-up and each connection may
    /// take `connect_timeout`.
    pub(crate) fn dial(
        &self,
        addresses: impl IntoIterator<Item = String>,
        connect_timeout: Duration,
    ) -> DialAttempts<'_> {
        DialAttempts {
            dialer: self,
            connect_timeout,
            waiting: addresses.into_iter().map(CandidateAddress::new).collect(),
            tried: Vec::new(),
            running: FuturesUnordered::new(),
            next_at: Instant::now(),
        }
    }

    /// Opens a connection to one address.
    pub(crate) async fn open(&self, address: SocketAddr, connect_timeout: Duration) -> Result<TcpStream, DialError> {
        match timeout(connect_timeout, (self.open)(address)).await {
            Ok(opened) => opened.map_err(DialError::Io),
            Err(_) => Err(DialError::TimedOut(connect_timeout)),
        }
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialer").finish_non_exhaustive()
    }
}

/// An address to try.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CandidateAddress {
    /// The address as the caller wrote it.
    given: String,
    /// The IP address and port. `None` until the name was looked up.
    pub(crate) address: Option<SocketAddr>,
}

impl CandidateAddress {
    pub(crate) fn new(given: String) -> Self {
        Self { address: given.parse().ok(), given }
    }

    /// Returns whether the caller wrote an IP address, not a name.
    pub(crate) fn is_ip_literal(&self) -> bool {
        self.given.parse::<SocketAddr>().is_ok()
    }

    /// Returns whether `address` is the text that the caller wrote.
    pub(crate) fn was_given_as(&self, address: &str) -> bool {
        self.given == address
    }
}

impl fmt::Display for CandidateAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            Some(address) if address.to_string() != self.given => write!(f, "{} ({address})", self.given),
            Some(_) | None => f.write_str(&self.given),
        }
    }
}

/// Why a connection did not open.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("no connection within {0:?}")]
    TimedOut(Duration),
    #[error("the name server did not answer within {0:?}")]
    NameTimedOut(Duration),
    #[error("no connection: {0}")]
    Io(io::Error),
}

impl DialError {
    /// Returns whether the other end accepted the connection, and reset it before this thread saw it open. A proxy does so while
    /// its target is down. Without a listener, the error is `ConnectionRefused`.
    pub(crate) fn was_accepted(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};
        matches!(self, Self::Io(error) if matches!(error.kind(), ConnectionReset | BrokenPipe))
    }
}

/// The result of a look-up or of an attempt to connect.
enum DialEvent {
    Found(CandidateAddress, Result<Vec<SocketAddr>, DialError>),
    Opened(CandidateAddress, Result<TcpStream, DialError>),
}

/// The attempts to connect to one node. Dropping it cancels those in progress.
pub(crate) struct DialAttempts<'a> {
    dialer: &'a Dialer,
    connect_timeout: Duration,
    waiting: VecDeque<CandidateAddress>,
    tried: Vec<SocketAddr>,
    running: FuturesUnordered<BoxFuture<'a, DialEvent>>,
    /// When to try the next address in parallel.
    next_at: Instant,
}

impl DialAttempts<'_> {
    /// Returns the next address that has answered or failed, or `None` if all have.
    pub(crate) async fn next(&mut self) -> Option<(CandidateAddress, Result<TcpStream, DialError>)> {
        loop {
            if self.running.is_empty() {
                self.try_next_address();
            }
            let step = if self.waiting.is_empty() {
                self.running.next().await?
            } else {
                tokio::select! {
                    biased;
                    Some(step) = self.running.next() => step,
                    () = sleep_until(self.next_at) => {
                        self.try_next_address();
                        continue;
                    }
                }
            };
            match step {
                DialEvent::Found(CandidateAddress { given, .. }, Ok(addresses)) => {
                    for address in interleave_ip_versions(addresses).into_iter().rev() {
                        self.waiting.push_front(CandidateAddress { given: given.clone(), address: Some(address) });
                    }
                    self.try_next_address();
                }
                DialEvent::Found(place, Err(error)) | DialEvent::Opened(place, Err(error)) => {
                    // This attempt has failed, so begin the next one at once instead of after the head start.
                    self.try_next_address();
                    return Some((place, Err(error)));
                }
                DialEvent::Opened(place, Ok(stream)) => return Some((place, Ok(stream))),
            }
        }
    }

    /// Starts a look-up or a connection attempt for the next address that has not been tried.
    fn try_next_address(&mut self) {
        let names = &self.dialer.names;
        let limit = self.connect_timeout;
        while let Some(place) = self.waiting.pop_front() {
            let attempt = match place.address {
                Some(address) if self.tried.len() >= ADDRESSES_MAX || self.tried.contains(&address) => continue,
                Some(address) => {
                    self.tried.push(address);
                    let opening = self.dialer.open(address, limit);
                    async move { DialEvent::Opened(place, opening.await) }.boxed()
                }
                None => async move {
                    let found = match timeout(limit, names.resolve(&place.given)).await {
                        Ok(found) => found.map_err(DialError::Io),
                        Err(_) => Err(DialError::NameTimedOut(limit)),
                    };
                    DialEvent::Found(place, found)
                }
                .boxed(),
            };
            self.running.push(attempt);
            self.next_at = Instant::now() + HEAD_START;
            return;
        }
    }
}

/// Alternates between the two versions of IP, so that a broken route of one version costs only one head start (RFC
/// 8305, section 4).
fn interleave_ip_versions(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let count = addresses.len();
    let first_is_ipv6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == first_is_ipv6);
    let mut first = first.into_iter();
    let mut second = second.into_iter();
    (0..count).flat_map(|_| [first.next(), second.next()]).flatten().collect()
}

#[cfg(test)]
pub(crate) mod tests;
