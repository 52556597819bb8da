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

/// In this run, followers with a changed rule are rolled back, one by a clean stop and one by a crash.
#[test]
fn rollback_keeps_the_acknowledged_results() {
    report(125, false);
}

/// In these runs, a member joins under a leader whose state no client has seen.
#[test]
fn new_member_confirms_no_leader() {
    [308, 378, 485].into_iter().for_each(|seed| drop(report(seed, false)));
}

/// In this run, a member joins while its leader still replays the log.
#[test]
fn new_member_waits_for_the_replay_of_its_leader() {
    report(264, false);
}

/// In this run, most members crash before their first check, and return with a changed rule.
#[test]
fn crash_before_the_first_check_confirms_no_replay() {
    report(9_730_118, false);
}

/// In this run, two members with a changed rule join a group that takes no snapshots.
#[test]
fn new_members_do_not_confirm_each_other() {
    report(9_730_557, false);
}

/// In this run, a leader answers writes, and then follows a leader with another rule. It forms a majority with another such follower.
#[test]
fn earlier_answers_of_a_wrong_majority_stop_no_right_member() {
    report(9_740_533, false);
}

/// In this run, a majority with a changed rule leads, and the only other member keeps serving.
#[test]
fn difference_that_stops_no_member_is_repaired() {
    report(9_750_057, false);
}

/// In this run, a member that has just gone back misses a leader with its own build, and is upgraded again.
#[test]
fn missed_leader_does_not_turn_an_upgrade_into_a_rollback() {
    report(9_760_693, false);
}

/// In this run, the member that an advice names goes wrong too, before the operator repairs from it.
#[test]
fn outdated_advice_needs_force() {
    report(9_730_597, false);
}

/// In this run, a member that has missed a leader serves beside one that refuses its replay.
#[test]
fn secondhand_state_is_not_advised_as_the_earlier_one() {
    report(9_730_323, false);
}

/// In this run, the only right member loses its disk, and so does not answer the repair from another one.
#[test]
fn silent_member_leaves_a_forced_repair_its_time() {
    report(9_730_156, false);
}

/// In this run, the advice says to start all members, while a host with a new disk has none yet.
#[test]
fn operator_goes_on_without_the_member_of_a_new_disk() {
    report(9_720_035, true);
}

/// In these runs, a member that a check has found apart leads, and gives its state to a new member.
#[test]
fn copy_of_a_disputed_state_overwrites_no_keeper() {
    [9_800_148, 9_810_265].into_iter().for_each(|seed| drop(report(seed, false)));
}

/// In this run, two members that have each computed one state are in a dispute with the third.
#[test]
fn two_disputed_members_confirm_each_other() {
    report(9_820_617, false);
}

/// In this run, a member that has missed a dispute takes a snapshot from one side.
#[test]
fn copy_leaves_a_dispute_to_the_operator() {
    report(9_820_332, false);
}

/// In this run, the only keeper is replaced, all others agree, and one of them is rolled back.
#[test]
fn rollback_keeps_the_state_on_which_all_have_agreed() {
    report(9_810_790, false);
}

/// In this run, the member from which two halted ones should take their state loses its disk.
#[test]
fn advice_leads_out_after_its_source_is_lost() {
    report(9_800_045, false);
}

/// In this run, a new leader's first commit index ends within the replay of an upgraded member.
#[test]
fn replay_that_waits_for_the_commit_index_shows_nothing() {
    report(9_800_996, false);
}

/// In this run, a keeper refutes a member whose snapshot has already reached the others.
#[test]
fn refuted_member_of_a_majority_may_stay_out() {
    report(9_790_562, false);
}

/// In this run, an old message gives an upgraded member a commit index after its last payment, but before its recorded state.
#[test]
fn replay_that_waits_for_its_recorded_state_shows_nothing() {
    report(82_101_245, false);
}

/// In this run, the leader loses its disk while both followers are refuted, so that no member campaigns.
#[test]
fn advice_leads_out_after_the_only_serving_leader_is_lost() {
    assert!(report(82_000_563, false).situations.mistake_operator_looked > 0);
}

/// The checks of the run fail if an advice overwrites the results that clients have seen.
#[test]
fn advice_amid_crashes_overwrites_no_keeper() {
    report(82_102_007, false);
}

/// In this run, builds with different first states of an entity both answer writes.
#[test]
fn changed_default_of_an_entity_leaves_the_choice_to_the_operator() {
    assert!(report(86_000_097, true).situations.mixed_builds_left_the_choice > 0);
}

/// In this run, an upgraded leader that still replays its log meets an empty disk under the id of a removed member.
#[test]
fn removed_member_with_a_new_disk_waits_for_the_replay_of_the_leader() {
    report(92_001_291, false);
}

/// In these runs, the new build renames a field. The operator of the last one accepts the loss.
#[test]
fn renamed_field_loses_no_values_in_silence() {
    let mut seen = RareSituationCounts::default();
    [(6, false), (15, true), (22, false)]
        .into_iter()
        .for_each(|(seed, entities)| seen.add(&report(seed, entities).situations));
    assert!(seen.mistake_field_was_lost > 0);
}

#[test]
fn operator_accepts_a_replay_of_the_same_build() {
    assert!(report(117_039, false).situations.replay_of_same_build_accepted > 0);
}

#[test]
fn outvoted_source_finishes_its_repair() {
    assert!(report(117_009, false).situations.repair_source_was_outvoted_and_behind > 0);
}

#[test]
fn marks_after_a_snapshot_name_their_build() {
    assert!(report(9_730_145, false).situations.build_changed_back_after_snapshot > 0);
}

/// In this run, a heartbeat of the old build waits for an introduction while its sender restarts with the new build.
#[test]
fn late_heartbeat_counts_for_the_build_that_has_sent_it() {
    report(93_618_396_716_797, true);
}

/// In this run, the source of a repair is a diverged leader, and the other voter needs its snapshot.
#[test]
fn advice_leads_out_if_only_a_diverged_snapshot_has_committed_entries() {
    report(93_618_396_720_779, false);
}

/// In this run, a shard leaves a host and returns.
#[test]
fn shard_that_returns_to_a_host_has_a_new_member() {
    report(4_116_821_892_390, true);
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
