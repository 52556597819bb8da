//! Refuses HTTP clients when the process runs out of file descriptors, because its nodes need some for their logs and
//! for each other. The application's clients are refused first, so that operators still get in. Existing connections continue.

use std::net::Shutdown;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use actix_web::HttpResponse;
use actix_web::dev::{Extensions, ServiceRequest};
use actix_web::rt::net::TcpStream;
use raft_actor::internal::ErrorCode;
use raft_transport::descriptors::DescriptorAvailability;
use serde_json::json;
use socket2::SockRef;

use crate::http::paths::operator_path;

/// Minimum time between two warnings. Refused clients try again, and must not flood the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Paths that people and programs use to find out what is wrong.
const ALWAYS_ANSWERED: [&str; 3] = ["/health/live", "/raft/status", "/raft/metrics"];

/// One in this many file descriptors is kept for operators, besides those that are reserved for the node.
const OPERATORS_PART: u64 = 8;
/// Maximum number of file descriptors that are kept for operators.
const OPERATORS_MAX: u64 = 512;

/// Which requests a connection may send. That depends on how many file descriptors were left when it was accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    All,
    /// One request to the routes for operators.
    Operators,
    /// One request to a path of [`ALWAYS_ANSWERED`].
    Diagnosis,
    /// The connection is closed at once. It would keep its file descriptor until the client sends a request that can be refused, which
    /// may never happen.
    Closed,
}

impl Admission {
    /// `is_public`: whether the connection has arrived at the port of `--app`.
    pub(super) fn of(connection: &TcpStream, is_public: bool) -> Self {
        let kept = open_files_max().map_or(0, |files| (files / OPERATORS_PART).min(OPERATORS_MAX));
        let is_ample_without = |others| supply_without(connection, others) == DescriptorAvailability::Ample;
        if is_ample_without(kept) {
            return Self::All;
        }
        if is_public {
            // Clients that wait for their refusal have file descriptors too, so they get only half of those for operators.
            return if is_ample_without(kept / 2) { Self::Diagnosis } else { Self::Closed };
        }
        match supply_without(connection, 0) {
            DescriptorAvailability::Ample => Self::Operators,
            DescriptorAvailability::Scarce => Self::Diagnosis,
            DescriptorAvailability::Exhausted => Self::Closed,
        }
    }
}

/// Returns how many file descriptors would be left if the process opened `others` more after this connection.
#[cfg(unix)]
fn supply_without(connection: &TcpStream, others: u64) -> DescriptorAvailability {
    use std::os::fd::{AsRawFd, RawFd};

    let others = RawFd::try_from(others).unwrap_or(RawFd::MAX);
    raft_transport::descriptors::supply(&connection.as_raw_fd().saturating_add(others))
}

#[cfg(not(unix))]
fn supply_without(connection: &TcpStream, _: u64) -> DescriptorAvailability {
    raft_transport::descriptors::supply(connection)
}

/// Returns the limit of open files, if there is one. It can change while the process runs.
pub(super) fn open_files_max() -> Option<u64> {
    #[cfg(unix)]
    return rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    #[cfg(not(unix))]
    None
}

/// Checks for each new HTTP connection of a port whether the process has enough file descriptors left.
pub(super) struct ConnectionLimiter {
    is_public: bool,
    last_warning: Mutex<Option<Instant>>,
}

impl ConnectionLimiter {
    pub(super) fn new(is_public: bool) -> Self {
        Self { is_public, last_warning: Mutex::default() }
    }

    /// Returns what a new connection may do, and warns if that is not everything.
    pub(super) fn admit(&self, connection: &TcpStream) -> Admission {
        let admission = Admission::of(connection, self.is_public);
        if admission != Admission::All {
            self.warn_throttled();
        }
        admission
    }

    /// Marks a connection that uses one of the last file descriptors.
    pub(super) fn check_connection(&self, connection: &TcpStream, data: &mut Extensions) {
        let admission = self.admit(connection);
        if admission != Admission::All {
            data.insert(admission);
        }
        if admission == Admission::Closed {
            // An error means that the client has gone.
            let _ = SockRef::from(connection).shutdown(Shutdown::Both);
        }
    }

    fn warn_throttled(&self) {
        let mut last = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL) {
            *last = Some(Instant::now());
            crate::log::warn!(
                "HTTP clients are refused, because this process may hardly open any more files; raise its limit \
                 (ulimit -Hn), or close idle connections"
            );
        }
    }
}

/// Returns whether few file descriptors were left when this request's connection was accepted. Such a connection has to
/// close after one response.
pub(super) fn is_over_limit(request: &ServiceRequest) -> bool {
    request.conn_data::<Admission>().is_some()
}

/// Returns a 503 response if the request's connection was accepted while file descriptors were scarce. Returns `None`
/// otherwise, and for the paths that the connection may still ask for.
pub(super) fn overload_response(request: &ServiceRequest) -> Option<HttpResponse> {
    let admission = request.conn_data::<Admission>()?;
    let path = operator_path(request.request());
    let is_served = match admission {
        Admission::All => true,
        Admission::Operators => path.is_some(),
        // Serve these paths even now. A supervisor that gets no answer would stop the node, although it only has too many clients.
        Admission::Diagnosis | Admission::Closed => path.is_some_and(|path| ALWAYS_ANSWERED.contains(&path)),
    };
    if is_served {
        return None;
    }
    Some(HttpResponse::ServiceUnavailable().json(json!({
        "error": ErrorCode::Overloaded,
        "maybe_applied": false,
        "leader_id": null,
        "detail": "this node has as many connections as its limit of open files allows; ask another node, or try later",
    })))
}
