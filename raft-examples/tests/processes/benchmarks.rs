//! `raft-bench` runs, and reports what it has measured.

use std::process::Command;

use serde_json::Value;

#[test]
fn actors_benchmark_prints_its_rows() {
    let arguments = "actors --clients 2 --waiters 30 --timers 100 --run-ms 20 --repeat 1 --json".split(' ');
    let mut bench = Command::new(env!("CARGO_BIN_EXE_raft-bench"));
    let output = crate::process::spawn(bench.args(arguments).stdout(std::process::Stdio::piped())).wait_with_output();
    let output = output.expect("a child of ours");
    let text = String::from_utf8_lossy(&output.stdout);
    let rows: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect("an object")).collect();
    assert!(output.status.success() && rows.len() == 3, "wake-up, waiters and timers: {text}");
}
