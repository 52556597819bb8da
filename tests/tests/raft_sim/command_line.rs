//! The output and the exit code of the program.

use std::process::{Command, Output};

use raft_tests::length::scaled;
use serde_json::Value;

/// A small cluster, for tests of the output.
const SMALL: [&str; 7] = ["--nodes", "3", "--groups", "1", "--clients", "2", "--no-scripts"];

fn raft_sim(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_raft-sim")).args(arguments).output().expect("it was built")
}

fn lines(output: &Output) -> Vec<String> {
    String::from_utf8(output.stdout.clone()).expect("it prints text").lines().map(ToOwned::to_owned).collect()
}

/// Returns the summary, the last line of the output, without the values that depend on the machine.
fn summary(arguments: &[&str]) -> Value {
    let output = raft_sim(arguments);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let mut summary: Value = serde_json::from_str(lines(&output).last().expect("there is one")).expect("it is JSON");
    for key in ["seconds", "cpu_seconds", "events_per_second_and_core", "jobs"] {
        assert!(summary.as_object_mut().expect("an object").remove(key).is_some(), "{key}");
    }
    summary
}

#[test]
fn seed_range_ends_with_summary() {
    let run = ["--seeds", "0..6", "--virtual-seconds", "5", "--faults", "net,crash", "--json"];
    let summary = summary(&[run.as_slice(), &SMALL].concat());
    assert_eq!(summary["seeds"], 6);
    assert!(summary["virtual_seconds"].as_f64() >= Some(30.0), "{summary}");
    for count in ["events", "steps", "acked_writes", "answered_reads"] {
        assert!(summary[count].as_u64() > Some(100), "{count} of {summary}");
    }
    assert!(summary["faults"]["loss"].as_u64() > Some(0), "{summary}");
    assert!(summary["faults"].get("clock_jump").is_none(), "was not asked for: {summary}");
    assert_eq!(summary["histories"]["undecided"], 0);
    assert_eq!(summary["violations"], Value::Array(Vec::new()));
}

#[test]
fn time_limit_ends_a_range_of_seeds() {
    let output = raft_sim(&[
        "--seeds",
        "0..1000000000",
        "--disks",
        "--virtual-seconds",
        "0",
        "--jobs",
        "1",
        "--seconds-max",
        "1",
    ]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(lines(&output).iter().any(|line| line.ends_with("not run any more (--seconds-max)")), "{output:?}");
}

#[test]
fn runs_do_not_depend_on_parallelism() {
    let range = format!("1..{}", 1 + scaled(8).max(2));
    let seeds = [SMALL.as_slice(), &["--seeds", &range, "--virtual-seconds", "3", "--json", "--jobs"]].concat();
    assert_eq!(summary(&[&seeds[..], &["1"]].concat()), summary(&[&seeds[..], &["3"]].concat()));
}

#[test]
fn single_seed_prints_readable_report() {
    let output = raft_sim(&[["--seed", "1", "--virtual-seconds", "2"].as_slice(), &SMALL].concat());
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let lines = lines(&output);
    assert!(lines[0].starts_with("1 seed, "), "{lines:?}");
    assert_eq!(lines.last().map(String::as_str), Some("everything held"));
}

#[test]
fn recording_has_node_events_and_keeps_run_equal() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("run.jsonl");
    let run = ["--seed", "1", "--virtual-seconds", "2", "--faults", "crash", "--nodes", "3", "--groups", "1", "--json"];
    let recorded = summary(&[&run[..], &["--events", file.to_str().expect("text")]].concat());
    assert_eq!(recorded, summary(&run));
    let text = std::fs::read_to_string(file).expect("it was written");
    let events: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect("an object per line")).collect();
    assert_eq!((&events[0]["event"], &events[0]["common_clock"]), (&"recording".into(), &true.into()));
    for id in 1..=3 {
        let begins = |event: &&Value| event["event"] == "status" && event["node_id"] == id;
        assert!(events.iter().any(|event| begins(&event)), "node {id} begins with its status");
        assert!(events.iter().any(|event| event["event"] == "applied" && event["node"] == id), "node {id}");
    }
    let times: Vec<Option<u64>> = events[1..].iter().map(|event| event["at_us"].as_u64()).collect();
    assert!(times[0].is_some() && times.is_sorted(), "the time of the run, not that of the nodes");
}

#[test]
fn trace_prints_every_event() {
    let lines = lines(&raft_sim(&[["--seed", "1", "--virtual-seconds", "2", "--trace"].as_slice(), &SMALL].concat()));
    assert!(lines.iter().any(|line| line.contains("candidate => leader")), "{lines:?}");
    assert!(lines.iter().any(|line| line.contains("AppendEntries")), "{lines:?}");
}

#[test]
fn invalid_command_line_gives_advice() {
    for (arguments, advice) in [
        (&["--seeds", "9..3"][..], "say A..B with A below B"),
        (&["--seeds", "7"], "say A..B with A below B"),
        (&["--seed", "1", "--faults", "net,worms"], "say all, none, or some of net, disk"),
        (&["--seed", "1", "--virtual-seconds", "long"], "say seconds from 0 to"),
        (&["--seed", "1", "--only-faults", "3;4"], "say none, or some as in 3,7"),
        (&[], "--seed <N>"),
    ] {
        let output = raft_sim(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {output:?}");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains(advice), "{arguments:?}: {errors}");
    }
}

#[test]
fn help_shows_an_example() {
    let output = raft_sim(&["--help"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(lines(&output).iter().any(|line| line.trim() == "raft-sim --seeds 0..1000"), "{output:?}");
}
