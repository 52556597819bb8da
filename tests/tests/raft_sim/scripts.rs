//! The scripts that some seeds run after their main cluster.

use raft_simulator::RareSituationCounts;
use raft_tests::length::scaled;
use raft_tests::raft_sim::{
    RunConfig, SLOW_SCENES, run_date_and_random, run_member_replacement, run_remote_clients, run_returning_hosts,
    run_slow_parts,
};

#[test]
fn clusters_restore_members_without_operator() {
    let mut seen = RareSituationCounts::default();
    let seeds = scaled(30);
    for seed in 0..seeds {
        seen.add(&run_member_replacement(seed, false).unwrap_or_else(|failure| panic!("{failure}")).situations);
    }
    if seeds < 30 {
        return;
    }
    assert!(seen.automatic_replacements_in_a_row >= 15, "{seen:?}");
    assert!(seen.leader_changed_in_automatic_change >= 15 && seen.change_that_needs_a_dead_voter >= 3, "{seen:?}");
}

#[test]
fn returning_hosts_take_part_again() {
    let mut seen = RareSituationCounts::default();
    let seeds = scaled(20);
    for seed in 0..seeds {
        seen.add(&run_returning_hosts(seed, false).unwrap_or_else(|failure| panic!("{failure}")).situations);
    }
    if seeds >= 20 {
        assert!(seen.removed_node_returned_after_restarts >= 5 && seen.host_added_to_full_disks >= 5, "{seen:?}");
        assert!(seen.replaced_host_in_new_group >= 10 && seen.new_group_on_outdated_host >= 5, "{seen:?}");
    }
}

#[test]
fn dates_and_random_numbers_hold_with_wrong_clocks_and_restores() {
    for seed in 0..scaled(3) {
        run_date_and_random(&RunConfig::of(seed), false).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

/// In this scene, the last heartbeat of a leader reaches a follower after the first report that the leader's process has ended.
#[test]
fn late_heartbeat_does_not_delay_a_failover() {
    run_slow_parts(20_240, false).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn slow_clusters_make_progress() {
    for seed in 0..SLOW_SCENES * scaled(3) {
        run_slow_parts(seed, false).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

#[test]
fn remote_clients_are_served_while_a_majority_is_healthy() {
    let mut seen = RareSituationCounts::default();
    let seeds = scaled(3);
    for seed in 0..seeds {
        seen.add(&run_remote_clients(seed, false).unwrap_or_else(|failure| panic!("{failure}")).situations);
    }
    let counts = [
        seen.impatient_client_at_hung_leader,
        seen.dead_connection_shared_by_groups,
        seen.client_outlived_its_members,
        seen.group_found_on_other_hosts,
    ];
    assert!(seeds < 3 || !counts.contains(&0), "{counts:?}");
}

#[test]
fn same_seed_repeats_the_remote_clients() {
    assert_eq!(run_remote_clients(0, false).unwrap(), run_remote_clients(0, false).unwrap());
}
