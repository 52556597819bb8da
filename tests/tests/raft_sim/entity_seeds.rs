//! Seeds of `--entities`.

use std::time::Duration;

use raft_simulator::{RareSituationCounts, Report};
use raft_tests::length::{is_short_run, scaled};
use raft_tests::raft_sim::{RunConfig, run_entities};

fn report(seed: u64) -> Report {
    let drawn = RunConfig::of_entities(seed);
    let lasting = drawn.lasting.min(Duration::from_secs(scaled(drawn.lasting.as_secs()).max(4)));
    run_entities(&RunConfig { lasting, ..drawn }, false).unwrap_or_else(|failure| panic!("{failure}"))
}

#[test]
fn entities_keep_their_guarantees_amid_faults() {
    let mut seen = RareSituationCounts::default();
    // When this test was written, these seeds met all situations.
    let seeds = 16..16 + scaled(6);
    seeds.clone().for_each(|seed| seen.add(&report(seed).situations));
    // A shard is seldom healthy for long while others are not, so some situations may need further seeds.
    for seed in (seeds.end..).take_while(|_| !is_short_run()) {
        let is_wanted = |name: &str| name.starts_with("entit") || name.ends_with("rejoined");
        let Some((name, _)) = seen.rows().find(|(name, count)| is_wanted(name) && *count == 0) else { break };
        assert!(seed < 100, "{name} has never happened");
        seen.add(&report(seed).situations);
    }
}

#[test]
fn same_seed_repeats_the_entities() {
    (0..scaled(1)).for_each(|seed| assert_eq!(report(seed), report(seed)));
}

/// In this run, a host keeps running after its removal, and its copy of the directory has already forgotten it.
#[test]
fn removed_host_does_not_return_to_the_view() {
    run_entities(&RunConfig::of_entities(4_116_821_891_388), false).unwrap_or_else(|failure| panic!("{failure}"));
}
