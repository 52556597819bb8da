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

/// In this run, one leader commits the entries of two repairs with different sources at once.
#[test]
fn two_repairs_in_a_row_end() {
    report(89, false);
}

/// In this run, a member has stopped with a wrong state that it could not store, and no replay gives that state again.
#[test]
fn operator_accepts_a_replay_of_the_same_build() {
    assert!(report(1584, false).situations.mistake_replay_accepted > 0);
}

/// In these runs, an outvoted source loses its leader before it has applied the entry of its repair.
#[test]
fn outvoted_source_finishes_its_repair() {
    [71107, 71240].into_iter().for_each(|seed| drop(report(seed, false)));
}

/// In this run, a failed sync leaves the temporary file of a record.
#[test]
fn unfinished_record_holds_up_no_purge() {
    assert!(report(71123, false).situations.mistake_purged > 0);
}

/// In these runs, a member that lags during a purge sends the commands of its callers again.
#[test]
fn lagging_member_brings_no_purged_command_back() {
    [72257, 72461].into_iter().for_each(|seed| drop(report(seed, false)));
}

/// In this run, the leader's snapshot ends the replay of a new build, and the operator then goes back to the old one.
#[test]
fn marks_after_a_snapshot_name_their_build() {
    report(73162, true);
}

/// In this run, a member that is not strict stops before the first command, and returns with another `Default`.
#[test]
fn state_of_a_stop_does_not_outlast_the_first_state_of_the_log() {
    report(9_200_337, false);
}

/// In this run, a diverged leader's message to its successor is lost, and the only other voter needs a snapshot.
#[test]
fn diverged_leader_asks_its_successor_again() {
    report(9_500_481, true);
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
