//! `raft-bench` runs, and reports what it has measured.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;

/// Runs `raft-bench` with these arguments, and returns its rows.
fn rows_of(arguments: &str) -> Vec<Value> {
    let mut bench = Command::new(env!("CARGO_BIN_EXE_raft-bench"));
    let bench = bench.args(arguments.split(' ')).arg("--json").stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = raft_test_clusters::spawn(bench).wait_with_output().expect("a child of ours");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}: {text}{}", output.status, String::from_utf8_lossy(&output.stderr));
    text.lines().map(|line| serde_json::from_str(line).expect("an object")).collect()
}

#[test]
fn actors_benchmark_prints_its_rows() {
    let rows = rows_of("actors --clients 2 --waiters 30 --timers 100 --run-ms 20 --repeat 1");
    assert_eq!(rows.len(), 3, "wake-up, waiters and timers: {rows:?}");
}

#[test]
fn sqlite_benchmark_compares_with_plain_sqlite_and_with_a_scan() {
    let rows = rows_of("sqlite --clients 2 --run-ms 20 --repeat 1 --scan-mb 1");
    let systems = Vec::from_iter(rows.iter().filter_map(|row| row["system"].as_str()));
    assert_eq!(systems, ["sqlite", "raft-actor", "ratio", "without scan", "with scan", "ratio"]);
}

#[test]
fn state_benchmark_times_each_step() {
    let row = rows_of("state --keys 2000 --payload 100").remove(0);
    assert!(row["state_bytes"].as_u64() > Some(2000 * 100), "{row}");
    for step in ["copy", "snapshot", "backup", "new_member"] {
        assert!(row["steps"][step]["seconds"].is_f64(), "{row}");
    }
}

#[test]
fn help_desk_benchmark_compares_the_example_with_its_variants() {
    let rows = rows_of("help-desk --tickets 30 --clients 2 --requests 5 --repeat 1");
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["request"])), ["page", "change", "open"]);
    for figure in ["atomic_to_plain", "table_to_handwritten", "metrics_percent"] {
        assert!(rows.iter().all(|row| row[figure].is_f64()), "{rows:?}");
    }
}

#[test]
fn maps_benchmark_times_both_maps() {
    let rows = rows_of("maps --entries 100 --writes 5 --repeat 1");
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["map"])), ["StateMap", "BTreeMap"]);
    for time in ["write_ms", "panic_ms", "failover_ms"] {
        assert!(rows.iter().all(|row| row[time].is_f64()), "{rows:?}");
    }
}

#[test]
fn services_benchmark_compares_an_actor_with_raft_kv_also_at_a_distance() {
    let rows = rows_of("services --clients 2 --seconds 1 --repeat 1");
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["system"])), ["raft-kv", "actor", "bare handler"]);
    assert!(rows[1]["share_of_raft_kv"]["median"].is_f64(), "{rows:?}");
    let rows = rows_of("services --clients 2 --seconds 1 --repeat 1 --round-trip-ms 20");
    assert!(rows.len() == 2 && rows[1]["ops_per_s_limit"] == 100.0, "{rows:?}");
}

#[test]
fn postgres_benchmark_compares_with_real_servers() {
    if Command::new("initdb").arg("--version").output().is_err() {
        // Do not use `eprintln!`, because the test runner hides its output when a test passes.
        let skipped = "SKIPPED postgres_benchmark_compares_with_real_servers: there is no initdb on the PATH";
        let _ = writeln!(std::io::stderr(), "{skipped}");
        return;
    }
    let rows =
        rows_of("postgres --loads hot-row,mix --clients 2 --commit-delay 300 --seats 100 --seconds 1 --repeat 1");
    let systems = ["actor", "postgres", "postgres without a standby"];
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["system"])), systems.repeat(2));
    assert!(rows[4]["actor_ratio"]["median"].is_f64() && rows[4]["setting"] == "commit_delay = 300", "{rows:?}");
}

#[test]
fn switch_benchmark_times_the_pause_and_compares_the_throughput() {
    let rows = rows_of("switch --state-mb 1 --clients 2 --entries 20 --repeat 1");
    let paused = rows.iter().filter(|row| row["pause_seconds"].is_f64());
    let kinds = Vec::from_iter(paused.filter_map(|row| row["state"].as_str()));
    assert_eq!(kinds, ["large-values", "small-entries", "entities", "sqlite"]);
    assert!(rows[0]["new_member_seconds"].is_f64() && rows[4]["ratio"].is_f64(), "{rows:?}");
}

#[test]
fn entities_benchmark_compares_and_moves_shards() {
    let rows = rows_of(
        "entities --entities 500 --shards 4 --clients 4 --seconds 1 --repeat 1 --timeout-ms 120000 --followers 50 \
         --bank-shards 1,2 --connections 6",
    );
    let row = |field: &str, name: &str| {
        rows.iter().find(|row| row[field] == name).unwrap_or_else(|| panic!("no {name} in {rows:?}"))
    };
    for ratio in ["calls/groups", "calls/keyed", "transfers/calls"] {
        assert!(row("of", ratio)["median"].is_f64(), "{rows:?}");
    }
    if cfg!(target_os = "linux") {
        assert_eq!(row("measured", "idle_entity")["entities"], 500);
    }
    assert!(row("measured", "scan")["entities"] == 500 && row("measured", "followers")["followers"] == 50, "{rows:?}");
    assert!(row("system", "purchases")["errors"] == 0 && row("request", "transfer")["shards"] == 1, "{rows:?}");
    let moved = row("measured", "move");
    assert!(moved["calls"].as_u64() > Some(0) && moved["failed_calls"] == 0, "{moved}");
    assert!(moved["moved_shards"] == 3 && moved["entities"] == 500, "{moved}");
}

#[test]
fn supervision_benchmark_compares_each_request_with_and_without_panics() {
    crate::bank::wait_for_turn();
    let rows = rows_of("entities --only supervision --entities 100 --shards 2 --connections 3 --seconds 1 --repeat 1");
    assert!(rows.len() == 6 && rows.iter().all(|row| row["ratio"].is_f64()), "{rows:?}");
}

/// The benchmark issues its own certificates, and has its own types for the requests of `raft-kv`.
#[test]
fn benchmark_reads_and_writes_processes_over_tls() {
    let row = rows_of("--threads processes --tls --nodes 1 --clients 2 --reads 50 --entries 20").remove(0);
    assert!(row["tls"] == true && row["errors"] == 0, "{row}");
}
