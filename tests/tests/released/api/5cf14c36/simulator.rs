//! Uses the public items that 5cf14c36 added to `raft_simulator`.

use std::time::Duration;

use raft_actor::StateMachine;
use raft_actor::group::NodeId;
use raft_simulator::{RareSituationCounts, Sim, SimClient, SimCluster};
use serde::de::DeserializeOwned;

use super::super::any;

fn rare_situation_counts_api() {
    let _: u64 = any::<RareSituationCounts>().late_heartbeat;
    let _: u64 = any::<RareSituationCounts>().impatient_client_at_hung_leader;
    let _: u64 = any::<RareSituationCounts>().dead_connection_shared_by_groups;
    let _: u64 = any::<RareSituationCounts>().client_outlived_its_members;
    let _: u64 = any::<RareSituationCounts>().group_found_on_other_hosts;
    let _: u64 = any::<RareSituationCounts>().actor_upgraded;
    let _: u64 = any::<RareSituationCounts>().library_upgraded;
    let _: u64 = any::<RareSituationCounts>().old_build_met_unknown_command;
    let _: u64 = any::<RareSituationCounts>().old_build_refused_snapshot;
    let _: u64 = any::<RareSituationCounts>().removed_node_returned_after_restarts;
    let _: u64 = any::<RareSituationCounts>().replaced_host_in_new_group;
    let _: u64 = any::<RareSituationCounts>().new_group_on_outdated_host;
    let _: u64 = any::<RareSituationCounts>().host_added_to_full_disks;
    let _: u64 = any::<RareSituationCounts>().worker_failed_slowly;
    let _: u64 = any::<RareSituationCounts>().worker_hung;
    let _: u64 = any::<RareSituationCounts>().worker_panicked;
    let _: u64 = any::<RareSituationCounts>().outbox_amid_bad_messages;
    let _: u64 = any::<RareSituationCounts>().message_dropped;
    let _: u64 = any::<RareSituationCounts>().waiter_on_full_disk;
    let _: u64 = any::<RareSituationCounts>().waiter_on_hanging_disk;
    let _: u64 = any::<RareSituationCounts>().waiter_on_hanging_machine;
    let _: u64 = any::<RareSituationCounts>().pause_in_check_of_waiters;
    let _: u64 = any::<RareSituationCounts>().feed_position_lost;
    let _: u64 = any::<RareSituationCounts>().feed_position_kept;
    let _: u64 = any::<RareSituationCounts>().destroyed_group_rejoined;
    let _: u64 = any::<RareSituationCounts>().entity_host_added;
    let _: u64 = any::<RareSituationCounts>().entity_host_removed;
    let _: u64 = any::<RareSituationCounts>().entity_host_died;
    let _: u64 = any::<RareSituationCounts>().entity_shard_moved;
    let _: u64 = any::<RareSituationCounts>().entity_call_met_full_queue;
    let _: u64 = any::<RareSituationCounts>().entity_deleted;
    let _: u64 = any::<RareSituationCounts>().entities_upgraded;
    let _: u64 = any::<RareSituationCounts>().entities_restored;
}

fn sim_api<S: StateMachine, A1: Into<NodeId>, A2: Into<NodeId>>() {
    let _: () = Sim::<S>::set_bandwidth(any::<&mut Sim<S>>(), any::<A1>(), any::<A2>(), any::<Option<u64>>());
    let _: Duration = Sim::<S>::link_backlog(any::<&Sim<S>>(), any::<A1>(), any::<A2>());
}

fn sim_install_build_api<S: StateMachine, C: DeserializeOwned, A1: Into<NodeId>>() {
    let _: () = Sim::<S>::install_build::<C>(any::<&mut Sim<S>>(), any::<A1>(), any::<fn() -> S>());
}

fn sim_hold_revision_api<S: StateMachine, A1: Into<NodeId>>() {
    let _: () = Sim::<S>::hold_revision(any::<&mut Sim<S>>(), any::<A1>(), any::<bool>());
}

fn sim_set_request_timeout_api<S: StateMachine>() {
    let _: () = Sim::<S>::set_request_timeout(any::<&mut Sim<S>>(), any::<Duration>());
}

fn sim_client_api<S: StateMachine>() {
    let _: Vec<NodeId> = SimClient::<S>::diverged(any::<&SimClient<S>>());
}

fn sim_cluster_api<S: StateMachine>() {
    let _: SimCluster<S> = SimCluster::<S>::snapshot_message_bytes_max(any::<SimCluster<S>>(), any::<u64>());
    let _: SimCluster<S> = SimCluster::<S>::spread_leaders(any::<SimCluster<S>>());
}
