//! Tests of whole clusters in one process, through the public interface.

mod builds;
#[path = "../counter/mod.rs"]
mod counter;
mod deposed_leader;
mod encoding;
mod events;
mod follower_reads;
mod founding;
mod full_disk;
mod groups;
mod local_cluster;
mod lost_disks;
mod membership;
mod repair;
mod restart;
mod sessions;
mod shutdown;
mod snapshots;
mod support;
mod time;
mod transfer;
mod undecodable_command;
