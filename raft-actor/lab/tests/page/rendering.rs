//! Tests that the picture shows what the servers report, and that the lab in the browser has the same events as the
//! native one.

use raft_lab::Lab;
use serde_json::{Value, json};

use crate::tab::Tab;

/// A script that returns what the picture shows of each server, with the names that the lab's view has for it.
const READ_PICTURE_JS: &str = r#"[...document.querySelectorAll("[data-node]")].map((server) => ({
    node_id: Number(server.dataset.node), role: server.dataset.role, term: Number(server.dataset.term),
    log: [...document.querySelectorAll(`[data-log="${server.dataset.node}"] [data-index]`)].map((entry) =>
        [Number(entry.dataset.index), Number(entry.dataset.entryTerm), entry.dataset.committed === "true"]),
}))"#;

/// Returns the id, role, term and log of each server from the simulation's state, in the form that `READ_PICTURE_JS` returns.
fn server_statuses(view: &Value) -> Value {
    let server = |server: &Value| {
        let commit = server["commit_index"].as_u64();
        let entry = |entry: &Value| json!([entry["index"], entry["term"], entry["index"].as_u64() <= commit]);
        let log: Vec<Value> = server["log"].as_array().into_iter().flatten().map(entry).collect();
        json!({ "node_id": server["node_id"], "role": server["role"], "term": server["term"], "log": log })
    };
    view["servers"].as_array().expect("servers").iter().map(server).collect()
}

fn call(lab: &mut Lab, request: &Value) -> Value {
    serde_json::from_str(&lab.call(&request.to_string())).expect("the lab answers in JSON")
}

#[test]
fn picture_matches_server_status() {
    let Some(mut tab) = Tab::open("") else { return };
    let actions = json!([
        [300_000, { "act": "clients", "count": 2, "every_us": 40_000 }],
        [420_000, { "act": "partition", "groups": [[1, 2], [3, 4, 5]] }],
        [900_000, { "act": "stop", "server": 4 }],
        [1_000_000, { "act": "heal_all" }],
    ]);
    let run = json!({ "version": 1, "seed": 7, "servers": 5, "settings": {}, "actions": actions });
    let _: bool = tab.get(&format!("raft.player.load({run})"));
    let mut native = Lab::default();
    call(&mut native, &json!({ "do": "load", "run": run }));
    for at_us in (0..=1_500_000).step_by(75_000) {
        tab.seek(at_us);
        call(&mut native, &json!({ "do": "seek", "to_us": at_us }));
        // Compare the picture with the native simulation after each of the next events.
        for _ in 0..5 {
            let view = call(&mut native, &json!({ "do": "view" }));
            assert_eq!(tab.get::<Value>(READ_PICTURE_JS), server_statuses(&view), "at {} us", view["now_us"]);
            let messages = "[...document.querySelectorAll('[data-message]')].map((message) => Number(message.dataset.message)).sort((a, b) => a - b)";
            let mut flying: Vec<u64> = view["messages"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|message| message["id"].as_u64())
                .collect();
            flying.sort_unstable();
            assert_eq!(tab.get::<Vec<u64>>(messages), flying, "at {} us", view["now_us"]);
            call(&mut native, &json!({ "do": "step" }));
            let _: bool = tab.get("raft.player.next(), true");
            tab.draw();
        }
    }
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn first_election_shown_has_one_candidate() {
    let Some(mut tab) = Tab::open("") else { return };
    tab.seek(400_000);
    let told: Vec<String> =
        tab.get("[...document.querySelectorAll('.sentences li > span')].map((one) => one.textContent)");
    let has = |part: &str| told.iter().filter(|sentence| sentence.contains(part)).count();
    assert_eq!(
        (has("votes for itself"), has("refuse"), has("and leads term"), has("would vote")),
        (1, 0, 1, 0),
        "{told:?}"
    );
}

#[test]
fn browser_and_native_lab_compute_same_events() {
    let Some(mut tab) = Tab::open("") else { return };
    // The tests of the native lab use the same table. Each line contains a hash, the number of events, the time, and
    // the run.
    let table = include_str!("../hashes.txt");
    for line in table.lines() {
        let [hash, events, to_us, run] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let answer: Value =
            tab.get(&format!("raft.call({{do: 'load', run: {run}}}), raft.call({{do: 'hash', to_us: {to_us}}})"));
        let known = json!({ "hash": hash, "events": events.parse::<u64>().expect("a number") });
        assert_eq!(answer, known, "raft-actor/page/lab.wasm is stale: run raft-actor/lab/build-wasm\n{run}");
    }
}
