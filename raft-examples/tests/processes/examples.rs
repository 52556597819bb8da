//! Runs the example programs. Cargo builds them together with the tests.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use raft_test_clusters::{Client, Process, ProcessCluster, Program, eventually};
use raft_tests::length::scaled;
use tempfile::TempDir;

use crate::kv;

/// Returns the path of an example.
pub(crate) fn example_path(name: &str) -> PathBuf {
    let tests = std::env::current_exe().expect("this program");
    let program = tests.parent().and_then(|deps| deps.parent()).expect("target/debug").join("examples").join(name);
    assert!(program.exists(), "{} is missing: run cargo build -p raft-examples --examples", program.display());
    program
}

/// Starts an example as a user does, who can type and has chosen no log level.
fn start(example: &mut Process) {
    example.try_start(|command| command.stdin(Stdio::piped()).env_remove("RUST_LOG")).expect("it can be started");
}

/// Starts three nodes. Their arguments are their id, `more`, the addresses of all, and `last`.
fn start_three(program: &Path, more: &str, last: &str) -> ProcessCluster {
    let mut cluster = ProcessCluster::new(Program::plain(program), kv::ELECTION_TIMEOUT_MS);
    let addresses = [0, 1, 2].map(|at| cluster.ports.raft(at)).join(" ");
    (1..=3).for_each(|id| start(cluster.add_command(&format!("{id} {more} {addresses} {last}"))));
    cluster
}

/// Waits until an example has ended without an error, and returns its output.
fn await_output(example: &mut Process) -> String {
    let status = example.exited();
    assert!(status.success(), "{status}: {}", example.printed());
    example.printed()
}

/// Runs an example in a directory of its own, and returns its output.
fn run_example(name: &str, args: &[String]) -> String {
    let dir = TempDir::new().expect("a temporary directory");
    let mut example = Process::new(Program::plain(example_path(name)), args.to_vec(), dir.path(), name);
    start(&mut example);
    await_output(&mut example)
}

#[test]
fn counter_example_survives_leader_loss() {
    let printed = run_example("counter", &[]);
    assert!(printed.contains("node 3 says 1000"), "{printed}");
    assert!(printed.contains("counting: 1001"), "{printed}");
}

#[test]
fn embedded_worker_moves_with_the_leadership() {
    let printed = run_example("embedded_actor", &[]);
    assert!(printed.matches("I go to work").count() >= 2, "{printed}");
    assert!(printed.contains("the journal: ["), "{printed}");
}

#[test]
fn lock_passes_to_waiter_when_lease_ends() {
    let printed = run_example("lock_service", &[]);
    let tokens: Vec<&str> = printed.split("has token ").skip(1).filter_map(|rest| rest.split(',').next()).collect();
    assert_eq!(tokens.len(), 2, "{printed}");
    assert!(printed.contains(&format!("token {0}, and the printer is held by Some({0})", tokens[1])), "{printed}");
}

#[test]
fn job_queue_retries_until_all_are_done() {
    let printed = run_example("job_queue", &[]);
    assert_eq!((printed.matches("fails in").count(), printed.matches("has sent mail").count()), (2, 3), "{printed}");
    assert!(printed.contains("for nobody is dropped"), "{printed}");
}

#[test]
fn replicated_actor_keeps_stock_without_a_node() {
    let printed = run_example("replicated_actor", &[]);
    assert!(printed.contains("nine teas: Err(TooFew(5))") && printed.contains("node 1, in stock: 3"), "{printed}");
}

#[test]
fn database_example_reapplies_nothing_on_restart() {
    let printed = run_example("on_disk", &[]);
    assert!(printed.contains("it holds Some(1100), with 0 deposits applied again"), "{printed}");
    assert!(printed.contains("asks again: it came to 1100"), "{printed}");
    assert!(printed.contains("and one more: Some(1101)"), "{printed}");
}

#[test]
fn simulation_example_finds_only_planted_bug() {
    let seeds = scaled(20);
    let printed = run_example("simulate", &[seeds.to_string()]);
    let verdict = printed.lines().find(|line| line.contains("apply must depend on the state and the command alone"));
    assert!(verdict.is_some_and(|verdict| verdict.contains("responded")), "{printed}");
    assert!(printed.contains(&format!("{seeds} seeds")) && printed.contains("nothing found"), "{printed}");
}

#[test]
fn remote_client_example_counts_across_processes() {
    let cluster = kv::start(3);
    // One address is enough, because that node tells the client the others.
    let printed = run_example("remote_client", &["test".to_owned(), cluster.ports.raft(1)]);
    assert_eq!(printed.matches("came to 10").count(), 10, "{printed}");
    assert!(printed.contains("task-9 = 10") && printed.contains("before that 9"), "{printed}");
}

#[test]
fn chat_shows_every_line_at_every_node() {
    let mut cluster = start_three(&example_path("remote_nodes"), "", "");
    for node in &mut cluster.nodes {
        node.type_line("hello");
    }
    eventually("every line is shown everywhere", || {
        let shows_all = |text: String| (1..=3).all(|id| text.contains(&format!("{id}: hello")));
        cluster.nodes.iter().map(Process::printed).all(shows_all).then_some(())
    });
    for node in &mut cluster.nodes {
        await_output(node);
    }
}

#[test]
fn web_example_reserves_each_seat_once() {
    seats_are_reserved_once(&example_path("web_service"));
}

/// Runs the web service as three processes, and stops one of them.
pub(crate) fn seats_are_reserved_once(program: &Path) {
    let mut cluster = start_three(program, "127.0.0.1:0", "--init");
    let urls = [0, 1, 2].map(|at| &cluster.nodes[at]).map(|node| {
        eventually("the node serves", || node.printed().trim().rsplit_once(' ').map(|(_, url)| url.to_owned()))
    });
    let send = |node: usize, method: &str, path: &str| {
        let answer = Client::new(&urls[node]).send(method, path, b"").expect("the node answers");
        (answer.status, answer.text)
    };
    let get = |node: usize, path: &str| send(node, "GET", path);
    let reserve = |node: usize, guest: &str| send(node, "POST", &format!("/seats/12/{guest}"));
    assert_eq!(reserve(0, "ada"), (200, "reserved\n".into()));
    assert_eq!(reserve(1, "grace"), (409, "ada has seat 12\n".into()));
    assert_eq!(get(2, "/seats/12"), (200, "ada\n".into()));

    // The library itself provides the paths `/raft/status` and `/raft/metrics`.
    let status: serde_json::Value = serde_json::from_str(&get(0, "/raft/status").1).expect("JSON");
    assert_eq!(status["voters"], serde_json::json!([1, 2, 3]));
    assert!(get(1, "/raft/metrics").1.contains("raft_commit_index{cluster=\"seats\",node=\"2\"}"));

    cluster.nodes[0].kill();
    let answer = eventually("the others go on", || Some(get(2, "/seats/12")).filter(|(status, _)| *status == 200));
    assert_eq!(answer.1, "ada\n");
}
