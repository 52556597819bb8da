//! Makes a service of any state machine: a program with options, a configuration file, TLS, tokens, metrics, health checks, a
//! page that shows the cluster, and all that `raftctl` needs.
//!
//! ```no_run
//! use actix_web::web::{self, Json};
//! use raft_actor::prelude::*;
//! use raft_actor_server::Server;
//! # use raft_actor::test_counter::Counter;
//!
//! async fn add(raft: RaftHandle<Counter>, Json(amount): Json<u64>) -> actix_web::Result<Json<u64>> {
//!     Ok(Json(raft.apply_once(amount).await?))
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     Server::new("counter", |_| Ok(Counter::default())).routes(|app| app.route("/add", web::post().to(add))).main()
//! }
//! ```
//!
//! `counter dev` then runs a cluster of three in one process, and `counter node` runs one node of a real cluster. Begin with
//! [`Server`], or with [SERVICES](raft_actor::manual::guide::services). [`Server::entities`] runs entities in shards in the same way.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

// `server` is the builder. It reads the `config`, and erases the application's types into an `application`. The commands `dev`
// and `node` start nodes in a `node_slot` each, and `serve` runs their HTTP servers and `tasks` until a signal comes.
mod application;
#[cfg_attr(not(feature = "tls"), path = "certificates_absent.rs")]
mod certificates;
mod connection_limit;
mod dev;
mod entities;
mod fault_switch;
mod history;
mod http_server;
mod https;
mod node;
mod node_context;
mod node_slot;
mod raft_transport_setup;
mod serve;
mod server;
mod snapshot_policy;
mod status_output;
mod tasks;

// These modules are public only for the package `raft-examples`, which has released some of their items under its own paths.
#[doc(hidden)]
pub mod access;
#[doc(hidden)]
pub mod browsers;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod failure;
#[doc(hidden)]
pub mod http;
#[doc(hidden)]
pub mod input;
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod output;
#[doc(hidden)]
pub mod private_files;
#[doc(hidden)]
pub mod program_record;
#[doc(hidden)]
pub mod signals;

#[cfg(test)]
use raft_test_support::fuzz;

#[doc(inline)]
pub use access::Role;
pub use node_context::{AccessDenied, NodeSetup, RunningNode};
pub use server::{BoxError, Server};
