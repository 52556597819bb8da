//! The time before a build is in charge, and what counts as a build.

use raft_test_clusters::Program;

use super::compiler::{executable, path_of};
use super::edits::Release;
use super::site::{Signal, Site, send};
use crate::raftctl::expect_success_on;

const REFUSAL: &str = "this new cluster takes no command, because its founders run different builds. Restart node 3 ";

#[track_caller]
fn await_refusal(site: &Site, at: usize) {
    let answer = site.expect("the node names the odd founder", || {
        let answer = site.readiness(at)?;
        assert_ne!(answer.status, 200, "node {} is ready", at + 1);
        answer.text.contains(REFUSAL).then_some(answer)
    });
    assert_eq!(answer.status, 503);
}

/// Waits until a node's status warns with this text.
#[track_caller]
fn await_warning(site: &Site, at: usize, part: &str) {
    let warns = || site.builds(at)["unprotected"].as_str().is_some_and(|warning| warning.contains(part)).then_some(());
    site.expect(&format!("the status warns that {part:?}"), warns);
}

fn metrics(site: &Site, at: usize) -> String {
    site.node(at).send("GET", "/raft/metrics", b"").expect("the node runs").text
}

fn is_one(metrics: &str, name: &str) -> bool {
    metrics.lines().any(|line| line.starts_with(name) && line.ends_with(" 1"))
}

#[test]
fn new_cluster_takes_no_command_until_its_founders_have_one_build() {
    let releases = [Release::First, Release::First, Release::NewFee];
    executable(Release::NewFee);
    let site = &mut Site::without_processes(3);
    (0..3).for_each(|at| site.start(at, releases[at], &[]));
    (0..3).for_each(|at| await_refusal(site, at));

    // Neither a snapshot nor a restart makes the cluster a used one.
    expect_success_on(site.node(0), &["snapshot"]);
    site.stop_all(Signal::Terminate);
    (0..3).for_each(|at| site.start(at, releases[at], &[]));
    (0..3).for_each(|at| await_refusal(site, at));

    // The payment waits, also while the odd founder is down. It is the first command of the build in charge.
    let first = site.node(0).clone();
    let payment = std::thread::spawn(move || send(&first, "pay", 1));
    site.stop(2, Signal::Terminate);
    (0..2).for_each(|at| await_refusal(site, at));
    assert_eq!(site.call(1, "balance", 0), 0);
    site.start(2, Release::First, &[]);
    site.await_all_serving();
    drop(payment.join().expect("it does not panic"));
    assert_eq!(site.call(2, "pay", 1), 100);
    assert!(site.builds(0)["unprotected"].is_null());
    expect_success_on(site.node(0), &["check"]);
}

#[test]
fn used_cluster_serves_and_warns_while_no_build_is_in_charge() {
    executable(Release::NewFee);
    let site = &mut Site::without_processes(3);
    site.start_all(Release::First, &["--allow-mixed-builds"]);
    (0..3).for_each(|at| site.await_ready(at));
    assert_eq!(site.call(0, "pay", 1), 100);
    assert!(site.builds(0).is_null(), "the option silences everything");
    site.stop_all(Signal::Terminate);

    (0..2).for_each(|at| site.start(at, Release::First, &[]));
    (0..2).for_each(|at| await_warning(site, at, "Node 3 does not answer: start it with the executable of node 1"));
    assert_eq!(site.call(0, "pay", 2), 200);

    site.start(2, Release::NewFee, &["--allow-mixed-builds"]);
    site.await_ready(2);
    site.restart(2, Release::NewFee, Signal::Terminate, &[]);
    let advice = "Node 3 runs another build: restart it with a copy of the executable of node 1";
    for at in 0..3 {
        await_warning(site, at, advice);
        site.await_ready(at);
    }
    assert!(expect_success_on(site.node(0), &["status"]).contains(advice));
    assert!(expect_success_on(site.node(0), &["can-stop", "2"]).contains("warning: no build is in charge"));
    assert!(is_one(&metrics(site, 0), "raft_no_build_in_charge"));
    let has_logged =
        || site.cluster.nodes[0].printed().lines().any(|line| line.contains("WARN") && line.contains(advice));
    site.expect("the log warns", || has_logged().then_some(()));

    // The data directory refuses its second executable, unless that starts once with the option.
    site.restart(2, Release::First, Signal::Terminate, &["--allow-mixed-builds"]);
    site.await_ready(2);
    site.restart(2, Release::First, Signal::Terminate, &[]);
    // Node 3 has applied the second payment with the new fee.
    let has_stopped = || site.cluster.nodes[2].printed().contains("raftctl repair --from");
    site.expect("a check stops node 3", || has_stopped().then_some(()));
    expect_success_on(site.node(0), &["repair", "--from", "1", "--timeout", "1m"]);
    site.await_all_serving();
    assert!(!is_one(&metrics(site, 0), "raft_no_build_in_charge"));
    assert!(!expect_success_on(site.node(0), &["can-stop", "2"]).contains("warning"));
}

#[test]
fn leader_reports_that_it_is_the_only_voter_that_serves_beside_a_canary() {
    executable(Release::NewFee);
    let site = &mut Site::found(Release::First, 3);
    site.restart(0, Release::NewFee, Signal::Terminate, &["--hold-switch"]);
    site.await_ready(0);
    site.stop(1, Signal::Kill);
    site.expect("node 3 says that it serves alone", || (site.builds(2)["single_serving_voter"] == 3).then_some(()));
    site.expect("the metric shows it", || is_one(&metrics(site, 2), "raft_single_serving_voter").then_some(()));
    site.start(1, Release::First, &[]);
    site.await_ready(1);
    site.expect("two voters serve", || site.builds(2)["single_serving_voter"].is_null().then_some(()));
}

/// Returns the dynamic loader of this process.
#[cfg(target_os = "linux")]
fn dynamic_loader() -> std::path::PathBuf {
    let maps = std::fs::read_to_string("/proc/self/maps").expect("this is Linux");
    let mut names = maps.lines().filter_map(|line| line.split_whitespace().nth(5));
    names.find(|name| name.contains("/ld-")).expect("the tests are linked dynamically").into()
}

#[cfg(target_os = "linux")]
#[test]
fn program_is_the_same_build_under_the_dynamic_loader() {
    let site = &mut Site::found(Release::First, 1);
    let build = site.builds(0)["own"].take();
    site.stop_all(Signal::Terminate);
    let node = &mut site.cluster.nodes[0];
    node.program = Program::plain(dynamic_loader());
    node.args.insert(0, path_of(Release::First).display().to_string());
    node.restart();
    site.await_all_serving();
    assert_eq!(site.builds(0)["own"], build);
}
