//! Scenarios of small clusters. Many would reveal a bug of another Raft implementation: their doc comments name the
//! system and the report.
#[path = "../support/mod.rs"]
mod support;

mod cannot_apply;
mod commit;
mod disks;
mod durability;
mod elections;
mod full_disks;
mod hang_up;
mod leases;
mod losses;
mod membership;
mod presence;
mod quiescence;
mod reads;
mod repair;
mod replication;
mod silence;
mod upkeep;
