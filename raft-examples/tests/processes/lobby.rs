//! The example `lobby`: two actors on three embedded nodes, with ids and dates from their handlers.

use std::time::SystemTime;

use raft_test_clusters::{Client, eventually};

use crate::chat::start_embedded;
use crate::raftctl::expect_success_on;

fn open_table(node: &Client, key: &str) -> String {
    let id = node.served("POST", "/tables", "ada", &[("Idempotency-Key", key)]).json();
    id.as_str().expect("an id").to_owned()
}

fn seconds_now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("a date after 1970").as_secs()
}

#[test]
fn ids_dates_and_quotas_survive_the_leader() {
    let began = seconds_now();
    let mut cluster = start_embedded("lobby");
    let leader = cluster.await_leader();
    let first = cluster.ports.client(leader);
    let id = open_table(&first, "first");
    let table = first.served("GET", &format!("/tables/{id}"), "", &[]).json();
    let opened = table["opened"]["secs_since_epoch"].as_u64().expect("a date");
    assert!((began - 1..=seconds_now() + 1).contains(&opened), "{table}");
    eventually("the build takes charge", || {
        cluster.clients[leader].status().ok()?["builds"]["in_charge"].as_str().map(drop)
    });

    cluster.nodes[leader].kill();
    let second = cluster.ports.client((leader + 1) % 3);
    assert_eq!(open_table(&second, "first"), id);
    assert_eq!(second.served("GET", &format!("/tables/{id}"), "", &[]).json(), table);
    assert_eq!(second.served("GET", "/quotas/ada", "", &[]).json(), 2);
    let used = expect_success_on(&cluster.clients[(leader + 1) % 3], &["export", "--path", "limiter.used"]);
    assert_eq!(used, "{\"ada\":1}\n", "an export shows the nested actor");
    assert_ne!(open_table(&second, "second"), id);
}
