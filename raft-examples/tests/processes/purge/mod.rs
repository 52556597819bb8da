//! `raftctl purge`. Each test looks for a deleted text in every file of every host, and finds it there before the purge.

mod embedded;
mod entities;

use std::fs;
use std::path::{Path, PathBuf};

use raft_test_clusters::{Process, ProcessCluster, Program, eventually};
use raft_tests::kv::event_source::EventSource;
use serde_json::json;

use crate::examples::example_path;
use crate::kv;
use crate::raftctl::{expect_success_on, json_output, run, run_expecting_failure};

const DELETED: &str = "zq7deleted4secret";
const KEPT: &str = "a value that stays";

fn files_with(text: &str, path: &Path) -> Vec<PathBuf> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().flat_map(|entry| files_with(text, &entry.path())).collect();
    }
    // Most of a log is zeros, which a build without optimization searches slowly.
    let bytes = fs::read(path).unwrap_or_default();
    let written = Vec::from_iter(bytes.chunks(4096).filter(|block| *block != [0; 4096])).concat();
    let has_text = String::from_utf8_lossy(&written).contains(text);
    Vec::from_iter(has_text.then(|| path.to_owned()))
}

/// The control: the text is even in the state, so a snapshot alone does not erase it.
#[track_caller]
fn assert_in_snapshot(path: &Path) {
    let files = files_with(DELETED, path);
    assert!(files.iter().any(|file| file.extension().is_some_and(|kind| kind == "snapshot")), "{files:?}");
}

#[track_caller]
fn assert_erased(path: &Path) {
    assert_eq!(files_with(DELETED, path), Vec::<PathBuf>::new());
    eventually("the search finds live data", || files_with(KEPT, path).pop());
}

#[test]
fn kv_is_erased_on_voters_and_learners_and_applies_no_retry() {
    let mut cluster = kv::start(3);
    let node = cluster.clients[0].clone();
    let address = cluster.start_joining_nodes(1).remove(0);
    expect_success_on(&node, &["add", &format!("4={address}"), "--learner"]);
    let mut quiet_watch = EventSource::new("prefix=quiet");
    eventually("the watch begins", || quiet_watch.connect(&node).filter(|status| *status == 200));
    let retries =
        [("/kv/a", &[("Raft-Client-Id", "ada"), ("Raft-Sequence", "1")][..]), ("/kv/b", &[("Idempotency-Key", "k")])];
    for (path, headers) in retries {
        node.served("PUT", path, DELETED, &[]);
        assert_eq!(node.served("DELETE", path, "", headers).json()["previous"], DELETED);
        node.served("PUT", path, KEPT, &[]);
    }
    for (at, node) in cluster.clients.iter().enumerate() {
        node.served("GET", "/kv/a", "", &[]);
        expect_success_on(node, &["snapshot"]);
        assert_in_snapshot(&cluster.data_dir(at));
    }
    for left in ["wal/damaged-0000000000.wal", "snapshots/1/received-00000000000000000002-1-60000-99aabbcc.tmp"] {
        fs::write(cluster.data_dir(1).join(left), DELETED).expect("a file");
    }

    assert_eq!(json_output(&node, &["purge"]), [json!({ "purged": true, "hosts": [1, 2, 3, 4], "groups": 1 })]);
    assert_erased(&cluster.dir);
    assert_eq!(EventSource::new("after=0").connect(&node), Some(410));
    node.served("PUT", "/kv/quiet", "news", &[]);
    assert_eq!(quiet_watch.next().expect("a connected watch goes on")["value"], "news");

    cluster.nodes.iter_mut().for_each(Process::kill);
    cluster.nodes.iter_mut().for_each(Process::restart);
    for (path, headers) in retries {
        assert!(node.served("DELETE", path, "", headers).maybe_applied());
        assert_eq!(node.served("GET", path, "", &[]).text, KEPT);
    }
}

#[test]
fn purge_names_the_node_that_cannot_confirm_it() {
    let mut cluster = kv::start(3);
    let node = cluster.clients[0].clone();
    let failure = |timeout| run_expecting_failure(&["--node", node.base(), "purge", "--timeout", timeout]);
    node.served("PUT", "/kv/a", DELETED, &[]);
    eventually("node 3 has the value", || files_with(DELETED, &cluster.data_dir(2)).pop());
    cluster.nodes[2].kill();
    node.served("PUT", "/kv/a", KEPT, &[]);
    assert!(failure("1s").contains("Node 3: it does not answer"));

    let limited = [cluster.args(2), vec!["--commands-version=3".to_owned()]].concat();
    cluster.nodes[2].restart_with(limited);
    eventually("the limit is reported", || failure("60s").contains("Node 3: it limits the version").then_some(()));
    let args = cluster.args(2);
    let copy = cluster.data_dir(1).join("before-recovery-1");
    cluster.nodes[2].kill();
    cluster.nodes[2].restart_with(args);

    fs::create_dir(&copy).expect("a directory");
    let output = run(&["--node", node.base(), "purge", "--json"]);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        !output.status.success() && printed.contains("Node 2: a recovery or a repair has left old data"),
        "{output:?}"
    );
    fs::remove_dir(copy).expect("the purge has left it");

    assert_eq!(node.served("POST", "/raft/purge?group=1", "", &[]).status, 400);
    expect_success_on(&node, &["purge"]);
    assert_erased(&cluster.dir);
}

#[test]
fn sqlite_service_is_erased() {
    let program = Program::server(example_path("sqlite_service"));
    let mut dev = ProcessCluster::new(program, kv::ELECTION_TIMEOUT_MS).with_dev(3);
    let service = &mut dev.nodes[0];
    let ports = &dev.ports;
    let [.., app_base] = dev.ports.bases();
    service.set("--app-base", app_base).restart();
    // The first purge moves the text from SQLite's log into its main file.
    ports.app_client(0).served("PUT", "/notes/a", &DELETED.repeat(2_000), &[]);
    expect_success_on(&ports.client(0), &["purge"]);
    ports.app_client(0).served("PUT", "/notes/a", KEPT, &[]);
    assert_eq!(files_with(DELETED, &dev.dir).iter().filter(|file| file.ends_with("state.db")).count(), 3);
    expect_success_on(&ports.client(1), &["purge"]);
    assert_erased(&dev.dir);
    service.kill();
    service.restart();
    (0..3).for_each(|at| assert_eq!(ports.app_client(at).served("GET", "/notes/a", "", &[]).json(), KEPT));
}
