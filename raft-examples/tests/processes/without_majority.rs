//! What a node still serves without a majority.

use raft_test_clusters::{Client, Process, eventually};

use crate::kv;

#[test]
fn minority_serves_only_stale_reads_and_status() {
    let mut cluster = kv::start(3);
    cluster.write_until_accepted("x", "before");
    let leader = cluster.await_leader();
    // Keep the leader running, because it is the node most likely to serve requests wrongly.
    let survivor = cluster.clients[leader].clone();
    let others: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    eventually("the survivor has applied the write", || {
        survivor.get_stale("x").is_ok_and(|answer| answer.text == "before").then_some(())
    });
    for at in &others {
        cluster.nodes[*at].kill();
    }

    let mut refused = 0;
    for attempt in 0..6 {
        refused += u32::from(!assert_write_unavailable(&survivor, &format!("cut-off-{attempt}")));
        let read = survivor.get("x", 300).expect("an answer");
        assert_eq!(read.status, 503, "a linearizable read without a majority: {read:?}");
        let stale = survivor.get_stale("x").expect("an answer");
        assert_eq!((stale.status, stale.text.as_str()), (200, "before"));
        assert_eq!(survivor.status().expect("an answer")["node_id"], leader + 1);
    }
    let ready = survivor.send("GET", "/health/ready", b"").expect("an answer");
    assert!(
        ready.status == 503 && ready.json()["error"].is_string() && ready.json()["detail"].is_string(),
        "{ready:?}"
    );
    assert_eq!(survivor.send("GET", "/health/live", b"").expect("an answer").status, 200);
    println!("{refused} of 6 writes were certainly refused, the others may come back");

    cluster.nodes[others[0]].restart();
    cluster.write_until_accepted("x", "after");
    let read = eventually("service is back", || survivor.get("x", 2000).ok().filter(|answer| answer.status == 200));
    assert_eq!(read.text, "after");
}

#[test]
fn new_cluster_names_missing_initial_member() {
    let mut cluster = kv::cluster().with_founders(3, "");
    cluster.nodes[..2].iter_mut().for_each(Process::restart);
    let node = cluster.clients[0].clone();
    let waits = || node.status().ok().filter(|status| status["waiting_for"] == serde_json::json!([3]));
    eventually("two of three have met", waits);
    let answer = node.put("x", "1", 300).expect("an answer");
    let detail = answer.json()["detail"].as_str().expect("words").to_owned();
    assert!(answer.status == 503 && detail.contains("has not begun yet") && detail.contains("node 3"), "{answer:?}");
    cluster.nodes[2].restart();
    cluster.write_until_accepted("x", "1");
    eventually("it waits for nobody", || (node.status().ok()?["waiting_for"] == serde_json::json!([])).then_some(()));
}

/// Sends a write to a node that cannot commit it. Returns whether the response says that the write may still be
/// applied.
fn assert_write_unavailable(node: &Client, key: &str) -> bool {
    let answer = node.put(key, "x", 300).expect("an answer");
    assert_eq!(answer.status, 503, "a write without a majority: {answer:?}");
    let json = answer.json();
    assert!(json["error"].is_string(), "{answer:?}");
    assert!(json.as_object().is_some_and(|body| body.contains_key("leader_id")), "{answer:?}");
    answer.maybe_applied()
}
