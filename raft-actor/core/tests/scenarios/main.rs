//! Scenarios of small clusters. Many would reveal a bug of another Raft implementation: their doc comments name the
//! system and the report.
#[path = "../support/mod.rs"]
mod support;

mod absent_voters;
mod autopilot;
mod bad_links;
mod commit;
mod durability;
mod elections;
mod first_follower;
mod follower_reads;
mod founding;
mod full_disks;
mod idle_repair;
mod leader_exit;
mod leases;
mod log_repair;
mod lost_entries;
mod membership;
mod message_costs;
mod precedences;
mod quiescence;
mod reads;
mod replaced_disks;
mod replication;
mod unknown_commands;

use support::Cluster;

/// Returns a cluster under leader 1, in which all members have applied two commands.
fn led_by_node_1(count: u64) -> Cluster {
    let mut cluster = Cluster::led_by_1(count);
    cluster.propose_all(1, &["a", "b"]);
    cluster.run(300);
    cluster
}
