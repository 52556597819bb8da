//! Releases of a program that runs one build at a time. Each release is really compiled, and none names a version.

mod compiler;
mod edits;
mod founders;
mod kubernetes;
mod load;
mod migrations;
#[expect(dead_code, reason = "the module is here to be checked and formatted; the tests compile its text")]
mod program;
mod site;
mod stateful_set;

use raft_test_clusters::{PendingResponse, eventually};
use serde_json::{Value, json};

use crate::raftctl::{expect_success_on, run_expecting_success};
use compiler::executable;
use edits::{FATAL_REMINDER, Release};
use load::Load;
use site::{Signal, Site, send};

/// Rolls a release out with SIGTERM, from this node on, and checks that the clients and the members agree afterwards.
#[track_caller]
fn ship_from(first: usize, release: Release, site: &mut Site, load: &Load) {
    site.roll_out_from(first, release, Signal::Terminate);
    for node in &site.cluster.nodes {
        assert!(!node.printed().contains("#after-a-crash-of-all-nodes"), "a healthy switch is no crash");
    }
    load.await_progress(site);
    expect_success_on(site.node(0), &["check"]);
}

#[track_caller]
fn ship(release: Release, site: &mut Site, load: &Load) {
    ship_from(0, release, site, load);
}

/// Returns the status and the name of the error that an action gets.
fn refusal(site: &Site, at: usize, action: &str, number: u64) -> (u16, Value) {
    let answer = send(site.node(at), action, number).expect("the node runs");
    (answer.status, answer.json()["error"].take())
}

/// The first node refuses an action of the release as temporary. After the switch, the same key succeeds.
#[track_caller]
fn ship_new_action(release: Release, action: &str, site: &mut Site, load: &Load) {
    site.replace(0, release, Signal::Terminate);
    assert_eq!(refusal(site, 0, action, 1), (503, json!("unknown_to_leader")));
    ship_from(1, release, site, load);
    site.call(0, action, 1);
}

fn ship_new_field_on_five_voters(site: &mut Site, load: &Load) {
    (0..2).for_each(|_| site.add_voter(Release::NewParameter));
    ship(Release::NewField, site, load);
    assert!(site.call(4, "fees", 0).as_u64() > Some(0));
    (0..2).for_each(|_| site.remove_last_voter());
}

fn stall_at_moved_field(in_charge: Release, site: &mut Site, load: &Load) {
    let before = site.builds(1)["in_charge"].take();
    site.restart(0, Release::MovedField, Signal::Terminate, &[]);
    let names_field = |text: &str| text.contains("would drop") && text.contains("balance");
    site.expect("the node names the field", || names_field(site.builds(0)["not_ready"].as_str()?).then_some(()));
    load.await_progress(site);
    assert_eq!(site.readiness(0).map(|answer| answer.status), Some(503));
    assert_eq!(site.builds(1)["in_charge"], before);
    site.replace(0, in_charge, Signal::Terminate);
    site.await_all_serving();
}

#[test]
fn releases_in_a_row_lose_and_change_nothing() {
    // All releases are compiled first, so that the clients do not run meanwhile.
    executable(Release::MovedField);
    let site = &mut Site::found(Release::First, 3);
    let load = Load::start(site);

    ship(Release::NewFee, site, &load);
    ship_new_action(Release::NewTimer, "remind", site, &load);
    load.begin_reminders();
    ship_new_action(Release::NewParameter, "pay-and-tip", site, &load);
    ship_new_field_on_five_voters(site, &load);

    // The log still has this command when its handler is gone.
    site.call(0, "open-drawer", 0);
    ship(Release::RemovedHandler, site, &load);

    let panicked = (500, json!("handler_panicked"));
    assert_eq!(refusal(site, 0, "split", 0), panicked);
    ship(Release::CorrectedPanic, site, &load);
    assert_eq!(site.call(0, "split", 0), 100);

    // After the rollback, the handler would panic again. So this answer is the stored one.
    ship(Release::RemovedHandler, site, &load);
    assert_eq!(site.call(0, "split", 0), 100);
    assert_eq!(site.node(0).served("POST", "/till/split/0", "", &[]).status, 500);

    stall_at_moved_field(Release::RemovedHandler, site, &load);

    site.roll_out_from(0, Release::HigherFee, Signal::Kill);
    load.await_progress(site);
    site.stop_all(Signal::Terminate);
    site.start_all(Release::CorrectedPanic, &[]);
    site.await_all_serving();

    assert_eq!(load.stop_and_verify(site), [100, 99, 98, 99]);
    expect_success_on(site.node(0), &["check"]);
}

#[test]
fn single_node_changes_its_build_under_load() {
    executable(Release::NewFee);
    let site = &mut Site::found(Release::First, 1);
    let load = Load::start(site);
    site.stop_all(Signal::Terminate);
    site.start_all(Release::NewFee, &[]);
    site.await_all_serving();
    assert_eq!(load.stop_and_verify(site), [100, 99]);
}

#[test]
fn held_canary_passes_on_feeds_waiting_reads_and_backups() {
    executable(Release::NewTimer);
    let site = &mut Site::found(Release::First, 3);
    assert_eq!(site.call(0, "pay", 1), 100);
    site.restart(0, Release::NewFee, Signal::Terminate, &["--hold-switch"]);
    site.await_ready(0);
    // With a second new node, only the hold keeps the old build in charge.
    site.restart(1, Release::NewFee, Signal::Terminate, &[]);
    await_switch_waiting_for(site, "node 1 holds the switch");

    let feed = PendingResponse::get(site.node(0), "/till/follow/3");
    let waiting_read = PendingResponse::get(site.node(0), "/till/await-balance/300");
    assert_eq!([2, 3].map(|id| site.call(0, "pay", id)), [200, 300]);
    for (pending, expected) in [(feed, "\n[1,2,3]"), (waiting_read, "\n300")] {
        let answer = pending.answer();
        assert!(answer.ends_with(expected), "{answer}");
    }
    let [backup, restored] = ["backup", "restored"].map(|name| site.cluster.path(name).display().to_string());
    expect_success_on(site.node(0), &["backup", &backup]);
    assert_eq!(site.builds(0)["is_standby"], true);

    // A later build restores the backup, at the addresses of the first node.
    site.stop_all(Signal::Kill);
    run_expecting_success(&["restore", &backup, "--data-dir", &restored]);
    site.cluster.nodes[0].program = executable(Release::NewTimer);
    site.cluster.nodes[0].args = site.cluster.args(0);
    site.cluster.nodes[0].set("--data-dir", restored).restart();
    site.await_ready(0);
    assert_eq!([2, 4].map(|id| site.call(0, "pay", id)), [200, 399]);
}

/// Waits until a node says that the switch waits for this, and returns the whole message.
#[track_caller]
fn await_switch_waiting_for(site: &Site, part: &str) -> String {
    let message = || site.builds(0)["waits_for"].as_str().filter(|text| text.contains(part)).map(str::to_owned);
    site.expect(&format!("the status says {part:?}"), message)
}

/// Kills all nodes, and starts them with another release. Returns the name of the old build, as the advice has it.
#[track_caller]
fn crash_into(release: Release, site: &mut Site) -> String {
    let old = site.builds(0)["own"].as_str().expect("a name").to_owned();
    site.stop_all(Signal::Kill);
    site.start_all(release, &[]);
    let advice = await_switch_waiting_for(site, &format!("--accept-replay {old}"));
    assert!(advice.contains("Start it again on one node"), "{advice}");
    assert_eq!(site.readiness(0).map(|answer| answer.status), Some(503));
    old
}

#[test]
fn crash_of_all_nodes_names_both_ways_on() {
    executable(Release::NewFee);
    let site = &mut Site::found(Release::First, 3);
    assert_eq!(site.call(0, "pay", 1), 100);

    crash_into(Release::NewFee, site);
    site.restart(2, Release::First, Signal::Terminate, &[]);
    site.await_ready(0);
    site.roll_out_from(2, Release::NewFee, Signal::Terminate);
    assert_eq!([1, 2].map(|id| site.call(0, "pay", id)), [100, 199]);

    // The accepted replay runs only the second payment again, now without the fee.
    let old = crash_into(Release::First, site);
    site.stop_all(Signal::Terminate);
    site.start_all(Release::First, &["--accept-replay", &old]);
    site.await_all_serving();
    assert_eq!(site.call(0, "ledger", 0), json!([[1, 100], [2, 100]]));
    expect_success_on(site.node(0), &["check"]);
}

#[test]
fn build_that_aborts_in_a_timer_hands_over() {
    executable(Release::CorrectedPanic);
    let site = &mut Site::found(Release::RemovedHandler, 3);
    assert_eq!(site.call(0, "pay", 1), 99);
    // The timer may end the node before it has answered.
    _ = send(site.node(0), "remind", FATAL_REMINDER);
    let aborted = eventually("a node aborts", || site.cluster.nodes.iter_mut().position(|node| !node.is_running()));
    site.stop_all(Signal::Kill);

    let others = [1, 2].map(|step| (aborted + step) % 3);
    site.start(aborted, Release::RemovedHandler, &["--hand-over"]);
    others.into_iter().for_each(|at| site.start(at, Release::CorrectedPanic, &[]));
    others.into_iter().for_each(|at| site.await_ready(at));
    site.replace(aborted, Release::CorrectedPanic, Signal::Terminate);
    site.await_all_serving();

    assert_eq!([1, 2].map(|id| site.call(0, "pay", id)), [99, 198]);
    let rung = site.expect("the timer fires", || Some(site.call(0, "rung", 0)).filter(|rung| *rung != json!([])));
    assert_eq!(rung, json!([FATAL_REMINDER]));
}
