//! Simulates whole clusters of raft-actor: the real actors, on a network, disks and clocks that a seed determines.
//!
//! [`SimCluster`] runs clusters with random faults, or as a script says. The same seed gives the same run on every
//! machine. `docs/guide/SIMULATION.md` explains how to test a state machine with it.
//!
//! | to see | read |
//! |---|---|
//! | how a run is configured and started | `cluster` |
//! | how events are processed | `world`, with the queue in `schedule` |
//! | what a script can do | `script`, `messages`, `breakage`, `servers`, `groups`, `members` |
//! | what scripts can measure | `measuring` |
//! | what a server consists of | `process`, `machine`, `disks`, `time`, `network`, `connections` |
//! | what clients do | `clients`, `asking`, `sessions`, `workload` |
//! | which faults there are, and how they are carried out | `faults`, `storm`, `rot`, `held`, `clocks`, `small_disks` |
//! | how an operator grows a cluster, replaces disks and restores backups | `life` |
//! | how a server is recovered after the majority was lost | `lost_majority` |
//! | what must hold after the faults | `recovery`, `silence`, `leadership`, `promptness` |
//! | what must hold at every event | `judge`, which calls [`checker`], [`oracle`] and [`replay`] |
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod checker;
pub mod durable;
pub mod history;
pub mod linearizable;
pub mod oracle;
pub mod replay;
pub mod trace;

mod asking;
mod breakage;
mod chance;
mod clients;
mod clocks;
mod cluster;
mod connections;
mod disks;
mod faults;
mod groups;
mod hash;
mod held;
mod in_force;
mod judge;
mod leadership;
mod life;
mod listener;
mod lost_majority;
mod machine;
mod measuring;
mod members;
mod messages;
mod network;
mod process;
mod promptness;
mod recovery;
mod replacing;
mod rot;
mod schedule;
mod script;
mod servers;
mod sessions;
mod silence;
mod small_disks;
mod storm;
mod time;
pub mod words;
mod workload;
mod world;

pub use chance::Chance;
pub use checker::{Situations, Violation};
pub use clients::{Outcome, Request};
pub use cluster::{Failure, Report, SimCluster};
pub use faults::{Fault, FaultFamily, FaultKind, Faults, Tally, UnknownFault};
pub use judge::Seen;
pub use life::LifeEvent;
pub use listener::Heard;
pub use messages::Transit;
pub use raft_actor::log_storage::sim_disk::{Happened, Keep};
pub use script::Ticket;
pub use workload::{Call, Return, Workload};
pub use world::Sim;

/// The examples in `docs/guide/SIMULATION.md`, compiled as doc-tests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/SIMULATION.md")]
struct PageForUsers;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/reference/SIMULATOR.md")]
struct PageOnSimulator;
