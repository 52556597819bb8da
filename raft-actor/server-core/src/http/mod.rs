//! Helps an application's routes to behave like those of the server.
//!
//! # Connections
//! - Idle connections may use a quarter of the process's file descriptors, and at most 4 096. The node closes each further one after
//!   five to ten seconds. The others stay open for `--http-idle-timeout`, and at most five seconds longer.
//! - A new connection has five seconds to send its first request, and gets 408 otherwise.
//! - A node that stops closes its idle connections, and does not wait for their timeout.
//! - TCP's keepalive probes end the connection of a client whose machine has vanished, after 65 s. The server of an embedded node needs
//!   30 s, but while it still has bytes to send, it waits as long as the operating system does.
//! - Every connection has `TCP_NODELAY`, so the events of a stream leave at once.

pub(crate) mod access;
pub mod answers;
pub mod bodies;
pub(crate) mod body;
pub(crate) mod chaos;
mod cors;
pub(crate) mod current_node;
pub(crate) mod host_names;
mod init;
mod log_level;
mod metrics;
mod metrics_history;
pub(crate) mod middleware;
pub(crate) mod paths;
pub(crate) mod port_data;
mod remedies;
pub(crate) mod request_errors;
pub(crate) mod retry_headers;
mod revocable_body;
pub(crate) mod routes;

pub use middleware::retry_if_unavailable;
pub use routes::{operator_routes, wrong_method};
