//! Backups of `raft-kv` processes, and new clusters that begin with them.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use crate::client::{Client, eventually};
use crate::cluster::{Cluster, start_kv};
use crate::process::{Process, spawn};
use crate::raftctl::{run, run_expecting_failure, run_expecting_success};

/// Returns the command line of an initial member with another data directory. With `joins`, the node joins a cluster.
fn args_with_data_dir(cluster: &Cluster, at: usize, data_dir: &Path, joins: bool) -> Vec<String> {
    let mut args = cluster.args(at);
    let place = args.iter().position(|arg| arg == "--data-dir").expect("each node has one");
    args[place + 1] = data_dir.display().to_string();
    while let Some(peer) = args.iter().position(|arg| arg == "--peer").filter(|_| joins) {
        args.drain(peer..peer + 2);
    }
    args.extend(joins.then(|| "--join".to_owned()));
    args
}

/// The new cluster refuses the members of the old one.
#[test]
fn backup_under_load_restores_a_new_cluster() {
    let mut cluster = Cluster::start(3);
    cluster.await_leader();
    let place = cluster.dir.path().to_owned();
    let (file, new) = (place.join("one.backup"), place.join("new-1"));
    let (file, new) = (file.to_str().expect("text"), new.to_str().expect("text"));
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
    assert!(said.contains(&format!("add 3={}", cluster.raft_address(2))), "{said}");

    // The first node starts with its usual options, apart from the directory.
    cluster.nodes[0] = start_kv(args_with_data_dir(&cluster, 0, Path::new(new), false), &place.join("new-1.txt"));
    let first = cluster.clients[0].clone();
    eventually("it leads alone", || (first.status().ok()?["role"] == "leader").then_some(()));
    for number in 0..20 {
        assert_eq!(first.get(&format!("k{number}"), 30_000).expect("it leads").text, number.to_string());
    }

    // An old member returns with its old directory.
    cluster.nodes[2].restart();
    eventually("it is refused", || cluster.nodes[2].printed().contains("another node refuses this one").then_some(()));
    cluster.nodes[2].kill();
    for at in [1, 2] {
        let output = place.join(format!("new-{}.txt", at + 1));
        let args = args_with_data_dir(&cluster, at, &place.join(format!("new-{}", at + 1)), true);
        cluster.nodes[at] = start_kv(args, &output);
        run_expecting_success(&["--node", first.base(), "add", &format!("{}={}", at + 1, cluster.raft_address(at))]);
    }
    cluster.nodes[0].kill();
    cluster.write_until_accepted("after", "the restore");
    let others: &[Client] = &cluster.clients[1..];
    assert!(others.iter().all(|node| node.get("k0", 30_000).is_ok_and(|answer| answer.text == "0")));
}

/// Runs a line of the shell in `place` that must succeed, and returns its output. `$0` is `raftctl`.
#[track_caller]
fn run_in_shell(place: &Path, line: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-c", line, env!("CARGO_BIN_EXE_raftctl")]).current_dir(place).stdout(Stdio::piped());
    let output = spawn(&mut command).wait_with_output().expect("a child of ours");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The restored cluster continues above the old indexes.
#[test]
fn piped_backup_verifies_and_restores() {
    let cluster = Cluster::start(1);
    cluster.write_until_accepted("x", "1");
    let (place, node) = (cluster.dir.path(), cluster.clients[0].base());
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
    let mut cluster = Cluster::start(3);
    cluster.await_leader();
    cluster.nodes[1..].iter_mut().for_each(Process::kill);
    let (file, partial) = (cluster.dir.path().join("one"), cluster.dir.path().join("one.partial"));
    let args = ["--node", cluster.clients[0].base(), "backup", file.to_str().expect("text")];
    let said = run_expecting_failure(&[&args[..], &["--timeout", "500ms"]].concat());
    assert!(said.contains("a leader has to confirm") && !said.contains("stale"), "{said}");

    eventually("it has no leader", || cluster.clients[0].status().ok()?["leader_id"].is_null().then_some(()));
    let mut waiting = spawn(Command::new(env!("CARGO_BIN_EXE_raftctl")).args(args));
    eventually("it has begun", || partial.exists().then_some(()));
    run_in_shell(cluster.dir.path(), &format!("kill -INT {}", waiting.id()));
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
    let mut cluster = Cluster::start(1);
    cluster.terminate(0);
    let (new, output) = (cluster.dir.path().join("new"), cluster.dir.path().join("new.txt"));
    let address = cluster.raft_address(0);
    let directory = new.to_str().expect("text");
    run_expecting_success(&["restore", file, "--data-dir", directory, "--cluster", "test", "--address", &address]);

    cluster.nodes[0] = start_kv(args_with_data_dir(&cluster, 0, &new, false), &output);
    let node = &cluster.clients[0];
    eventually("it leads alone", || (node.status().ok()?["role"] == "leader").then_some(()));
    assert_eq!(node.get("colour", 30_000).expect("it leads").text, "red");
    let headers = [("Raft-Client-Id", "till-7"), ("Raft-Sequence", "1")];
    let repeated = node.send_with("PUT", "/kv/shape", b"square", &headers).expect("it leads");
    assert_eq!(repeated.json(), json!({ "index": index, "previous": null }), "the answer of that time");
    assert_eq!(node.get("shape", 30_000).expect("it leads").text, "round");
}
