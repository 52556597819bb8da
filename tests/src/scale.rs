//! The program `raft-scale`: where to put the members and the leader of a cluster, and how many groups hosts can run.
//!
//! Each figure comes from a formula, and is compared with clusters of production code in simulated time. `docs/operate/SCALE.md`
//! explains the results.

mod deployment;
mod groups;
mod options;
mod program;
mod regions;
mod round_trips;
mod show_groups;
mod show_regions;
#[cfg(test)]
mod tests;

pub use deployment::{Deployment, Operation};
pub use groups::{Fleet, MeasuredRates, measure};
pub use options::{GroupsOptions, Options, RegionsOptions, Topic};
pub use program::main;
pub use regions::simulate;
pub use round_trips::RoundTrips;
