//! A state machine with a bug. `raft-sim` finds it, shows it, and reduces the run.

use raft_actor::{ApplyContext, StateMachine, Term};
use raft_tests::raft_sim::{self, Options};
use raft_tests::register::{Command, Get, Register, Response, Value};
use serde::{Deserialize, Serialize};

/// A state machine with a bug: once it has a few keys, it forgets them all after each change of the leader.
#[derive(Clone, Default, Serialize, Deserialize)]
struct ForgetfulMachine {
    register: Register,
    term: Option<Term>,
}

impl StateMachine for ForgetfulMachine {
    type Command = Command;
    type Response = Response;
    type Query = Get;
    type Answer = Option<Value>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Command) -> Response {
        if self.term.replace(ctx.term()).is_some_and(|before| before != ctx.term()) {
            self.register = Register::default();
        }
        self.register.apply(ctx, command)
    }

    fn query(&self, query: Get) -> Option<Value> {
        self.register.query(query)
    }
}

pub(crate) const SEEDS: [&str; 8] =
    ["--seeds", "1..21", "--virtual-seconds", "8", "--faults", "crash,net", "--groups", "1"];

/// Returns the output of the program, and whether all checks passed.
pub(crate) fn run_raft_sim(arguments: &[&str]) -> (String, bool) {
    let arguments = ["raft-sim"].iter().chain(arguments);
    let options = <Options as clap::Parser>::try_parse_from(arguments).unwrap_or_else(|error| panic!("{error}"));
    let mut out = Vec::new();
    let code = raft_sim::main_with::<ForgetfulMachine>(&options, &mut out).expect("there is room");
    (String::from_utf8(out).expect("it prints text"), code == std::process::ExitCode::SUCCESS)
}

#[test]
fn forgetful_machine_is_caught_shrunk_and_replayed() {
    let (text, is_well) = run_raft_sim(&[&SEEDS[..], &["--failures-max", "1"]].concat());
    assert!(!is_well, "{text}");
    assert!(text.contains(" fails: workload at ") && text.contains("is not linearizable"), "{text}");
    let smallest = text.split("the smallest run of ").nth(1).expect("it was looked for");
    let size = smallest.lines().next().expect("a line");
    // The seed determines whether servers or clients can be left out.
    let is_small = [" 3 servers", " 1 servers", " 1 clients"].iter().any(|part| size.contains(part));
    assert!(is_small, "{text}");
    assert!(size.ends_with(" 0 faults") || size.ends_with(" 1 faults"), "{size}");

    let replay = smallest.split("replay it with: raft-sim ").nth(1).expect("it says how");
    let replay: Vec<&str> =
        replay.lines().next().expect("a line").split(' ').filter(|word| *word != "--trace").collect();
    let (again, is_well) = run_raft_sim(&replay);
    assert!(!is_well, "{again}");
    let claim = smallest.lines().find(|line| line.contains("workload at ")).expect("what does not hold");
    assert!(again.contains(claim), "the same at the same time: {claim}\n{again}");
}

#[test]
fn failures_are_printed_as_json() {
    let arguments = [&SEEDS[..], &["--json"]].concat();
    let (text, is_well) =
        run_raft_sim(&[&arguments[..], &["--failures-max", "1", "--no-shrink", "--jobs", "1"]].concat());
    assert!(!is_well, "{text}");
    let lines: Vec<serde_json::Value> =
        text.lines().map(|line| serde_json::from_str(line).expect("an object in each line")).collect();
    let (summary, failures) = lines.split_last().expect("a summary");
    let failure = failures.first().expect("a failure");
    let summed_up: Vec<_> = summary["violations"].as_array().into_iter().flatten().collect();
    assert_eq!(summed_up, failures.iter().map(|failure| &failure["violation"]).collect::<Vec<_>>());
    assert_eq!(failure["violation"]["invariant"], "workload");
    for key in ["seed", "virtual_seconds", "what", "replay"] {
        assert!(!failure["violation"][key].is_null(), "{key} of {failure}");
    }
    let events = failure["violation"]["last_events"].as_array().expect("what came before it");
    assert!(events.len() > 10 && events.iter().all(serde_json::Value::is_string), "{failure}");
    assert!(summary["seeds"].as_u64() < Some(20), "no others were begun: {summary}");
}

#[test]
fn unplanned_fault_cannot_be_selected() {
    let (text, is_well) = run_raft_sim(&["--seed", "1", "--only-faults", "0,99999"]);
    assert!(!is_well && text.starts_with("there is no fault 99999: "), "{text}");
}
