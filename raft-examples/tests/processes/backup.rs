//! Backups of `raft-kv` processes, and new clusters that begin with them.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use raft_test_clusters::{Client, PortBlock, Process, eventually, spawn};
use serde_json::{Value, json};

use crate::kv;
use crate::raftctl::{run, run_expecting_failure, run_expecting_success};

/// Returns the arguments of the first command that `raftctl restore` has printed. The first node's ports replace the guessed ones.
pub(crate) fn printed_start(said: &str, ports: &PortBlock) -> Vec<String> {
    let line = said.lines().find(|line| line.contains(" --listen ")).expect("a command");
    let mut words = Vec::from_iter(line.split_whitespace().skip(1).map(str::to_owned));
    for (option, address) in [("--http", ports.http(0)), ("--app", ports.app(0))] {
        if let Some(at) = words.iter().position(|word| word == option) {
            words[at + 1] = address;
        }
    }
    words
}

/// What a node logs at its start with `--pause-jobs`.
pub(crate) const JOBS_ARE_PAUSED: &str = "this node runs no jobs";

/// The new cluster refuses the members of the old one.
#[test]
fn backup_under_load_restores_a_new_cluster() {
    let mut cluster = kv::start(3);
    cluster.await_leader();
    let place = cluster.dir.clone();
    let file = place.join("one.backup");
    let new = place.join("new-1");
    let file = file.to_str().expect("text");
    let new = new.to_str().expect("text");
    let node = cluster.clients[1].clone();

    for number in 0..20 {
        cluster.write_until_accepted(&format!("k{number}"), &number.to_string());
    }
    // Other writes continue while the backup is made.
    let is_saved = AtomicBool::new(false);
    let output = std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in 0.. {
                if is_saved.load(Ordering::Relaxed) {
                    return;
                }
                assert_eq!(node.put(&format!("more-{number}"), "x", 30_000).expect("all nodes run").status, 200);
            }
        });
        let output = run(&["--node", node.base(), "backup", file, "--json"]);
        is_saved.store(true, Ordering::Relaxed);
        output
    });
    assert!(output.status.success(), "{output:?}");
    let saved: Value = serde_json::from_slice(&output.stdout).expect("an object");
    assert_eq!((&saved["cluster"], &saved["file"]), (&json!("test"), &json!(file)), "{saved}");
    assert_eq!(saved["bytes"].as_u64(), fs::metadata(file).ok().map(|file| file.len()));
    let again = run_expecting_failure(&["--node", node.base(), "backup", file]);
    assert!(again.contains("exists already") && again.contains("--force"), "{again}");
    (0..3).for_each(|at| cluster.terminate(at));

    let old = cluster.data_dir(0);
    let full = run_expecting_failure(&["restore", file, "--data-dir", old.to_str().expect("text")]);
    assert!(full.contains("is not empty"), "{full}");
    let said = run_expecting_success(&["restore", file, "--data-dir", new]);
    assert!(said.contains("raft-kv node --id 1 --cluster test") && said.contains("--join --id 2"), "{said}");
    assert!(said.contains(&format!("add 3={}", cluster.ports.raft(2))), "{said}");

    assert!(!said.contains("pause") && !said.contains("Warning"), "{said}");
    let restore_as = |cluster: &str, directory: &str, more: &str| {
        run_in_shell(&place, &format!("$0 restore one.backup --data-dir {directory} --cluster {cluster} {more}"))
    };
    assert!(!restore_as("test", "same-name", "").contains("pause"));
    let copy = restore_as("laptop", "at-old-address", "");
    assert!(copy.contains(&format!("Warning: {} is the address of node 1", cluster.ports.raft(0))), "{copy}");
    let copy = restore_as("laptop", "at-free-address", &format!("--address {}", cluster.ports.raft(3)));
    assert!(!copy.contains("Warning") && (0..3).all(|at| !copy.contains(&cluster.ports.raft(at))), "{copy}");
    assert!(copy.contains("To resume the jobs") && copy.contains("tasks, timers and routes still run"), "{copy}");

    // The first node starts with its usual options, apart from the directory.
    cluster.nodes[0].set("--data-dir", new).restart();
    let first = cluster.clients[0].clone();
    eventually("it leads alone", || cluster.leader_among([0]));
    for number in 0..20 {
        assert_eq!(first.get(&format!("k{number}"), 30_000).expect("it leads").text, number.to_string());
    }

    // An old member returns with its old directory.
    cluster.nodes[2].restart();
    eventually("it is refused", || cluster.nodes[2].printed().contains("another node refuses this one").then_some(()));
    cluster.nodes[2].kill();
    for at in [1, 2] {
        cluster.nodes[at].args = cluster.node_args(at, "--join");
        cluster.nodes[at].set("--data-dir", format!("new-{}", at + 1)).restart();
        run_expecting_success(&["--node", first.base(), "add", &format!("{}={}", at + 1, cluster.ports.raft(at))]);
    }
    cluster.nodes[0].kill();
    cluster.write_until_accepted("after", "the restore");
    let others: &[Client] = &cluster.clients[1..];
    assert!(others.iter().all(|node| node.get("k0", 30_000).is_ok_and(|answer| answer.text == "0")));
}

/// Runs a line of the shell in `place` that must succeed, and returns its output. `$0` is `raftctl`.
#[track_caller]
pub(crate) fn run_in_shell(place: &Path, line: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-c", line, env!("CARGO_BIN_EXE_raftctl")]).current_dir(place).stdout(Stdio::piped());
    let output = spawn(&mut command).wait_with_output().expect("a child of ours");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The restored cluster continues above the old indexes.
#[test]
fn piped_backup_verifies_and_restores() {
    let cluster = kv::start(1);
    cluster.write_until_accepted("x", "1");
    let place = &cluster.dir;
    let node = cluster.clients[0].base();
    let described = run_in_shell(place, &format!("$0 --node {node} backup - | tee one | $0 inspect -"));
    assert!(described.contains("of cluster \"test\"") && described.contains("Nothing is damaged"), "{described}");
    let object = |line: &str| serde_json::from_str::<Value>(&run_in_shell(place, line)).expect("an object");
    let index = object("$0 inspect one --json")["index"].as_u64();
    let above = |line: &str| object(line)["continues_above"].as_u64();
    assert_eq!(above("$0 restore one --data-dir kept --keep-indexes --json"), index);
    assert!(above("cat one | $0 restore - --data-dir piped --json") > Some(1 << 40));
    assert_eq!(
        above("cat one | $0 restore /dev/stdin --data-dir high --above 9000000000000000 --json"),
        Some(9 * 10_u64.pow(15))
    );
    let cut = run_in_shell(place, "head -c 300 one > cut; ! $0 inspect cut 2>&1");
    assert!(cut.contains("is damaged at byte"), "{cut}");
}

/// One backup finds no leader, and another one is interrupted.
#[test]
fn failed_backup_is_reported_and_leaves_no_file() {
    let mut cluster = kv::start(3);
    cluster.await_leader();
    cluster.nodes[1..].iter_mut().for_each(Process::kill);
    let file = cluster.path("one");
    let partial = cluster.path("one.partial");
    let args = ["--node", cluster.clients[0].base(), "backup", file.to_str().expect("text")];
    let said = run_expecting_failure(&[&args[..], &["--timeout", "500ms"]].concat());
    assert!(said.contains("a leader has to confirm") && !said.contains("stale"), "{said}");

    eventually("it has no leader", || cluster.clients[0].status().ok()?["leader_id"].is_null().then_some(()));
    let mut waiting = spawn(Command::new(env!("CARGO_BIN_EXE_raftctl")).args(args));
    eventually("it has begun", || partial.exists().then_some(()));
    run_in_shell(&cluster.dir, &format!("kill -INT {}", waiting.id()));
    assert_eq!(waiting.wait().expect("a child of ours").code(), Some(130));
    assert!(!partial.exists() && !file.exists());
}

/// Every build restores the backups of all earlier ones. A client of that time may still repeat its last write.
#[test]
fn released_backup_restores_with_sessions() {
    restore_and_repeat_write(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/1.backup"), 5);
    restore_and_repeat_write(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/2.backup"), 6);
}

/// `index` is that of the write which the backup's session remembers.
fn restore_and_repeat_write(file: &str, index: u64) {
    let mut cluster = kv::start(1);
    cluster.terminate(0);
    let new = cluster.path("new");
    let address = cluster.ports.raft(0);
    let directory = new.to_str().expect("text");
    run_expecting_success(&["restore", file, "--data-dir", directory, "--cluster", "test", "--address", &address]);

    cluster.nodes[0].set("--data-dir", directory).restart();
    let node = &cluster.clients[0];
    eventually("it leads alone", || cluster.leader_among([0]));
    assert_eq!(node.get("colour", 30_000).expect("it leads").text, "red");
    let headers = [("Raft-Client-Id", "till-7"), ("Raft-Sequence", "1")];
    let repeated = node.send_with("PUT", "/kv/shape", b"square", &headers).expect("it leads");
    assert_eq!(repeated.json(), json!({ "index": index, "previous": null }), "the answer of that time");
    assert_eq!(node.get("shape", 30_000).expect("it leads").text, "round");
}
