//! Tests that a run has the same events and states, however often the user moves back and forth in it.

use serde_json::{Value, json};

use crate::support::JsonLab;

/// Returns a run with many kinds of actions.
fn eventful_run() -> Value {
    json!({"version": 1, "seed": 11, "servers": 5, "settings": {"disk_us": 3000}, "actions": [
        [300_000, {"act": "clients", "count": 3, "every_us": 70_000}],
        [900_000, {"act": "loss", "permille": 50}],
        [1_500_000, {"act": "stop", "server": 2}],
        [2_000_000, {"act": "partition", "groups": [[1, 3], [4, 5]]}],
        [2_000_000, {"act": "resume", "server": 2}],
        [3_100_000, {"act": "heal_all"}],
        [4_000_000, {"act": "membership", "voters": [1, 2, 3, 4, 5, 6], "learners": []}],
        [5_000_000, {"act": "resume", "server": 2}],
    ]})
}

fn view_at(lab: &mut JsonLab, to_us: u64) -> Value {
    lab.ask(&json!({"do": "seek", "to_us": to_us}));
    lab.view()
}

#[test]
fn reloaded_run_has_same_events() {
    let hash = |lab: &mut JsonLab| lab.ask(&json!({"do": "hash", "to_us": 6_000_000}));
    let mut lab = JsonLab::of(&eventful_run());
    let first = hash(&mut lab);
    assert!(first["events"].as_u64() > Some(5_000), "{first}");
    let run = lab.ask(&json!({"do": "run"}));
    assert_eq!(run, eventful_run(), "a saved run is the run that was loaded");
    assert_eq!(hash(&mut JsonLab::of(&run)), first);
    view_at(&mut lab, 4_321_000);
    assert_eq!(hash(&mut lab), first, "wherever one is");
    let other =
        JsonLab::of(&json!({"version": 1, "seed": 12, "servers": 5})).ask(&json!({"do": "hash", "to_us": 100_000}));
    assert_ne!(other["hash"], first["hash"]);
}

#[test]
fn seeking_back_and_forth_shows_same_states() {
    let mut lab = JsonLab::of(&eventful_run());
    let times = [0, 1, 299_999, 300_000, 1_999_999, 2_000_000, 2_000_001, 3_333_333, 4_000_000, 5_900_000];
    let views: Vec<Value> = times.iter().map(|at_us| view_at(&mut lab, *at_us)).collect();
    for (at_us, view) in times.iter().zip(&views).rev().chain(times.iter().zip(&views).step_by(3)) {
        assert_eq!(view_at(&mut lab, *at_us), *view, "{at_us}");
    }
    let mut slowly = JsonLab::of(&eventful_run());
    for step in 1..=590 {
        slowly.ask(&json!({"do": "advance", "to_us": step * 10_000}));
    }
    assert_eq!(slowly.view(), views[9], "in many small steps");
}

#[test]
fn earlier_events_can_be_fetched_again() {
    let mut lab = JsonLab::of(&eventful_run());
    lab.ask(&json!({"do": "advance", "to_us": 3_000_000}));
    let told = lab.ask(&json!({"do": "advance", "to_us": 3_200_000}))["events"].take();
    lab.ask(&json!({"do": "seek", "to_us": 5_000_000}));
    let again = lab.ask(&json!({"do": "seek", "to_us": 3_200_000, "events_from_us": 3_000_000}));
    assert_eq!((again["now_us"].as_u64(), &again["events"]), (Some(3_200_000), &told));
    assert_eq!(lab.ask(&json!({"do": "seek", "to_us": 100})), json!({"now_us": 100, "events": []}));
    let run = json!({"version": 1, "seed": 1, "servers": 3, "actions": [[0, {"act": "stop", "server": 2}]]});
    let begun = lab.ask(&json!({"do": "load", "run": run}));
    assert_eq!((&begun["events"][0]["event"], &begun["events"][1]["event"]), (&json!("action"), &json!("stopped")));
}

#[test]
fn action_in_the_past_discards_later_events() {
    let mut lab = JsonLab::of(&eventful_run());
    lab.ask(&json!({"do": "seek", "to_us": 6_000_000}));
    lab.ask(&json!({"do": "seek", "to_us": 1_600_000}));
    assert!(lab.action_error(json!({"act": "stop", "server": 2})).contains("does not run"));
    assert_eq!(lab.ask(&json!({"do": "run"})), eventful_run(), "a refused action changes nothing");
    lab.act(json!({"act": "resume", "server": 2}));
    let run = lab.ask(&json!({"do": "run"}));
    assert_eq!(run["actions"].as_array().map(Vec::len), Some(4));
    assert_eq!(run["actions"][3], json!([1_600_000, {"act": "resume", "server": 2}]));
    // From here on, everything follows from the changed run, and not from the original one.
    lab.ask(&json!({"do": "seek", "to_us": 5_000_000}));
    assert_eq!(lab.view(), view_at(&mut JsonLab::of(&run), 5_000_000));
    assert_eq!(lab.field_of_servers("voters")[0], json!([1, 2, 3, 4, 5]));
}

#[test]
fn step_advances_to_next_event() {
    let mut lab = JsonLab::with(5, 3);
    let mut last_us = 0;
    for _ in 0..200 {
        let now_us = lab.ask(&json!({"do": "step"}))["now_us"].as_u64().expect("a time");
        assert!(now_us > last_us, "{now_us} after {last_us}");
        last_us = now_us;
    }
    assert_eq!(lab.view(), view_at(&mut JsonLab::with(5, 3), last_us));
}

#[test]
fn invalid_run_is_refused_and_old_one_continues() {
    let mut lab = JsonLab::with(1, 3);
    lab.advance_ms(100);
    for (run, reason) in [
        (json!({"version": 2, "seed": 1, "servers": 3}), "This lab reads runs of version 1, not 2."),
        (json!({"version": 1, "seed": 1, "servers": 10}), "There can be 1 to 9 servers."),
        (json!({"version": 1, "seed": 1_u64 << 60, "servers": 3}), "The seed is a number up to 9007199254740991."),
        (json!({"version": 1, "seed": 1, "servers": 3, "size": 2}), "There is no field \"size\" here."),
        (json!({"version": 1, "seed": 1}), "\"servers\" is missing."),
        (
            json!({"version": 1, "seed": 1, "servers": 3, "actions": [[0, {"act": "fly"}]]}),
            "There is no action \"fly\".",
        ),
        (
            json!({"version": 1, "seed": 1, "servers": 3, "actions": [[9, {"act": "heal_all"}], [8, {"act": "heal_all"}]]}),
            "The actions of a run are in the order of their times.",
        ),
    ] {
        assert_eq!(lab.try_ask(&json!({"do": "load", "run": run}))["error"], reason);
    }
    assert_eq!(lab.now_us(), 100_000);
}

#[test]
fn run_ends_after_an_hour_and_can_be_left_early() {
    let mut lab = JsonLab::with(1, 1);
    let end = lab.ask(&json!({"do": "seek", "to_us": u64::MAX}));
    assert_eq!(end["now_us"], 3_600_000_000_u64);
    assert_eq!(lab.ask(&json!({"do": "step"}))["now_us"], 3_600_000_000_u64);
    assert_eq!(lab.ask(&json!({"do": "seek", "to_us": 1}))["now_us"], 1);
}
