//! Tests of whole clusters in one process, through the public interface.

mod bootstrap;
mod busy_threads;
mod changed_builds;
mod deposed_leader;
mod events;
mod feed_positions;
mod follower_reads;
mod full_disk;
mod group_threads;
mod groups;
mod leadership_transfer;
mod local_cluster;
mod log_repair;
mod log_time;
mod lost_disks;
mod membership;
mod message_forms;
mod no_caller_hangs;
mod on_disk_contract;
mod outbox_workers;
mod rejoin;
mod replicated_actors;
mod restart;
mod rolling_upgrades;
mod sessions;
mod shutdown;
mod snapshot_turns;
mod snapshots;
mod state_checks;
mod streamed_backups;
mod support;
mod undecodable_command;
mod value_encoding;
mod waiting_reads;

use raft_test_support::length;
