//! Seeds of `--mistakes --releases`.

use raft_simulator::{RareSituationCounts, Report};
use raft_tests::length::scaled;
use raft_tests::raft_sim::{RunConfig, run_releases};

fn report(seed: u64) -> Report {
    let config = RunConfig::of_releases(seed);
    run_releases(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}"))
}

/// The situations named `release_with_` are the features of the shop and the faults of disks, each together with a switch. Only about
/// one seed in a hundred has a replay that panics, so that has a seed of its own.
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
        assert!(seed < 100, "{name} has never happened");
        seen.add(&report(seed).situations);
    }
}

/// In this run, the new build panics in a replay that the operator has accepted, and a corrected build takes over.
#[test]
fn corrected_build_follows_an_accepted_replay_that_panics() {
    assert_eq!(report(86).situations.release_replay_panicked, 1);
}
