//! Seeds of `--mistakes`, also with `--panics`.

use raft_simulator::{RareSituationCounts, Report};
use raft_tests::length::scaled;
use raft_tests::raft_sim::{RunConfig, run_mistakes, run_panics};

fn report(seed: u64, entities: bool) -> Report {
    run_mistakes(&RunConfig::of_mistakes(seed, entities), false)
        .unwrap_or_else(|failure| panic!("seed {seed}: {failure}"))
}

#[test]
fn no_mistake_changes_data_in_silence() {
    let mut seen = RareSituationCounts::default();
    let seeds = scaled(24);
    (0..seeds).for_each(|seed| seen.add(&report(seed, seed % 4 == 3).situations));
    for seed in (seeds..).take_while(|_| seeds >= 24) {
        let is_missing = |(name, count): &(&str, u64)| name.starts_with("mistake_") && *count == 0;
        let Some((name, _)) = seen.rows().find(is_missing) else { break };
        assert!(seed < 200, "{name} has never happened");
        seen.add(&report(seed, false).situations);
    }
}

/// Each of these occurs in one or two seeds of a hundred.
#[test]
fn rare_replays_and_repairs_change_no_data() {
    assert!(report(2, false).situations.replay_of_same_build_accepted > 0);
    assert!(report(100, false).situations.build_changed_back_after_snapshot > 0);
    assert!(report(2_027_011_020_138, false).situations.repair_source_was_outvoted_and_behind > 0);
}

#[test]
fn purge_ends_although_a_restarted_host_has_named_a_removed_one() {
    report(2_027_011_010_730, true);
}

#[test]
fn same_seed_repeats_the_mistakes() {
    [false, true].into_iter().for_each(|entities| assert_eq!(report(1, entities), report(1, entities)));
}

#[test]
fn panic_fails_its_call_and_nothing_else() {
    for seed in 0..scaled(16) {
        let config = RunConfig { panics: true, ..RunConfig::of_mistakes(seed, seed % 4 == 1) };
        run_panics(&config, false).unwrap_or_else(|failure| panic!("{config}: {failure}"));
    }
}
