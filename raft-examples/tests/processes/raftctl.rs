//! Tests `raftctl` in the way in which an operator uses it.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};

use raft_test_clusters::{Client, eventually, spawn};
use serde_json::{Value, json};

use crate::kv;

/// Returns a command that runs `raftctl` without input, with pipes for its output.
pub(crate) fn command(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftctl"));
    command.args(args).env_remove("RAFT_TOKEN").env_remove("RAFT_SECRET_FILE");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

pub(crate) fn run(args: &[&str]) -> Output {
    spawn(&mut command(args)).wait_with_output().expect("a child of ours")
}

pub(crate) fn start(node: &Client, args: &[&str]) -> Child {
    spawn(command(&["--node", node.base()]).args(args))
}

/// Runs a command that must succeed, and returns its output.
#[track_caller]
pub(crate) fn run_expecting_success(args: &[&str]) -> String {
    let output = run(args);
    // A node that was just started may not listen yet when `add` looks for it.
    let errors = String::from_utf8_lossy(&output.stderr);
    let is_quiet = errors.lines().all(|line| line.starts_with("raftctl: warning: could not confirm that node"));
    assert!(output.status.success() && is_quiet, "{args:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs a command that must fail, and returns its error message.
#[track_caller]
pub(crate) fn run_expecting_failure(args: &[&str]) -> String {
    let output = run(args);
    assert!(!output.status.success() && output.stdout.is_empty(), "{args:?}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Like [`run_expecting_success`], for a command to a node.
#[track_caller]
pub(crate) fn expect_success_on(node: &Client, args: &[&str]) -> String {
    run_expecting_success(&[&["--node", node.base()], args].concat())
}

/// Runs a command with `--json`, and returns the objects that it prints.
#[track_caller]
pub(crate) fn json_output(node: &Client, args: &[&str]) -> Vec<Value> {
    let printed = expect_success_on(node, &[args, &["--json"]].concat());
    printed.lines().map(|line| serde_json::from_str(line).expect("an object per line")).collect()
}

/// Like [`run_expecting_failure`], for a command to a node.
#[track_caller]
pub(crate) fn expect_failure_on(node: &Client, args: &[&str]) -> String {
    run_expecting_failure(&[&["--node", node.base()], args].concat())
}

fn roles(members: &[Value]) -> Vec<(u64, &str)> {
    members
        .iter()
        .map(|member| (member["id"].as_u64().expect("a number"), member["role"].as_str().expect("a word")))
        .collect()
}

#[test]
fn add_refuses_an_address_at_which_something_else_answers() {
    let mut cluster = kv::start(3);
    let leader = cluster.await_leader();
    let follower = cluster.clients[(leader + 1) % 3].clone();
    let addresses = cluster.start_joining_nodes(2);
    eventually("both wait", || {
        (expect_success_on(&follower, &["members"]).matches("waits to be added").count() == 2).then_some(())
    });
    let mut other = kv::start(1);
    other.await_leader();
    let http = cluster.clients[3].base().trim_start_matches("http://").to_owned();
    for (address, found) in [(&http, "an HTTP port"), (&addresses[1], "node 5"), (&other.ports.raft(0), "node 1")] {
        let refusal = expect_failure_on(&follower, &["add", &format!("4={address}")]);
        assert!(
            refusal.contains(&format!("finds {found}")) && refusal.contains("listens for other nodes"),
            "{refusal}"
        );
    }
    assert_eq!(json_output(&follower, &["status"])[0]["addresses"]["4"], Value::Null);

    cluster.terminate(4);
    let silent = run(&["--node", follower.base(), "add", "--learner", &format!("5={}", addresses[1])]);
    let warning = String::from_utf8_lossy(&silent.stderr);
    assert!(silent.status.success() && warning.contains("could not confirm that node 5 listens"), "{silent:?}");
    let forced = run(&["--node", follower.base(), "add", "--learner", "--force", &format!("6={http}")]);
    let warning = String::from_utf8_lossy(&forced.stderr);
    assert!(forced.status.success() && warning.contains("finds an HTTP port"), "{forced:?}");
    let right = run(&["--node", follower.base(), "add", &format!("4={}", addresses[0])]);
    assert!(String::from_utf8_lossy(&right.stdout).contains("voters 1, 2, 3, 4"), "{right:?}");
    assert!(right.stderr.is_empty(), "{right:?}");
}

#[test]
fn raftctl_changes_members_and_leader() {
    let mut cluster = kv::start(3);
    cluster.await_leader();
    let address = cluster.start_joining_nodes(1).remove(0);
    let [first, second] = &[0, 1].map(|at| cluster.clients[at].clone());

    let status = expect_success_on(first, &["status"]);
    assert!(status.contains("node") && status.contains("1 of cluster test"), "{status}");
    let object = &json_output(first, &["status"])[0];
    assert_eq!((&object["node_id"], &object["voters"]), (&json!(1), &json!([1, 2, 3])), "{object}");

    let peer = format!("4={address}");
    let command = format!("node 4 waits to be added: raftctl --node {} add {peer}", second.base());
    eventually("node 2 has met node 4", || expect_success_on(second, &["members"]).contains(&command).then_some(()));
    assert_eq!(roles(&json_output(second, &["members"]))[3], (4, "waiting"));
    assert!(expect_success_on(second, &["add", &peer]).contains("voters 1, 2, 3, 4"));

    // The disk of node 4 is replaced. A single command adds the node again, with its old id and the new disk.
    cluster.destroy(3);
    cluster.nodes[3].restart();
    let again = format!("node 4 waits to be added again, with a new disk: raftctl --node {} add {peer}", second.base());
    eventually("node 2 has refused node 4", || expect_success_on(second, &["members"]).contains(&again).then_some(()));
    assert!(expect_success_on(second, &["add", &peer]).contains("voters 1, 2, 3, 4"));
    eventually("node 4 has the log", || {
        (cluster.clients[3].status().ok()?["voters"] == json!([1, 2, 3, 4])).then_some(())
    });

    let members = json_output(second, &["members"]);
    assert_eq!(roles(&members), [(1, "voter"), (2, "voter"), (3, "voter"), (4, "voter")]);
    assert_eq!(members[3]["address"], json!(address));
    assert!(expect_success_on(first, &["members"]).contains(&address));
    assert!(expect_success_on(second, &["add", &peer, "--learner"]).contains("learners 4"));
    assert_eq!(roles(&json_output(first, &["members"]))[3], (4, "learner"));

    assert!(expect_success_on(first, &["transfer", "3"]).contains("node 3 leads"));
    assert_eq!(json_output(first, &["transfer", "2"])[0]["leader_id"], json!(2));
    assert!(expect_success_on(second, &["snapshot"]).contains("snapshot"));
    // Node 2, which is removed here, is the leader.
    assert_eq!(json_output(second, &["remove", "2"])[0]["voters"], json!([1, 3]));
    assert_eq!(json_output(first, &["remove", "4"])[0]["learners"], json!([]));
    assert_eq!(roles(&json_output(first, &["members"])), [(1, "voter"), (3, "voter")]);

    let nobody = expect_failure_on(first, &["remove", "9"]);
    assert!(nobody.contains("node 9 is no member"), "{nobody}");
    let stranger = expect_failure_on(first, &["transfer", "4"]);
    assert!(stranger.contains("raftctl members"), "{stranger}");
}

/// Adding a member again reports that it is there already.
#[test]
fn members_are_listed_without_a_leader() {
    let mut cluster = kv::start(3);
    let leader = cluster.await_leader();
    let first = cluster.clients[leader].clone();
    let address = cluster.ports.raft(leader);
    let again = expect_success_on(&first, &["add", &format!("{}={address}", leader + 1)]);
    assert!(again.contains("nothing was changed") && again.contains("voter"), "{again}");
    let other = (leader + 1) % 3;
    let taken = expect_failure_on(&first, &["add", &format!("9={address}")]);
    assert!(taken.contains("has the address"), "{taken}");

    for at in [other, (leader + 2) % 3] {
        cluster.nodes[at].kill();
    }
    eventually("it does not lead any more", || (first.status().ok()?["role"] != "leader").then_some(()));
    let members = expect_success_on(&first, &["members"]);
    assert!(members.contains(&address) && members.contains("There is no leader now"), "{members}");
    assert_eq!(json_output(&first, &["members"]).len(), 3);
}

#[test]
fn closed_stdout_is_not_a_failure() {
    let cluster = kv::start(1);
    for args in [["status"], ["members"]] {
        let mut child = start(&cluster.clients[0], &args);
        drop(child.stdout.take());
        let ended = child.wait_with_output().expect("a child of ours");
        assert!(ended.status.success() && ended.stderr.is_empty(), "{args:?}: {ended:?}");
    }
}

#[test]
fn watch_prints_events_until_node_stops() {
    let mut cluster = kv::start(3);
    let leader = cluster.await_leader();
    let node = cluster.clients[leader].clone();
    let mut watching = start(&node, &["watch", "--json", "--only", "status", "--only", "role_changed"]);
    let lines = BufReader::new(watching.stdout.take().expect("piped")).lines();
    let mut events = lines.map(|line| serde_json::from_str::<Value>(&line.expect("text")).expect("an object per line"));
    let begin = events.next().expect("the status comes first");
    assert_eq!((&begin["event"], &begin["role"]), (&json!("status"), &json!("leader")), "{begin}");

    let target = (leader + 1) % 3 + 1;
    expect_success_on(&node, &["transfer", &target.to_string()]);
    let lost = events.next().expect("it does not lead any more");
    assert_eq!(
        (&lost["event"], &lost["from"], &lost["role"]),
        (&json!("role_changed"), &json!("leader"), &json!("follower"))
    );
    assert_eq!(lost["node"], json!(leader + 1));

    cluster.terminate(leader);
    events.for_each(drop);
    let ended = watching.wait_with_output().expect("a child of ours");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(!ended.status.success() && said.contains("ended the stream"), "{said}");
}

#[test]
fn errors_come_with_advice() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    eventually("it leads", || cluster.leader_among([0]));
    let last = expect_failure_on(node, &["remove", "1"]);
    assert!(last.contains("last voter"), "{last}");
    let usage = expect_failure_on(node, &["add", "4"]);
    assert!(usage.contains("ID=HOST:PORT"), "{usage}");
    let slow = expect_failure_on(node, &["add", "2=127.0.0.1:9", "--timeout", "300ms"]);
    assert!(slow.contains("did not catch up") && slow.contains("--timeout"), "{slow}");
    let nobody = Client::new("http://127.0.0.1:9");
    let silent = expect_failure_on(&nobody, &["status"]);
    assert!(silent.contains("does not answer") && silent.contains("--node"), "{silent}");
    let nonsense = expect_failure_on(&Client::new("ftp://node"), &["status"]);
    assert!(nonsense.contains("http://HOST:PORT"), "{nonsense}");
    assert!(expect_success_on(node, &["--help"]).contains("Example"));
}

/// The follower is paused, so no connection breaks, and the leader has heard from it a moment ago.
#[test]
fn needed_voter_is_stopped_or_removed_only_by_force() {
    let mut cluster = kv::start(3);
    let leader = cluster.await_leader();
    let healthy = (leader + 1) % 3;
    let silent = (leader + 2) % 3;
    let asked = cluster.clients[healthy].clone();
    let id = (healthy + 1).to_string();
    assert_eq!(json_output(&asked, &["can-stop", &id]), [json!({ "id": healthy + 1, "can_stop": true })]);
    assert!(expect_failure_on(&asked, &["can-stop", "9"]).contains("node 9 is no member"));

    cluster.nodes[silent].pause();
    for command in ["remove", "can-stop"] {
        let reason = expect_failure_on(&asked, &[command, &id]);
        assert!(reason.contains(&format!("node {} does not answer", silent + 1)), "{reason}");
    }
    assert!(expect_success_on(&asked, &["can-stop", &(silent + 1).to_string()]).contains("can be stopped"));
    cluster.write_until_accepted("key", "the two still serve");

    let mut forced = start(&asked, &["remove", &id, "--force"]);
    eventually("the change has begun", || (!asked.status().ok()?["changing_to"].is_null()).then_some(()));
    cluster.nodes[silent].resume();
    forced.wait().expect("a child of ours");
    let voters = || cluster.clients[leader].status().ok()?["voters"].as_array().map(Vec::len);
    eventually("the voter is removed", || (voters() == Some(2)).then_some(()));
}
