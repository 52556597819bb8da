//! Tests that each action of the lab does what it should.

use serde_json::{Value, json};

use crate::support::{JsonLab, events_of_kind};

#[test]
fn stopped_server_resumes_from_durable_state() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "disk_delay", "server": 2, "us": 1_000_000}));
    lab.act(json!({"act": "request"}));
    lab.advance_ms(30);
    let before = lab.server(2);
    assert_eq!((&before["last_log_index"], &before["durable_index"]), (&json!(2), &json!(1)));

    assert_eq!(events_of_kind(&lab.act(json!({"act": "stop", "server": 2})), "stopped").len(), 1);
    let stopped = lab.server(2);
    assert_eq!((&stopped["role"], &stopped["last_log_index"]), (&json!("stopped"), &json!(1)));
    assert_eq!(lab.action_error(json!({"act": "stop", "server": 2})), "S2 does not run.");
    assert_eq!(lab.action_error(json!({"act": "resume", "server": 3})), "S3 runs already.");

    lab.act(json!({"act": "disk_delay", "server": 2, "us": 1_000}));
    lab.act(json!({"act": "resume", "server": 2}));
    lab.advance_ms(200);
    assert_eq!(lab.field_of_servers("commit_index"), [2, 2, 2]);
}

#[test]
fn restarted_leader_is_a_follower_in_its_old_term() {
    let mut lab = JsonLab::led_by_1(5);
    lab.act(json!({"act": "restart", "server": 1}));
    let server = lab.server(1);
    assert_eq!((&server["role"], &server["term"], &server["voted_for"]), (&json!("follower"), &json!(1), &json!(1)));
}

#[test]
fn forced_timeout_fails_while_leader_is_live() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "time_out", "server": 2}));
    assert_eq!((&lab.server(2)["role"], &lab.server(2)["pre_vote"]), (&json!("candidate"), &json!(true)));
    let events = lab.advance_ms(60);
    let refusals =
        events_of_kind(&events, "message_sent").into_iter().filter(|event| event["reason"] == "leader_alive");
    assert_eq!(refusals.count(), 2);
    assert_eq!(lab.roles(), ["leader", "follower", "follower"]);
    assert_eq!(lab.action_error(json!({"act": "time_out", "server": 1})), "S1 leads, so it has no election timer.");
}

#[test]
fn timers_can_be_spread_and_aligned() {
    let next_two = |lab: &mut JsonLab| {
        let mut ends: Vec<u64> =
            lab.field_of_servers("timer").iter().filter_map(|timer| timer["until_us"].as_u64()).collect();
        ends.sort_unstable();
        (ends[0], ends[1])
    };
    for seed in 0..20 {
        let mut lab = JsonLab::with(seed, 5);
        lab.act(json!({"act": "align_timers"}));
        let (first, second) = next_two(&mut lab);
        assert_eq!(first, second, "seed {seed}");
        lab.act(json!({"act": "spread_timers"}));
        let (first, second) = next_two(&mut lab);
        assert!(second - first >= 80_000, "seed {seed}: {first} and {second}");
        lab.advance_ms(500);
        assert_eq!(lab.leaders().len(), 1, "seed {seed}");
    }
}

#[test]
fn wiped_server_has_no_vote_until_readded() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "request"}));
    lab.advance_ms(100);
    lab.act(json!({"act": "lose_disk", "server": 3}));
    lab.advance_ms(500);
    assert_eq!(lab.server(3)["has_vote"], false);
    lab.act(json!({"act": "stop", "server": 2}));
    lab.act(json!({"act": "request"}));
    lab.advance_ms(100);
    assert_eq!(lab.server(1)["commit_index"], 2, "one disk of three decides nothing");

    lab.act(json!({"act": "resume", "server": 2}));
    lab.advance_ms(1_000);
    lab.act(json!({"act": "membership", "voters": [1, 2]}));
    lab.advance_ms(300);
    lab.act(json!({"act": "membership", "voters": [1, 2, 3]}));
    lab.advance_ms(500);
    assert_eq!(lab.field_of_servers("has_vote"), [true, true, true]);
    let data = lab.field_of_servers("data");
    assert!(data[0] == data[2] && data[0]["x"].is_string(), "{data:?}");
}

#[test]
fn paused_leader_is_replaced_and_steps_down() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "pause", "server": 1}));
    assert_eq!(lab.action_error(json!({"act": "pause", "server": 1})), "S1 hangs.");
    lab.advance_ms(1_000);
    assert_eq!(lab.leaders().len(), 2, "it still believes that it leads");
    lab.act(json!({"act": "unpause", "server": 1}));
    assert_eq!(lab.leaders().len(), 1);
    assert_eq!(lab.action_error(json!({"act": "unpause", "server": 1})), "S1 does not hang.");
}

#[test]
fn client_reads_its_own_write() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "request", "command": {"set": ["colour", "red"]}, "client": 4}));
    lab.advance_ms(100);
    lab.act(json!({"act": "request", "command": {"set": ["colour", "blue"]}}));
    lab.advance_ms(100);
    lab.act(json!({"act": "request", "command": {"get": "colour"}, "client": 2}));
    let events = lab.advance_ms(100);
    let [answer] = events_of_kind(&events, "client_answer")[..] else { panic!("{events:#?}") };
    assert_eq!((&answer["client"], &answer["answer"]), (&json!(2), &json!({"value": "blue"})));
    let view = lab.view();
    let last = |at: usize| view["clients"][at]["last"]["answer"].clone();
    assert_eq!(view["clients"][0]["id"], 1, "the first idle one");
    assert_eq!((last(0), last(2)), (json!({"index": 3, "previous": "red"}), json!({"index": 2, "previous": null})));
    assert!(lab.action_error(json!({"act": "request", "command": {"set": ["a=b", ""]}})).starts_with("A key has"));
    assert_eq!(lab.action_error(json!({"act": "request", "client": 99})), "Clients have the numbers 1 to 20.");
}

/// A client that asks a given server gets its refusal. Other clients find the leader.
#[test]
fn only_unpinned_client_follows_redirect() {
    let mut lab = JsonLab::led_by_1(3);
    let events = lab.act(json!({"act": "request", "server": 2}));
    assert_eq!(events_of_kind(&events, "client_answer")[0]["error"], "S2 does not lead. S1 does.");
    // The leader stops before it has answered. The client repeats the command until another server has executed it.
    lab.act(json!({"act": "request", "command": {"set": ["x", "once"]}}));
    lab.act(json!({"act": "stop", "server": 1}));
    assert_eq!(lab.view()["clients"][0]["waiting"]["command"], json!({"set": ["x", "once"]}));
    let events = lab.advance_ms(3_000);
    assert_eq!(events_of_kind(&events, "client_answer").len(), 1);
    assert!(events_of_kind(&events, "client_request").iter().all(|event| event["node"] != 1));
    assert_eq!(lab.server(2)["data"], json!({"x": "once"}));
}

#[test]
fn dropped_message_does_not_arrive() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "request"}));
    let view = lab.view();
    let messages = view["messages"].as_array().expect("messages");
    let to_3 = messages.iter().find(|message| message["to"] == 3 && message["entries"][0]["text"] == "x=1");
    let id = &to_3.expect("the command is on its way to S3")["id"];
    lab.act(json!({"act": "drop", "message": id}));
    assert_eq!(lab.action_error(json!({"act": "drop", "message": id})), "That message is not on its way.");
    let events = lab.advance_ms(17);
    let [lost] = events_of_kind(&events, "message_lost")[..] else { panic!("{events:#?}") };
    assert_eq!((&lost["message_id"], &lost["reason"]), (id, &json!("dropped")));
    assert_eq!(lab.field_of_servers("last_log_index"), [2, 2, 1]);
    lab.advance_ms(300);
    assert_eq!(lab.field_of_servers("commit_index"), [2, 2, 2], "the leader notices, and sends it again");
}

#[test]
fn total_message_loss_elects_no_leader() {
    let mut lab = JsonLab::with(1, 3);
    lab.act(json!({"act": "loss", "permille": 1000}));
    let events = lab.advance_ms(2_000);
    assert!(events_of_kind(&events, "message_lost").iter().all(|event| event["reason"] == "chance"));
    assert_eq!(events_of_kind(&events, "message_received").len(), 0);
    assert_eq!((lab.leaders(), lab.view()["loss_permille"].clone()), (vec![], json!(1000)));
}

#[test]
fn link_is_cut_and_healed_in_one_direction() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "cut", "from": 1, "to": 3}));
    assert_eq!(lab.view()["links"], json!([{"from": 1, "to": 3, "cut": true, "delay_us": 10_000}]));
    lab.act(json!({"act": "request"}));
    let events = lab.advance_ms(100);
    assert!(events_of_kind(&events, "message_lost").iter().all(|event| event["from"] == 1 && event["to"] == 3));
    assert_eq!(lab.field_of_servers("last_log_index"), [2, 2, 1]);
    lab.act(json!({"act": "heal", "from": 1, "to": 3}));
    lab.advance_ms(500);
    assert_eq!(
        (lab.field_of_servers("last_log_index")[2].as_u64() >= Some(2), &lab.view()["links"]),
        (true, &json!([]))
    );
    assert_eq!(lab.action_error(json!({"act": "cut", "from": 2, "to": 2})), "A link connects two servers.");
}

#[test]
fn partition_stops_minority_commits_until_healed() {
    let mut lab = JsonLab::led_by_1(5);
    lab.act(json!({"act": "partition", "groups": [[1, 2], [3, 4, 5]]}));
    assert_eq!(lab.view()["links"].as_array().map(Vec::len), Some(12));
    lab.act(json!({"act": "request", "server": 1}));
    lab.advance_ms(1_000);
    lab.act(json!({"act": "request"}));
    lab.advance_ms(200);
    assert_eq!(lab.field_of_servers("commit_index"), [1, 1, 3, 3, 3]);
    lab.act(json!({"act": "heal_all"}));
    lab.advance_ms(1_000);
    let committed = lab.field_of_servers("commit_index");
    assert!(committed.iter().all(|index| *index == committed[0] && index.as_u64() >= Some(3)), "{committed:?}");
}

#[test]
fn slow_links_and_disks_add_delay() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "link_delay", "from": 1, "to": 2, "us": 60_000}));
    lab.act(json!({"act": "disk_delay", "server": 3, "us": 70_000}));
    let begin_us = lab.now_us();
    lab.act(json!({"act": "request"}));
    let events = lab.advance_ms(200);
    let first_us = |kind: &str, node: u64| {
        let mut of_node = events_of_kind(&events, kind).into_iter().filter(|event| event["node"] == node);
        of_node.next().and_then(|event| event["at_us"].as_u64()).expect("it happens") - begin_us
    };
    assert!((60_000..=90_000).contains(&first_us("appended", 2)));
    assert!((80_000..=85_000).contains(&first_us("durable", 3)), "{}", first_us("durable", 3));
    assert_eq!(lab.server(3)["disk_delay_us"], 70_000);
    lab.act(json!({"act": "link_delay", "from": 1, "to": 2, "us": 10_000}));
    assert_eq!(lab.view()["links"], json!([]), "as the settings say");
}

#[test]
fn fast_clock_campaigns_early() {
    let mut lab = JsonLab::with(1, 3);
    lab.act(json!({"act": "clock_rate", "server": 3, "permille": 5000}));
    lab.advance_ms(100);
    assert_eq!(lab.server(3)["term"], 1);
    assert_eq!(lab.server(3)["clock_permille"], 5000);
    assert!(lab.action_error(json!({"act": "clock_rate", "server": 3, "permille": 0})).starts_with("A clock runs"));
}

#[test]
fn members_are_replaced_and_learners_have_no_vote() {
    let mut lab = JsonLab::led_by_1(3);
    let events = lab.act(json!({"act": "membership", "voters": [1, 2, 4], "learners": [5]}));
    assert_eq!(events_of_kind(&events, "started").len(), 2);
    assert_eq!(lab.server(1)["changing_to"], json!({"voters": [1, 2, 4], "learners": [5]}));
    let events = lab.advance_ms(600);
    let joint = events_of_kind(&events, "configuration_changed")
        .into_iter()
        .any(|it| it["voters_outgoing"] == json!([1, 2, 3]));
    assert!(joint, "both majorities count in between");
    assert_eq!(lab.server(1)["voters"], json!([1, 2, 4]));
    assert_eq!((lab.roles()[4].as_str(), &lab.server(5)["has_vote"]), ("learner", &json!(false)));
    let same = json!({"act": "membership", "voters": [1, 2, 4], "learners": [5]});
    assert_eq!(lab.action_error(same), "S1: this is the membership already, or it is becoming so.");
    assert_eq!(lab.action_error(json!({"act": "membership", "voters": [1, 10]})), "Servers have the numbers 1 to 9.");
}

#[test]
fn added_server_gets_a_vote() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "add_server"}));
    lab.advance_ms(600);
    assert_eq!(lab.field_of_servers("has_vote"), [true; 4]);
}

#[test]
fn leadership_is_transferred() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "transfer", "to": 3}));
    let events = lab.advance_ms(200);
    assert_eq!(lab.leaders(), [3]);
    assert_eq!(events_of_kind(&events, "transfer_ended")[0]["outcome"], "done");
    lab.act(json!({"act": "transfer"}));
    lab.advance_ms(200);
    assert!(lab.leaders() == [1] || lab.leaders() == [2]);
}

#[test]
fn snapshot_is_taken_and_sent_to_lagging_server() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "settings", "log_tail_entries": 0, "snapshot_entries": 0}));
    for server in 1..=3 {
        lab.act(json!({"act": "restart", "server": server}));
    }
    lab.act(json!({"act": "stop", "server": 3}));
    lab.act(json!({"act": "time_out", "server": 1}));
    lab.advance_ms(140);
    lab.act(json!({"act": "request"}));
    lab.advance_ms(300);
    lab.act(json!({"act": "snapshot", "server": 1}));
    lab.advance_ms(10);
    let leader = lab.server(1);
    assert_eq!((&leader["snapshot"], &leader["first_log_index"]), (&json!({"term": 2, "index": 3}), &json!(4)));
    assert_eq!(
        lab.action_error(json!({"act": "snapshot", "server": 1})),
        "S1 has applied nothing since its last snapshot."
    );
    let events = lab.advance_ms(100);
    assert!(events_of_kind(&events, "peer_unreachable").iter().all(|event| event["peer"] == 3));
    lab.act(json!({"act": "resume", "server": 3}));
    let events = lab.advance_ms(500);
    assert_eq!(
        (events_of_kind(&events, "snapshot_sent").len(), events_of_kind(&events, "snapshot_installed").len()),
        (1, 1)
    );
    assert_eq!(lab.server(3)["data"], json!({"x": "1"}));
}

#[test]
fn busy_clients_send_requests_until_stopped() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "clients", "count": 3, "every_us": 100_000}));
    let events = lab.advance_ms(1_000);
    let asked = events_of_kind(&events, "client_request").len();
    assert!((27..=33).contains(&asked), "{asked}");
    lab.act(json!({"act": "clients", "count": 0, "every_us": 100_000}));
    lab.advance_ms(200);
    assert_eq!(events_of_kind(&lab.advance_ms(1_000), "client_request").len(), 0);
}

#[test]
fn server_settings_apply_at_next_start() {
    let mut lab = JsonLab::led_by_1(3);
    lab.act(json!({"act": "settings", "election_ms_min": 1000, "election_ms_max": 1001, "one_way_us": 500}));
    assert_eq!(lab.view()["settings"]["heartbeat_ms"], 50, "what is not named stays");
    let rest = |timer: &Value| timer["until_us"].as_u64().expect("a time") - timer["from_us"].as_u64().expect("a time");
    assert!(rest(&lab.server(2)["timer"]) <= 300_000);
    lab.act(json!({"act": "restart", "server": 2}));
    assert_eq!(rest(&lab.server(2)["timer"]) / 1_000, 1_000);
    let refused = lab.action_error(json!({"act": "settings", "heartbeat_ms": 5000}));
    assert_eq!(refused, "Heartbeats have to be more frequent than the shortest election timeout.");
}
