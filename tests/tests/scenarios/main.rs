//! Bugs that other systems had, as scripts for the simulator. They use the real actors and the real log on simulated
//! disks, networks and clocks. `docs/internals/TESTING.md` lists the bugs.

mod autopilot;
mod bit_rot;
mod builds;
mod client_faults;
mod client_outcomes;
mod command_versions;
mod determinism;
mod disks;
mod durability;
mod elections;
mod full_disks;
mod groups;
mod leadership;
mod leases;
mod log_time;
mod membership;
mod network;
mod reads;
mod removed_members;
mod replaced_disks;
mod replication;
mod sessions;
mod snapshot_transfers;
mod snapshots;
mod support;
mod waiters;
