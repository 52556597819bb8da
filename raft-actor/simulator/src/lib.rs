//! Simulates whole clusters of raft-actor: the real actors, on a network, disks and clocks that a seed determines.
//!
//! [`SimCluster`] runs clusters with random faults, or as a script says. The same seed gives the same run on every
//! machine. `docs/guide/SIMULATION.md` explains how to test a state machine with it.
//!
//! | to see | read |
//! |---|---|
//! | how a run is configured and started | `cluster` |
//! | how events are processed | `world`, with the queue in `schedule` |
//! | what a script can do | `script`, `interception`, `scripted_faults`, `servers`, `groups`, `members` |
//! | what scripts can measure | `measuring` |
//! | what a server consists of | `process`, `machine`, `disks`, `time`, `network`, `connections` |
//! | what clients do | `clients`, `client_behaviour`, `sessions`, `workload` |
//! | which faults there are, and how they are carried out | `faults`, `fault_injection`, `bit_rot`, `held_messages`, `clocks`, `small_disks` |
//! | how an operator grows a cluster, replaces disks and restores backups | `lifecycle` |
//! | how a server is recovered after the majority was lost | `lost_majority` |
//! | what must hold after the faults | `recovery`, `idle_recovery`, `leadership`, `latency` |
//! | what must hold at every event | `checks`, which calls [`checker`], [`oracle`] and [`replay`] |
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod checker;
pub mod durable;
pub mod history;
pub mod linearizable;
pub mod oracle;
pub mod replay;
pub mod trace;

mod active_faults;
mod bit_rot;
mod chance;
mod checks;
mod client_behaviour;
mod clients;
mod clocks;
mod cluster;
mod connections;
mod deprecated;
mod disks;
mod fault_injection;
mod faults;
mod groups;
mod hash;
mod held_messages;
mod idle_recovery;
mod interception;
mod latency;
mod leadership;
mod lifecycle;
mod listener;
mod lost_majority;
mod machine;
mod measuring;
mod members;
mod network;
mod process;
mod recovery;
mod replacement;
pub mod responses;
mod schedule;
mod script;
mod scripted_faults;
mod servers;
mod sessions;
mod small_disks;
mod time;
mod workload;
mod world;

pub use chance::Chance;
pub use checker::{Situations, Violation};
pub use checks::ObservedState;
pub use clients::{Outcome, Request};
pub use cluster::{Failure, Report, SimCluster};
pub use deprecated::*;
pub use faults::{Fault, FaultFamily, FaultKind, Faults, Tally, UnknownFault};
pub use interception::Transit;
pub use lifecycle::LifeEvent;
pub use listener::Notification;
pub use raft_actor::log_storage::sim_disk::{DiskFaultCounts, Keep};
pub use script::Ticket;
pub use workload::{Call, Return, Workload};
pub use world::Sim;

/// The examples in `docs/guide/SIMULATION.md`, compiled as doc-tests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/SIMULATION.md")]
struct SimulationDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/reference/SIMULATOR.md")]
struct SimulatorReferenceDoctests;
