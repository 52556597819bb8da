//! Connects the hosts and clients of raft-actor across machines.
//!
//! [`Tcp`] carries messages over TCP connections; [WIRE](raft_actor::manual::internals::wire) describes the bytes.
//! [`LocalNetwork`] connects hosts within one process. Neither of them interprets the messages. [`RemoteClient`] uses a
//! cluster from a service that runs no node.
//!
//! The guide shows how to [start a node with `Tcp`](raft_actor::manual::guide::embedding), and how to
//! [connect a client](raft_actor::manual::guide::clients#a-client-without-a-node).
//!
//! | feature | adds |
//! |---|---|
//! | `tls` | the module `tls`: encrypted connections, with a certificate on both sides |
//! | `sim` | the module `sim`, which is another name for the package `raft-simulator` |
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

pub mod client;
pub mod descriptors;
mod dial;
mod resolver;
mod shared_writer;
mod stream;
pub mod tcp;
#[cfg(feature = "tls")]
pub mod tls;
#[cfg(not(feature = "tls"))]
#[path = "tls/absent.rs"]
mod tls;

#[cfg(test)]
use raft_test_support::fuzz;

#[doc(inline)]
pub use client::{ClientOptions, RemoteClient};
pub use raft_actor::transport::{LocalNetwork, LocalTransport};
#[cfg(feature = "sim")]
pub use raft_simulator as sim;
#[doc(inline)]
pub use tcp::{Tcp, TcpCounterKind, TcpCounters, TcpOptions};

// The former name.
#[doc(hidden)]
pub use tcp::Count;
