//! Times to live, listings and watches.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use raft_test_clusters::{Client, DEADLINE, PendingResponse, Response, eventually};
use raft_tests::length::scaled;
use serde_json::{Value, json};

use crate::kv;

pub(crate) fn send(node: &Client, method: &str, path: &str, body: &str) -> Response {
    node.send(method, path, body.as_bytes()).expect("the node answers")
}

/// Returns the changes that a node sends, until it fails.
pub(crate) fn watch(node: &Client, query: &str) -> impl Iterator<Item = Value> + use<> {
    let body = ureq::get(format!("{}/watch?{query}", node.base())).call().map(|response| response.into_body());
    let lines = body.into_iter().flat_map(|body| BufReader::new(body.into_reader()).lines().map_while(Result::ok));
    lines.filter_map(|line| serde_json::from_str(line.strip_prefix("data: ")?).ok())
}

#[test]
fn listing_has_pages_and_watch_continues_it() {
    let cluster = kv::start(3);
    let [first, second, third] = &cluster.clients[..] else { panic!("three nodes") };
    for key in ["b2", "a", "b1", "c", "b3"] {
        assert_eq!(send(first, "PUT", &format!("/kv/{key}"), key).status, 200);
    }
    let page = send(second, "GET", "/kv?prefix=b&limit=2", "").json();
    let item = |key| json!({ "key": key, "value": key });
    assert_eq!((&page["items"], &page["more"]), (&json!([item("b1"), item("b2")]), &json!(true)));
    let rest = send(second, "GET", "/kv?prefix=b&after=b2", "").json();
    assert_eq!((&rest["items"], &rest["more"]), (&json!([item("b3")]), &json!(false)));

    send(first, "DELETE", "/kv/a", "");
    send(first, "DELETE", "/kv/b1", "");
    send(first, "PUT", "/kv/b2?ttl=2s", "short");
    send(first, "PUT", "/kv/b2", "for ever");
    send(first, "POST", "/kv/b3/cas?ttl=2100ms", r#"{"expect":"b3","value":"a\nb"}"#);
    let changes: Vec<Value> = watch(third, &format!("prefix=b&after={}", page["index"])).take(5).collect();
    let seen: Vec<Value> =
        changes.iter().map(|change| json!([change["key"], change["value"], change["expired"]])).collect();
    let expected = json!([
        ["b1", null, false],
        ["b2", "short", false],
        ["b2", "for ever", false],
        ["b3", "a\nb", false],
        ["b3", null, true]
    ]);
    assert_eq!(json!(seen), expected);

    let resume =
        format!("GET /watch?after=0 HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID: {}\r\n\r\n", changes[3]["index"]);
    assert_eq!(PendingResponse::send(first, &resume).read_response("true}").matches("data: ").count(), 1);
    for (method, path) in
        [("PUT", "/kv/x?ttl=30"), ("PUT", "/kv/x?ttl=0s"), ("GET", "/kv?limit=0"), ("GET", "/watch?after=x")]
    {
        assert_eq!(send(first, method, path, "").json()["error"], "bad_parameter", "{method} {path}");
    }
}

#[test]
fn watch_of_another_history_is_gone() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    send(node, "PUT", "/kv/a", "x");
    let listing = send(node, "GET", "/kv", "").json();
    let history = listing["history"].as_u64().expect("a number");
    let path = |history| format!("/watch?after={}&history={history}", listing["index"]);
    for accepted in [0, history] {
        let response = ureq::head(format!("{}{}", node.base(), path(accepted))).call().expect("status 200");
        assert_eq!(response.headers()["Raft-History"], history.to_string());
    }
    assert_eq!(send(node, "HEAD", &path(history + 1), "").status, 410);
}

#[test]
fn watch_of_forgotten_changes_is_gone() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    let value = "x".repeat(1 << 20);
    let indexes: Vec<Value> = (0..33).map(|_| send(node, "PUT", "/kv/large", &value).json()["index"].clone()).collect();
    let gone = send(node, "GET", "/watch?after=0", "");
    assert_eq!((gone.status, &gone.json()["error"]), (410, &json!("compacted")));
    let oldest = gone.json()["oldest"].as_u64().expect("an index");
    assert_eq!(watch(node, &format!("after={}", oldest - 1)).next().expect("a change")["index"], indexes[2]);
}

/// Returns the lines of a watch, as a browser asks for it.
fn lines(node: &Client, query: &str) -> impl Iterator<Item = String> + use<> {
    let request = ureq::get(format!("{}/watch?{query}", node.base())).header("Accept", "text/event-stream");
    BufReader::new(request.call().expect("status 200").into_body().into_reader()).lines().map_while(Result::ok)
}

#[test]
fn watch_tells_its_position_first_while_it_skips_and_last() {
    let mut cluster = kv::start_with(1, "--history-changes 8");
    let node = cluster.clients[0].clone();
    let put = || send(&node, "PUT", "/kv/busy", "x").json()["index"].as_u64().expect("an index");
    let is_limited = || put() > 0 && node.send("HEAD", "/watch?after=0", b"").is_ok_and(|answer| answer.status == 410);
    eventually("the limit holds", || is_limited().then_some(()));
    assert_eq!(send(&node, "GET", "/watch?after=99999", "").status, 410);
    let before = put();
    let mut ids = lines(&node, "prefix=quiet").filter(|line| !["", "event: position", "data"].contains(&line.as_str()));
    let id = |line: String| line.strip_prefix("id: ").map(|id| id.parse::<u64>().expect("an index"));
    assert!(ids.next().and_then(id).expect("the first line") >= before);
    let last = (0..40).fold(0, |_, _| put());
    assert!(ids.by_ref().any(|line| id(line).expect("only positions") + 8 > last));
    cluster.terminate(0);
    let rest: Vec<String> = ids.collect();
    let [.., position, reason] = &rest[..] else { panic!("{rest:?}") };
    assert!(reason.starts_with(": "), "{rest:?}");
    cluster.nodes[0].restart();
    cluster.await_leader();
    let resumed = lines(&node, &format!("prefix=quiet&after={}", id(position.clone()).expect("a position"))).next();
    assert_eq!(resumed.as_ref(), Some(position));
    assert_eq!(send(&node, "GET", &format!("/watch?after={before}"), "").status, 410);
}

#[test]
fn browser_is_told_to_retry_while_there_is_no_leader() {
    let mut cluster = kv::start(3);
    cluster.await_leader();
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let node = &cluster.clients[0];
    assert_eq!(send(node, "GET", "/watch?timeout_ms=200", "").status, 503);
    let lines: Vec<String> = lines(node, "timeout_ms=200").collect();
    assert!(lines[0] == "retry: 1000" && lines[1].starts_with(": "), "{lines:?}");
}

#[test]
fn deleted_value_leaves_an_idle_history_at_its_age() {
    let cluster = kv::start_with(1, "--history-age 1s");
    let node = &cluster.clients[0];
    cluster.write_until_accepted("password", "hunter2-hunter2");
    send(node, "DELETE", "/kv/password", "");
    eventually("the history is empty", || {
        let backup = ureq::get(format!("{}/raft/backup", node.base())).call().ok()?.into_body().read_to_vec().ok()?;
        (!backup.windows(15).any(|bytes| bytes == b"hunter2-hunter2")).then_some(())
    });
    assert_eq!(send(node, "GET", "/watch?after=0", "").status, 410);
}

#[test]
fn held_back_version_refuses_ttl_and_watch() {
    let mut cluster = kv::start_with(1, "--commands-version 0");
    let node = cluster.clients[0].clone();
    let before = send(&node, "PUT", "/kv/old", "1").json()["index"].clone();
    for (method, path) in [("PUT", "/kv/x?ttl=1s&timeout_ms=500"), ("GET", "/watch?timeout_ms=500")] {
        assert_eq!(send(&node, method, path, "").json()["error"], "upgrade_pending");
    }
    cluster.terminate(0);
    let args = cluster.args(0);
    cluster.nodes[0].restart_with(args[..args.len() - 2].to_vec());
    cluster.await_leader();
    assert_eq!(send(&node, "PUT", "/kv/x?ttl=1h", "").status, 200);
    assert_eq!(send(&node, "GET", &format!("/watch?after={}", before.as_u64().expect("an index") - 1), "").status, 410);
}

/// The watcher moves to the next node whenever its own fails. Each key is written once, in a session, and then expires.
#[test]
fn watch_and_ttl_hold_while_leaders_are_killed() {
    const TTL: Duration = Duration::from_millis(700);
    let mut cluster = kv::start(3);
    let kills = 1 + scaled(8);
    let nodes = cluster.clients.clone();
    let keys = 30 * kills;
    let (seen, changes) = mpsc::channel();
    let watcher = thread::spawn(move || {
        let mut after = 0;
        let mut count = 0;
        for node in nodes.iter().cycle() {
            for change in watch(node, &format!("after={after}")) {
                after = change["index"].as_u64().expect("an index");
                count += 1;
                if seen.send((change, Instant::now())).is_err() || count == 2 * keys {
                    return;
                }
            }
        }
    });
    let mut written = BTreeMap::new();
    let mut killed = 0;
    for key in 1..=keys {
        if key % 30 == 10 {
            killed = cluster.await_leader();
            cluster.nodes[killed].kill();
        } else if key % 30 == 20 {
            cluster.nodes[killed].restart();
        }
        let sent = Instant::now();
        let sequence = key.to_string();
        let path = format!("/kv/{key}?ttl={}ms", TTL.as_millis());
        let session = [("Raft-Client-Id", "a"), ("Raft-Sequence", &sequence)];
        let put = |node: &Client| node.send_with("PUT", &path, b"v", &session).ok().filter(|put| put.status == 200);
        let index =
            eventually("the write is accepted", || cluster.clients.iter().find_map(put)).json()["index"].clone();
        written.insert(sequence, (index, sent, 0));
    }
    for _ in 0..2 * keys {
        let (change, at) = changes.recv_timeout(DEADLINE).expect("the watch misses nothing");
        let (index, sent, count) = written.get_mut(change["key"].as_str().expect("a key")).expect("it was written");
        *count += 1;
        match count {
            1 => assert_eq!((&change["index"], &change["value"]), (&*index, &json!("v"))),
            // A slow machine can only make this longer.
            2 => assert!(change["expired"] == true && at >= *sent + TTL, "{change} after {:?}", at - *sent),
            _ => panic!("repeated: {change}"),
        }
    }
    watcher.join().expect("the watcher has seen everything");
}
