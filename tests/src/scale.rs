//! The program `raft-scale`: where to put the members and the leader of a cluster, and how many groups hosts can run.
//!
//! Each figure comes from a formula, and is compared with clusters of production code in simulated time. `docs/operate/SCALE.md`
//! and `docs/internals/SHARDING.md` explain the results.

mod command;
mod entity_traffic;
mod group_cost_model;
mod group_cost_report;
mod latency_model;
mod latency_report;
mod latency_simulation;
mod options;
mod round_trips;
#[cfg(test)]
mod tests;

pub use command::main;
pub use group_cost_model::{FleetWorkload, MeasuredRates, measure};
pub use latency_model::{Deployment, Operation};
pub use latency_simulation::simulate;
pub use options::{EntitiesOptions, GroupsOptions, Options, RegionsOptions, ScaleSubcommand};
pub use round_trips::RoundTripTimes;
