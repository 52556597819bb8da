//! What the members say and refuse while no build is in charge.

use super::*;

fn founders_of(reports: &[Report]) -> Founders {
    let mut founders = Founders::default();
    founders.learn(&group(&Charge::default(), reports), |_| None);
    founders
}

fn with_build(build: BuildId) -> Report {
    Report { build, ..serving(OLD) }
}

#[track_caller]
fn assert_says(text: Option<String>, part: &str) {
    assert!(text.as_ref().is_some_and(|text| text.contains(part)), "{text:?} lacks {part:?}");
}

#[test]
fn founders_that_differ_are_told_to_take_the_most_common_build() {
    let refusal = |builds: [u64; 3]| founders_of(&builds.map(serving)).refusal();
    assert_eq!(refusal([OLD, OLD, OLD]), None);
    assert_says(
        refusal([NEW, OLD, OLD]),
        "Restart node 1 (now 0000000b) with a copy of the executable of node 2 (build 0000000a)",
    );
    assert_says(
        refusal([OLD, NEW, THIRD]),
        "Restart node 2 (now 0000000b) and node 3 (now 0000000c) with a copy of the executable of node 1",
    );
}

#[test]
fn founders_of_one_release_name_differ_only_on_one_architecture() {
    let refusal =
        |third| founders_of(&[named(OLD, "x86", "r"), named(NEW, "arm", "r"), third].map(with_build)).refusal();
    assert_eq!(refusal(named(NEW, "arm", "r")), None);
    assert_says(refusal(named(THIRD, "x86", "r")), "Restart node 3 ");
}

#[test]
fn founder_that_allows_mixed_builds_causes_no_refusal() {
    assert_eq!(founders_of(&[serving(OLD), serving(OLD), Report { is_wanted: false, ..serving(NEW) }]).refusal(), None);
}

#[test]
fn odd_founder_counts_until_it_has_the_common_build_or_is_removed() {
    let unset = Charge::default();
    let reports = [serving(OLD), serving(OLD), serving(NEW)];
    let mut without_third = group(&unset, &reports);
    without_third.members[2].report = None;

    let mut founders = founders_of(&reports);
    founders.learn(&without_third, |_| None);
    assert_says(founders.refusal(), "node 3 (now 0000000b)");
    founders.learn(&without_third, |_| Some(THIRD));
    assert_says(founders.refusal(), "node 3 (now 0000000c)");
    founders.learn(&without_third, |_| Some(OLD));
    assert_eq!(founders.refusal(), None);

    let mut founders = founders_of(&reports);
    founders.learn(&group(&unset, &reports[..2]), |_| None);
    assert_eq!(founders.refusal(), None);
}

#[test]
fn founder_that_has_never_connected_is_unknown() {
    let unset = Charge::default();
    let reports = [serving(OLD), serving(OLD), serving(NEW)];
    let mut group = group(&unset, &reports);
    group.members[2].report = None;
    let mut founders = Founders::default();
    founders.learn(&group, |_| None);
    assert!(!founders.are_all_known(&group));
    assert_eq!(founders.refusal(), None);
}

#[test]
fn warning_names_each_member_and_what_to_do() {
    let unset = Charge::default();
    let mixed = Report { is_wanted: false, ..serving(OLD) };
    let reports = [serving(NEW), serving(OLD), mixed, Report { holds_switch: true, ..serving(OLD) }, serving(OLD)];
    let mut group = group(&unset, &reports);
    group.members[4].report = None;
    let steps = [
        "Node 1 runs another build: restart it with a copy of the executable of node 2 (build 0000000a), which must have the same rules",
        "If it refuses, give it the option allow_mixed_builds for that one start",
        "Node 3 allows mixed builds: restart it without that option",
        "Node 4 holds the switch, or limits the version of commands: restart it without that option",
        "Node 5 does not answer: start it with the executable of node 2 (build 0000000a), or remove it",
    ];
    assert_says(Some(describe_missing_charge(&group, None)), &steps.join(". "));
}

#[test]
fn warning_keeps_the_build_that_asks_for_one_build_at_a_time() {
    let earlier = Report { is_wanted: false, ..serving(OLD) };
    let warning = describe_missing_charge(&group(&Charge::default(), &[earlier.clone(), earlier, serving(NEW)]), None);
    assert_says(Some(warning), "Node 2 runs another build: restart it with a copy of the executable of node 3");
}

#[test]
fn warning_without_an_obstacle_has_the_reason_of_the_leader() {
    let warning = describe_missing_charge(&group(&Charge::default(), &[serving(OLD)]), Some("the disk is full"));
    assert_says(Some(warning), "The first switch waits: the disk is full");
}
