//! Replaces all members over HTTP while clients write.

use raft_test_clusters::{Client, eventually};
use serde_json::{Value, json};

use crate::background_writers::Writers;
use crate::kv;

/// Sends a write to one node after another, as long as it certainly was not applied. Any other failure fails the test.
fn write_through_any_node(clients: &[Client], writer: usize, turn: usize, key: &str) {
    eventually("some node takes the write", || {
        for client in clients.iter().cycle().skip((writer + turn) % clients.len()).take(clients.len()) {
            let answer = client.put(key, key, 10_000).expect("no node is stopped that is still used");
            if answer.status == 200 {
                return Some(());
            }
            assert!(answer.status == 503 && !answer.maybe_applied(), "the write failed: {answer:?}");
        }
        None
    });
}

fn change_membership(node: &Client, wanted: Value) {
    let answer = node.send("POST", "/raft/membership?timeout_ms=60000", wanted.to_string().as_bytes());
    let answer = answer.expect("an answer");
    assert_eq!((answer.status, &answer.json()["voters"]), (200, &wanted["voters"]), "{answer:?}");
}

#[test]
fn cluster_adds_pending_nodes_if_allowed() {
    let mut cluster = kv::start_with(1, "--auto --label zone=a");
    cluster.write_until_accepted("x", "3");
    cluster.start_joining_nodes(2);
    eventually("all are voters", || (cluster.clients[2].status().ok()?["voters"] == json!([1, 2, 3])).then_some(()));
    assert_eq!(cluster.clients[2].get("x", 5_000).expect("an answer").text, "3");
    eventually("the last one knows the label of the first", || {
        (cluster.clients[2].status().ok()?["labels"] == json!({ "1": { "zone": "a" } })).then_some(())
    });
}

/// The `--peer` options of the others still name the old address.
#[test]
fn moved_members_address_is_recorded_in_log() {
    let mut cluster = kv::start(3);
    let at = (cluster.await_leader() + 1) % 3;
    let old = cluster.ports.raft(at);
    let new = cluster.ports.raft(3);
    let args = cluster.args(at).iter().map(|arg| arg.replace(&old, &new)).collect();
    cluster.nodes[at].terminate();
    cluster.nodes[at].restart_with(args);
    let id = (at + 1).to_string();
    let new = json!(new);
    eventually("all logs have the new address", || {
        let has_it = |client: &Client| client.status().is_ok_and(|status| status["addresses"][&id] == new);
        cluster.clients.iter().all(has_it).then_some(())
    });
}

#[test]
fn replacing_all_members_fails_no_write() {
    let mut cluster = kv::start_with(3, "--snapshot-every 100");
    let load = Writers::start(&cluster.clients, 8, write_through_any_node);
    eventually("the founders let go of the beginning of their logs", || {
        let lacks_the_beginning =
            |client: &Client| client.status().ok()?["first_log_index"].as_u64().filter(|at| *at > 1);
        cluster.clients.iter().all(|client| lacks_the_beginning(client).is_some()).then_some(())
    });
    let addresses = cluster.start_joining_nodes(3);
    let peers = json!({ "4": addresses[0], "5": addresses[1], "6": addresses[2] });
    change_membership(&cluster.clients[1], json!({ "voters": [1, 2, 3, 4, 5, 6], "peers": peers }));
    // Let the clients use the new nodes before the old ones lose their votes. The leader is one of the old ones.
    let new = &cluster.clients[3..].to_vec();
    load.switch_to_nodes(new);
    change_membership(&new[0], json!({ "voters": [4, 5, 6] }));
    load.await_progress();
    (0..3).for_each(|at| cluster.terminate(at));
    load.await_progress();
    for client in new {
        let status = client.status().expect("an answer");
        assert_eq!((&status["voters"], &status["learners"]), (&json!([4, 5, 6]), &json!([])), "{status}");
        // These nodes take no snapshots of their own, because they run without --snapshot-every. So each of their
        // snapshots was sent by the leader.
        let snapshot = status["snapshot_index"].as_u64();
        let first = status["first_log_index"].as_u64();
        assert!(snapshot > Some(0) && first > Some(1), "it got the log and no snapshot: {status}");
    }
    load.stop_and_verify(new);
}
