//! When a standby that has migrated the state counts for a switch.

use super::*;

/// Returns the progress of a standby whose snapshot ends at `from`, and that has passed neutral entries through `through`.
fn migrated(from: u64, through: u64, digest: u64) -> StandbyProgress {
    StandbyProgress::new(LoadOutcome::Migrated { snapshot: at(from), digest }, at(through), false)
}

/// Returns the report of node 1, which has these reports of the further voters.
fn reviewed(check: &mut MigrationCheck, progress: &StandbyProgress, others: &[Report]) -> Report {
    let mut own = standby_with(NEW, StandbyReport { reached: progress.reached, accepts_replay: true, ..passed() });
    let reports = [std::slice::from_ref(&own), others].concat();
    check.review(&group(&charge(OLD), &reports), NodeId::new(1), progress, &mut own);
    own
}

/// Returns the report of a standby that has heard of no other one.
fn peer(from: u64, through: u64, digest: u64) -> Report {
    reviewed(&mut MigrationCheck::default(), &migrated(from, through, digest), &[serving(OLD), serving(OLD)])
}

fn reached_beside(others: &[Report]) -> u64 {
    let own = reviewed(&mut MigrationCheck::default(), &migrated(5, 7, 1), others);
    own.standby().expect("it is one").reached.get()
}

fn has_failed(report: &Report) -> bool {
    matches!(report.standby().expect("it is one").trial, Trial::Failed(_))
}

#[test]
fn state_counts_once_a_majority_has_the_same_result_for_it() {
    assert_eq!(reached_beside(&[]), 7);
    assert_eq!(reached_beside(&[serving(OLD), serving(OLD)]), 0);
    assert_eq!(reached_beside(&[peer(7, 8, 1), serving(OLD)]), 7);
    assert_eq!(reached_beside(&[peer(3, 4, 1), serving(OLD)]), 0, "that is the state of the trial");
    assert_eq!(reached_beside(&[peer(5, 7, 1), peer(3, 4, 2)]), 0, "the third is still at work");
    assert_eq!(reached_beside(&[peer(5, 7, 1), peer(5, 7, 2)]), 0);
    assert_eq!(reached_beside(&[Report { build: build(THIRD), ..peer(5, 7, 1) }, serving(OLD)]), 0);
}

#[test]
fn different_results_fail_the_trial_for_good() {
    let mut check = MigrationCheck::default();
    assert!(!has_failed(&reviewed(&mut check, &migrated(5, 7, 1), &[peer(8, 8, 2), serving(OLD)])));
    assert!(has_failed(&reviewed(&mut check, &migrated(8, 8, 1), &[peer(8, 8, 2), serving(OLD)])));
    assert!(has_failed(&reviewed(&mut check, &migrated(9, 9, 3), &[peer(9, 9, 3), serving(OLD)])));

    for (failure, lasts) in
        [(MigrationFailure::of_differing_results("here"), true), (MigrationFailure::of_state(String::new()), false)]
    {
        let mut check = MigrationCheck::default();
        reviewed(&mut check, &StandbyProgress::new(LoadOutcome::NotMigrated(failure), at(5), false), &[]);
        assert_eq!(has_failed(&reviewed(&mut check, &migrated(9, 9, 3), &[])), lasts);
    }
}

#[test]
fn migrated_state_is_not_replayed() {
    let progress = migrated(5, 5, 1);
    let own = reviewed(&mut MigrationCheck::default(), &progress, &[]);
    assert!(!progress.may_replay() && !own.standby().expect("it is one").accepts_replay);
    let plan = group(&charge(OLD), std::slice::from_ref(&own)).plan(&own, at(9), true, true);
    assert!(matches!(&plan, Plan::Wait(why) if why.contains("never runs their commands")), "{plan:?}");
}

#[test]
fn result_has_its_documented_bytes() {
    let bytes = crate::encoding::encode_to_vec(&peer(5, 7, 9).duty).expect("a duty is plain data");
    assert!(bytes.ends_with(b"\xa9migration\x83\xa4from\x05\xa7through\x07\xa6digest\x09"), "{bytes:x?}");
}
