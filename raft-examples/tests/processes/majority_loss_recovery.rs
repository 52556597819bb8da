//! Lets a node serve alone after the others were lost, and keeps old members out.

use raft_test_clusters::{ProcessCluster, eventually};
use serde_json::json;

use crate::kv;
use crate::raftctl::{expect_failure_on, expect_success_on, json_output};

/// New members join, and an old one is refused.
#[test]
fn single_survivor_recovers_and_regrows_cluster() {
    let mut cluster = kv::start(3);
    cluster.write_until_accepted("x", "before");
    cluster.await_leader();
    let survivor = 0;
    let old = 1;
    let node = cluster.clients[survivor].clone();
    eventually("the survivor has the write", || {
        node.get_stale("x").is_ok_and(|answer| answer.text == "before").then_some(())
    });
    let data_dir = cluster.data_dir(survivor).display().to_string();
    let unchecked = crate::raftctl::run(&["inspect", &data_dir]);
    let in_use = String::from_utf8_lossy(&unchecked.stdout);
    assert!(!unchecked.status.success(), "{in_use}");
    assert!(in_use.contains("node 1 of cluster test") && in_use.contains("A process uses it"), "{in_use}");
    assert!(expect_failure_on(&node, &["recover", "--data-dir", &data_dir]).contains("in use by another process"));
    cluster.nodes.iter_mut().for_each(|node| node.kill());

    let found = json_output(&node, &["inspect", "--data-dir", &data_dir]).remove(0);
    assert_eq!(found["groups"][0]["voters"], json!([1, 2, 3]), "{found}");
    assert_eq!(found["damage"], json!([]), "{found}");
    let intended = expect_success_on(&node, &["recover", "--data-dir", &data_dir]);
    assert!(intended.contains("Nothing was changed yet") && intended.contains("--yes"), "{intended}");
    let recovered = expect_success_on(&node, &["recover", "--data-dir", &data_dir, "--yes"]);
    assert!(recovered.contains("before-recovery-1") && recovered.contains("add 2="), "{recovered}");
    let again = json_output(&node, &["recover", "--data-dir", &data_dir, "--yes"]).remove(0);
    assert_eq!((&again["is_needed"], &again["copy"]), (&json!(false), &json!(null)), "{again}");

    cluster.nodes[survivor].restart();
    let read = eventually("it serves alone", || node.get("x", 2000).ok().filter(|answer| answer.status == 200));
    assert_eq!(read.text, "before");

    cluster.nodes[old].restart();
    let is_told = |at: usize, cluster: &ProcessCluster| {
        cluster.nodes[at].printed().contains("different clusters of the same name")
    };
    eventually("both sides say why", || (is_told(survivor, &cluster) && is_told(old, &cluster)).then_some(()));

    let addresses = cluster.start_joining_nodes(2);
    for (id, address) in [4, 5].iter().zip(&addresses) {
        expect_success_on(&node, &["add", &format!("{id}={address}")]);
    }
    let status = node.status().expect("an answer");
    assert_eq!(status["voters"], json!([1, 4, 5]), "{status}");
    // A new member belongs to the recovered cluster, and needs neither the survivor nor an old member.
    cluster.nodes[survivor].kill();
    let joined = &cluster.clients[3];
    eventually("the new members serve", || {
        joined.put("x", "after", 2000).is_ok_and(|answer| answer.status == 200).then_some(())
    });
    let left_out = cluster.clients[old].status().expect("an answer");
    assert_eq!(left_out["voters"], json!([1, 2, 3]), "the old member hears nothing of it: {left_out}");
}
