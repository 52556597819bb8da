//! Only `--init` and `raftctl init` found a cluster, and no new cluster removes the backups of an earlier one.

use std::fs;

use raft_test_clusters::{Client, Process, ProcessCluster, Program, eventually};
use serde_json::{Value, json};

use crate::examples::example_path;
use crate::kv;
use crate::raftctl::{expect_failure_on, expect_success_on, json_output};

/// Returns nodes with `--peer` that get `--init` only where the test gives it.
fn nodes_with_peers(size: usize) -> ProcessCluster {
    let mut cluster = ProcessCluster::new(kv::program(), 1_000).with_founders(size, "");
    cluster.nodes.iter_mut().for_each(|node| node.may_found = false);
    cluster
}

fn start_with(cluster: &mut ProcessCluster, at: usize, more: &[&str]) {
    let args = cluster.args(at).into_iter().chain(more.iter().map(ToString::to_string)).collect();
    cluster.nodes[at].kill();
    cluster.nodes[at].restart_with(args);
}

fn await_unready(node: &Client, says: &str) {
    eventually(says, || {
        node.send("GET", "/health/ready", b"").ok().filter(|answer| answer.status == 503 && answer.text.contains(says))
    });
}

#[track_caller]
fn assert_init_is_refused(cluster: &mut ProcessCluster, at: usize) {
    for more in [&["--init"][..], &["--init", "--check"]] {
        start_with(cluster, at, more);
        assert_eq!(cluster.nodes[at].exited().code(), Some(2), "{}", cluster.nodes[at].printed());
        let printed = cluster.nodes[at].printed();
        let last = printed.lines().last().unwrap_or_default();
        assert!(last.contains("is founded already") && last.contains("Remove --init"), "{printed}");
    }
}

#[test]
fn peers_with_empty_directories_found_no_second_cluster() {
    let mut cluster = kv::start(3);
    cluster.write_until_accepted("seat", "ada");
    cluster.nodes.iter_mut().for_each(Process::kill);
    let unmounted = |cluster: &ProcessCluster, at| cluster.data_dir(at).with_extension("unmounted");
    (0..3).for_each(|at| fs::rename(cluster.data_dir(at), unmounted(&cluster, at)).expect("its directory"));
    let mut cluster = cluster.started();
    cluster.expect("they meet", |cluster| {
        (cluster.clients[0].status().ok()?["joining"].as_array()?.len() == 2).then_some(())
    });
    cluster.clients.iter().for_each(|node| await_unready(node, "--init"));
    assert!(cluster.nodes[0].printed().contains("check --data-dir"), "{}", cluster.nodes[0].printed());
    assert_eq!(cluster.clients[1].put("seat", "grace", 500).expect("it runs").status, 503);

    for at in 0..3 {
        cluster.destroy(at);
        fs::rename(unmounted(&cluster, at), cluster.data_dir(at)).expect("its directory");
    }
    assert_eq!(cluster.elected().clients[0].get("seat", 30_000).expect("it runs").text, "ada");
}

/// The operator first forgets `--init`, then gives it to one node only, and then stops a founder before all have met.
#[test]
fn init_may_be_repeated_until_the_cluster_is_founded() {
    let mut cluster = nodes_with_peers(3).started();
    cluster.clients.iter().for_each(|node| await_unready(node, "belongs to no cluster yet"));
    start_with(&mut cluster, 0, &["--init"]);
    await_unready(&cluster.clients[0], "has not met node 2, 3");
    cluster.nodes.iter_mut().for_each(Process::kill);

    start_with(&mut cluster, 0, &["--init", "--check"]);
    assert!(cluster.nodes[0].exited().success(), "{}", cluster.nodes[0].printed());
    (0..2).for_each(|at| start_with(&mut cluster, at, &["--init"]));
    await_unready(&cluster.clients[1], "has not met node 3");
    // This directory remembers the order.
    start_with(&mut cluster, 1, &[]);
    start_with(&mut cluster, 2, &["--init"]);
    cluster.write_until_accepted("x", "kept");
    for at in 0..3 {
        assert_eq!(cluster.clients[at].get("x", 30_000).expect("it runs").text, "kept");
        assert_init_is_refused(&mut cluster, at);
        start_with(&mut cluster, at, &[]);
        cluster.await_leader();
    }
}

#[test]
fn init_is_refused_from_a_variable_and_on_a_restored_directory() {
    let mut cluster = nodes_with_peers(1);
    cluster.nodes[0].variables.insert("RAFT_KV_INIT".to_owned(), "true".to_owned());
    let mut cluster = cluster.elected();
    let node = cluster.clients[0].clone();
    let file = cluster.path("backup").display().to_string();
    expect_success_on(&node, &["backup", &file]);
    start_with(&mut cluster, 0, &[]);
    assert_eq!(cluster.nodes[0].exited().code(), Some(2), "{}", cluster.nodes[0].printed());

    cluster.nodes[0].variables.clear();
    cluster.destroy(0);
    expect_success_on(&node, &["restore", &file, "--data-dir", &cluster.data_dir(0).display().to_string()]);
    assert_init_is_refused(&mut cluster, 0);
    start_with(&mut cluster, 0, &[]);
    cluster.write_until_accepted("x", "1");
}

#[test]
fn raftctl_init_needs_an_answer_from_every_address() {
    for has_join in [false, true] {
        let mut cluster = nodes_with_peers(if has_join { 0 } else { 4 });
        let addresses = [0, 1, 2, 3].map(|at| cluster.ports.raft(at));
        while cluster.nodes.len() < 4 {
            cluster.add(&format!("--join {}", addresses.join(",")));
        }
        cluster.nodes[..3].iter_mut().for_each(Process::restart);
        cluster.clients[..3].iter().for_each(|node| await_unready(node, "belongs to no cluster yet"));
        let first = &cluster.clients[0];
        let silent = expect_failure_on(first, &["init"]);
        assert!(silent.contains(&addresses[3]) && silent.contains("--without"), "{silent}");
        let mistyped = expect_failure_on(first, &["init", "--without", "127.0.0.1:1"]);
        assert!(mistyped.contains("is not among the addresses"), "{mistyped}");
        assert_eq!(first.status().expect("it runs")["voters"], json!([]));

        let founded = json_output(first, &["init", "--without", &addresses[2..].join(",")]);
        assert_eq!(founded[0]["voters"], json!([1, 2]));
    }
}

#[test]
fn keep_removes_only_backups_of_the_same_history() {
    for (program, options) in [(kv::program(), ""), (Program::server(example_path("bank")), "--shards 2")] {
        let mut cluster = ProcessCluster::new(program, 1_000).with_founders(1, options).started();
        let node = cluster.clients[0].clone();
        let series = cluster.path("series").display().to_string();
        let back_up = || -> Value {
            eventually("it is ready", || node.send("GET", "/health/ready", b"").ok().filter(|got| got.status == 200));
            json_output(&node, &["backup", &series, "--keep", "1"]).remove(0)
        };
        let mut foreign = Vec::new();
        for next_is_restored in [false, true, false] {
            let older = back_up();
            let newer = back_up();
            assert_eq!(newer["removed"], json!([older["file"]]), "{newer}");
            assert_eq!(newer["kept"].as_array().cloned().unwrap_or_default(), foreign, "{newer}");
            foreign.push(newer["file"].clone());

            cluster.destroy(0);
            if next_is_restored {
                let data_dir = cluster.data_dir(0).display().to_string();
                expect_success_on(
                    &node,
                    &["restore", newer["file"].as_str().expect("a name"), "--data-dir", &data_dir],
                );
            }
            cluster.nodes[0].may_found = !next_is_restored;
            cluster.nodes[0].restart();
        }
        assert_eq!(fs::read_dir(&series).expect("a directory").count(), 3);
    }
}
