//! The command line of `raft-verify`.

use std::process::Command;

use serde_json::{Value, json};

/// Returns the exit code and the output.
fn raft_verify(arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_raft-verify")).args(arguments).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn report(arguments: &[&str]) -> (Option<i32>, Value) {
    let (code, out) = raft_verify(&[arguments, &["--json"]].concat());
    (code, serde_json::from_str(&out).expect("one object"))
}

#[test]
fn complete_scope_exits_with_zero() {
    let (code, report) = report(&["--scope", "removal"]);
    let fields = ["scope", "states", "complete", "violation"].map(|field| report[field].clone());
    assert_eq!((code, fields), (Some(0), [json!("removal"), json!(5_088), json!(true), Value::Null]));
    assert!(report["seconds"].is_f64());
}

#[test]
fn scope_beyond_the_memory_limit_is_incomplete() {
    let (code, out) = raft_verify(&["--scope", "removal", "--memory-mb", "1"]);
    assert!(code == Some(1) && out.contains("out of memory; raise --memory-mb"), "{out}");
}

#[test]
fn unknown_scope_is_refused_with_a_similar_name() {
    let (code, out) = raft_verify(&["--scope", "two_term"]);
    assert!(code == Some(2) && out.contains("two_terms"), "{out}");
}

#[test]
fn counterexample_is_replayed_and_told_as_a_story() {
    let (code, report) = report(&["--scope", "example_unknown_disks"]);
    let found = &report["violation"];
    assert_eq!((code, &report["complete"], &found["replayed"]), (Some(1), &json!(false), &json!(true)));
    assert_eq!((&found["invariant"], &found["steps"]), (&json!("elected_by_a_majority"), &json!(7)), "{found:#}");
    let story: Vec<&str> = found["story"].as_array().expect("lines").iter().filter_map(Value::as_str).collect();
    assert!(story.contains(&"wipe n2") && story.iter().any(|line| line.contains("candidate => leader")), "{story:#?}");
}
