//! Random schedules with every fault of the model. Each step is checked. Then the faults end, and the cluster must
//! recover and serve requests.
//!
//! `RAFT_SEEDS=0..100000 cargo test -p raft-actor-core --test random` runs more seeds than the normal test run. A
//! failure prints its seed.
mod support;

#[path = "random/chaos.rs"]
mod chaos;
#[path = "random/event_counts.rs"]
mod event_counts;

use std::ops::Range;

use chaos::FaultyCluster;
use event_counts::EventCounts;
use raft_test_support::length;

/// Returns the seeds to run: a part of `default`, or those in the environment.
fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(range) = std::env::var("RAFT_SEEDS") else {
        return default.start..default.start + length::scaled(default.end - default.start);
    };
    let bounds = range.split_once("..").and_then(|(from, to)| Some((from.parse().ok()?, to.parse().ok()?)));
    let (from, to): (u64, u64) = bounds.unwrap_or_else(|| panic!("RAFT_SEEDS={range} is no range, 0..1000 is"));
    from..to
}

fn run_seed(members: u64, default: Range<u64>) -> EventCounts {
    let mut tally = EventCounts::default();
    for seed in seeds(default) {
        let mut chaos = FaultyCluster::new(members, seed);
        chaos.run_faults();
        chaos.recover();
        tally.add_run(chaos.tally);
    }
    println!("{members} members: {tally:?}");
    tally
}

/// Such small clusters cannot show every event, so only their progress is required.
#[test]
fn one_and_two_members_survive_random_faults() {
    for members in [1, 2] {
        run_seed(members, 0..20).require(20, "leaders committed reads_served crashes");
    }
}

#[test]
fn three_members_survive_random_faults() {
    run_seed(3, 0..200).assert_all_faults_occurred();
}

#[test]
fn four_members_survive_random_faults() {
    run_seed(4, 0..60).assert_all_faults_occurred();
}

#[test]
fn five_members_survive_random_faults() {
    run_seed(5, 0..100).assert_all_faults_occurred();
}

#[test]
fn same_seed_gives_the_same_trace() {
    let trace = || {
        let mut chaos = FaultyCluster::new(3, 42);
        chaos.run_faults();
        chaos.recover();
        chaos.cluster.trace
    };
    assert_eq!(trace(), trace());
}

/// Runs `faults` and then `end` for each seed, with three and with five members.
fn run_seed_to_idle(default: Range<u64>, faults: fn(&mut FaultyCluster), end: fn(&mut FaultyCluster)) {
    for seed in seeds(default) {
        for members in [3, 5] {
            let mut chaos = FaultyCluster::new(members, seed);
            faults(&mut chaos);
            end(&mut chaos);
        }
    }
}

#[test]
fn cluster_heals_after_faults_without_writes() {
    run_seed_to_idle(0..40, FaultyCluster::run_faults, FaultyCluster::run_without_requests);
}

#[test]
fn damaged_member_is_repaired_without_writes() {
    run_seed_to_idle(0..60, FaultyCluster::run_faults_with_damage, FaultyCluster::run_without_requests);
}

#[test]
fn leader_after_faults_can_apply_the_log() {
    run_seed_to_idle(40..80, FaultyCluster::run_faults, FaultyCluster::idle_with_old_builds);
}
