//! Seeds of `--releases`.

use raft_simulator::{RareSituationCounts, Report};
use raft_tests::length::scaled;
use raft_tests::raft_sim::{RunConfig, run_releases};

fn report(seed: u64) -> Report {
    let config = RunConfig::of_releases(seed);
    run_releases(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}"))
}

/// The situations named `release_with_` are the features of the shop and the faults of disks, each together with a switch. Only about
/// one seed in a hundred has a replay that panics, so that is not required.
fn is_required(situation: &str) -> bool {
    situation.starts_with("release_") && situation != "release_replay_panicked"
}

/// Further seeds run until each required situation has occurred.
#[test]
fn no_release_changes_a_result() {
    let mut seen = RareSituationCounts::default();
    let seeds = scaled(16);
    (0..seeds).for_each(|seed| seen.add(&report(seed).situations));
    for seed in (seeds..).take_while(|_| seeds >= 16) {
        let is_missing = |(name, count): &(&str, u64)| is_required(name) && *count == 0;
        let Some((name, _)) = seen.rows().find(is_missing) else { break };
        assert!(seed < 150, "{name} has never happened");
        seen.add(&report(seed).situations);
    }
}

/// Runs the first seeds with this kind of state, and returns what has happened in them.
fn run_kind(seeds: u64, kind: impl Fn(RunConfig) -> RunConfig) -> RareSituationCounts {
    let mut seen = RareSituationCounts::default();
    for config in (0..scaled(seeds)).map(RunConfig::of_releases).map(kind) {
        seen.add(&run_releases(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}")).situations);
    }
    seen
}

#[test]
fn no_release_changes_a_result_on_disk() {
    run_kind(12, |config| RunConfig { on_disk: true, ..config });
}

#[test]
fn no_release_changes_a_result_in_several_groups() {
    run_kind(8, |config| RunConfig { groups: 3, ..config });
}

#[test]
fn no_release_changes_a_result_or_a_message_of_entities() {
    run_kind(8, |config| RunConfig { entities: true, ..config });
}

#[test]
fn first_switch_waits_for_the_repair_of_a_member_that_differs() {
    let config = RunConfig { nodes: 3, lasting: std::time::Duration::ZERO, ..RunConfig::of_releases(23) };
    let report = run_releases(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}"));
    assert_eq!(report.situations.first_switch_met_difference, 1);
}

/// Runs a seed as `raft-sim` does by default.
fn run_for_twelve_seconds(seed: u64) {
    let config = RunConfig { lasting: std::time::Duration::from_secs(12), ..RunConfig::of_releases(seed) };
    run_releases(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}"));
}

/// In these runs, a slow leader's answer to a tip or an order is overdue while the caller's node stops.
#[test]
fn call_on_a_stopping_node_may_end_with_an_unknown_outcome() {
    [94_000_325, 94_001_028].into_iter().for_each(run_for_twelve_seconds);
}

/// In the first two runs, the disk fails while a snapshot is read back. In the third, a build that cannot read its state loses its snapshot.
#[test]
fn faults_of_the_disk_stall_no_release() {
    [107_000_315, 107_000_810, 107_000_725].into_iter().for_each(run_for_twelve_seconds);
}

/// In this run, the only member of a build that cannot read its state is stopped during a snapshot, and applies commands after that one.
#[test]
fn failure_of_an_earlier_snapshot_does_not_end_a_stop() {
    run_for_twelve_seconds(107_100_139);
}

/// In this run, two standbys fetch an unverified snapshot at once.
#[test]
fn faster_standby_does_not_delay_the_trial_of_another() {
    run_for_twelve_seconds(107_001_589);
}

/// In this run, a build without coupons replays an order with one, and a client repeats that order afterwards.
#[test]
fn retry_gets_the_answer_of_an_accepted_replay() {
    run_for_twelve_seconds(94_001_389);
}

/// In this run, a standby has begun to fetch an unverified snapshot when the leader offers an earlier one that is verified.
#[test]
fn unverified_snapshot_does_not_keep_the_awaited_one_out() {
    run_for_twelve_seconds(4_116_821_891_534);
}

/// In these runs, a follower stops and returns while its leader still waits for its workers.
#[test]
fn leader_that_is_about_to_stop_takes_no_command_for_a_member_that_returns() {
    for seed in [270_109_040, 2_701_500_374] {
        let config =
            RunConfig { groups: 3, lasting: std::time::Duration::from_secs(12), ..RunConfig::of_releases(seed) };
        run_releases(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}"));
    }
}
