//! Clients that stop reading, and what they cost the others.

use std::io::{BufRead, BufReader};

use raft_test_clusters::{Client, PendingResponse, eventually};
use serde_json::{Value, json};

use crate::kv;

const WAITING_BYTES: &str = "raft_http_waiting_answer_bytes";

fn metric(node: &Client, name: &str) -> u64 {
    node.send("GET", "/raft/metrics", b"").expect("an answer").metric(name).expect("the node has this metric")
}

/// Returns a value of 1 MiB, which has 6 MiB as JSON.
fn large_value() -> String {
    "\u{1}".repeat(1 << 20)
}

/// Sends requests whose answers are never read, until the node refuses one.
fn stall_until_refused(node: &Client, request: &str) -> Vec<PendingResponse> {
    let mut stalled = Vec::new();
    loop {
        let mut reader = PendingResponse::send(node, request);
        let head = reader.read_response("\r\n\r\n");
        if head.starts_with("HTTP/1.1 503") {
            return stalled;
        }
        stalled.push(reader);
        assert!(stalled.len() < 50, "these answers have no budget: {head}");
    }
}

#[test]
fn stalled_listings_share_a_budget_and_delay_no_other_request() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    for (key, value) in [("big-1", large_value()), ("big-2", large_value()), ("small", "v".to_owned())] {
        cluster.write_until_accepted(key, &value);
    }
    let stalled = stall_until_refused(node, "GET /kv?consistency=stale&timeout_ms=500 HTTP/1.1\r\nHost: node\r\n\r\n");
    assert!(metric(node, WAITING_BYTES) <= 80 << 20);
    for path in ["/health/live", "/kv/small", "/kv?prefix=small", "/kv/big-1", "/"] {
        assert_eq!(node.send("GET", path, b"").expect("an answer").status, 200, "{path}");
    }
    drop(stalled);
    eventually("the budget is returned", || (metric(node, WAITING_BYTES) == 0).then_some(()));
    let listing = node.send("GET", "/kv", b"").expect("an answer").json();
    let expected = json!([{ "key": "big-1", "value": large_value() }]);
    assert!(listing["items"] == expected && listing["more"] == true, "a listing is limited by its size as JSON");
}

#[test]
fn write_whose_answer_finds_no_room_changes_nothing() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    cluster.write_until_accepted("big", &large_value());
    let body = r#"{"expect":null,"value":"v"}"#;
    let swap = format!("POST /kv/big/cas HTTP/1.1\r\nHost: node\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let stall = |_| {
        let mut reader = PendingResponse::send(node, &swap);
        reader.read_response("409 Conflict");
        reader
    };
    // The share of values has 96 MiB, and each answer has a little more than 6 MiB.
    let stalled: Vec<_> = (0..15).map(stall).collect();
    for method in ["PUT", "DELETE"] {
        let refusal = node.send(method, "/kv/big?timeout_ms=500", b"").expect("an answer");
        assert_eq!((refusal.status, &refusal.json()["maybe_applied"]), (503, &json!(false)), "{method}");
    }
    cluster.write_until_accepted("small", "v");
    drop(stalled);
    let deleted = node.send("DELETE", "/kv/big?timeout_ms=30000", b"").expect("an answer");
    assert!(deleted.json()["previous"] == large_value());
}

#[test]
fn stalled_watch_gives_its_memory_back_and_then_misses_nothing() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    let agent = ureq::Agent::config_builder().proxy(None).build().new_agent();
    let watch = agent.get(format!("{}/watch?timeout_ms=30000", node.base())).call().expect("a watch");
    assert_eq!(metric(node, "raft_http_watches"), 1);
    let changes = [("a", large_value()), ("b", "small".to_owned()), ("c", large_value())];
    for (key, value) in &changes {
        assert_eq!(node.put(key, value, 30_000).expect("an answer").status, 200);
    }
    eventually("the watch holds nothing", || (metric(node, WAITING_BYTES) == 0).then_some(()));

    let lines = BufReader::new(watch.into_body().into_reader()).lines().map(|line| line.expect("the watch goes on"));
    let events =
        lines.filter_map(|line| Some(serde_json::from_str::<Value>(line.strip_prefix("data: ")?).expect("JSON")));
    for ((key, value), event) in changes.iter().zip(events.chain([Value::Null])) {
        assert!(event["key"] == *key && event["value"] == *value, "{key}");
    }
    eventually("the watch is closed", || {
        node.put("d", "v", 30_000).expect("an answer");
        (metric(node, "raft_http_watches") == 0).then_some(())
    });
    assert_eq!(metric(node, "raft_http_readers_cut_off_total"), 0);
}
