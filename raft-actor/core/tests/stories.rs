//! Golden scripts: stories made of commands, each followed by the trace that it leaves.
//!
//! A file `stories/NAME.story` holds one command per line. The indented lines below it show what the cluster then did,
//! one line per event. Blank lines and `#` comments are kept. The test runs the commands and compares the traces.
//! `UPDATE_STORIES=1 cargo test -p raft-actor-core --test stories` writes the current traces to the files, so that a
//! review shows the difference. `stories/script.rs` explains the commands.
mod support;

#[path = "stories/script.rs"]
mod script;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

fn stories_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stories")
}

fn run_story(name: &str) {
    let path = stories_directory().join(name).with_extension("story");
    let written = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let told = script::run(name, &written);
    if std::env::var_os("UPDATE_STORIES").is_some() {
        std::fs::write(&path, &told).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        return;
    }
    for (number, (now, before)) in (1..).zip(told.lines().zip(written.lines())) {
        let advice = "if the new trace is right: UPDATE_STORIES=1 cargo test -p raft-actor-core --test stories";
        assert_eq!(now, before, "{name}.story, line {number}, has changed; {advice}");
    }
    assert_eq!(told.lines().count(), written.lines().count(), "{name}.story ends differently");
}

macro_rules! stories {
    ($($name:ident),* $(,)?) => {
        $(
            #[test]
            fn $name() {
                run_story(stringify!($name));
            }
        )*

        #[test]
        fn every_story_file_has_a_test() {
            let told: BTreeSet<String> = [$(stringify!($name).to_owned()),*].into();
            let files = std::fs::read_dir(stories_directory()).expect("the stories are part of the package");
            let names = files.filter_map(|file| {
                let path = file.expect("a readable folder").path();
                let is_story = path.extension().is_some_and(|extension| extension == "story");
                path.file_stem().filter(|_| is_story).map(|stem| stem.to_string_lossy().into_owned())
            });
            assert_eq!(names.collect::<BTreeSet<_>>(), told);
        }
    };
}

stories! {
    a_change_outlives_its_leader_in_every_phase,
    a_change_waits_for_a_transfer,
    a_configuration_comes_with_a_snapshot,
    a_conflicting_suffix_is_discarded_for_a_snapshot,
    a_crash_between_the_snapshot_and_the_reset_of_the_log,
    a_crash_in_the_middle_of_a_repair_does_not_forget_it,
    a_cut_off_leader_steps_down_by_check_quorum,
    a_damaged_follower_recovers_its_entries,
    a_damaged_member_elects_no_leader,
    a_damaged_member_helps_to_commit_nothing_before_it_is_repaired,
    a_disconnected_follower_catches_up,
    a_follower_behind_the_compaction_gets_a_snapshot,
    a_late_duplicate_does_not_truncate_committed_entries,
    a_late_timeout_now_changes_nothing,
    a_leader_answers_by_its_lease,
    a_leader_hands_over_only_to_a_voter_that_stays,
    a_leader_compacts_entries_that_are_in_flight,
    a_leader_removes_itself,
    a_leader_that_is_being_removed_hands_over,
    a_lease_is_given_up_for_a_transfer,
    a_lease_promise_outlives_a_change_of_term,
    a_lease_waits_for_the_leaders_first_entry,
    a_log_that_is_damaged_twice_under_one_leader_is_repaired_twice,
    a_lost_removal_notice_is_repeated,
    a_lost_timeout_now_is_repeated,
    a_node_without_suffrage,
    a_partitioned_leader_is_overruled,
    a_removed_voter_that_misses_all_notices_asks_for_votes_in_vain,
    a_restarted_server_keeps_a_lease_promise_that_it_forgot,
    a_single_member,
    a_single_member_cannot_hand_over,
    a_snapshot_of_an_overruled_leader_is_refused,
    a_snapshot_taken_below_the_installed_one_is_dropped,
    a_snapshot_that_became_due_meanwhile_is_taken,
    a_snapshot_that_cannot_be_read_is_taken_once_more,
    a_snapshot_whose_end_is_in_the_log_changes_nothing,
    a_split_vote,
    a_stale_persisted_does_not_count,
    a_stuck_disk_steps_down,
    a_target_that_was_removed_meanwhile_does_not_campaign,
    a_transfer_is_superseded,
    a_transfer_that_fails_changes_nothing,
    a_truncated_configuration_is_rolled_back,
    a_truncated_joint_configuration_is_rolled_back,
    a_vote_is_durable_before_it_is_sent,
    a_wiped_voter_counts_when_it_was_added_again,
    all_members_are_replaced,
    appends_overtake_an_installation,
    contested_election,
    figure_7,
    figure_8,
    leadership_is_handed_over,
    lease_reads_are_switched_on_and_off,
    ongaros_single_server_bug,
    overlapping_changes,
    pre_vote_with_a_lagging_node,
    read_index_over_a_change_of_leader,
    the_leaders_slow_disk_does_not_delay_a_commit,
    the_repair_target_of_one_leader_is_not_reached_with_the_entries_of_another,
    the_reply_to_a_snapshot_is_lost,
    two_transfers_at_a_time,
}
