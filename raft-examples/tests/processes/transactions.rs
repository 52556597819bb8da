//! `POST /txn`, and the time that a key has left.

use raft_test_clusters::{PendingResponse, eventually};
use serde_json::{Value, json};

use crate::kv;
use crate::watches::{send, watch};

#[test]
fn only_the_holder_releases_a_lock() {
    let cluster = kv::start(3);
    let node = &cluster.clients[1];
    let take = r#"{"if":[{"key":"lock","equals":null}],"then":[{"put":"lock","value":"ada","ttl":"1h"},{"put":"n","value":"1"}]}"#;
    let once = [("Raft-Client-Id", "ada"), ("Raft-Sequence", "1")];
    let taken = [0, 2].map(|at| {
        cluster.clients[at].send_with("POST", "/txn?timeout_ms=30000", take.as_bytes(), &once).expect("an answer")
    });
    assert_eq!((taken[0].status, &taken[0].text), (200, &taken[1].text));

    for node in &cluster.clients {
        let left = |key: &str| {
            let answer = ureq::get(format!("{}/kv/{key}", node.base())).call().expect("it has a value");
            answer.headers().get("Raft-Ttl-Ms").and_then(|ms| ms.to_str().ok()?.parse::<u64>().ok())
        };
        let first = left("lock").expect("a time to live");
        assert!(first <= 3_600_000 && left("n").is_none(), "{first}");
        eventually("the time falls without a write", || left("lock").filter(|left| *left < first));
    }

    let release = |holder| json!({ "if": [{ "key": "x", "equals": null }, { "key": "lock", "equals": holder }], "then": [{ "delete": "lock" }] });
    let refused = send(node, "POST", "/txn", &release("bob").to_string());
    assert_eq!((refused.status, refused.json()), (409, json!({ "current": { "lock": "ada", "x": null } })));
    assert_eq!(send(node, "POST", "/txn", &release("ada").to_string()).status, 200);
    assert_eq!(send(node, "GET", "/kv/lock", "").status, 404);
}

#[test]
fn watch_that_is_cut_off_within_a_transaction_misses_nothing() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    let puts = Vec::from_iter((100..300).map(|key| json!({ "put": format!("p/{key}"), "value": "v".repeat(1000) })));
    let first = send(node, "POST", "/txn", &json!({ "then": puts }).to_string()).json()["index"].clone();
    send(node, "POST", "/txn", r#"{"then":[{"delete_prefix":"p/1"},{"put":"q","value":"last"}]}"#);
    let all: Vec<Value> = watch(node, "prefix=p/&after=0").take(300).collect();
    assert_eq!((&all[0]["txn"], &all[199]["index"], &all[299]["key"]), (&first, &first, &json!("p/199")));
    for (last_seen, resumes_at) in [(0, 0), (198, 0), (199, 200), (250, 200)] {
        let rest = watch(node, &format!("prefix=p/&after={}", all[last_seen]["index"]));
        assert!(rest.take(300 - resumes_at).eq(all[resumes_at..].iter().cloned()), "after change {last_seen}");
    }
    let stream = PendingResponse::get(node, &format!("/watch?after={first}")).read_response("last");
    assert_eq!(stream[..stream.find("p/199").expect("a change")].matches("id: ").count(), 1, "only the first position");
}

#[test]
fn transactions_wait_for_their_version() {
    let cluster = kv::start_with(1, "--commands-version 1");
    cluster.write_until_accepted("a", "1");
    let refused = send(&cluster.clients[0], "POST", "/txn?timeout_ms=300", r#"{"then":[{"delete":"a"}]}"#);
    assert_eq!((refused.status, &refused.json()["error"]), (503, &json!("upgrade_pending")));
}
