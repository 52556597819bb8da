//! Tests of the search, and the small scopes.

use crate::cluster::{Bounds, Budget, audit_keys};
use crate::models::builds::{BrokenRule, BuildBounds, Builds};
use crate::models::{self, System};
use crate::search::{self, Witnesses};
use crate::{ScopeSize, SearchOptions, Violation, scopes};

const OPTIONS: SearchOptions<'_> =
    SearchOptions { threads: 2, memory_bytes_max: usize::MAX, history_bytes_max: usize::MAX, on_progress: &|_| {} };

/// A different number of states means that the core or the bounds have changed. Fewer states check less.
#[test]
fn small_scopes_hold_with_known_state_counts() {
    let mut counts = Vec::new();
    for scope in scopes().iter().filter(|scope| scope.size == ScopeSize::Small) {
        let report = scope.explore(OPTIONS);
        if let Some(found) = &report.counterexample {
            panic!("{}: {}\n{}", scope.name, found.violation, found.story.join("\n"));
        }
        assert!(report.is_exhausted && scope.missing_witnesses(&report).is_empty(), "{}: {report:?}", scope.name);
        counts.push((scope.name, report.states));
    }
    assert_eq!(
        counts,
        [
            ("spec_elections", 7_180),
            ("two_terms", 38_115),
            ("removal", 5_088),
            ("one_term_any_messages", 1_666),
            ("verdict_absence", 97_518)
        ]
    );
}

#[test]
fn servers_with_equal_keys_behave_alike() {
    let bounds = Bounds { terms: 1, budgets: &[(Budget::Heartbeats, 1), (Budget::Crashes, 1)], ..Bounds::SMALLEST };
    assert!(audit_keys(&bounds, OPTIONS) > 1_000);
}

#[test]
fn each_broken_rule_for_builds_is_caught() {
    let switch = BuildBounds { standbys: 2, writes: 1, ..BuildBounds::NONE };
    let full_stop = BuildBounds { writes: 1, stops: 3, ..BuildBounds::NONE };
    let rollout = BuildBounds { writes: 1, crashes: 3, starts: 3, is_rollout: true, ..BuildBounds::NONE };
    let databases = BuildBounds { is_on_disk: true, standbys: 1, ..full_stop };
    let first = BuildBounds { begins_mixed: true, crashes: 1, starts: 1, is_on_disk: true, ..switch };
    for (bounds, rule, invariant) in [
        (first, BrokenRule::FirstSwitchBeforeCheck, "first_switch_agrees"),
        (databases, BrokenRule::SwitchAlwaysNeedsMajority, "clean_stop"),
        (switch, BrokenRule::AnyBuildRunsCommands, "one_build"),
        (switch, BrokenRule::StandbySkipsCommands, "complete_state"),
        (switch, BrokenRule::SwitchBeforeTransfer, "switch_has_state"),
        (full_stop, BrokenRule::MembersStopAtOnce, "clean_stop"),
        (rollout, BrokenRule::EveryStandbyIsReady, "rollout_serves"),
    ] {
        assert!(models::explore(Builds::new(bounds), OPTIONS).is_exhausted, "{bounds:?}");
        let report = models::explore(Builds::new(BuildBounds { broken_rule: Some(rule), ..bounds }), OPTIONS);
        let found = report.counterexample.map(|found| (found.violation.invariant, found.is_confirmed));
        assert_eq!(found, Some((invariant, true)), "{rule:?}");
    }
}

/// A number that may grow by one or be doubled, up to 5 000, and must not reach `forbidden`.
#[derive(Clone, Hash)]
struct Number {
    value: u32,
    forbidden: u32,
}

impl System for Number {
    type Step = &'static str;

    fn steps(&self) -> Vec<&'static str> {
        vec!["add", "double"]
    }

    fn take(&mut self, step: &&'static str, _: &Witnesses) -> Result<bool, Violation> {
        self.value = if *step == "add" { self.value + 1 } else { self.value * 2 };
        if self.value == self.forbidden { Err(("forbidden", "").into()) } else { Ok(self.value <= 5_000) }
    }

    fn fingerprint(&self) -> u128 {
        search::fingerprint(self)
    }
}

#[test]
fn search_visits_each_state_once() {
    let report = models::explore(Number { value: 1, forbidden: 0 }, OPTIONS);
    assert_eq!((report.states, report.is_exhausted), (5_000, true));
}

/// 77 is 1001101 in binary: six doublings and three additions. With little memory, the search keeps only its last level.
#[test]
fn counterexample_is_shortest_also_after_levels_are_dropped() {
    for history_bytes_max in [usize::MAX, 0] {
        let report =
            models::explore(Number { value: 1, forbidden: 77 }, SearchOptions { history_bytes_max, ..OPTIONS });
        let found = report.counterexample.expect("77 can be reached");
        assert_eq!((found.steps, found.story.len(), found.is_confirmed), (9, 9, true), "{:?}", found.story);
    }
}

#[test]
fn search_ends_incomplete_at_its_memory_limit() {
    let report = models::explore(Number { value: 1, forbidden: 0 }, SearchOptions { memory_bytes_max: 1, ..OPTIONS });
    assert!(!report.is_exhausted && report.counterexample.is_none() && report.states < 5_000, "{report:?}");
}
