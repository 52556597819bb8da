//! A cluster is founded once, and a node says so if it is in the wrong one, or in none any more.

use std::fs;

use raft_test_clusters::{Client, Process, ProcessCluster, eventually};
use serde_json::json;

use crate::kv;
use crate::raftctl::{expect_failure_on, expect_success_on, json_output};

fn is_unready_as(node: &Client, error: &str) -> Option<()> {
    let answer = node.send("GET", "/health/ready", b"").ok()?;
    (answer.status == 503 && answer.json()["error"] == error).then_some(())
}

/// Starts three nodes that know the addresses of the first `seeds` of them, and waits until the first has met the others.
fn start_unfounded(seeds: usize) -> ProcessCluster {
    let mut cluster = ProcessCluster::new(kv::program(), 1_000);
    let seeds = Vec::from_iter((0..seeds).map(|at| cluster.ports.raft(at))).join(",");
    (0..3).for_each(|_| cluster.add(&format!("--join {seeds}")).restart());
    let first = &cluster.clients[0];
    eventually("the nodes meet", || (first.status().ok()?["joining"].as_array()?.len() == 2).then_some(()));
    cluster
}

/// The same command on an empty directory serves nothing.
#[test]
fn init_founds_only_once() {
    let mut cluster = start_unfounded(3);
    let [first, second] = &[0, 1].map(|at| cluster.ports.client(at));
    let waits = expect_success_on(first, &["status"]);
    assert!(waits.contains("raftctl init") && waits.contains("raftctl add"), "{waits}");

    assert_eq!(json_output(first, &["init"]), [json!({ "node_id": 1, "cluster": "test", "voters": [1, 2, 3] })]);
    assert_eq!(second.put("x", "kept", 30_000).expect("it runs").status, 200);
    for node in [first, second] {
        let again = expect_failure_on(node, &["init"]);
        assert!(again.contains("belongs to a cluster already"), "{again}");
    }

    // The founder loses its disk while no other member answers.
    cluster.nodes.iter_mut().for_each(Process::kill);
    cluster.destroy(0);
    cluster.nodes[0].restart();
    let write = eventually("it answers", || first.put("x", "lost", 5_000).ok());
    assert_eq!((write.status, write.maybe_applied()), (503, false), "{}", write.text);
    assert_eq!(first.status().expect("it runs")["voters"], json!([]));

    cluster.nodes[1..].iter_mut().for_each(Process::restart);
    eventually("the members meet it", || {
        let status = second.status().ok()?;
        (status["joining"][0]["is_reached"] == true && !status["leader_id"].is_null()).then_some(())
    });
    let exists = expect_failure_on(first, &["init"]);
    assert!(exists.contains("the cluster exists already"), "{exists}");
    expect_success_on(second, &["add", &format!("1={}", cluster.ports.raft(0))]);
    assert_eq!(first.get("x", 30_000).expect("it runs").text, "kept");
}

#[test]
fn removed_node_reports_removal_after_restart() {
    let mut cluster = kv::start(3);
    let leader = cluster.await_leader();
    let at = (leader + 1) % 3;
    expect_success_on(&cluster.clients[leader], &["remove", &(at + 1).to_string()]);
    eventually("it is told", || is_unready_as(&cluster.clients[at], "removed"));
    cluster.terminate(at);
    cluster.nodes[at].restart();
    eventually("it says so again", || is_unready_as(&cluster.clients[at], "removed"));
}

#[test]
fn separately_restored_nodes_are_not_ready() {
    let mut cluster = kv::start(3);
    cluster.write_until_accepted("x", "1");
    let file = cluster.path("backup").display().to_string();
    let node = cluster.clients[0].clone();
    expect_success_on(&node, &["backup", &file]);
    cluster.nodes.iter_mut().for_each(Process::kill);
    for at in 0..3 {
        let data_dir = cluster.data_dir(at).display().to_string();
        fs::remove_dir_all(&data_dir).expect("its directory");
        expect_success_on(&node, &["restore", &file, "--data-dir", &data_dir, "--id", &(at + 1).to_string()]);
        cluster.nodes[at].restart();
    }
    let wrong = eventually("at most one is ready", || {
        let wrong = cluster.clients.iter().filter(|node| is_unready_as(node, "wrong_cluster").is_some());
        Some(wrong.collect::<Vec<_>>()).filter(|wrong| wrong.len() >= 2)
    });
    assert_eq!(wrong[0].status().expect("it runs")["conflicts"][0]["reason"], "other_history");
}

/// Nodes 2 and 3 know only the address of node 1, and their logs have the old addresses of each other.
#[test]
fn members_that_all_move_find_each_other_through_a_third() {
    let mut cluster = start_unfounded(1);
    let clients = cluster.clients.clone();
    expect_success_on(&clients[0], &["init"]);
    cluster.nodes.iter_mut().for_each(Process::kill);
    (1..3).for_each(|at| cluster.nodes[at].set("--listen", cluster.ports.raft(at + 3)).restart());
    eventually("they run", || clients[1].status().and(clients[2].status()).ok());
    cluster.nodes[0].set("--election-priority", 0).restart();
    for client in &clients {
        eventually("all are ready", || client.send("GET", "/health/ready", b"").ok().filter(|got| got.status == 200));
    }
}
