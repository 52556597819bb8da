use proptest::prelude::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::history::{Action, Answer, Value};

mod brute_force;
mod history_generator;

use history_generator::HistoryParameters;

fn operation(client: u64, called: u64, returned: u64, action: Action, outcome: Outcome) -> Operation {
    Operation { client, key: 1, action, called_us: called, returned_us: Some(returned), outcome }
}

fn get(client: u64, called: u64, returned: u64, found: Option<Value>) -> Operation {
    operation(client, called, returned, Action::Get, Outcome::Done(Answer::Found(found)))
}

fn put(client: u64, called: u64, returned: u64, value: Value, previous: Option<Value>) -> Operation {
    let answer = Answer::Changed { index: None, previous };
    operation(client, called, returned, Action::Put(value), Outcome::Done(answer))
}

fn put_at(index: u64, called: u64, returned: u64, value: Value, previous: Option<Value>) -> Operation {
    let answer = Answer::Changed { index: Some(index), previous };
    operation(index, called, returned, Action::Put(value), Outcome::Done(answer))
}

fn unknown(client: u64, called: u64, action: Action) -> Operation {
    Operation { client, key: 1, action, called_us: called, returned_us: None, outcome: Outcome::Unknown }
}

fn cas(expect: Option<Value>, value: Value) -> Action {
    Action::Cas { expect, value }
}

#[track_caller]
fn assert_valid(history: &[Operation]) {
    if let Err(refused) = check(history) {
        panic!("refused, but should not have been:\n{refused}");
    }
}

/// Returns the operations of the counterexample.
#[track_caller]
fn counterexample(history: &[Operation]) -> Vec<Operation> {
    match check(history) {
        Err(LinearizabilityError::NotLinearizable(Counterexample { operations, .. })) => operations,
        other => panic!("{other:?} for\n{history:#?}"),
    }
}

#[test]
fn lost_write_is_caught() {
    counterexample(&[put(1, 10, 20, 5, None), get(2, 30, 40, None)]);
}

#[test]
fn stale_read_is_caught() {
    let history = [put(1, 10, 20, 5, None), put(1, 30, 40, 6, Some(5)), get(2, 50, 60, Some(5))];
    counterexample(&history);
}

#[test]
fn read_that_overlaps_a_write_may_find_either_value() {
    assert_valid(&[
        put(1, 10, 20, 5, None),
        put(1, 30, 60, 6, Some(5)),
        get(2, 40, 50, Some(5)),
        get(3, 40, 50, Some(6)),
    ]);
}

#[test]
fn read_going_back_during_write_is_caught() {
    counterexample(&[put(1, 10, 100, 5, None), get(2, 20, 30, Some(5)), get(3, 40, 50, None)]);
}

#[test]
fn phantom_value_is_caught() {
    let history = [put(1, 10, 20, 5, None), get(2, 30, 40, Some(99))];
    assert_eq!(counterexample(&history), [history[1]]);
}

#[test]
fn value_of_failed_write_is_a_phantom() {
    let failed = operation(1, 10, 20, Action::Put(5), Outcome::Failed);
    assert_valid(&[failed, get(2, 30, 40, None)]);
    counterexample(&[failed, get(2, 30, 40, Some(5))]);
}

#[test]
fn unknown_write_may_happen_late_or_never() {
    let write = unknown(1, 10, Action::Put(5));
    assert_valid(&[write, get(2, 30, 40, None), get(2, 50, 60, Some(5)), put(3, 70, 80, 6, Some(5))]);
    assert_valid(&[write, get(2, 30, 40, None), put(3, 70, 80, 6, None)]);
    // The outcome of a timeout is as unknown as that of a missing answer.
    let told = operation(1, 10, 20, Action::Put(5), Outcome::Unknown);
    assert_valid(&[told, get(2, 30, 40, None), get(2, 50, 60, Some(5))]);
}

#[test]
fn unknown_write_that_happens_twice_is_caught() {
    let write = unknown(1, 10, Action::Put(5));
    let history = [write, get(2, 20, 30, Some(5)), put(2, 40, 50, 6, Some(5)), get(2, 60, 70, Some(5))];
    assert_eq!(counterexample(&history).len(), 4 - 1, "the first read does not matter");
}

#[test]
fn unknown_write_does_not_happen_before_it_was_called() {
    counterexample(&[get(2, 20, 30, Some(5)), unknown(1, 40, Action::Put(5))]);
}

#[test]
fn unknown_swaps_and_deletes_explain_only_own_effects() {
    let first = put(1, 10, 20, 5, None);
    assert_valid(&[first, unknown(2, 30, cas(Some(5), 6)), unknown(3, 40, cas(Some(6), 7)), get(1, 50, 60, Some(7))]);
    counterexample(&[first, unknown(2, 30, cas(Some(4), 6)), get(1, 50, 60, Some(6))]);
    assert_valid(&[first, unknown(2, 30, Action::Delete), unknown(3, 40, cas(None, 7)), get(1, 50, 60, Some(7))]);
    counterexample(&[
        first,
        unknown(2, 30, Action::Delete),
        get(1, 50, 60, None),
        put(1, 70, 80, 5, None),
        get(1, 90, 95, None),
    ]);
}

#[test]
fn answer_that_no_state_explains_is_caught() {
    let mismatch = Outcome::Done(Answer::Mismatch { current: Some(5) });
    counterexample(&[put(1, 10, 20, 5, None), operation(2, 30, 40, cas(Some(5), 6), mismatch)]);
    let changed = Outcome::Done(Answer::Changed { index: None, previous: Some(4) });
    counterexample(&[put(1, 10, 20, 4, None), operation(2, 30, 40, cas(Some(5), 6), changed)]);
    counterexample(&[operation(2, 30, 40, Action::Get, changed)]);
}

#[test]
fn writes_take_effect_in_log_order() {
    assert_valid(&[put_at(3, 10, 50, 5, None), put_at(4, 20, 40, 6, Some(5))]);
    counterexample(&[put_at(4, 10, 50, 5, None), put_at(3, 20, 40, 6, Some(5))]);
    let delete = |at, index| {
        let answer = Answer::Changed { index: Some(index), previous: None };
        operation(index, at, at + 5, Action::Delete, Outcome::Done(answer))
    };
    assert_valid(&[delete(10, 3), delete(20, 4)]);
    counterexample(&[delete(10, 4), delete(20, 3)]);
    counterexample(&[delete(10, 4), delete(20, 4)]);
}

#[test]
fn keys_are_checked_independently() {
    let other = Operation { key: 2, ..put(1, 10, 20, 5, None) };
    assert_valid(&[other, get(2, 30, 40, None)]);
    counterexample(&[other, get(2, 30, 40, Some(5))]);
}

#[test]
fn counterexample_is_minimal_and_readable() {
    let mut history = vec![];
    for at in 0..20 {
        history.push(put(at, 100 * at, 100 * at + 50, at, at.checked_sub(1)));
        history.push(get(at, 100 * at + 60, 100 * at + 70, Some(at)));
    }
    history.push(unknown(30, 15, Action::Put(1_000)));
    history.push(get(31, 1_965, 1_990, Some(3)));
    history.push(get(32, 2_100, 2_200, Some(19)));
    let text = check(&history).unwrap_err().to_string();
    let lines: Vec<&str> = text.lines().skip(1).map(str::trim).collect();
    assert!(text.starts_with("key 1 is not linearizable: no order of these 3 of 43 operations"), "{text}");
    assert_eq!(lines.first(), Some(&"client 3 [300 .. 350] put 3 -> unknown"), "{text}");
    assert_eq!(lines.last(), Some(&"client 31 [1965 .. 1990] get -> found 3"), "{text}");
}

#[test]
fn overlong_search_is_reported() {
    let mut history: Vec<Operation> = (0..40).map(|value| unknown(value, value, Action::Put(value))).collect();
    history.extend((0..40).map(|value| get(100, 1_000 + value * 10, 1_001 + value * 10, Some(value))));
    assert_valid(&history);
    let undecided = check_within(&history, 20).unwrap_err();
    assert_eq!(undecided, LinearizabilityError::Undecided { key: 1, operations: 80, steps_max: 20 });
}

#[test]
fn prefix_of_linearizable_history_is_accepted() {
    let history = history_generator::history(
        &mut StdRng::seed_from_u64(7),
        HistoryParameters { operations: 120, ..HistoryParameters::HARD },
    );
    for end in (0..history.last().unwrap().called_us).step_by(97) {
        assert_valid(&history_until(&history, end));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn history_of_real_register_is_accepted(seed: u64, hard: bool, unique: bool) {
        let mix = HistoryParameters { values: if unique { None } else { Some(4) }, ..if hard { HistoryParameters::HARD } else { HistoryParameters::EASY } };
        let history = history_generator::history(&mut StdRng::seed_from_u64(seed), mix);
        prop_assert_eq!(check(&history), Ok(()));
    }

    #[test]
    fn older_value_read_after_newer_is_caught(seed: u64) {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut history = history_generator::history(&mut rng, HistoryParameters::HARD);
        let reads = history.iter().enumerate().filter_map(|(at, operation)| match operation.outcome {
            Outcome::Done(Answer::Found(found)) => Some((at, operation.called_us, operation.returned_us?, found)),
            _ => None,
        });
        let reads: Vec<_> = reads.collect();
        // Take three consecutive reads that found a, b and c, and let the last one find a again.
        let pick = |after: u64, not: &[Option<Value>], from: &[(usize, u64, u64, Option<Value>)]| {
            from.iter().find(|read| read.1 > after && read.3.is_some() && !not.contains(&read.3)).copied()
        };
        // The test fails if too many histories are rejected, so it cannot pass without checking any.
        let too_few = || TestCaseError::reject("the history has no three such reads");
        let first = pick(0, &[], &reads).ok_or_else(too_few)?;
        let second = pick(first.2, &[first.3], &reads).ok_or_else(too_few)?;
        let third = pick(second.2, &[], &reads).ok_or_else(too_few)?;
        history[third.0].outcome = Outcome::Done(Answer::Found(first.3));
        prop_assert_eq!(find_linearization(&history, &mut { STEPS_MAX }), SearchResult::NotLinearizable);
    }

    #[test]
    fn value_never_written_is_caught(seed: u64) {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut history = history_generator::history(&mut rng, HistoryParameters::HARD);
        let at = rng.random_range(0..history.len());
        let answer = match history[at].outcome {
            Outcome::Done(Answer::Found(_)) => Answer::Found(Some(u64::MAX)),
            Outcome::Done(Answer::Changed { index, .. }) => Answer::Changed { index, previous: Some(u64::MAX) },
            Outcome::Done(Answer::Mismatch { .. }) => Answer::Mismatch { current: Some(u64::MAX) },
            Outcome::Failed | Outcome::Unknown => return Err(TestCaseError::reject("the operation has no answer")),
        };
        history[at].outcome = Outcome::Done(answer);
        prop_assert_eq!(find_linearization(&history, &mut { STEPS_MAX }), SearchResult::NotLinearizable);
    }

    #[test]
    fn forgotten_acked_write_is_caught(seed: u64) {
        // The register never got the write, but its client was told that it was done.
        let mut rng = StdRng::seed_from_u64(seed);
        let mut history = history_generator::history(&mut rng, HistoryParameters { unknown_percent: 0, ..HistoryParameters::HARD });
        let at = rng.random_range(0..history.len());
        let action = Action::Put(u64::MAX);
        let previous = match history[at].outcome {
            Outcome::Done(Answer::Found(value) | Answer::Mismatch { current: value }) => value,
            Outcome::Done(Answer::Changed { previous, .. }) => previous,
            Outcome::Failed | Outcome::Unknown => return Err(TestCaseError::reject("the operation has no answer")),
        };
        let answer = Answer::Changed { index: None, previous };
        history[at] = Operation { action, outcome: Outcome::Done(answer), ..history[at] };
        let end = history.iter().filter_map(|operation| operation.returned_us).max().unwrap();
        history.push(get(99, end + 1, end + 2, Some(u64::MAX - 1)));
        prop_assert_eq!(find_linearization(&history, &mut { STEPS_MAX }), SearchResult::NotLinearizable);
    }

    #[test]
    fn search_agrees_with_brute_force(seed: u64) {
        let history = brute_force::small_history(&mut StdRng::seed_from_u64(seed));
        let expected = brute_force::is_linearizable(&history);
        let verdict = find_linearization(&history, &mut { STEPS_MAX });
        prop_assert_eq!(verdict == SearchResult::Linearizable, expected, "{:?} of {:#?}", verdict, history);
        if !expected {
            // The counterexample by itself has no explanation either.
            prop_assert!(!brute_force::is_linearizable(&counterexample(&history)));
        }
    }
}
