//! Seeds of `--mistakes --releases`.

use raft_simulator::{RareSituationCounts, Report};
use raft_tests::length::scaled;
use raft_tests::raft_sim::{RunConfig, run_releases};

fn report(seed: u64) -> Report {
    let config = RunConfig::of_releases(seed);
    run_releases(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}"))
}

/// Further seeds run until each situation of a release has occurred. Those named `release_with_` are the features of the shop and the
/// faults of disks, each together with a switch.
#[test]
fn no_release_changes_a_result() {
    let mut seen = RareSituationCounts::default();
    let seeds = scaled(16);
    (0..seeds).for_each(|seed| seen.add(&report(seed).situations));
    for seed in (seeds..).take_while(|_| seeds >= 16) {
        let is_missing = |(name, count): &(&str, u64)| name.starts_with("release_") && *count == 0;
        let Some((name, _)) = seen.rows().find(is_missing) else { break };
        assert!(seed < 100, "{name} has never happened");
        seen.add(&report(seed).situations);
    }
}
