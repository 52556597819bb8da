//! The trial of a standby, the snapshot that it needs, and its readiness.

use std::time::Duration;

use super::*;

const RULES: TrialRules = TrialRules { pause_max: Duration::from_secs(4), name_to_accept_loss: None };
const QUICK: Option<Duration> = Some(Duration::ZERO);

/// Returns the progress after loading a snapshot that ends at entry 5.
fn loaded(dropped: &[&str]) -> StandbyProgress {
    let dropped = dropped.iter().map(|field| (*field).to_owned()).collect();
    StandbyProgress::new(LoadOutcome::Loaded { dropped }, at(5), false)
}

fn blocked() -> StandbyProgress {
    StandbyProgress { is_blocked: true, ..loaded(&[]) }
}

fn unloadable() -> StandbyProgress {
    StandbyProgress::new(LoadOutcome::Failed("unknown variant".to_owned()), at(5), false)
}

fn pausing_at(last: u64) -> Report {
    Report { leader: Some(LeaderReport { paused_at: Some(at(last)), ..LeaderReport::default() }), ..serving(OLD) }
}

fn needed(executable: u64, progress: &StandbyProgress, leader: Option<&Report>) -> LogIndex {
    needed_snapshot(&group(&charge(OLD), &[]), executable, progress, leader)
}

/// Returns whether a standby with the new build is ready beside these other voters.
fn is_ready(own: &StandbyReport, others: &[Report], was_ready: bool) -> bool {
    let reports = [&[standby_with(NEW, own.clone())], others].concat();
    why_not_ready(&group(&charge(OLD), &reports), NEW, own, was_ready).is_none()
}

#[test]
fn trial_may_take_three_quarters_of_the_pause() {
    assert_eq!(RULES.judge(&loaded(&[]), None), Trial::Untimed);
    assert_eq!(RULES.judge(&loaded(&[]), Some(Duration::from_secs(3))), Trial::Passed);
    let slow = RULES.judge(&loaded(&[]), Some(Duration::from_millis(3_001)));
    assert!(matches!(&slow, Trial::TooSlow(why) if why.contains("switch_pause_max from 4s to 16s")), "{slow:?}");
}

#[test]
fn member_left_behind_needs_no_timed_trial() {
    assert_eq!(RULES.judge(&StandbyProgress { is_left_behind: true, ..loaded(&[]) }, None), Trial::Passed);
}

#[test]
fn dropped_values_fail_the_trial_unless_the_loss_is_accepted() {
    let rules = TrialRules { name_to_accept_loss: Some("1234abcd".to_owned()), ..RULES };
    assert_eq!(rules.judge(&loaded(&[]), QUICK), Trial::Passed);
    for is_left_behind in [false, true] {
        let lossy = StandbyProgress { is_left_behind, ..loaded(&["fees", "chips"]) };
        let trial = rules.judge(&lossy, QUICK);
        let names_both = |why: &str| why.contains("`chips`, `fees`") && why.contains("accept_replay to 1234abcd");
        assert!(matches!(&trial, Trial::Failed(why) if names_both(why)), "{trial:?}");
        assert_eq!(RULES.judge(&lossy, QUICK), Trial::Passed);
    }
}

#[test]
fn standby_without_a_state_passes_neither_trial_nor_entry() {
    let trial = RULES.judge(&unloadable(), QUICK);
    assert!(matches!(&trial, Trial::Failed(why) if why.contains("unknown variant")), "{trial:?}");
    let diverged = StandbyProgress::new(LoadOutcome::Diverged, at(5), false);
    assert_eq!(RULES.judge(&diverged, QUICK), Trial::NotBegun);
    assert!(unloadable().is_blocked && diverged.is_blocked && !loaded(&[]).is_blocked);
}

#[test]
fn standby_needs_the_end_of_the_log_only_in_a_pause() {
    assert_eq!(needed(NEW, &blocked(), Some(&pausing_at(9))), at(9));
    assert_eq!(needed(NEW, &blocked(), Some(&serving(OLD))), LogIndex::ZERO);
    assert_eq!(needed(NEW, &blocked(), None), LogIndex::ZERO);
}

#[test]
fn standby_that_follows_the_log_or_cannot_load_asks_for_nothing() {
    assert_eq!(needed(NEW, &loaded(&[]), Some(&pausing_at(9))), LogIndex::ZERO);
    assert_eq!(needed(NEW, &unloadable(), Some(&pausing_at(9))), LogIndex::ZERO);
}

#[test]
fn standby_needs_any_later_state_if_its_leader_does_not_serve() {
    assert_eq!(needed(NEW, &blocked(), Some(&standby(NEW, 5))), at(6));
}

#[test]
fn standby_with_the_build_in_charge_needs_a_state_behind_the_switch() {
    let later = Switch::to(release(NEW)).charge_at(at(8));
    assert_eq!(needed_snapshot(&group(&later, &[]), NEW, &blocked(), Some(&serving(NEW))), at(8));
    assert_eq!(needed(OLD, &blocked(), Some(&serving(OLD))), at(6));
    let reports = [standby(OLD, 5), serving(OLD), serving(OLD)];
    assert!(why_not_ready(&group(&charge(OLD), &reports), OLD, &passed(), true).is_some());
}

#[test]
fn standby_first_becomes_ready_while_two_voters_serve() {
    assert!(is_ready(&passed(), &[serving(OLD), serving(OLD)], false));
    assert!(!is_ready(&passed(), &[serving(OLD), standby(NEW, 5)], false));
    assert!(is_ready(&passed(), &[serving(OLD), standby(NEW, 5)], true));
    assert!(!is_ready(&passed(), &[serving(OLD), Report { is_stopping: true, ..serving(OLD) }], false));
    assert!(is_ready(&passed(), &[serving(OLD), serving(OLD), standby(NEW, 5), standby(NEW, 5)], false));
}

#[test]
fn standby_asks_for_the_build_that_has_allowed_mixed_builds() {
    let ended = Charge { release: None, since: LogIndex::new(1_000) };
    let reports = [standby(NEW, 5)];
    let why = why_not_ready(&group(&ended, &reports), NEW, &passed(), false).expect("it serves nothing");
    assert!(why.contains("Start that build once more"), "{why}");
}

#[test]
fn serving_learner_makes_no_standby_ready() {
    let charge = charge(OLD);
    let reports = [standby(NEW, 5), standby(NEW, 5), serving(OLD), serving(OLD)];
    let mut group = group(&charge, &reports);
    group.members[3].is_voter = false;
    assert!(why_not_ready(&group, NEW, &passed(), false).is_some());
}

#[test]
fn standby_of_two_voters_needs_no_second_serving_one() {
    assert!(is_ready(&passed(), &[serving(OLD)], false));
}

#[test]
fn trial_keeps_only_a_new_build_unready() {
    let others = [serving(OLD), serving(OLD)];
    for trial in [Trial::NotBegun, Trial::Untimed, Trial::TooSlow(String::new()), Trial::Failed(String::new())] {
        let own = StandbyReport { trial, ..passed() };
        assert!(!is_ready(&own, &others, true), "{own:?}");
        assert!(is_ready(&StandbyReport { is_left_behind: true, ..own }, &others, false));
    }
}

#[test]
fn rollback_fails_its_trial_if_a_pause_was_too_short_for_it() {
    let left_behind = StandbyProgress { is_left_behind: true, ..blocked() };
    assert!(matches!(RULES.judge(&left_behind, Some(Duration::from_secs(5))), Trial::TooSlow(_)));
}

#[test]
fn no_option_accepts_changed_keys_of_jobs() {
    let renamed = StandbyProgress::new(LoadOutcome::ChangesKeys(["mail".to_owned()].into()), at(5), true);
    let trial = RULES.judge(&renamed, QUICK);
    assert!(matches!(&trial, Trial::Failed(why) if why.contains("new name `mail`")), "{trial:?}");
    assert!(renamed.is_blocked);
}
