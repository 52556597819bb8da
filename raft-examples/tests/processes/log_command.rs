//! The command `log` of services.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use raft_test_clusters::{ProcessCluster, Program, spawn};
use raft_tests::released::unpack_directory;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::examples::example_path;
use crate::kv;

const KV: &str = env!("CARGO_BIN_EXE_raft-kv");

fn start(program: impl AsRef<Path>, data_dir: &Path, options: &str) -> std::process::Child {
    let mut command = Command::new(program.as_ref());
    command.args(["log", "--data-dir"]).arg(data_dir).args(options.split_whitespace());
    spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()))
}

/// Returns the output and the notes of a run that ends with this code.
fn run(program: impl AsRef<Path>, data_dir: &Path, options: &str, code: i32) -> (String, String) {
    let Output { status, stdout, stderr } = start(program, data_dir, options).wait_with_output().expect("it ends");
    let [output, notes] = [stdout, stderr].map(|bytes| String::from_utf8(bytes).expect("text"));
    assert_eq!(status.code(), Some(code), "{notes}");
    (output, notes)
}

fn commands(program: impl AsRef<Path>, data_dir: &Path, options: &str) -> Vec<Value> {
    let (output, _) = run(program, data_dir, &format!("{options} --json"), 0);
    output.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let read = |path: PathBuf| match path.is_dir() {
        true => files(&path),
        false => [(path.clone(), fs::read(path).expect("a file"))].into(),
    };
    paths.flat_map(read).collect()
}

#[test]
fn log_shows_each_kind_of_write_beside_a_node_and_changes_nothing() {
    let mut cluster = kv::start(1);
    let node = cluster.clients[0].clone();
    let data_dir = cluster.data_dir(0);
    // A first key may raise the revision, and the snapshot that follows would replace the writes before it.
    node.served("PUT", "/kv/first", "", &[("Idempotency-Key", "first")]);
    node.served("POST", "/raft/snapshot", "", &[]);
    let in_session = [("Raft-Client-Id", "till"), ("Raft-Sequence", "1")];
    let writes = [("plain", &[][..]), ("session", &in_session), ("keyed", &[("Idempotency-Key", "k")])];
    let indexes = writes
        .map(|(key, headers)| node.served("PUT", &format!("/kv/{key}"), "\"1\"", headers).json()["index"].clone());

    let found = commands(KV, &data_dir, "");
    let [plain, session, keyed] =
        indexes.each_ref().map(|at| found.iter().find(|line| line["index"] == *at).expect("a line"));
    for (line, (key, _)) in [plain, session, keyed].into_iter().zip(writes) {
        assert_eq!(line["command"], json!({ "Put": { "key": key, "value": "\"1\"" } }));
        assert!(line["term"].as_u64() >= Some(1), "{line}");
    }
    assert_eq!((&session["client"], &session["sequence"]), (&json!("till"), &json!(1)));
    assert!(keyed["key_hash"].is_string() && plain["key_hash"].is_null(), "{found:?}");
    assert_eq!(plain["maybe_uncommitted"], false);
    assert_eq!(commands(KV, &data_dir, &format!("--from {}", indexes[1]))[0], *session);

    cluster.nodes[0].kill();
    let before = files(&data_dir);
    let (output, _) = run(KV, &data_dir, "", 0);
    assert!(output.contains(&format!("entry {}  term {}  {{\"Put\"", indexes[0], plain["term"])), "{output}");
    assert!(run(KV, &data_dir, "--from 9999", 0).1.contains("the log ends at"));
    assert!(run(KV, &data_dir, "--group 2", 2).1.contains("has no group 2; choose one of its groups: 1"));
    assert!(run(KV, &data_dir.join("none"), "", 2).1.contains("is no data directory"));
    assert!(run(example_path("bank"), &data_dir, "", 2).1.contains("run raft-kv log"));
    assert!(files(&data_dir) == before, "a file has changed");
}

#[test]
fn log_ends_quietly_when_its_reader_does() {
    let cluster = kv::start_dev(1);
    for _ in 0..8 {
        cluster.clients[0].served("PUT", "/kv/large", &"x".repeat(60_000), &[]);
    }
    let shared = cluster.path("data");
    assert!(run(KV, &shared, "", 2).1.contains("holds the nodes of dev"));
    let mut child = start(KV, &shared.join("1"), "");
    BufReader::new(child.stdout.take().expect("a pipe")).read_line(&mut String::new()).expect("a line");
    let Output { status, stderr, .. } = child.wait_with_output().expect("it ends");
    assert_eq!((status.code(), String::from_utf8_lossy(&stderr).as_ref()), (Some(0), ""));
}

#[test]
fn log_shows_the_calls_of_entities() {
    let bank = example_path("bank");
    let cluster = ProcessCluster::new(Program::server(&bank), 1_000).with_founders(1, "--shards 2").started();
    cluster.clients[0].served("POST", "/accounts/ada/deposit", r#"{"amount":5}"#, &[("Idempotency-Key", "k")]);
    let data_dir = cluster.data_dir(0);
    let group = raft_actor_entities::shard_of("ada", 2) + 2;
    let call = json!({ "type": "account", "key": "ada", "command": { "deposit": { "amount": 5 } } });
    for options in [String::new(), format!("--group {group} --from 2")] {
        let found = commands(&bank, &data_dir, &options);
        let is_call =
            |line: &Value| line["command"] == json!({ "KeyedCalls": [[call], ["k"]] }) && line["group"] == group;
        assert!(found.iter().any(is_call), "{found:?}");
        assert_eq!(found.iter().all(|line| line["group"] == group), !options.is_empty());
    }
    assert!(run(&bank, &data_dir, "--from 2", 2).1.contains("--from needs --group"));
    assert!(run(&bank, &data_dir, "--group 9", 2).1.contains("raftctl locate"));
}

#[test]
fn log_reads_released_data_and_names_its_snapshot() {
    let place = TempDir::new().expect("a temporary directory");
    for name in ["sqlite", "members"] {
        let pack = fs::read(format!("{}/../tests/released/5cf14c36/{name}.pack", env!("CARGO_MANIFEST_DIR")));
        unpack_directory(&pack.expect("it is there"), place.path()).expect("there is space");
    }
    let (output, notes) = run(example_path("sqlite_service"), &place.path().join("data"), "", 0);
    assert!(output.contains("INTO notes") && output.contains(r#"["d","last"]"#), "{output}");
    assert!(output.ends_with("(may be uncommitted)\n") && notes.contains("may be uncommitted"), "{output}{notes}");
    // No program of this build has the types of these commands.
    let (output, notes) = run(KV, &place.path().join("1/data"), "", 0);
    assert!(
        output.contains("filler") && notes.contains("a snapshot has replaced the entries through 55"),
        "{output}{notes}"
    );
}
