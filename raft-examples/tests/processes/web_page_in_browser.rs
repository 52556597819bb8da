//! The page at `/` in a real browser: it shows the cluster that serves it, causes faults in nodes, and plays
//! recordings.

use std::sync::Arc;
use std::time::Duration;

use raft_test_clusters::{Client, eventually};
use raft_tests::raft_sim::{EventLogFile, RunConfig, attempt_recorded};
use raft_tests::register::Register;
use serde_json::{Value, json};

use crate::raftctl_credentials::{start_protected, succeed};
use crate::tab::Tab;
use crate::{kv, raftctl};

/// What the page draws of each server: its role and term, the last entry of its log, and the last committed one.
const READ_PICTURE_JS: &str = r#"[...document.querySelectorAll("[data-node]")].map((server) => {
    const entries = [...document.querySelectorAll(`[data-log="${server.dataset.node}"] [data-index]`)].map((one) => one.dataset);
    const last = (list) => list.length ? [Number(list.at(-1).index), Number(list.at(-1).entryTerm)] : null;
    return { node: Number(server.dataset.node), role: server.dataset.role, term: Number(server.dataset.term),
        last: last(entries), committed: last(entries.filter((one) => one.committed === "true")) };
})"#;

/// Returns the same values from the status of each node. For a stopped node, it only returns that the node is stopped.
fn reported_statuses(nodes: &[Client]) -> Vec<Value> {
    let report = |(id, node): (u64, &Client)| {
        let status = node.send("GET", "/raft/status", b"").expect("an answer");
        let status = if status.status == 200 { status.json() } else { return json!({ "node": id, "role": "stopped" }) };
        let entry = |field: &str| {
            let index = &status[field];
            let begins_before = |first: &&Value| first["index"].as_u64() <= index.as_u64();
            let term = status["log_terms"].as_array().expect("a list").iter().rfind(begins_before);
            term.map(|first| json!([index, first["term"]]))
        };
        json!({ "node": id, "role": status["role"], "term": status["term"], "last": entry("last_log_index"),
            "committed": entry("commit_index") })
    };
    (1..).zip(nodes).map(report).collect()
}

/// Waits until the page draws what the nodes report.
#[track_caller]
fn assert_shows(tab: &mut Tab, nodes: &[Client]) {
    eventually("the page draws what the nodes report", || {
        let before = reported_statuses(nodes);
        let mut drawn: Vec<Value> = tab.get(READ_PICTURE_JS);
        for server in drawn.iter_mut().filter(|server| server["role"] == "stopped") {
            *server = json!({ "node": server["node"], "role": "stopped" });
        }
        (drawn == before && reported_statuses(nodes) == before).then_some(())
    });
}

/// Clicks on a button of the selected server. The page may replace the button at any time, so this is done in one step.
fn click_server_button(tab: &mut Tab, label: &str) {
    let click = format!(
        "(() => {{ const all = [...document.querySelectorAll('#details button')]; \
         const button = all.find((one) => one.textContent === '{label}'); button?.click(); return Boolean(button); }})()"
    );
    eventually("the page shows the button", || tab.get::<bool>(&click).then_some(()));
}

/// The picture equals the status of the nodes while a user stops them on the page.
#[test]
fn live_picture_matches_node_status() {
    let dev = kv::start_dev(3);
    let Some(mut tab) = Tab::navigate(dev.clients[1].base(), 1280, 800) else { return };
    assert_eq!(dev.clients[0].put("x", "1", 20_000).expect("an answer").status, 200);
    assert_shows(&mut tab, &dev.clients);
    tab.wait_for("document.querySelector('#source').textContent.includes('cluster dev')");
    tab.wait_for("document.querySelector('#health').textContent.includes('majority: 3 of 3 voters · no lag')");

    let leader = dev.clients[0].status().expect("an answer")["leader_id"].clone();
    tab.click(&format!("[data-node='{leader}'] .disc"));
    click_server_button(&mut tab, "Stop");
    tab.wait_for(&format!("document.querySelector(`[data-node='{leader}']`).dataset.role === 'stopped'"));
    let others: Vec<&Client> =
        (1..).zip(&dev.clients).filter(|(id, _)| leader != json!(id)).map(|(_, node)| node).collect();
    eventually("the others serve", || others[0].put("x", "2", 5000).ok().filter(|put| put.status == 200));
    assert_shows(&mut tab, &dev.clients);
    click_server_button(&mut tab, "Resume");
    eventually("it runs", || {
        reported_statuses(&dev.clients).iter().all(|node| node["role"] != "stopped").then_some(())
    });
    assert_shows(&mut tab, &dev.clients);

    // The button switches to the lab, which simulates five servers, and back to the real cluster.
    tab.click("#live-button");
    tab.wait_for("raft.player.view.servers.length === 5 && !document.body.dataset.source");
    tab.click("#live-button");
    assert_shows(&mut tab, &dev.clients);
}

/// Waits until an element of the page contains a text. The page may be loading.
fn await_text(tab: &mut Tab, selector: &str, part: &str) {
    tab.wait_for(&format!("document.querySelector({})?.textContent.includes({})", json!(selector), json!(part)));
}

#[test]
fn page_follows_the_replacement_of_members() {
    let mut cluster = kv::start_with(3, "--label zone=b");
    let Some(mut tab) = Tab::navigate(cluster.clients[0].base(), 1280, 800) else { return };
    await_text(&mut tab, "[data-member='3'] [data-column=ready]", "yes");
    await_text(&mut tab, "[data-member='3']", &format!("{}{}", cluster.ports.raft(2), env!("CARGO_PKG_VERSION")));
    await_text(&mut tab, "[data-member='3'] [data-column=labels]", "zone=b");

    cluster.destroy(2);
    let joining = [cluster.args(2), vec!["--join".to_owned()]].concat();
    cluster.nodes[2].restart_with(joining);
    await_text(&mut tab, "#health", "S3 waits to be added again, with a new disk");
    await_text(&mut tab, "#member-table ul", &format!("add 3={}", cluster.ports.raft(2)));

    let address = cluster.start_joining_nodes(1).remove(0);
    await_text(&mut tab, "[data-member='4']", &format!("waiting{address}"));
    raftctl::expect_success_on(&cluster.clients[0], &["remove", "3"]);
    raftctl::expect_success_on(&cluster.clients[0], &["add", &format!("4={address}")]);
    await_text(&mut tab, "[data-member='4'] [data-column=ready]", "yes");
    assert!(!tab.text("#source").contains("--allow-origin"));
}

#[test]
fn page_advises_init_while_no_cluster_exists() {
    let mut cluster = kv::cluster();
    cluster.add("--join").restart();
    let node = cluster.ports.client(0);
    eventually("the node answers", || node.status().ok());
    let Some(mut tab) = Tab::navigate(node.base(), 1280, 800) else { return };
    await_text(&mut tab, "#member-table ul", "If the cluster is new, found it: raftctl --node ");
    assert!(tab.text("#health").ends_with("S1 belongs to no cluster yet"));
    let advice = tab.text("#member-table ul");
    assert!(advice.contains(" init. ") && !advice.contains(" add "), "{advice}");
    raftctl::expect_success_on(&node, &["init"]);
    await_text(&mut tab, "#health", "Leader S1");
}

/// Waits until the field of the form has the focus, and sends a text from it.
fn enter_token(tab: &mut Tab, text: &str) {
    tab.wait_for("document.activeElement.matches('#sign-in input')");
    tab.paste(text);
    tab.press("Enter");
}

#[test]
fn page_says_why_a_token_fails_and_signs_in_and_out() {
    let cluster = kv::cluster();
    let kept = succeed(&cluster, "$CTL token read ada --tokens tokens; cp tokens without-bob");
    let revoked = succeed(&cluster, "$CTL token read bob --tokens tokens");
    let cluster = start_protected(cluster.with_founders(2, "--tokens tokens"));
    let Some(mut tab) = Tab::navigate(cluster.clients[0].base(), 1280, 800) else { return };
    let await_cluster = |tab: &mut Tab| {
        await_text(tab, "body:not([data-sign-in]) #health", "majority: 2 of 2 voters");
        assert_eq!((tab.count("#sign-in"), tab.count("#health")), (0, 1));
    };
    for (text, says) in [
        ("wrong", "This node does not know the token"),
        ("“quoted”", "Character 1 (“, U+201C) cannot be part of a token"),
        ("zero\u{200b}width", "Character 5 (invisible, U+200B)"),
        ("токен", "Character 1 (т, U+0442)"),
    ] {
        enter_token(&mut tab, text);
        await_text(&mut tab, "#sign-in [role=alert]", says);
        assert_eq!((tab.count("#sign-in input[aria-invalid]"), tab.get::<u64>("sessionStorage.length")), (1, 0));
    }
    enter_token(&mut tab, &format!("Bearer {}", revoked.trim()));
    await_cluster(&mut tab);

    succeed(&cluster, "mv without-bob tokens");
    await_text(&mut tab, "#sign-in:not([hidden]) [role=alert]", "may have been revoked");
    assert_eq!((tab.count("#health, main"), tab.get::<String>("document.title")), (0, "▲ Not signed in · test".into()));
    enter_token(&mut tab, kept.trim());
    await_cluster(&mut tab);

    tab.click_text("#sign-button", "Sign out");
    tab.wait_for("document.activeElement.matches('#sign-in input')");
    assert_eq!(tab.get::<(u64, u64)>("[sessionStorage.length, raft.player.view.servers.length]"), (0, 0));
    assert_eq!(tab.text("#sign-in [role=alert]"), "");
}

/// The page is opened after the elections and after the removal, so it knows of both only from the nodes' histories.
#[test]
fn new_page_knows_alerts_that_began_before_it() {
    let mut cluster = kv::start(3);
    eventually("node 1 has seen four more terms", || {
        cluster.clients[0].send("POST", "/raft/transfer", b"{}").ok()?;
        let history = cluster.clients[0].send("GET", "/raft/metrics/history", b"").ok()?.json();
        (history["raft_term"].as_array()?.len() > 4).then_some(())
    });
    cluster.await_leader();
    raftctl::expect_success_on(&cluster.clients[0], &["remove", "3"]);
    let removed = json!({ "3": cluster.clients[2].base() });
    eventually("node 1 remembers it", || (cluster.clients[0].status().ok()?["removed_http"] == removed).then_some(()));
    let Some(mut tab) = Tab::navigate(cluster.clients[0].base(), 1280, 800) else { return };
    await_text(&mut tab, "#health", "frequent elections");
    await_text(&mut tab, "#health", "S3: node removed");
    await_text(&mut tab, "[data-member='3']", "removed");
}

/// Drops a recording on the page, and pauses it.
fn drop_recording(tab: &mut Tab, text: &str) {
    let _: bool = tab.get(&format!(
        "(() => {{ const data = new DataTransfer(); data.items.add(new File([{}], 'run.jsonl')); \
         return document.dispatchEvent(new DragEvent('drop', {{ dataTransfer: data, bubbles: true }})) || true; }})()",
        json!(text)
    ));
    tab.wait_for("document.body.dataset.source === 'recording'");
    let _: bool = tab.get("raft.player.pause(), true");
}

#[test]
fn recording_of_a_cluster_shows_that_a_node_was_cut_off() {
    let dev = kv::start_dev(3);
    let file = dev.path("incident.jsonl");
    let mut recorder = crate::raftctl::start(&dev.clients[0], &["record", file.to_str().expect("text")]);
    let recorded =
        |part: &str| eventually(part, || std::fs::read_to_string(&file).ok().filter(|text| text.contains(part)));
    recorded(r#""event":"status""#);
    for (act, event) in [("isolate", r#""event":"fault""#), ("heal", r#""event":"fault_ended""#)] {
        let body = json!({ "act": act, "node": 2 }).to_string();
        let answer =
            dev.clients[0].send_with("POST", "/raft/chaos", body.as_bytes(), &[("Content-Type", "application/json")]);
        assert_eq!(answer.expect("an answer").status, 200);
        recorded(event);
    }
    recorder.kill().and_then(|()| recorder.wait()).expect("a child of ours");

    let Some(mut tab) = Tab::navigate(dev.clients[0].base(), 1280, 800) else { return };
    drop_recording(&mut tab, &recorded(r#""kind":"isolate""#));
    tab.wait_for("document.querySelectorAll('[data-mark=fault]').length === 1");
}

#[test]
fn simulation_recording_plays_forward_and_back() {
    let dev = kv::start_dev(1);
    let Some(mut tab) = Tab::navigate(dev.clients[0].base(), 1280, 800) else { return };
    let file = dev.path("run.jsonl");
    let faults = "crash,loss".parse().expect("kinds of faults");
    let run = RunConfig { nodes: 3, groups: 1, lasting: Duration::from_secs(3), faults, ..RunConfig::of(5) };
    let recording = Arc::new(EventLogFile::create(&file, "a test").expect("a file"));
    assert!(attempt_recorded::<Register>(&run, false, Some(Arc::clone(&recording))).failed.is_none());
    recording.finish().expect("there is room");
    let text = std::fs::read_to_string(&file).expect("it was written");

    drop_recording(&mut tab, &text);
    let events: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect("an object")).collect();
    let end_us = events.last().and_then(|event| event["at_us"].as_u64()).expect("a time");
    assert_eq!(events.last().map(|event| &event["event"]), Some(&json!("verdict")));
    assert!(events.iter().any(|event| event["event"] == "fault") && tab.count("[data-mark=fault]") > 0);
    for at_us in [end_us / 2, end_us, end_us / 3, end_us] {
        tab.seek(at_us);
        for node in 1..=3 {
            let of_node = |event: &&Value| event["at_us"].as_u64() <= Some(at_us) && event["node"] == node;
            let last = |name: &str, field: &str| {
                events.iter().filter(of_node).rfind(|event| event["event"] == name).map(|event| event[field].clone())
            };
            let drawn: Value =
                tab.get(&format!("raft.player.view.servers.find((one) => one.node_id === {node}) ?? null"));
            let term = events.iter().filter(of_node).rfind(|event| event["term"].is_u64());
            assert_eq!(Some(&drawn["term"]), term.map(|event| &event["term"]), "node {node} at {at_us} us");
            if at_us == end_us {
                assert_eq!(Some(drawn["commit_index"].clone()), last("committed", "index"), "node {node}");
                assert_eq!(Some(drawn["last_applied"].clone()), last("applied", "index"), "node {node}");
            }
        }
    }
}

#[test]
fn counterexample_opens_as_a_recording() {
    let dev = kv::start_dev(1);
    let Some(mut tab) = Tab::navigate(dev.clients[0].base(), 1280, 800) else { return };
    let file = dev.path("counterexample.jsonl");
    let arguments = ["raft-verify", "--scope", "example_unknown_disks", "--events", file.to_str().expect("text")];
    raft_tests::verify::main(&clap::Parser::parse_from(arguments), &mut std::io::sink()).expect("there is room");
    let text = std::fs::read_to_string(&file).expect("it was written");
    drop_recording(&mut tab, &text);
    let last: Value = serde_json::from_str(text.lines().last().expect("events")).expect("an object");
    tab.seek(last["at_us"].as_u64().expect("a time"));
    let terms_of_leaders: Vec<u64> =
        tab.get("raft.player.view.servers.filter((one) => one.role === 'leader').map((one) => one.term).sort()");
    assert_eq!(terms_of_leaders, [2, 3], "the wiped server has helped to elect a second leader");
    assert_eq!(tab.count("[data-mark=failed]"), 1);
}
