//! The program `raft-elections`: repeats the measurement of Figure 16 of the paper (§9.3), in simulated time.
//!
//! It consists of the consensus cores of the servers, a queue of messages, and random numbers from a seed. There are no
//! disks, threads or sockets, so it measures the rules of the election, not a machine.

mod experiment;
mod options;
mod picture;
mod program;
mod summary;
#[cfg(test)]
mod tests;
mod trial;

pub use experiment::{Experiment, Graph, Variant};
pub use options::Options;
pub use program::{main, measure};
pub use summary::Summary;
pub use trial::{CAP, NetworkDelays, trial};
