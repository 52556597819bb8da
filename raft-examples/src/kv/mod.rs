//! `raft-kv`: a replicated, durable key-value service over HTTP.
//!
//! - [`store`] is the part that is replicated: a map with times to live and a feed of its changes. [`state_machine`] is the
//!   plain map, for programs that need no more.
//! - [`http`] converts requests to commands and queries, and their outcomes to responses. Any node accepts any request.
//! - [`options`] defines the command lines, and [`config`] completes them from a file and the environment. [`dev`] and [`node`]
//!   run them. [`browsers`] has the options for the page at `/`.
//! - [`access`] knows who may use the HTTP interface.
//! - `certificates` has the certificates of both ports, and `https` the connections that use one.
//! - `server` accepts HTTP connections, and closes those whose readers have stopped.
//! - `signals` stops the process, or lets it read its files again.
//! - `raft_transport_setup` opens a node's port for the other nodes.
//! - `node_slot` starts and stops a node. `fault_switch` cuts it off or lets it hang, if people may do that.
//! - `history` remembers what the page needs to know of the time before it was opened.

pub mod access;
pub mod browsers;
#[cfg_attr(not(feature = "tls"), path = "certificates_absent.rs")]
mod certificates;
pub mod config;
mod connection_limit;
pub mod dev;
pub mod failure;
mod fault_switch;
mod history;
mod history_limits;
pub mod http;
mod https;
mod json_text;
pub mod node;
mod node_slot;
pub mod options;
mod raft_transport_setup;
mod serve;
mod server;
pub(crate) mod signals;
mod snapshot_policy;
pub mod state_machine;
mod status_output;
pub mod store;
