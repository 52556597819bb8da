//! The commands of `docs/deploy/README.md` that give one pod another build, on real nodes behind [a stand-in](StatefulSet) for Kubernetes.

use raft_test_clusters::eventually;
use serde_json::json;

use super::await_switch_waiting_for;
use super::compiler::executable;
use super::edits::{FATAL_REMINDER, Release};
use super::site::{Signal, send};
use super::stateful_set::{StatefulSet, image_of};
use crate::deployment_files::parts;

const MANUAL: &str = include_str!("../../../../docs/deploy/README.md");

/// Returns the two blocks of commands below a heading, with the values of their variables.
fn procedure(heading: &str, old: Release, new: Release) -> [String; 2] {
    executable(old.max(new));
    let ctl = MANUAL.lines().find(|line| line.starts_with("ctl() ")).expect("the page defines it");
    let blocks = parts(parts(MANUAL, &format!("#### {heading}\n"), "\n##")[0], "```sh\n", "```");
    let blocks: [&str; 2] = blocks.try_into().expect("two blocks");
    blocks.map(|block| {
        let commands = format!("old={} new={}\n{ctl}\n{block}", image_of(old), image_of(new));
        commands.replace("shop", "till").replace("SHOP", "TILL")
    })
}

/// Checks that all pods serve with this release, and that no pod has kept an option of the procedure.
#[track_caller]
fn check_all_run(release: Release, set: &StatefulSet) {
    set.site.await_all_serving();
    for pod in &set.pods {
        assert_eq!((&pod.image, pod.variables.len()), (&image_of(release), 0), "{pod:?}");
    }
}

#[test]
fn canary_is_given_up_or_goes_on() {
    let [start, go_on] = procedure("A canary", Release::First, Release::NewFee);
    let set = &mut StatefulSet::found(Release::First);
    let start_canary = |set: &mut StatefulSet| {
        eventually("can-stop agrees", || set.try_run(&start).then_some(()));
        await_switch_waiting_for(&set.site, "node 1 holds the switch");
        set.site.await_ready(0);
    };
    start_canary(set);
    assert_eq!(set.site.call(0, "pay", 1), 100);
    assert!(set.try_run("./upgrade.sh"));
    check_all_run(Release::First, set);

    // A drain replaces the second pod when the template has the new image. That pod waits for the switch, so the budget keeps the canary.
    start_canary(set);
    set.template.image = image_of(Release::NewFee);
    set.delete(1);
    assert!(set.try_run(&go_on));
    check_all_run(Release::NewFee, set);
    assert_eq!([1, 2].map(|id| set.site.call(0, "pay", id)), [100, 199]);
}

#[test]
fn failed_restart_of_a_pod_puts_the_template_back() {
    let set = &mut StatefulSet::found(Release::First);
    let before = set.template.clone();
    // Another tool changes the template just before the pod is deleted.
    let meddle = r#"sed -i '2i [ "$1" != delete ] || kubectl set image statefulset till till=till:First' bin/kubectl"#;
    assert!(!set.try_run(&format!("{meddle}\n./restart-pod.sh till-0 till:NewFee TILL_HOLD_SWITCH=true")));
    assert_eq!((&set.template, set.pods[0].variables.len()), (&before, 1));
}

/// Kills all nodes after a payment, and creates their pods again with this release. Returns the name of the build in charge.
fn crash_into(release: Release, payment: u64, set: &mut StatefulSet) -> String {
    let build = set.site.builds(0)["own"].as_str().expect("a name").to_owned();
    set.site.call(0, "pay", payment);
    set.site.stop_all(Signal::Kill);
    set.template.image = image_of(release);
    (0..3).for_each(|at| set.delete(at));
    build
}

#[test]
fn crashed_pods_return_by_the_old_image_or_by_a_replay() {
    let [start_old, _] = procedure("After a crash of all pods", Release::First, Release::NewFee);
    let [_, replay] = procedure("After a crash of all pods", Release::NewFee, Release::First);
    let set = &mut StatefulSet::found(Release::First);

    crash_into(Release::NewFee, 1, set);
    assert!(set.try_run(&start_old));
    check_all_run(Release::NewFee, set);
    assert_eq!(set.site.call(0, "ledger", 0), json!([[1, 100]]));

    let build = crash_into(Release::First, 2, set);
    assert!(set.try_run(&format!("build={build}\n{replay}")));
    check_all_run(Release::First, set);
    assert_eq!(set.site.call(0, "ledger", 0)[1][0], 2);
}

#[test]
fn pod_of_an_aborting_build_hands_over() {
    let [hand_over, finish] = procedure("A bad build in charge", Release::RemovedHandler, Release::CorrectedPanic);
    let set = &mut StatefulSet::found(Release::RemovedHandler);
    assert_eq!(set.site.call(0, "pay", 1), 99);
    // The timer may end the node before it has answered.
    _ = send(set.site.node(0), "remind", FATAL_REMINDER);
    eventually("a node aborts", || set.site.cluster.nodes.iter_mut().position(|node| !node.is_running()));

    assert!(set.try_run(&hand_over));
    assert!(set.try_run(&finish));
    check_all_run(Release::CorrectedPanic, set);
    assert_eq!([1, 2].map(|id| set.site.call(0, "pay", id)), [99, 198]);
}
