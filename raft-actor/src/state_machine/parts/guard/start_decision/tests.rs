//! Tables of starts. Each row changes the facts of an ordinary start, and names what the guard makes of them.

use raft_actor_core::{LogPosition, Term};

use super::*;
use crate::callers::FaultCause;

type Change = fn(&mut GuardRules, &mut FoundState);

fn at(index: u64) -> LogIndex {
    LogIndex::new(index)
}

fn build(executable: u64) -> Build {
    Build::new(executable, "Counter", 1)
}

fn record(found: &mut FoundState) -> &mut FoundRecord {
    found.record.as_mut().unwrap()
}

fn loss() -> Fault {
    Fault::new(FaultCause::ReplayDiffers, at(10), "lost")
}

const NEW_BUILD: Change = |rules, _| rules.build = Some(build(2));
const NO_DIGEST: Change = |rules, _| rules.has_digest = false;
const CLEAN_STOP: Change = |_, found| record(found).stop_state = Some(at(20));
const NO_STATE_AHEAD: Change = |_, found| record(found).last_state = Some(at(10));
const NO_RECORD: Change = |_, found| found.record = Some(FoundRecord::default());
const NO_DIRECTORY: Change = |_, found| found.record = None;
const STANDBY: Change = |_, found| found.is_standby = true;
const IN_CHARGE: Change = |_, found| found.is_in_charge = true;
const DIVERGED: Change = |_, found| record(found).diverged = Some((at(15), "differs".to_owned()));
const LIKELY_LOSS: Change = |_, found| found.loss = SnapshotLoss::Likely(loss());
const POSSIBLE_LOSS: Change = |_, found| found.loss = SnapshotLoss::Possible;
const DATABASE: Change = |rules, _| rules.is_in_memory = false;
const EMPTIED: Change = |_, found| found.is_emptied = true;

/// Judges a member of build 1 after a crash, with these changes. Its snapshot ends at entry 10, its last recorded state is at
/// entry 20, and its log ends at entry 30.
fn judge(changes: &[Change]) -> GuardStart {
    let mut rules = GuardRules {
        build: Some(build(1)),
        replays_through: LogPosition::new(Term::new(1), at(30)),
        has_digest: true,
        is_in_memory: true,
        may_take_snapshots: true,
        ..GuardRules::default()
    };
    let record = FoundRecord { build: build(1), last_state: Some(at(20)), ..FoundRecord::default() };
    let mut found = FoundState { applied: at(10), record: Some(record), ..FoundState::default() };
    changes.iter().for_each(|change| change(&mut rules, &mut found));
    GuardStart::judge(&rules, &found)
}

#[track_caller]
fn assert_rows<T: PartialEq + std::fmt::Debug>(answer: fn(GuardStart) -> T, rows: &[(&[Change], T)]) {
    for (row, (changes, expected)) in rows.iter().enumerate() {
        assert_eq!(answer(judge(changes)), *expected, "row {row}");
    }
}

#[test]
fn replay_is_compared_if_a_recorded_state_lies_ahead() {
    let same = ComparisonPlan { last: at(20), has_unrecorded_end: false, holds_version: false };
    let upgrade = ComparisonPlan { has_unrecorded_end: true, holds_version: true, ..same };
    assert_rows(
        |start| start.phase,
        &[
            (&[], FirstPhase::Compare(same)),
            (&[NEW_BUILD], FirstPhase::Compare(upgrade)),
            (&[NEW_BUILD, LIKELY_LOSS], FirstPhase::Compare(upgrade)),
            (&[NEW_BUILD, CLEAN_STOP], FirstPhase::Compare(ComparisonPlan { has_unrecorded_end: false, ..upgrade })),
            (&[NEW_BUILD, IN_CHARGE], FirstPhase::Compare(same)),
            (&[NEW_BUILD, NO_STATE_AHEAD], FirstPhase::Unrecorded),
            (&[NEW_BUILD, NO_STATE_AHEAD, POSSIBLE_LOSS], FirstPhase::Unrecorded),
            (&[NEW_BUILD, NO_STATE_AHEAD, LIKELY_LOSS], FirstPhase::RefuseLoss(loss())),
            (&[NO_RECORD], FirstPhase::Unrecorded),
            (&[NO_STATE_AHEAD], FirstPhase::Over),
            (&[NO_DIRECTORY], FirstPhase::Over),
            (&[NEW_BUILD, STANDBY], FirstPhase::Over),
            (&[NEW_BUILD, NO_DIGEST], FirstPhase::Over),
            (&[NEW_BUILD, DATABASE], FirstPhase::Over),
        ],
    );
}

#[test]
fn record_stays_with_the_earlier_build_while_that_may_have_to_return() {
    // The answers are whether this build takes the record over, and whether it holds the version.
    assert_rows(
        |start| (start.record.takes_over, start.holds_version()),
        &[
            (&[], (false, false)),
            (&[NEW_BUILD], (false, true)),
            (&[NEW_BUILD, NO_STATE_AHEAD], (true, false)),
            (&[NEW_BUILD, NO_STATE_AHEAD, LIKELY_LOSS], (false, true)),
            (&[NEW_BUILD, NO_DIGEST], (true, false)),
            (&[NEW_BUILD, STANDBY], (false, false)),
            (&[NEW_BUILD, DATABASE, EMPTIED], (false, false)),
        ],
    );
}

#[test]
fn record_forgets_its_unusable_parts() {
    // The answers are for the recorded states, the skipped fields, and the state of the stop.
    assert_rows(
        |GuardStart { record, .. }| (record.forgets_states, record.forgets_skipped, record.forgets_stop_state),
        &[
            (&[NEW_BUILD], (false, false, false)),
            (&[NO_STATE_AHEAD], (false, false, true)),
            (&[NEW_BUILD, NO_STATE_AHEAD], (false, true, true)),
            (&[NO_DIGEST], (true, false, true)),
            (&[NEW_BUILD, NO_DIGEST, STANDBY], (false, false, true)),
        ],
    );
    assert_rows(
        |start| start.record.stores_at_first_command,
        &[(&[], false), (&[NO_RECORD], true), (&[NO_RECORD, NO_DIGEST], false)],
    );
}

#[test]
fn emptied_database_applies_no_command_of_another_build() {
    let waits = DatabaseStart::AwaitSnapshot { through: at(30) };
    let inherited: Change = |_, found| record(found).inherited_through = at(25);
    assert_rows(
        |start| start.database,
        &[
            (&[NEW_BUILD, EMPTIED], DatabaseStart::Unguarded),
            (&[DATABASE, NO_DIRECTORY], DatabaseStart::Unguarded),
            (&[DATABASE, |rules, _| rules.may_take_snapshots = false], DatabaseStart::Unguarded),
            (&[DATABASE, NEW_BUILD], DatabaseStart::TakeOver),
            (&[DATABASE, EMPTIED], DatabaseStart::TakeOver),
            (&[DATABASE, EMPTIED, NO_RECORD], DatabaseStart::TakeOver),
            (&[DATABASE, EMPTIED, NEW_BUILD], waits),
            (&[DATABASE, EMPTIED, NEW_BUILD, IN_CHARGE], DatabaseStart::TakeOver),
            (&[DATABASE, NEW_BUILD, STANDBY], DatabaseStart::Unguarded),
            (&[DATABASE, NEW_BUILD, |_, found| record(found).is_rebuilding = true], waits),
            (&[DATABASE, EMPTIED, inherited], DatabaseStart::AwaitSnapshot { through: at(25) }),
            (
                &[DATABASE, EMPTIED, NEW_BUILD, |rules, _| rules.accepts_replay_of = Some("00000001".into())],
                DatabaseStart::TakeOver,
            ),
            (&[DATABASE, EMPTIED, NEW_BUILD, |rules, _| rules.accepts_replay_of = Some("00000002".into())], waits),
            (
                &[DATABASE, EMPTIED, NEW_BUILD, |rules, _| rules.accepts_any_replay = true],
                DatabaseStart::TakeOverAfterEdit,
            ),
        ],
    );
}

#[test]
fn loss_or_divergence_keeps_a_member_from_serving() {
    assert_rows(
        |start| Some(start.refusal?.cause),
        &[
            (&[], None),
            (&[DIVERGED], Some(FaultCause::Diverged)),
            (&[DIVERGED, NO_DIGEST], None),
            (&[LIKELY_LOSS], None),
            (&[DIVERGED, LIKELY_LOSS, NO_STATE_AHEAD], Some(FaultCause::ReplayDiffers)),
        ],
    );
}

#[test]
fn build_in_charge_is_recorded_once() {
    let same_switch: Change = |_, found| record(found).in_charge_since = Some(found.switched_at);
    let later_switch: Change = |_, found| record(found).in_charge_since = Some(at(25));
    let was_in_charge: Change = |_, found| record(found).in_charge = Some(build(1).executable());
    assert_rows(
        |start| (start.has_been_in_charge, start.record.takes_charge_at.is_some()),
        &[
            (&[], (false, false)),
            (&[IN_CHARGE], (true, true)),
            (&[IN_CHARGE, was_in_charge], (true, true)),
            (&[IN_CHARGE, was_in_charge, same_switch], (true, false)),
            (&[IN_CHARGE, later_switch], (false, false)),
            (&[STANDBY, was_in_charge], (true, false)),
            (&[STANDBY, was_in_charge, NEW_BUILD], (false, false)),
        ],
    );
}

#[test]
fn node_learns_how_far_it_may_rely_on_the_state() {
    let proven = StateAtStart { unproven_after: at(10), ..StateAtStart::default() };
    let compared = StateAtStart { unproven_before: at(20), ..proven };
    let kept = StateAtStart { results_kept_through: Some(at(10)), ..proven };
    let upgrade = StateAtStart {
        unproven_before: at(20),
        has_unchecked_replay: true,
        inherited_through: at(10),
        follows_mixed_build: true,
        ..kept
    };
    let database = StateAtStart { is_from_database: true, ..proven };
    let after_stop = StateAtStart { has_unchecked_replay: false, results_kept_through: Some(at(20)), ..upgrade };
    assert_rows(
        |start| start.state,
        &[
            (&[], compared),
            (&[NEW_BUILD], upgrade),
            (&[NEW_BUILD, CLEAN_STOP], after_stop),
            (&[NEW_BUILD, POSSIBLE_LOSS], StateAtStart { unproven_after: at(9), ..upgrade }),
            (&[NEW_BUILD, DIVERGED], StateAtStart { results_kept_through: Some(at(0)), ..upgrade }),
            (&[NEW_BUILD, NO_STATE_AHEAD, LIKELY_LOSS], StateAtStart { follows_mixed_build: true, ..kept }),
            (&[NEW_BUILD, STANDBY, CLEAN_STOP], kept),
            (&[NO_RECORD], StateAtStart { has_unchecked_replay: true, ..kept }),
            (&[NO_RECORD, |rules, _| rules.replays_through.index = FIRST_ENTRY], proven),
            (&[DATABASE], database),
            (&[DATABASE, NEW_BUILD], StateAtStart { inherited_through: at(10), is_from_database: true, ..kept }),
        ],
    );
}

#[test]
fn only_the_record_of_a_lenient_program_lets_a_member_differ() {
    assert_rows(
        |start| start.record.is_strict,
        &[
            (&[], false),
            (&[NEW_BUILD], false),
            (&[|_, found| record(found).is_strict = true], true),
            (&[|rules, _| rules.was_always_strict = true], true),
            (&[NO_RECORD], true),
            (&[NO_DIRECTORY], true),
            (&[DIVERGED], true),
            (&[IN_CHARGE], true),
            (&[STANDBY], true),
        ],
    );
}

#[test]
fn member_without_a_record_of_this_release_may_have_answered() {
    let strict: Change = |_, found| record(found).is_strict = true;
    assert_rows(
        |start| start.record.has_answered,
        &[
            (&[strict], false),
            (&[strict, |_, found| record(found).has_answered = true], true),
            (&[], true),
            (&[NO_RECORD], true),
            (&[NO_RECORD, |rules, _| rules.replays_through.index = FIRST_ENTRY], false),
        ],
    );
}
