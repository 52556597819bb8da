//! Tests with random actions that the rules of Raft hold, and that the lab never fails.

use serde_json::{Value, json};

use crate::support::JsonLab;

/// A generator of pseudorandom numbers.
struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        (self.0 >> 33) % end
    }

    fn server(&mut self) -> u64 {
        1 + self.below(6)
    }

    fn action(&mut self) -> Value {
        let a = self.server();
        let b = self.server();
        match self.below(30) {
            0..=2 => json!({"act": "stop", "server": a}),
            3..=6 => json!({"act": "resume", "server": a}),
            7 => json!({"act": "restart", "server": a}),
            8..=9 => json!({"act": "time_out", "server": a}),
            10 => json!({"act": "pause", "server": a}),
            11..=12 => json!({"act": "unpause", "server": a}),
            13 => json!({"act": "loss", "permille": self.below(200)}),
            14 => json!({"act": "cut", "from": a, "to": b}),
            15..=16 => json!({"act": "heal_all"}),
            17 => json!({"act": "partition", "groups": [[a, 1 + a % 5], [1 + (a + 1) % 5, 1 + (a + 2) % 5]]}),
            18 => json!({"act": "link_delay", "from": a, "to": b, "us": 1_000 + self.below(100_000)}),
            19 => json!({"act": "disk_delay", "server": a, "us": self.below(80_000)}),
            20 => json!({"act": "clock_rate", "server": a, "permille": 800 + self.below(400)}),
            21 => json!({"act": "membership", "voters": [a, b, 1 + b % 6], "learners": []}),
            22 => json!({"act": "membership", "voters": [1, 2, 3, 4, 5], "learners": []}),
            23 => json!({"act": "transfer", "to": a}),
            24 => json!({"act": "snapshot", "server": a}),
            25 => json!({"act": "align_timers"}),
            26 => json!({"act": "clients", "count": self.below(5), "every_us": 50_000}),
            27 => json!({"act": "settings", "snapshot_entries": 5, "log_tail_entries": self.below(4)}),
            28 => json!({"act": "lose_disk", "server": a}),
            _ => json!({"act": "request", "server": a}),
        }
    }
}

#[test]
fn random_runs_break_no_safety_rule() {
    let mut committed = 0;
    let seeds = crate::length::scaled(300);
    for seed in 0..seeds {
        let mut random = Random(seed);
        let (rules, client_us) = if seed / 2 % 2 == 0 { ("production", 0) } else { ("paper", 8_000) };
        let run = json!({"version": 1, "seed": seed, "servers": 1 + seed % 6, "rules": rules, "client_us": client_us});
        let mut lab = JsonLab::of(&run);
        lab.act(json!({"act": "clients", "count": 3, "every_us": 60_000}));
        let mut now_us = 0;
        for _ in 0..40 {
            lab.try_ask(&json!({"do": "act", "action": random.action()}));
            now_us += random.below(200_000);
            // Advance without returning the events, because reading them takes longer than the simulation.
            lab.ask(&json!({"do": "seek", "to_us": now_us}));
        }
        // If a majority has lost its disks, no leader can be elected. So no progress is demanded of a single run.
        let view = lab.view();
        committed += view["committed"].as_array().map_or(0, Vec::len);
        assert_eq!(view["violations"], json!([]), "seed {seed}: {}", lab.ask(&json!({"do": "run"})));
    }
    assert!(committed as u64 > 5_000 * (seeds / 300), "{committed} entries were committed");
}

#[test]
fn only_refused_votes_have_a_reason() {
    let mut refused = 0;
    let seeds = crate::length::scaled(40).max(8);
    for seed in 0..seeds {
        let mut random = Random(seed);
        let mut lab = JsonLab::with(seed, 5);
        for _ in 0..20 {
            let action = random.action();
            lab.try_ask(&json!({"do": "act", "action": action}));
            for event in lab.advance_ms(200) {
                let message = &event["message"];
                let is_vote = message["kind"] == "pre_vote_reply" || message["kind"] == "request_vote_reply";
                if event["event"] == "message_sent" && is_vote {
                    assert_eq!(message["granted"] == true, event["reason"].is_null(), "seed {seed}: {event}");
                    refused += u64::from(message["granted"] == false);
                }
            }
        }
    }
    assert!(refused > seeds * 5 / 4, "{refused} votes were refused");
}

#[test]
fn no_request_makes_the_lab_panic() {
    let good = [
        r#"{"do":"load","run":{"version":1,"seed":3,"servers":4,"settings":{"disk_us":5},"actions":[[5,{"act":"request"}]]}}"#,
        r#"{"do":"act","action":{"act":"partition","groups":[[1,2],[3]]}}"#,
        r#"{"do":"act","action":{"act":"request","command":{"set":["x","y"]},"client":1,"server":2}}"#,
        r#"{"do":"act","action":{"act":"membership","voters":[1,2,3],"learners":[4]}}"#,
        r#"{"do":"act","action":{"act":"link_delay","from":1,"to":2,"us":20000}}"#,
        r#"{"do":"act","action":{"act":"clients","count":3,"every_us":20000}}"#,
        r#"{"do":"act","action":{"act":"scene","name":"figure_8"}}"#,
        r#"{"do":"seek","to_us":70000,"events_from_us":3}"#,
        r#"{"do":"view","entries":7}"#,
        r#"{"do":"step"}"#,
    ];
    let pieces =
        ["18446744073709551615", "0", "-1", "1.5", "null", "[]", "{}", "\"\"", "\"\u{1f600}\"", "true", "]", ",", ":"];
    let mut random = Random(1);
    let mut lab = raft_lab::Lab::default();
    for _ in 0..crate::length::scaled(20_000) {
        let choose = |random: &mut Random, len: usize| usize::try_from(random.below(len as u64)).expect("small");
        let mut text = good[choose(&mut random, good.len())].to_owned();
        for _ in 0..random.below(3) {
            let start = choose(&mut random, text.len());
            let end = (start + choose(&mut random, 9)).min(text.len());
            // Do not cut a character in half.
            if text.is_char_boundary(start) && text.is_char_boundary(end) {
                text.replace_range(start..end, pieces[choose(&mut random, pieces.len())]);
            }
        }
        let answer = lab.call(&text);
        assert!(answer.starts_with('{') && answer.ends_with('}'), "{text}: {answer}");
    }
}
