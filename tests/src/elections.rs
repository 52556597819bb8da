//! The program `raft-elections`: repeats the measurement of Figure 16 of the paper (§9.3), in simulated time.
//!
//! It consists of the consensus cores of the servers, a queue of messages, and random numbers from a seed. There are no
//! disks, threads or sockets, so it measures the rules of the election, not a machine.

mod command;
mod experiment;
mod failover_trial;
mod options;
mod plots;
mod summary;
#[cfg(test)]
mod tests;

pub use command::{main, measure};
pub use experiment::{ElectionRules, Experiment, Figure16Graph};
pub use failover_trial::{CAP, NetworkDelays, trial};
pub use options::Options;
pub use summary::Summary;
