//! Statements of the paper about Figure 16 (§9.3), checked with few trials of one seed. No real time passes.

use std::time::Duration;

use clap::Parser;

use super::{ElectionRules, Experiment, NetworkDelays, Options, Summary, main, measure};

const BROADCAST: Duration = Duration::from_millis(15);

fn measure_elections(timeouts_ms: (u64, u64), variant: ElectionRules) -> Summary {
    measure(&Experiment { timeouts_ms, variant }, &NetworkDelays::new(BROADCAST, 20), 1, 50)
}

fn ms(value: Option<Duration>) -> u128 {
    value.expect("a leader was elected").as_millis()
}

/// "... leader election consistently took longer than 10 seconds in our tests due to many split votes."
#[test]
fn fixed_timeouts_split_votes_for_over_ten_seconds() {
    let experiment = Experiment { timeouts_ms: (150, 150), variant: ElectionRules::Paper };
    let summary = measure(&experiment, &NetworkDelays::new(BROADCAST, 20), 1, crate::length::scaled(50) as u32);
    assert_eq!(summary.elected_within(Duration::from_secs(10)), 0);
}

/// "Adding just 5ms of randomness helps significantly, resulting in a median downtime of 287ms."
#[test]
fn five_ms_of_timeout_jitter_suffice_to_elect() {
    let summary = measure_elections((150, 155), ElectionRules::Paper);
    assert!((200..400).contains(&ms(summary.percentile(50))), "median {} ms", ms(summary.percentile(50)));
    assert_eq!(summary.elected(), summary.trials());
}

/// "... with 50ms of randomness the worst-case completion time (over 1000 trials) was 513ms."
#[test]
fn fifty_ms_of_timeout_jitter_bound_worst_case() {
    assert!(ms(measure_elections((150, 200), ElectionRules::Paper).percentile(100)) < 600);
}

/// "With an election timeout of 12-24ms, it takes only 35ms on average to elect a leader (the longest trial took
/// 152ms)."
#[test]
fn short_timeouts_replace_a_leader_soon() {
    let summary = measure_elections((12, 24), ElectionRules::Paper);
    assert!(ms(summary.mean()) < 50, "mean {} ms", ms(summary.mean()));
    assert!(ms(summary.percentile(100)) < 200, "max {} ms", ms(summary.percentile(100)));
}

/// With pre-vote, servers that cannot be elected learn that before they vote for themselves, so their votes remain for
/// the others.
#[test]
fn pre_vote_elects_even_with_equal_timeouts() {
    let summary = measure_elections((150, 150), ElectionRules::PreVote);
    assert!(ms(summary.percentile(50)) < 200 && ms(summary.percentile(100)) < 1000);
}

#[test]
fn closed_connection_replaces_leader_before_timeout() {
    assert!(ms(measure_elections((150, 300), ElectionRules::HungUp).percentile(50)) < 50);
    assert!(ms(measure_elections((150, 300), ElectionRules::PreVote).percentile(50)) > 150);
}

fn program_output(arguments: &[&str]) -> String {
    let mut out = Vec::new();
    let options = Options::parse_from([&["raft-elections", "--trials", "3"], arguments].concat());
    main(&options, &mut out).expect("a vector takes everything");
    String::from_utf8(out).expect("text")
}

#[test]
fn output_depends_on_the_seed_alone() {
    assert_eq!(program_output(&["--seed", "5"]), program_output(&["--seed", "5"]));
    assert_ne!(program_output(&["--seed", "5"]), program_output(&["--seed", "6"]));
}

#[test]
fn json_has_one_line_per_range_and_rule_set() {
    let rows: Vec<serde_json::Value> =
        program_output(&["--json"]).lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(rows.len(), 10 * ElectionRules::ALL.len());
    let first = &rows[0];
    assert_eq!((&first["timeout_ms_max"], &first["rules"]), (&150.into(), &"paper".into()));
    assert!(first["elected"] == 0 && first["max_ms"].is_null(), "{first}");
}

#[cfg(feature = "plot")]
#[test]
fn plots_are_labelled() {
    let directory = tempfile::tempdir().expect("a directory");
    program_output(&["--plot", directory.path().to_str().expect("text")]);
    for (name, label) in [("randomness", "150-155 ms"), ("timeouts", "12-24 ms"), ("rules", "hung-up")] {
        let svg = std::fs::read_to_string(directory.path().join(format!("elections-{name}.svg"))).expect("written");
        assert!(svg.starts_with("<svg") && svg.contains(label), "{name}");
    }
}
