//! Tests the web page at `/` of every node: which other pages may read the node, who may stop it, and the recordings
//! that the page shows.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use raft_test_clusters::{Client, PendingResponse, ProcessCluster, Response, eventually, spawn};
use serde_json::{Value, json};

use crate::{kv, raftctl};

const JSON: (&str, &str) = ("Content-Type", "application/json");

fn post_chaos(node: &Client, act: &str, id: u64) -> Response {
    let body = json!({ "act": act, "node": id }).to_string();
    node.send_with("POST", "/raft/chaos", body.as_bytes(), &[JSON]).expect("an answer")
}

/// Stops, pauses or isolates a node, or reverses that, which must succeed. Returns the node's new condition.
#[track_caller]
fn apply_chaos(node: &Client, what: &str, id: u64) -> Value {
    let answer = post_chaos(node, what, id);
    assert_eq!(answer.status, 200, "{what} {id}: {answer:?}");
    answer.json()
}

/// Waits until one of these nodes, counted from 1, leads in a term after `term`, and returns it.
fn await_leader_among(dev: &ProcessCluster, ids: &[u64], term: u64) -> u64 {
    eventually("one of them leads", || {
        let (at, status) = dev.leader_among(ids.iter().map(|id| *id as usize - 1))?;
        (status["term"].as_u64() > Some(term)).then_some(at as u64 + 1)
    })
}

#[test]
fn every_dev_node_serves_page_and_lists_peers() {
    let dev = kv::start_dev(3);
    for node in &dev.clients {
        let answer = PendingResponse::get(node, "/").answer();
        let (head, page) = answer.split_once("\r\n\r\n").expect("a head");
        let head = head.to_lowercase();
        assert!(head.starts_with("http/1.1 200") && page.starts_with("<!doctype html>"), "{head}");
        assert!(head.contains("content-security-policy: default-src 'none'") && head.contains("etag:"), "{head}");
        assert!(!head.contains("content-encoding"), "{head}");
        let http = &node.status().expect("an answer")["http"];
        assert_eq!(
            *http,
            json!({ "1": dev.clients[0].base(), "2": dev.clients[1].base(), "3": dev.clients[2].base() })
        );
    }
    // The page of one node may read the other nodes, but a foreign page may not.
    let origin = format!(
        "GET /raft/status HTTP/1.1\r\nHost: x\r\nConnection: close\r\nOrigin: {}\r\n\r\n",
        dev.clients[0].base()
    );
    let answer = PendingResponse::send(&dev.clients[1], &origin).answer().to_lowercase();
    assert!(answer.contains(&format!("access-control-allow-origin: {}\r\n", dev.clients[0].base())), "{answer}");
    let stranger = origin.replace(dev.clients[0].base(), "http://evil.example");
    let answer = PendingResponse::send(&dev.clients[1], &stranger).answer().to_lowercase();
    assert!(!answer.contains("access-control"), "{answer}");
}

#[test]
fn page_can_stop_pause_and_isolate_dev_nodes() {
    let mut dev = kv::start_dev(3);
    let mut leader = await_leader_among(&dev, &[1, 2, 3], 0);
    for (harm, repair) in [("stop", "resume"), ("pause", "unpause"), ("isolate", "heal")] {
        let node = &dev.clients[usize::try_from(leader).expect("small") - 1];
        let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
        let term = node.status().expect("an answer")["term"].as_u64().expect("a number");
        let harmed = apply_chaos(node, harm, leader);
        assert_eq!(harmed["node_id"], json!(leader));
        let next = await_leader_among(&dev, &others, term);
        let witness = &dev.clients[usize::try_from(next).expect("small") - 1];
        eventually("the others serve", || witness.put("x", harm, 5000).ok().filter(|put| put.status == 200));
        if harm == "stop" {
            let status = node.send("GET", "/raft/status", b"").expect("an answer");
            assert_eq!((status.status, &status.json()["error"]), (503, &json!("node_stopped")));
            assert_eq!(node.send("GET", "/", b"").expect("an answer").status, 200, "the page starts it again");
        }
        // Ask another node of the same process to repair this one.
        let repaired = apply_chaos(witness, repair, leader);
        let expected = json!({ "node_id": leader, "is_running": true, "is_paused": false, "is_isolated": false });
        assert_eq!(repaired, expected);
        eventually("it follows the others", || {
            let status = node.send("GET", "/raft/status", b"").ok().filter(|answer| answer.status == 200)?.json();
            (status["leader_id"].is_u64() && status["last_applied"].as_u64() > Some(1)).then_some(())
        });
        eventually("it has what they wrote", || (node.get("x", 5000).ok()?.text == harm).then_some(()));
        leader = await_leader_among(&dev, &[1, 2, 3], term);
    }
    assert_eq!(apply_chaos(&dev.clients[0], "restart", 2)["is_running"], json!(true));
    // A node that hangs does not keep the process from ending.
    apply_chaos(&dev.clients[0], "pause", 1);
    dev.terminate(0);
}

#[test]
fn stream_begins_with_the_whole_status() {
    let cluster = kv::start_with(1, "--label zone=b");
    let node = &cluster.clients[0];
    let text = PendingResponse::get(node, "/raft/events").read_response("}\n\n");
    let line = text.lines().find_map(|line| line.strip_prefix("data: ")).expect("an event");
    let first: Value = serde_json::from_str(line).expect("JSON");
    let mut status = node.status().expect("an answer");
    status["event"] = json!("status");
    let fields = |status: &Value| status.as_object().expect("an object").keys().cloned().collect::<BTreeSet<_>>();
    assert_eq!(fields(&first), fields(&status));
    assert_eq!((&first["labels"], &first["versions"]), (&json!({ "1": { "zone": "b" } }), &status["versions"]));
}

#[test]
fn stopped_leader_tells_no_more_than_a_killed_one() {
    let dev = kv::start_dev(3);
    let leader = await_leader_among(&dev, &[1, 2, 3], 0);
    let node = &dev.clients[usize::try_from(leader).expect("small") - 1];
    let mut events = PendingResponse::get(node, "/raft/events");
    events.read_response("append_entries_reply");
    apply_chaos(node, "stop", leader);
    let told = events.answer();
    assert!(!told.contains("timeout_now") && !told.contains(r#""event":"stopped""#), "{told}");
}

#[test]
fn page_is_read_only_without_allow_chaos() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    assert_eq!(node.send("GET", "/", b"").expect("an answer").status, 200);
    assert_eq!(
        node.send("GET", "/raft/chaos", b"").expect("an answer").json(),
        json!({ "allowed": false, "nodes": [] })
    );
    let refused = post_chaos(node, "stop", 1);
    assert_eq!((refused.status, &refused.json()["error"]), (403, &json!("chaos_not_allowed")));
    assert!(refused.text.contains("--allow-chaos"), "{refused:?}");
}

#[test]
fn chaos_is_accepted_only_from_own_page() {
    let cluster = kv::start_with(1, "--allow-chaos --http-peer 1=http://node-1:8101");
    let node = &cluster.clients[0];
    let own = node.base().strip_prefix("http://").expect("a plain address");
    let body = br#"{"act":"isolate"}"#;
    for (headers, status) in [
        (vec![JSON], 200),
        (vec![JSON, ("Origin", node.base())], 200),
        (vec![JSON, ("Origin", "http://evil.example")], 403),
        (vec![JSON, ("Origin", "http://evil.example"), ("Host", "evil.example")], 403),
        (vec![("Origin", node.base())], 400),
    ] {
        let answer = node.send_with("POST", "/raft/chaos", body, &headers).expect("an answer");
        assert_eq!(answer.status, status, "{headers:?} at {own}: {answer:?}");
    }
    for body in ["", "{}", r#"{"act":"explode"}"#, r#"{"act":"stop","node":2}"#] {
        let answer = node.send_with("POST", "/raft/chaos", body.as_bytes(), &[JSON]).expect("an answer");
        assert_eq!((answer.status, &answer.json()["error"]), (400, &json!("bad_act")), "{body}: {answer:?}");
    }
}

/// Returns the lines of a recording.
fn recording_lines(file: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

#[test]
fn recording_covers_all_nodes_and_ends_on_ctrl_c() {
    let dev = kv::start_dev(3);
    let file = dev.path("incident.jsonl");
    let record =
        |args: &[&str]| spawn(raftctl::command(&["--node", dev.clients[1].base(), "record"]).arg(&file).args(args));
    let recorder = record(&[]);
    eventually("all nodes are recorded", || {
        let begun = recording_lines(&file).iter().filter(|line| line["event"] == "status").count();
        (begun == 3).then_some(())
    });
    assert_eq!(dev.clients[0].put("x", "3", 20_000).expect("an answer").status, 200);
    let applied_by = |id: u64| move |line: &Value| line["event"] == "applied" && line["node"].as_u64() == Some(id);
    eventually("all have applied it", || {
        (1..=3).all(|id| recording_lines(&file).iter().any(applied_by(id))).then_some(())
    });
    let sent = Command::new("kill").args(["-INT", &recorder.id().to_string()]).status().expect("the kill command");
    assert!(sent.success());
    let ended = recorder.wait_with_output().expect("a child of ours");
    let said = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.status.success() && said.contains("events of node 1, 2, 3"), "{said}{ended:?}");
    let recorded = recording_lines(&file);
    assert_eq!((&recorded[0]["event"], &recorded[0]["version"]), (&json!("recording"), &json!(1)));
    assert!(recorded.iter().filter(|line| line["event"] == "status").all(|line| line["unix_ms"].is_u64()));

    let refused = record(&[]).wait_with_output().expect("a child of ours");
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && said.contains("choose another name"), "{said}");
    std::fs::remove_file(&file).expect("it is ours");
    let full = record(&["--max-bytes", "5k"]).wait_with_output().expect("a child of ours");
    let said = String::from_utf8_lossy(&full.stdout);
    assert!(full.status.success() && said.contains("--max-bytes"), "{said}");
    assert!(file.metadata().expect("it is there").len() <= 5_000);
}
