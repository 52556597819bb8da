//! Requests of web pages and proxies, and those with preconditions.

use raft_test_clusters::{PendingResponse, eventually};
use serde_json::json;

use super::Site;
use crate::kv;
use crate::raftctl::run_expecting_success;
use crate::tab::Tab;

#[test]
fn foreign_pages_change_nothing() {
    let site = Site::new();
    let _node = site.start("--allow-origin https://tools.example");
    let client = site.client();
    let send = |method, path, headers: &[(&str, &str)]| {
        let body = if method == "GET" { "" } else { r#"{"expect":null,"value":"x"}"# };
        let answer = client.send_with(method, path, body.as_bytes(), headers).expect("an answer");
        (answer.status, answer.json()["error"].clone())
    };
    let refused = (403, json!("foreign_page"));
    for path in ["/kv/a/cas", "/raft/log-level", "/raft/init", "/raft/snapshot", "/raft/transfer", "/raft/membership"] {
        for origin in ["http://other.test", "https://tools.example"] {
            assert_eq!(send("POST", path, &[("Origin", origin)]), refused, "{path}");
        }
    }
    assert_eq!(send("PUT", "/kv/a", &[("Origin", "http://other.test")]), refused);
    assert_eq!(send("GET", "/raft/backup", &[("Sec-Fetch-Site", "cross-site")]), refused);
    assert_eq!(send("GET", "/kv/a", &[("Host", "other.test:8101")]), refused);
    for host in ["tools.example", "upstream", "localhost:1"] {
        assert_eq!(send("GET", "/kv/a", &[("Host", host)]), (404, json!("no_such_key")), "{host}");
    }
    let through_proxy = [("Origin", "https://front.example"), ("Sec-Fetch-Site", "same-origin")];
    assert_eq!(send("POST", "/kv/a/cas", &through_proxy).0, 200);

    let head = |path: &str| {
        let request = format!(
            "HEAD {path} HTTP/1.1\r\nHost: localhost\r\nOrigin: https://tools.example\r\nConnection: close\r\n\r\n"
        );
        PendingResponse::send(&client, &request).answer()
    };
    for path in ["/raft/status", "/raft/metrics", "/raft/events", "/raft/log-level", "/raft/chaos", "/health/live"] {
        assert!(head(path).contains("access-control-allow-origin: https://tools.example"), "{path}");
    }
    assert!(!head("/kv/a").contains("access-control-allow-origin"), "the keys stay closed to other pages");
    assert!(head("/raft/events").contains("x-accel-buffering: no"));
    for path in ["/raft/events", "/watch", "/raft/backup"] {
        assert!(head(path).starts_with("HTTP/1.1 200") && !head(path).contains("content-length"), "{}", head(path));
    }
}

#[test]
fn preconditions_are_honoured_or_refused() {
    let site = Site::new();
    let _node = site.start("");
    let client = site.client();
    let send = |method, value: &str, header| {
        client.send_with(method, "/kv/x", value.as_bytes(), &[header]).expect("an answer")
    };
    assert_eq!(send("PUT", "first", ("If-None-Match", "*")).status, 200);
    for (method, header, status, error) in [
        ("PUT", ("If-None-Match", "*"), 412, "key_exists"),
        ("PUT", ("If-None-Match", "\"other\""), 400, "bad_precondition"),
        ("PUT", ("If-Match", "\"other\""), 400, "bad_precondition"),
        ("PUT", ("Content-Range", "bytes 0-2/5"), 400, "bad_precondition"),
        ("DELETE", ("If-None-Match", "*"), 400, "bad_precondition"),
        ("DELETE", ("If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT"), 400, "bad_precondition"),
    ] {
        let answer = send(method, "new", header);
        assert_eq!((answer.status, &answer.json()["error"]), (status, &json!(error)), "{method} {header:?}");
    }
    assert_eq!(send("GET", "", ("If-None-Match", "\"cached\"")).text, "first");
}

#[test]
fn members_learn_each_others_versions_and_http_addresses() {
    let mut cluster = kv::start(3);
    let urls: Vec<String> = cluster.clients.iter().map(|node| node.base().to_owned()).collect();
    // A follower that was restarted has met nobody yet.
    let restarted = (cluster.await_leader() + 1) % 3;
    cluster.terminate(restarted);
    cluster.nodes[restarted].restart();
    for node in &cluster.clients {
        let all = json!({ "1": urls[0], "2": urls[1], "3": urls[2] });
        eventually("it knows all", || (node.status().ok()?["http"] == all).then_some(()));
    }
    let version = run_expecting_success(&["--version"]);
    let members = run_expecting_success(&["--node", &urls[restarted], "members"]);
    assert_eq!(members.matches(version.trim().trim_start_matches("raftctl ")).count(), 3, "{version}{members}");
    let request =
        format!("GET /raft/status HTTP/1.1\r\nHost: localhost\r\nOrigin: {}\r\nConnection: close\r\n\r\n", urls[0]);
    assert!(PendingResponse::send(&cluster.clients[1], &request).answer().contains("access-control-allow-origin"));

    let Some(mut tab) = Tab::navigate(&urls[restarted], 1280, 800) else { return };
    tab.wait_for(
        "document.querySelectorAll('[data-node][data-role=follower], [data-node][data-role=leader]').length >= 3",
    );
}
