#![doc = include_str!("front_page.md")]
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(not(feature = "entities"), allow(dead_code, reason = "only the entities use some fields and errors"))]

// `server` is the builder. It reads the `config`, and erases the application's types into an `application`. The commands `dev`
// and `node` start nodes in a `node_slot` each, and `serve` runs their HTTP servers and `tasks` until a signal comes. All that
// differs between `one_group` and `entities` is behind the trait in `service`. An `embedded` node is the command `node`
// with the application's `App`.
mod access;
mod access_rules;
mod advice;
mod application;
mod browsers;
#[cfg_attr(not(feature = "tls"), path = "certificates_absent.rs")]
mod certificates;
mod commands;
mod connection_limit;
mod data_dir;
mod dev;
mod embedded;
mod embedded_ports;
#[cfg(feature = "entities")]
mod entities;
mod fault_switch;
mod history;
mod http_server;
mod http_socket;
mod https;
mod job_orders;
mod log;
mod log_command;
mod named_queries;
mod node;
mod node_context;
mod node_options;
mod node_slot;
mod one_group;
mod open_ports;
mod options;
mod program;
mod raft_transport_setup;
mod relay;
mod serve;
mod server;
mod service;
mod shell_words;
mod signals;
mod snapshot_policy;
mod status_output;
mod tasks;
#[cfg(feature = "tower")]
mod tower;

pub mod config;
pub mod failure;
pub mod http;
pub mod input;
#[doc(hidden)]
pub mod internal;
pub mod output;

#[cfg(test)]
use raft_test_support::fuzz;

pub use access::Role;
pub use embedded::{EmbeddedError, EmbeddedNode};
#[doc(inline)]
pub use failure::BoxError;
pub use node_context::{AccessDenied, NodeSetup, RunningNode};
pub use node_options::{NodeOptions, PrefixedNodeOptions};
pub use server::Server;
