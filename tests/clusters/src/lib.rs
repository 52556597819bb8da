//! The real clusters of the tests: [`TcpCluster`] in the test's own process, and [`ProcessCluster`].
//!
//! They are no feature of `raft-test-support`, because Cargo unites the features of a workspace. The tests of the core
//! would then be built again after each change of the transport.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod http_client;
mod ports;
mod process;
mod process_cluster;
mod tcp_cluster;

pub use http_client::{Client, Credential, Login, NoResponse, PendingResponse, Response, local_bearer};
pub use ports::PortBlock;
pub use process::{Process, Program, service_args, spawn};
pub use process_cluster::ProcessCluster;
pub use raft_test_support::wait::{DEADLINE, Patience, eventually, eventually_async, poll};
pub use tcp_cluster::{RunningHost, TcpCluster};
