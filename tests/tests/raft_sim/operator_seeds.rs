//! Seeds in which an operator works amid the faults.

use crate::passing_seeds::assert_seeds_pass;

/// Runs a few seeds with these faults and groups. Each of the situations must come up.
fn assert_pass_and_cover(faults: &str, groups: &str, situations: &[&str]) {
    let arguments = ["--virtual-seconds", "30", "--faults", faults, "--groups", groups, "--no-scripts"];
    let Some(summary) = assert_seeds_pass(0..8, &arguments) else { return };
    for situation in situations {
        assert!(summary["situations"][situation].as_u64() >= Some(1), "{situation}: {summary}");
    }
}

#[test]
fn founder_of_grown_cluster_stops_on_refounding() {
    assert_pass_and_cover("all,growth,new_disks", "1", &["grown_from_one_node", "second_founder_stopped"]);
}

#[test]
fn new_disk_counts_only_in_groups_that_have_added_it() {
    let situations = ["group_on_some_hosts", "new_disk_in_only_some_groups", "groups_created_again"];
    assert_pass_and_cover("net,crash,different_hosts,new_disks", "3", &situations);
}

#[test]
fn volumes_of_earlier_same_name_cluster_are_refused() {
    assert_pass_and_cover("all,second_founding", "1", &["old_volume_added", "new_disk_got_its_votes"]);
}

/// Restored and recovered clusters survive the return of old members and the loss of disks.
#[test]
fn restored_clusters_outlive_old_members_and_disks() {
    let after = ["old_member_reached_new_cluster", "disk_lost_after_restore_or_recovery"];
    assert_pass_and_cover("all,restore,new_disks", "1", &["restored_amid_faults", after[0], after[1]]);
    assert_pass_and_cover("all,early_recovery,new_disks", "1", &["recovered_amid_faults", after[0], after[1]]);
}

#[test]
fn groups_keep_their_writes_and_heal_amid_changes_of_disks() {
    let Some(summary) = assert_seeds_pass(0..100, &["--disks"]) else { return };
    for situation in [
        "groups_created_again",
        "founder_left_out",
        "message_of_another_founding",
        "lanes_from_different_disks",
        "destroyed_group_rejoined",
    ] {
        assert!(summary["situations"][situation].as_u64() >= Some(1), "{situation}: {summary}");
    }
}

/// In the first seed, a founder crashes between its term and its first entry. In the second, an old process displaces a waiting
/// host while that answers a ping.
#[test]
fn groups_heal_after_a_torn_founding_and_a_lost_pong() {
    for seed in [8_103_943, 8_104_765] {
        assert_seeds_pass(seed..seed + 1, &["--disks"]);
    }
}

/// The main connection leads to the new disk of a voter, but its old process has answered the last ping.
#[test]
fn group_heals_after_a_late_pong_of_an_old_process() {
    assert_seeds_pass(223_997_344_792_261..223_997_344_792_262, &["--disks"]);
}

/// The majority needs a member that has accepted its replay, so it may not stop the third.
#[test]
fn member_that_has_accepted_a_replay_ends_no_dispute() {
    assert_seeds_pass(223_997_344_790_277..223_997_344_790_278, &["--mistakes"]);
}

#[test]
fn only_founder_on_a_new_disk_follows_the_group_that_it_has_founded_before() {
    for seed in [8_200_292, 8_201_162] {
        assert_seeds_pass(seed..seed + 1, &["--disks"]);
    }
}

/// The answer of one founder goes to the old process of another. The group then removes the first of the two, and loses a disk.
#[test]
fn founder_with_a_new_disk_votes_after_the_group_has_removed_a_founder() {
    assert_seeds_pass(88_000_600..88_000_601, &["--disks"]);
}

#[test]
fn same_seed_repeats_the_changes_of_disks() {
    let run = || raft_simulator::internal::disk_changes::run(0, std::time::Duration::from_secs(8), false);
    assert_eq!(run(), run());
}
