//! Tests the rules of both revisions, with claims of 100 ms.

use super::*;
use crate::encoding::{decode, encode_to_bytes};

/// The report of an attempt: the id, the number of the attempt, and the delay if it has failed.
type Report = Option<(u64, u32, Option<u64>)>;

fn at(time_ms: u64) -> ApplyContext<'static> {
    ApplyContext::for_test(1, Duration::from_millis(time_ms))
}

/// Returns an outbox whose messages have the ids 1, 2, 3 and so on.
fn outbox_of(count: u64) -> Outbox<u64> {
    let mut outbox = Outbox::default();
    (1..=count).for_each(|id| assert_eq!(outbox.push(id, &at(0)), Ok(id)));
    outbox
}

/// Rings the alarm, and applies a step whose delays begin at 50 ms. Returns the id and the attempt that it claims.
fn step_by(outbox: &mut Outbox<u64>, has_retries: bool, report: Report, now: u64) -> Option<(u64, u32)> {
    *outbox = decode(&encode_to_bytes(&*outbox).unwrap()).unwrap();
    outbox.release_due(&at(now));
    let finished = report.map(|(id, attempt, retry_ms)| FinishedAttempt { id, attempt, retry_ms });
    let step = OutboxStep::new(finished, Some(100)).with_delays(RetryDelays { first_ms: 50, max_ms: 1_000 });
    outbox.step_by_rules(step, has_retries, &at(now)).map(|delivery| (delivery.id, delivery.attempt))
}

fn step(outbox: &mut Outbox<u64>, report: Report, now: u64) -> Option<(u64, u32)> {
    step_by(outbox, true, report, now)
}

#[test]
fn message_is_repeated_until_it_has_succeeded() {
    let mut outbox = outbox_of(1);
    assert_eq!(step(&mut outbox, None, 0), Some((1, 1)));
    assert_eq!(step(&mut outbox, Some((1, 1, Some(500))), 0), None);
    assert_eq!(step(&mut outbox, None, 499), None);
    assert_eq!(step(&mut outbox, None, 500), Some((1, 2)));
    assert_eq!(step(&mut outbox, Some((1, 1, Some(0))), 501), None);
    assert_eq!(step(&mut outbox, Some((1, 3, None)), 502), None);
    assert_eq!(
        outbox.next_deadline(),
        Some(Duration::from_millis(600)),
        "neither the old failure nor that success counts"
    );
    assert_eq!(step(&mut outbox, Some((1, 1, None)), 503), None);
    let OutboxStatus { pending, failing, dropped, .. } = outbox.status();
    assert_eq!((pending, failing, dropped, outbox.next_deadline()), (0, 0, 0, None), "a late success counts");
}

#[test]
fn ended_claim_is_a_failed_attempt_with_its_delay() {
    let mut outbox = outbox_of(1);
    let claims: Vec<u64> = (0..1_000).filter(|now| step(&mut outbox, None, *now).is_some()).collect();
    assert_eq!(claims, [0, 150, 350, 650]);
    assert_eq!((outbox.status().failing, outbox.status().oldest_failing), (1, Some(1)));
    assert_eq!(Vec::from_iter(outbox.failing().map(|it| (it.id, it.attempt, it.message))), [(1, 4, &1)]);
}

#[test]
fn worker_of_an_older_build_gets_the_default_delay_and_its_late_failure_counts() {
    let mut outbox = outbox_of(1);
    outbox.step_by_rules(OutboxStep::new(None, Some(100)), true, &at(0));
    outbox.release_due(&at(100));
    assert_eq!(outbox.next_deadline(), Some(Duration::from_millis(200)));
    assert_eq!(step(&mut outbox, Some((1, 1, Some(5_000))), 300), None);
    assert_eq!((outbox.status().ready, outbox.next_deadline()), (0, Some(Duration::from_millis(5_300))));
}

#[test]
fn retry_delay_doubles_up_to_its_limit() {
    assert_eq!(
        [1, 2, 3, 11, u32::MAX].map(|attempt| RetryDelays::default().after(attempt)),
        [100, 200, 400, 60_000, 60_000]
    );
}

/// Returns the ids that one worker claims. The messages 1 to 3 fail after `bad_ms`, and the others succeed after 30 ms.
fn claimed_ids(bad_ms: u64) -> Vec<u64> {
    let mut outbox = outbox_of(1_000);
    let mut report = None;
    let mut now = 0;
    let attempt = |_| {
        let (id, attempt) = step(&mut outbox, report, now).unwrap();
        report = Some((id, attempt, (id <= 3).then_some(0)));
        now += if id <= 3 { bad_ms } else { 30 };
        id
    };
    (0..16).map(attempt).collect()
}

#[test]
fn first_attempts_and_repetitions_take_turns() {
    assert_eq!(claimed_ids(0), [1, 2, 1, 3, 2, 4, 1, 5, 3, 6, 2, 7, 1, 8, 3, 9]);
}

#[test]
fn first_attempts_get_as_much_time_as_slow_repetitions() {
    assert_eq!(claimed_ids(90), [1, 2, 1, 3, 2, 4, 5, 6, 1, 7, 8, 9, 3, 10, 11, 12]);
}

#[test]
fn dropped_message_is_returned_and_counted() {
    let mut outbox = outbox_of(2);
    step(&mut outbox, None, 0);
    assert_eq!(step(&mut outbox, Some((1, 1, Some(0))), 0), Some((2, 1)));
    outbox.release_due(&at(1));
    let mut drop_first =
        || outbox.step_by_rules(OutboxStep::drop_message(1), true, &at(1)).map(|it| (it.id, it.attempt, it.message));
    assert_eq!([drop_first(), drop_first()], [Some((1, 1, 1)), None]);
    let status = OutboxStatus { pushed: 2, pending: 1, dropped: 1, ..OutboxStatus::default() };
    assert_eq!(outbox.status(), status);
}

#[test]
fn lower_capacity_keeps_the_messages() {
    let mut outbox = outbox_of(2);
    outbox.set_capacity(1);
    assert_eq!((outbox.push(3, &at(0)), outbox.status().pending), (Err(OutboxFull { capacity: 1 }), 2));
    outbox.set_capacity(3);
    assert_eq!((outbox.push(3, &at(0)), outbox.capacity()), (Ok(3), 3));
}

#[test]
fn revision_0_keeps_the_rules_and_the_stored_form_of_version_0_1_1() {
    let mut outbox = outbox_of(4);
    assert_eq!(step_by(&mut outbox, false, None, 0), Some((1, 1)));
    assert_eq!(step_by(&mut outbox, false, Some((1, 1, Some(500))), 100), Some((1, 2)), "no delay, and the lowest id");
    assert_eq!(step_by(&mut outbox, false, Some((1, 2, Some(500))), 150), Some((2, 1)));
    assert_eq!(outbox.step_by_rules(OutboxStep::drop_message(3), false, &at(150)), None);
    let stored = concat!(
        r#"{"capacity":65536,"pushed":4,"last_id":4,"messages":{"1":[1,2],"2":[2,1],"4":[4,0]},"#,
        r#""ready":[4],"delayed":[[1,650],[2,250]]}"#
    );
    assert_eq!(serde_json::to_string(&outbox).unwrap(), stored);

    // The new rules take over the messages of the old ones.
    let mut outbox = serde_json::from_str(stored).unwrap();
    assert_eq!(step(&mut outbox, Some((2, 1, Some(1_000))), 650), Some((1, 3)));
    assert_eq!(step(&mut outbox, Some((1, 3, None)), 650), Some((4, 1)));
    assert_eq!(step(&mut outbox, Some((4, 1, None)), 1_650), Some((2, 2)));
}

#[test]
fn steps_and_statuses_are_read_across_builds() {
    let step = OutboxStep::<u64>::new(None, Some(5)).with_delays(RetryDelays::default());
    let stored = r#"{"finished":null,"claim_ms":5,"delays":{"first_ms":100,"max_ms":60000}}"#;
    assert_eq!(serde_json::to_string(&step).unwrap(), stored);
    let stored = r#"{"finished":{"id":7,"attempt":0,"retry_ms":null},"claim_ms":null}"#;
    assert_eq!(serde_json::to_string(&OutboxStep::<u64>::drop_message(7)).unwrap(), stored);
    let status: OutboxStatus = serde_json::from_str(r#"{"pushed":1,"pending":1,"ready":1}"#).unwrap();
    assert_eq!(status, outbox_of(1).status());
}

/// Returns an outbox with one message for each of these keys. Its ids are 1, 2, 3 and so on.
fn keyed_outbox(keys: &[&str]) -> Outbox<u64> {
    let mut outbox = Outbox::default();
    for (id, key) in (1..).zip(keys) {
        assert_eq!(outbox.push_keyed(key, id, &at(0)), Ok(id));
    }
    outbox
}

#[test]
fn message_waits_for_the_earlier_ones_of_its_key() {
    let mut outbox = keyed_outbox(&["a", "a", "b", "a", "b"]);
    assert_eq!([None; 3].map(|report| step(&mut outbox, report, 0)), [Some((1, 1)), Some((3, 1)), None]);
    assert_eq!(step(&mut outbox, Some((1, 1, Some(20))), 0), None, "a failure frees no key");
    assert_eq!(step(&mut outbox, Some((3, 1, None)), 0), Some((5, 1)));
    assert_eq!(step(&mut outbox, Some((5, 1, None)), 30), Some((1, 2)));
    assert_eq!(step(&mut outbox, Some((1, 2, None)), 30), Some((2, 1)));
    assert_eq!(step(&mut outbox, Some((1, 1, None)), 30), None, "a second success of one message frees nothing");
}

#[test]
fn dropped_message_frees_its_key_only_if_it_was_the_first() {
    let mut outbox = keyed_outbox(&["a", "a", "a"]);
    assert_eq!(step(&mut outbox, None, 0), Some((1, 1)));
    let dropped = outbox.step_by_rules(OutboxStep::drop_message(2), true, &at(0));
    assert_eq!(dropped.and_then(|dropped| dropped.ordering_key).as_deref(), Some("a"));
    assert_eq!(step(&mut outbox, None, 0), None);
    outbox.step_by_rules(OutboxStep::drop_message(1), true, &at(0));
    assert_eq!(step(&mut outbox, None, 0), Some((3, 1)));
}

#[test]
fn full_key_refuses_only_its_own_messages() {
    let mut outbox = keyed_outbox(&["a", "a"]);
    outbox.set_capacity_per_key(2);
    assert_eq!(outbox.push_keyed("a", 3, &at(0)), Err(PushError::KeyFull { capacity: 2 }));
    assert_eq!((outbox.push_keyed("b", 3, &at(0)), outbox.push(4, &at(0))), (Ok(3), Ok(4)));
}

#[test]
fn keys_are_stored_only_while_they_are_used() {
    let mut outbox = keyed_outbox(&["a", "a"]);
    let keys = b"\xa4keys\x83\xa8capacity\xc0\xa4keys\x82\x01\xa1a\x02\xa1a\xa6queues\x81\xa1a\x92\x01\x02";
    let stored = encode_to_bytes(&outbox).unwrap();
    assert!(stored.ends_with(keys), "{stored:?}");
    let mut plain = outbox_of(2);
    for outbox in [&mut outbox, &mut plain] {
        for report in [None, Some((1, 1, None)), Some((2, 1, None))] {
            step(outbox, report, 0);
        }
    }
    assert_eq!(encode_to_bytes(&outbox).unwrap(), encode_to_bytes(&plain).unwrap());
}
