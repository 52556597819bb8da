//! Runnable programs that use `raft-actor`, only through its public API.
//!
//! [`kv`] is a replicated, durable key-value service. The binary `raft-kv` runs it, and `raftctl` ([`ctl`]) operates
//! its clusters. `bench` (feature `bench`) measures clusters, and the binary `raft-bench` runs it. `accounts` (feature
//! `redb`) is a state machine that keeps its state in a database. The smaller programs are in `examples/`.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(feature = "redb")]
pub mod accounts;
#[cfg(feature = "bench")]
pub mod bench;
pub mod ctl;
pub mod kv;
pub mod output;
#[doc(hidden)]
pub mod rebuild;

/// Compiles and runs the programs of the README as doc-tests.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
pub struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/START.md")]
struct StartGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/CLIENTS.md")]
struct ClientsGuideDoctests;
