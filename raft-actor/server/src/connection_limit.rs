//! Refuses HTTP clients when the process runs out of file descriptors, because its nodes need some for their logs and
//! for each other. Existing connections continue.

use std::net::Shutdown;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use actix_web::HttpResponse;
use actix_web::dev::{Extensions, ServiceRequest};
use actix_web::rt::net::TcpStream;
use raft_actor::internal::ErrorCode;
use raft_transport::descriptors::{self, DescriptorAvailability};
use serde_json::json;
use socket2::SockRef;

use crate::http::paths::operator_path;

/// Minimum time between two warnings. Refused clients try again, and must not flood the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Paths that people and programs use to find out what is wrong.
const ALWAYS_ANSWERED: [&str; 3] = ["/health/live", "/raft/status", "/raft/metrics"];

/// Marks an HTTP connection whose requests are refused, because few file descriptors are left.
struct RefusedConnection;

/// Checks for each new HTTP connection whether the process has enough file descriptors left.
#[derive(Default)]
pub(super) struct ConnectionLimiter {
    last_warning: Mutex<Option<Instant>>,
}

impl ConnectionLimiter {
    /// Marks a connection that uses one of the last file descriptors.
    pub(super) fn check_connection(&self, connection: &TcpStream, data: &mut Extensions) {
        let supply = descriptors::supply(connection);
        if supply == DescriptorAvailability::Ample {
            return;
        }
        self.warn_throttled();
        data.insert(RefusedConnection);
        if supply == DescriptorAvailability::Exhausted {
            // Close the connection at once. It would keep its file descriptor until the client sends a request that can
            // be refused, which may never happen. An error means that the client has gone.
            let _ = SockRef::from(connection).shutdown(Shutdown::Both);
        }
    }

    fn warn_throttled(&self) {
        let mut last = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!(
                "HTTP clients are refused, because this process may hardly open any more files; raise its limit \
                 (ulimit -Hn), or close idle connections"
            );
        }
    }
}

/// Returns whether few file descriptors were left when this request's connection was accepted. Such a connection has to
/// close after one response.
pub(super) fn is_over_limit(request: &ServiceRequest) -> bool {
    request.conn_data::<RefusedConnection>().is_some()
}

/// Returns a 503 response if the request's connection was accepted while file descriptors were scarce. Returns `None`
/// otherwise, and for the paths that are always served.
pub(super) fn overload_response(request: &ServiceRequest) -> Option<HttpResponse> {
    // Serve these paths even now. A supervisor that gets no answer would stop the node, although it only has too many
    // clients.
    if !is_over_limit(request) || operator_path(request.request()).is_some_and(|path| ALWAYS_ANSWERED.contains(&path)) {
        return None;
    }
    Some(HttpResponse::ServiceUnavailable().json(json!({
        "error": ErrorCode::Overloaded,
        "maybe_applied": false,
        "leader_id": null,
        "detail": "this node has as many connections as its limit of open files allows; ask another node, or try later",
    })))
}
