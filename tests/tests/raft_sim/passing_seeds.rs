//! Seeds that must pass.

use std::ops::Range;
use std::process::ExitCode;

use clap::Parser;
use raft_tests::length::scaled;
use raft_tests::raft_sim::{self, Options};
use serde_json::Value;

/// Runs the seeds, or a few short ones in a short test run. All checks must pass. Returns the summary if all seeds ran,
/// because only then is every fault and situation expected to come up.
pub(crate) fn assert_seeds_pass(seeds: Range<u64>, arguments: &[&str]) -> Option<Value> {
    let end = seeds.start + scaled(seeds.end - seeds.start);
    let range = format!("{}..{end}", seeds.start);
    let mut arguments = [&["raft-sim", "--json", "--seeds", &range], arguments].concat();
    if let Some(at) = arguments.iter().position(|word| *word == "--virtual-seconds").filter(|_| end < seeds.end) {
        arguments[at + 1] = "4";
        // The scripts have tests of their own.
        arguments.retain(|word| *word != "--no-scripts");
        arguments.push("--no-scripts");
    }
    let options = Options::try_parse_from(arguments).unwrap_or_else(|error| panic!("{error}"));
    let mut out = Vec::new();
    let code = raft_sim::main(&options, &mut out).expect("there is room");
    let text = String::from_utf8(out).expect("it prints text");
    assert_eq!(code, ExitCode::SUCCESS, "{text}");
    let summary: Value = serde_json::from_str(text.lines().last().expect("a summary")).expect("an object");
    assert_eq!(summary["seeds"], end - seeds.start);
    assert_eq!(summary["histories"]["undecided"], 0, "of {}", summary["histories"]);
    (end >= seeds.end).then_some(summary)
}

/// What a script does depends only on the seed. Other tests of these seeds would mostly repeat the scripts, and leave them out.
#[test]
fn seeds_with_all_faults_pass() {
    let Some(summary) = assert_seeds_pass(0..24, &["--virtual-seconds", "20"]) else { return };
    // A fault that did not occur proves nothing.
    for (kind, count) in summary["faults"].as_object().expect("an object") {
        assert!(count.as_u64() >= Some(1), "{kind} happened {count} times");
    }
    // An idle cluster would pass all checks as well, so require a minimum number of writes.
    assert!(summary["acked_writes_per_virtual_second"].as_f64() >= Some(20.0), "{summary}");
}

#[test]
fn seeds_with_disk_machines_pass() {
    // Disks are rarely wiped, but these seeds include such a case.
    let Some(summary) = assert_seeds_pass(50..66, &["--virtual-seconds", "20", "--on-disk", "--no-scripts"]) else {
        return;
    };
    for kind in ["crash", "power_loss", "sync_failure", "disk_full", "bit_flip", "wiped_disk"] {
        assert!(summary["faults"][kind].as_u64() >= Some(1), "{kind}: {summary}");
    }
    assert!(summary["situations"]["snapshot_installed"].as_u64() >= Some(8), "{summary}");
    // The simulator starts the founding members with the previous version of commands, and upgrades them when they
    // restart.
    assert!(summary["situations"]["version_raised"].as_u64() >= Some(4), "{summary}");
}

#[test]
fn seeds_with_deferred_commits_that_fail_pass() {
    let faults = ["--virtual-seconds", "10", "--nodes", "3", "--faults", "sync_failure", "--on-disk"];
    let Some(summary) = assert_seeds_pass(200..206, &faults) else { return };
    assert!(summary["faults"]["sync_failure"].as_u64() >= Some(20), "{summary}");
}

#[test]
fn seeds_with_several_groups_pass() {
    let Some(summary) =
        assert_seeds_pass(12..22, &["--virtual-seconds", "20", "--groups", "3", "--clients", "3", "--no-scripts"])
    else {
        return;
    };
    let groups = &summary["groups"];
    assert_eq!(groups["runs_with_several"], summary["seeds"]);
    for count in ["begun", "destroyed", "stops"] {
        assert!(groups[count].as_u64() >= Some(2), "{count}: {groups}");
    }
}

#[test]
fn seed_with_a_hundred_groups_and_late_heartbeats_passes() {
    let groups = scaled(100).max(12);
    let flags = format!(
        "--virtual-seconds 2 --groups {groups} --nodes 3 --clients 2 --faults net,disk,crash,clock --no-scripts"
    );
    let summary = assert_seeds_pass(1..2, &flags.split(' ').collect::<Vec<_>>()).expect("one seed is never left out");
    assert!(groups < 100 || summary["situations"]["late_heartbeat"].as_u64() >= Some(10), "{summary}");
}

/// The run ends before its first fault, so the spare servers never become members.
#[test]
fn seed_without_its_planned_membership_changes_passes() {
    assert_seeds_pass(33..34, &["--virtual-seconds", "1", "--faults", "membership", "--clients", "1", "--no-scripts"]);
}

#[test]
fn seeds_with_instant_work_pass() {
    let Some(summary) = assert_seeds_pass(0..10, &["--virtual-seconds", "20", "--no-time", "true", "--no-scripts"])
    else {
        return;
    };
    for kind in ["crash", "power_loss", "sync_failure", "disk_full"] {
        assert!(summary["faults"][kind].as_u64() >= Some(1), "{kind}: {summary}");
    }
    // A disk whose syncs take no time cannot be slow.
    assert_eq!((&summary["faults"]["slow_disk"], &summary["faults"]["sync_stall"]), (&0.into(), &0.into()));
}

/// A check in the simulator ensures that no voter is replaced while it answers.
#[test]
fn seeds_with_automatic_replacement_pass() {
    let Some(summary) = assert_seeds_pass(0..10, &["--virtual-seconds", "40", "--replace", "--no-scripts"]) else {
        return;
    };
    assert!(summary["faults"]["membership_change"].as_u64() >= Some(3), "{summary}");
}

#[test]
fn clusters_losing_majority_stall_safely() {
    let Some(summary) = assert_seeds_pass(0..10, &["--virtual-seconds", "20", "--faults", "all,lost", "--no-scripts"])
    else {
        return;
    };
    assert!(summary["unbearable_losses"].as_u64() >= Some(7), "{summary}");
    assert!(summary["standstills"].as_u64() >= Some(1), "{summary}");
}

#[test]
fn clusters_recovered_from_one_server_keep_its_data() {
    // When this test was written, the state machine of seed 52104 had applied more than its damaged log had left.
    let Some(summary) =
        assert_seeds_pass(52100..52108, &["--virtual-seconds", "20", "--faults", "all,recovery", "--on-disk"])
    else {
        return;
    };
    assert!(summary["recoveries"].as_u64() >= Some(6), "{summary}");
}

#[test]
fn clusters_on_small_disks_get_their_space_back() {
    let Some(summary) =
        assert_seeds_pass(0..6, &["--virtual-seconds", "20", "--faults", "all,small_disks", "--no-scripts"])
    else {
        return;
    };
    assert!(summary["situations"]["full_disk_freed"].as_u64() >= Some(5), "{summary}");
    // When this was written, a server whose disk takes no time caught up between two periodic checks of its space.
    assert_seeds_pass(2367..2368, &[]);
}

/// A short test run leaves out the further runs of `--actors`.
#[test]
fn calls_to_an_address_keep_their_order() {
    let run =
        raft_sim::RunConfig { nodes: 3, lasting: std::time::Duration::from_secs(6), ..raft_sim::RunConfig::of(1) };
    raft_sim::run_ordered_calls(&run, false).unwrap_or_else(|failure| panic!("{failure}"));
}

/// In this run, a leader answers a read by its lease, and appends a configuration in the same step.
#[test]
fn lease_read_before_a_configuration_passes() {
    assert_seeds_pass(111_000_047..111_000_048, &["--replace"]);
}

/// In this run, a request arrives so late that only the whole history of its key explains its result.
#[test]
fn late_request_passes() {
    assert_seeds_pass(93_618_396_717_245..93_618_396_717_246, &["--replace"]);
}

/// In this run, a session keeps the lifetime that it was granted.
#[test]
fn session_with_a_granted_lifetime_passes() {
    assert_seeds_pass(93_618_396_717_094..93_618_396_717_095, &["--faults", "all,lost"]);
}

/// In this run, a report of a damaged log reaches the leader after the end of its repair.
#[test]
fn late_report_of_a_damage_passes() {
    assert_seeds_pass(223_997_344_788_673..223_997_344_788_674, &["--faults", "all,lost"]);
}

/// In this run, a member installs the snapshot of a group that has run no command, but has an entry with the time.
#[test]
fn snapshot_without_a_command_passes() {
    assert_seeds_pass(109_000_628..109_000_629, &["--virtual-seconds", "5", "--actors"]);
}

#[test]
fn seeds_with_a_leader_whose_clock_is_wrong_pass() {
    assert_seeds_pass(0..8, &["--actors", "--dates"]);
}

#[test]
fn seeds_with_replicated_actors_pass() {
    let Some(summary) = assert_seeds_pass(5..12, &["--virtual-seconds", "20", "--actors"]) else { return };
    for situation in ["message_delivered_again", "feed_compacted", "snapshot_installed"] {
        assert!(summary["situations"][situation].as_u64() >= Some(20), "{situation}: {summary}");
    }
    for situation in ["worker_failed_slowly", "worker_hung", "worker_panicked", "message_dropped"].into_iter().chain([
        "waiter_on_full_disk",
        "waiter_on_hanging_disk",
        "waiter_on_hanging_machine",
        "actor_upgraded",
        "library_upgraded",
        "old_build_met_unknown_command",
        "old_build_refused_snapshot",
    ]) {
        assert!(summary["situations"][situation].as_u64() >= Some(1), "{situation}: {summary}");
    }
}
