//! Connects the hosts and clients of raft-actor across machines.
//!
//! [`Tcp`] carries messages over TCP connections; [WIRE](raft_actor::manual::internals::wire) describes the bytes.
//! [`LocalNetwork`] connects hosts within one process. Neither of them interprets the messages. [`RemoteClient`] uses a
//! cluster from a service that runs no node.
//!
//! The guide shows how to [connect a client](raft_actor::manual::guide::clients#a-client-without-a-node).
//!
//! | feature | adds |
//! |---|---|
//! | `tls` | the module `tls`: encrypted connections, with a certificate on both sides. An address beyond loopback needs it |
//!
//! # A node on each of three machines
//! `Server` of the crate `raft-actor-server` sets up the transport for you. With the low-level API, each machine calls a function such as
//! `start` with its own node id, as in `start(2, false, Counter::default())`:
//!
//! ```rust
//! use std::{error::Error, time::Duration};
//!
//! use raft_actor::prelude::*;
//! use raft_transport::{Tcp, tls::Tls};
//!
//! const PEERS: [(u64, &str); 3] = [(1, "10.0.0.1:7101"), (2, "10.0.0.2:7101"), (3, "10.0.0.3:7101")];
//!
//! async fn start<S: StateMachine>(id: u64, init: bool, machine: S) -> Result<RaftHandle<S>, Box<dyn Error>> {
//!     let host = RaftHost::builder()
//!         .node(id)
//!         .cluster("counter")
//!         .data_dir("/var/lib/counter")
//!         .transport(Tcp::bind("0.0.0.0:7101")?.tls(Tls::from_secret("counter.secret")?)) // raftctl secret prints one
//!         .peers(PEERS)
//!         .supervised() // also turns on snapshots
//!         .join(); // with an empty directory, wait to be added
//!     if !init {
//!         return Ok(host.start(machine).await?);
//!     }
//!     let raft = host.found().start(machine).await?; // a new cluster of this node alone
//!     let all = DesiredMembership::of_voters([1, 2, 3]).address(2, PEERS[1].1).address(3, PEERS[2].1);
//!     raft.with_timeout(Duration::from_secs(60)).change_membership(all).await?;
//!     Ok(raft)
//! }
//! ```
//!
//! Start nodes 2 and 3. Then start node 1 with the argument `init` set to `true`, for instance by a flag of your program. Node 1 founds
//! (bootstraps) the cluster, and adds the two other nodes. From then on, the nodes can start in any order, and two of them are enough
//! to serve. [More nodes can join later](raft_actor::manual::operate::membership).
//!
//! **Set `init` only for the bootstrap.** A node whose cluster is founded refuses to start with it. Without `init`, a node whose disk is
//! lost or not mounted waits to be added, and creates no second cluster (split brain).
//!
//! `start` returns when the node is running. The node keeps running as long as a `RaftHandle` exists, so keep one. Clones of the handle
//! are cheap. A request waits up to five seconds for a leader, and `with_timeout` changes that time.
//!
//! In a test, call `in_memory()` instead of `data_dir`, bind port 0, and get the chosen port from `Tcp::local_addr`.
//! [`HostBuilder`](raft_actor::HostBuilder) lists what else your program has to add, such as a log.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

pub mod client;
pub mod descriptors;
mod dial;
mod resolver;
mod role;
mod shared_writer;
mod stream;
pub mod tcp;
#[cfg(feature = "tls")]
pub mod tls;
#[cfg(not(feature = "tls"))]
#[path = "tls/absent.rs"]
mod tls;

use raft_actor::internal::log;
#[cfg(test)]
use raft_test_support::fuzz;

#[doc(inline)]
pub use client::{ClientOptions, RemoteClient};
pub use raft_actor::transport::{LocalNetwork, LocalTransport};
pub use role::{Role, UnknownRole};
#[doc(inline)]
pub use tcp::{Tcp, TcpCounterKind, TcpCounters, TcpOptions};

/// The host name in the certificate of every node with a secret. The internet has no names that end in `.internal`.
#[doc(hidden)]
pub const NODE_HOST: &str = "raft.internal";
