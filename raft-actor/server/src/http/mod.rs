//! Helps an application's routes to behave like those of the server.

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
