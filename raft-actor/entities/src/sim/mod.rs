//! Runs entities in the deterministic simulator: the real hosts, on a network, disks and clocks that a seed determines.
//!
//! [`SimEntityCluster`] configures a run, and your [`EntityWorkload`] sends the requests and checks the results.
//! `docs/reference/SIMULATOR.md` of the repository has an example, and lists what each run checks.

mod build;
mod cluster;
mod hosts;
mod incident;
mod operator;
mod outages;
mod placement_checks;
mod plan;
mod restore_clients;
mod run;
mod traffic;
mod view_checks;
mod workload;

#[doc(no_inline)]
pub use raft_simulator::{Failure, Faults, Report, Violation};

pub use cluster::SimEntityCluster;
#[doc(hidden)]
pub use traffic::Traffic;
pub use workload::{CheckResult, EntityWorkload, SimCaller};
