//! Random schedules with every fault of the model. Each step is checked. Then the faults end, and the cluster must
//! recover and serve requests.
//!
//! `RAFT_SEEDS=0..100000 cargo test -p raft-actor-core --test random` runs more seeds than the normal test run. A
//! failure prints its seed.
mod support;

#[path = "random/chaos.rs"]
mod chaos;
#[path = "random/tally.rs"]
mod tally;

use std::ops::Range;

use chaos::Chaos;
use tally::Tally;

/// Returns the seeds to run: `default`, or those in the environment.
fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(range) = std::env::var("RAFT_SEEDS") else { return default };
    let bounds = range.split_once("..").and_then(|(from, to)| Some((from.parse().ok()?, to.parse().ok()?)));
    let (from, to): (u64, u64) = bounds.unwrap_or_else(|| panic!("RAFT_SEEDS={range} is no range, 0..1000 is"));
    from..to
}

fn survive(members: u64, default: Range<u64>) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds(default) {
        let mut chaos = Chaos::new(members, seed);
        chaos.rage();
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
        survive(members, 0..20).require(20, "leaders committed reads_served crashes");
    }
}

#[test]
fn three_members_survive_random_faults() {
    survive(3, 0..200).assert_complete();
}

#[test]
fn four_members_survive_random_faults() {
    survive(4, 0..60).assert_complete();
}

#[test]
fn five_members_survive_random_faults() {
    survive(5, 0..100).assert_complete();
}

#[test]
fn same_seed_gives_the_same_trace() {
    let trace = || {
        let mut chaos = Chaos::new(3, 42);
        chaos.rage();
        chaos.recover();
        chaos.cluster.trace
    };
    assert_eq!(trace(), trace());
}

/// Runs `faults` and then `end` for each seed, with three and with five members.
fn end_in_silence(default: Range<u64>, faults: fn(&mut Chaos), end: fn(&mut Chaos)) {
    for seed in seeds(default) {
        for members in [3, 5] {
            let mut chaos = Chaos::new(members, seed);
            faults(&mut chaos);
            end(&mut chaos);
        }
    }
}

#[test]
fn cluster_heals_after_faults_without_writes() {
    end_in_silence(0..40, Chaos::rage, Chaos::idle);
}

#[test]
fn damaged_member_is_repaired_without_writes() {
    end_in_silence(0..60, Chaos::rage_with_damage, Chaos::idle);
}

#[test]
fn leader_after_faults_can_apply_the_log() {
    end_in_silence(40..80, Chaos::rage, Chaos::idle_with_old_builds);
}
