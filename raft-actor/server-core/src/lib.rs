//! Runs a replicated actor, or any other state machine, as a node that you can deploy: with options, a configuration file, TLS,
//! tokens, metrics, health checks, a page that shows the cluster, and all that `raftctl` needs.
//!
//! ```no_run
//! use actix_web::{HttpServer, web};
//! use clap::Parser;
//! use raft_actor::prelude::*;
//! use raft_actor_server::{BoxError, NodeOptions, Server};
//!
//! #[replicated]
//! #[derive(Default)]
//! struct Visits {
//!     count: u64,
//! }
//!
//! #[handlers]
//! impl Visits {
//!     fn visit(&mut self) -> u64 {
//!         self.count += 1;
//!         self.count
//!     }
//! }
//!
//! async fn visit(visits: RaftHandle<Visits>) -> actix_web::Result<web::Json<u64>> {
//!     Ok(web::Json(visits.visit().await?))
//! }
//!
//! #[actix_web::main]
//! async fn main() -> Result<(), BoxError> {
//!     let server = Server::new("visits", |_| Ok(Visits::default())).one_build_at_a_time();
//!     let node = server.embed(NodeOptions::parse(), "/admin").await?;
//!     let shared = node.clone();
//!     Ok(node.run(HttpServer::new(move || shared.app().route("/visits", web::post().to(visit)))).await?)
//! }
//! ```
//!
//! Begin with the [tutorial](raft_actor::manual::tutorial), or with [`Server::embed`]. A program without a `main` and an `HttpServer`
//! of its own calls [`Server::main`] instead, as [SERVICES](raft_actor::manual::guide::services) shows. With the feature `entities`,
//! `Server::entities` runs entities in shards in both ways.
//!
//! Most programs need none of the modules. [`http`] and [`input`] help with routes and options of your own, and [`data_dir`],
//! [`access`] and [`signals`] with tools for operators. The others let a program [run with options](Server::run_config) that it has built itself.
//!
//! The features `tls` and `tower` are on by default. A program that does not need them builds faster without them.
//! The feature `entities` is off in the package `raft-actor-server-core`, and always on in the package `raft-actor-server`.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(not(feature = "entities"), allow(dead_code, reason = "only the entities use some fields and errors"))]

// `server` is the builder. It reads the `config`, and erases the application's types into an `application`. The commands `dev`
// and `node` start nodes in a `node_slot` each, and `serve` runs their HTTP servers and `tasks` until a signal comes. All that
// differs between `one_group` and `entities` is behind the trait in `service`. An `embedded` node is the command `node`
// with the application's HTTP server.
mod advice;
mod application;
#[cfg_attr(not(feature = "tls"), path = "certificates_absent.rs")]
mod certificates;
mod commands;
mod connection_limit;
mod dev;
mod embedded;
#[cfg(feature = "entities")]
mod entities;
mod fault_switch;
mod history;
mod http_server;
mod http_socket;
mod https;
mod job_orders;
mod log_command;
mod node;
mod node_context;
mod node_options;
mod node_slot;
mod one_group;
mod open_ports;
mod program;
mod raft_transport_setup;
mod relay;
mod released_paths;
mod serve;
mod server;
mod service;
mod snapshot_policy;
mod status_output;
mod tasks;
#[cfg(feature = "tower")]
mod tower;

pub mod access;
pub mod browsers;
pub mod config;
pub mod data_dir;
pub mod failure;
pub mod http;
pub mod input;
pub mod options;
pub mod output;
pub mod signals;

#[cfg(test)]
use raft_test_support::fuzz;

#[doc(inline)]
pub use access::Role;
pub use embedded::{EmbeddedError, EmbeddedNode};
#[doc(inline)]
pub use failure::BoxError;
pub use node_context::{AccessDenied, NodeSetup, RunningNode};
pub use node_options::{NodeOptions, PrefixedNodeOptions};
#[doc(hidden)]
pub use released_paths::{private_files, program_record};
pub use server::Server;
