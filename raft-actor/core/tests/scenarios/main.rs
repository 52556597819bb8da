//! Bugs of other Raft implementations, each as a scenario that would reveal it here. The doc comments name the system
//! and the report.
#[path = "../support/mod.rs"]
mod support;

mod cannot_apply;
mod commit;
mod disks;
mod durability;
mod elections;
mod full_disks;
mod leases;
mod losses;
mod membership;
mod presence;
mod reads;
mod repair;
mod replication;
mod silence;
