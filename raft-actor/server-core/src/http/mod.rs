//! Helps an application's routes to behave like those of the server.
//!
//! # Connections
//! - Idle connections may use a quarter of the process's file descriptors, and at most 4 096. The node closes each further one after
//!   five to ten seconds. The others stay open for `--http-idle-timeout`, and at most five seconds longer.
//! - A new connection has five seconds to send its first request, and gets 408 otherwise.
//! - A node that stops closes its idle connections, and does not wait for their timeout.
//! - TCP's keepalive probes end the connection of a client whose machine has vanished, after 65 s.
//! - Every connection has `TCP_NODELAY`, so the events of a stream leave at once.
//!
//! An `HttpServer` of your own has [other limits](crate::EmbeddedNode::run).

pub(crate) mod access;
pub mod answers;
pub mod bodies;
pub(crate) mod body;
pub(crate) mod chaos;
mod cors;
pub(crate) mod current_node;
mod events;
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

pub use events::{EventStream, feed_response};
pub use middleware::retry_if_unavailable;
pub use routes::{operator_routes, wrong_method};
