//! Which answers a cache may keep.

use raft_test_clusters::{Client, PendingResponse};

use super::Site;
use super::both_servers::board;

/// Returns the status of an answer, and its header `Cache-Control`.
fn status_and_rule(node: &Client, request: &str, headers: &str) -> String {
    let request = format!("{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n{headers}\r\n");
    let head = PendingResponse::send(node, &request).read_response("\r\n\r\n");
    let rule = head.lines().find_map(|line| line.strip_prefix("cache-control: "));
    format!("{} {}", head.split(' ').nth(1).expect("a status"), rule.unwrap_or("none"))
}

#[test]
fn no_cache_keeps_an_answer_of_the_store() {
    let site = Site::new();
    let _node = site.start("");
    let node = site.client();
    node.served("PUT", "/kv/a", "1", &[]);
    for (request, status) in [
        ("GET /kv/a", 200),
        ("PUT /kv/a", 200),
        ("GET /kv/absent", 404),
        ("PATCH /kv/a", 405),
        ("GET /kv", 200),
        ("POST /txn", 400),
        ("GET /watch", 200),
        ("GET /watch?after=999999", 410),
        ("GET /health/ready", 200),
        ("GET /raft/status", 200),
        ("GET /raft/events", 200),
        ("GET /raft/backup", 200),
        ("GET /raft/absent", 404),
        ("GET /absent", 404),
    ] {
        assert_eq!(status_and_rule(&node, request, ""), format!("{status} no-store"), "{request}");
    }
}

#[test]
fn only_the_library_forbids_caches_in_an_application() {
    let site = Site::new();
    let _node = board(&site, "serve", "--join").serving();
    for (request, headers, expected) in [
        ("GET /page", "", "200 none"),
        ("GET /silent", "", "200 none"),
        ("GET /after-read", "", "503 no-store"),
        ("GET /after-read", "Accept: text/event-stream\r\n", "200 no-store"),
        ("POST /notes/news", "Origin: https://other.example\r\n", "403 no-store"),
    ] {
        assert_eq!(status_and_rule(&site.client(), request, headers), expected, "{request}");
    }
}
