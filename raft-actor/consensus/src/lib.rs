//! The former name of [`raft_actor_core`], for programs that depend on this path.
//!
//! ```
//! let node: raft_actor_core::NodeId = raft_consensus::NodeId::new(1);
//! assert_eq!(node.get(), 1);
//! ```
#![forbid(unsafe_code)]

pub use raft_actor_core::*;
