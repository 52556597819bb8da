//! Tests the options of a run: the rules of the paper, and the time that a command takes to its server.

use serde_json::{Value, json};

use crate::support::{JsonLab, events_of_kind};

/// Returns five servers with the rules of the paper, of which S1 leads.
fn led_by_1() -> JsonLab {
    let mut lab = JsonLab::of(&json!({"version": 1, "seed": 3, "servers": 5, "rules": "paper", "client_us": 8_000}));
    lab.act(json!({"act": "time_out", "server": 1}));
    lab.advance_ms(140);
    assert_eq!(lab.leaders(), [1]);
    lab
}

#[test]
fn timeout_starts_an_election_although_a_leader_is_alive() {
    let mut lab = led_by_1();
    let mut events = lab.act(json!({"act": "time_out", "server": 2}));
    events.extend(lab.advance_ms(50));
    assert_eq!((lab.leaders(), lab.server(2)["term"].take()), (vec![2], json!(2)));
    let is_pre_vote =
        |event: &&Value| event["message"]["kind"].as_str().is_some_and(|kind| kind.starts_with("pre_vote"));
    assert_eq!(events.iter().find(is_pre_vote), None);
}

#[test]
fn leader_without_a_majority_leads_until_it_hears_of_a_later_term() {
    let mut lab = led_by_1();
    lab.act(json!({"act": "partition", "groups": [[1, 2], [3, 4, 5]]}));
    lab.act(json!({"act": "request", "server": 1, "command": {"get": "x"}}));
    lab.act(json!({"act": "request", "server": 1}));
    let events = lab.advance_ms(2_000);
    assert_eq!(events_of_kind(&events, "client_answer").len(), 0, "neither the read nor the write is answered");
    assert_eq!((lab.leaders().len(), lab.server(2)["leader_id"].take()), (2, json!(1)));
    lab.act(json!({"act": "heal_all"}));
    lab.advance_ms(200);
    assert!(matches!(lab.leaders()[..], [3..=5]));
}

#[test]
fn leader_goes_on_when_its_majority_is_back() {
    let mut lab = led_by_1();
    (3..=5).for_each(|server| drop(lab.act(json!({"act": "stop", "server": server}))));
    lab.act(json!({"act": "request", "server": 1}));
    lab.advance_ms(1_000);
    lab.act(json!({"act": "resume", "server": 3}));
    lab.advance_ms(300);
    assert_eq!(lab.field_of_servers("commit_index")[..3], [2, 2, 2]);
    assert_eq!(lab.server(1)["term"], 1);
}

#[test]
fn command_takes_its_time_and_options_are_saved() {
    let mut lab = led_by_1();
    lab.act(json!({"act": "request"}));
    assert_eq!(lab.view()["clients"][0]["waiting"]["arrives_us"], 148_000);
    assert_eq!(events_of_kind(&lab.advance_ms(10), "client_request")[0]["at_us"], 148_000);
    let run = lab.ask(&json!({"do": "run"}));
    assert_eq!((&run["rules"], &run["client_us"]), (&json!("paper"), &json!(8_000)));
    let usual = JsonLab::with(1, 3).ask(&json!({"do": "run"}));
    assert_eq!(usual, json!({"version": 1, "seed": 1, "servers": 3, "settings": {}, "actions": []}));
    let wrong = lab.try_ask(&json!({"do": "load", "run": {"version": 1, "seed": 1, "servers": 3, "rules": "mine"}}));
    assert_eq!(wrong["error"], "The rules are \"production\" or \"paper\".");
}
