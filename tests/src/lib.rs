//! Code that several test suites and programs share.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod chart;
pub mod counter;
pub mod elections;
pub mod kv;
pub mod log_order;
pub mod mutants;
pub mod proxy;
pub mod raft_sim;
pub mod register;
pub mod released;
pub mod scale;
pub mod upgrade;
pub mod verify;

pub use raft_test_support::{fuzz, length};
