//! Simulates whole clusters of raft-actor: the real actors, on a network, disks and clocks that a seed determines.
//!
//! [`SimCluster`] runs clusters with random faults, or as a script says. The same seed gives the same run on every
//! machine. [SIMULATION](raft_actor::manual::guide::simulation) explains how to test a state machine with it.
//!
//! | to see | read |
//! |---|---|
//! | how a run is configured and started | `cluster`, `sim_setup` |
//! | how events are processed | `event_loop`, with the queue in `event_queue` |
//! | how a message travels between servers | `message_delivery` |
//! | what a script can do | `script_requests`, `message_interception`, `scripted_faults`, `server_lifecycle`, `group_lifecycle`, `membership_changes` |
//! | what scripts can measure | `script_measurements` |
//! | what a server consists of | `server_process`, `task_set`, `observed_machine`, `disk_readers`, `virtual_time`, `network`, `bandwidth`, `handshakes` |
//! | what clients do | `clients`, `client_behaviour`, `client_sessions`, `workload` |
//! | how clients without a node are tested | `remote_clients` |
//! | how hosts run that create their groups themselves, as those of entities do | `programs` |
//! | how two processes with one node id, and two groups with one id, are tested | `disk_changes` |
//! | what runs beside each node: waiting reads, workers of outboxes, consumers of feeds | `applications` |
//! | which faults there are, and how they are carried out | `faults`, `fault_injection`, `bit_rot`, `delayed_election_messages`, `clock_faults`, `small_disks` |
//! | how an operator grows a cluster, replaces disks and restores backups | `lifecycle` |
//! | how a server is recovered after the majority was lost | `lost_majority` |
//! | what must hold after the faults | `recovery_check`, `idle_recovery`, `leader_stability_check`, `latency_check` |
//! | what must hold at every event | `invariant_checks`, which calls `checker`, `oracle` and `replay` |
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod active_faults;
mod any_types;
mod applications;
mod bandwidth;
mod bit_rot;
mod builds;
mod checker;
mod client_behaviour;
mod client_sessions;
mod clients;
mod clock_faults;
mod cluster;
mod delayed_election_messages;
mod disk_changes;
mod disk_readers;
mod durable;
mod event_listener;
mod event_loop;
mod event_queue;
mod fault_injection;
mod faults;
mod group_lifecycle;
mod handshakes;
pub mod history;
mod idle_recovery;
#[doc(hidden)]
pub mod internal;
mod invariant_checks;
mod latency_check;
mod leader_stability_check;
mod lifecycle;
pub mod linearizable;
mod lost_majority;
mod membership_changes;
mod message_delivery;
mod message_interception;
mod network;
mod observed_machine;
mod oracle;
mod programs;
mod recovery_check;
mod remote_clients;
mod replay;
mod responses;
mod script;
mod script_measurements;
mod script_requests;
mod scripted_faults;
mod seeded_rng;
mod server_lifecycle;
mod server_process;
mod sim_setup;
mod small_disks;
mod stable_hash;
mod stuck_connections;
mod task_set;
mod trace;
mod virtual_time;
mod voter_replacement_check;
mod whole_run;
mod workload;

pub use applications::SimClient;
pub use checker::{RareSituationCounts, Violation};
pub use clients::{Outcome, Request};
pub use cluster::{Failure, Report, SimCluster};
pub use event_listener::Notification;
pub use faults::{Fault, FaultFamily, FaultKind, FaultTally, Faults, UnknownFault};
pub use invariant_checks::ObservedState;
pub use lifecycle::LifecycleEvent;
pub use message_interception::InterceptAction;
pub use raft_actor::internal::sim_disk::{DiskFaultCounts, KeepUnsynced};
pub use script::Sim;
pub use script_requests::ScriptRequestId;
pub use seeded_rng::SimRng;
pub use workload::{EndedRequest, StartedRequest, Workload};

/// The examples in `docs/guide/SIMULATION.md`, compiled as doc-tests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/SIMULATION.md")]
struct SimulationDoctests;
