//! Tests the values against simple models, and their stored bytes.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor_core::LogIndex;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::state_machine::{ApplyContext, Snapshot};

fn at(index: u64, time_ms: u64) -> ApplyContext<'static> {
    ApplyContext::for_test(index, Duration::from_millis(time_ms))
}

/// Returns the value as a member gets it from a snapshot.
fn snapshot_round_trip<T: Snapshot + Default>(value: &T) -> T {
    let mut file = Vec::new();
    let mut loaded = T::default();
    T::save(value.freeze(), &mut file).unwrap();
    T::check_saved(&mut &file[..]).unwrap();
    Snapshot::load(&mut loaded, &mut &file[..]).unwrap();
    loaded
}

#[test]
fn timers_fire_once_in_order_and_never_early() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut timers = Timers::default();
    let mut model = BTreeMap::new();
    for now in 0..5_000_u64 {
        let key = rng.random_range(0..200_u32);
        let delay = rng.random_range(0..300);
        match rng.random_range(0..50) {
            0 => timers = snapshot_round_trip(&timers),
            1..10 => assert_eq!(timers.cancel(&key), model.remove(&key).is_some()),
            10..35 => {
                timers.set(key, Duration::from_millis(delay), &at(1, now));
                model.insert(key, (now + delay, now));
            }
            _ => {
                let due = || model.iter().map(|(key, due)| (*due, *key)).filter(|((deadline, _), _)| *deadline <= now);
                assert_eq!(timers.count_due(Duration::from_millis(now)), due().count());
                let first = due().min().map(|(_, key)| key);
                assert_eq!(timers.pop_due(&at(1, now)), first);
                model.retain(|key, _| Some(*key) != first);
            }
        }
        assert_eq!(timers.next_deadline(), model.values().min().map(|due| Duration::from_millis(due.0)));
        assert_eq!(timers.len(), model.len());
    }
}

/// Revision 0 has the order and the bytes of version 0.1.1.
#[test]
fn equal_deadlines_fire_in_the_order_of_set_from_revision_1_on() {
    let mut timers = Timers::default();
    ['d', 'c'].into_iter().for_each(|key| timers.set(key, Duration::ZERO, &at(1, 5).with_revision(0)));
    assert_eq!(serde_json::to_string(&timers).unwrap(), r#"[["c",5],["d",5]]"#);
    ['b', 'e', 'a'].into_iter().for_each(|key| timers.set(key, Duration::ZERO, &at(2, 5)));
    let stored = r#"[["a",5],["b",5],["c",5],["d",5],["e",5],["b",5],["e",5],["a",5]]"#;
    assert_eq!(serde_json::to_string(&timers).unwrap(), stored);
    for expected in ['c', 'd', 'b', 'e', 'a'] {
        assert_eq!(timers, snapshot_round_trip(&timers));
        assert_eq!(snapshot_round_trip(&timers).pop_due(&at(3, 5)), Some(expected));
        assert_eq!(timers.pop_due(&at(3, 5)), Some(expected));
    }
}

#[test]
fn deadlines_round_up_and_do_not_overflow() {
    let mut timers = Timers::default();
    timers.set(1, Duration::from_micros(1), &at(1, 5));
    timers.set(2, Duration::MAX, &at(1, 5));
    assert_eq!([1, 2].map(|key| timers.deadline(&key)), [6, u64::MAX].map(|ms| Some(Duration::from_millis(ms))));
}

/// Consumers read at random moments. Each gets exactly the events after its index, or an error if some are forgotten.
#[test]
fn feed_gives_each_event_once_or_says_compacted() {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    let mut feed = Feed::with_limits(2_000, 1 << 20);
    let mut all = Vec::new();
    for index in 1..3_000 {
        for _ in 0..rng.random_range(0..4) {
            all.push((index, rng.random_range(0..1_000_u32)));
            feed.push(all[all.len() - 1].1, &at(index, 0));
        }
        if index % 25 > 0 {
            continue;
        }
        feed = if index % 500 == 0 { snapshot_round_trip(&feed) } else { feed };
        let from = rng.random_range(0..=index);
        let below = [2, 500, 1_000][rng.random_range(0..3)];
        let later = || all.iter().copied().filter(|(index, _)| *index > from);
        let mut cursor = LogIndex::new(from);
        let mut got = Vec::new();
        let outcome = loop {
            let page = feed.after(cursor, |event| *event < below);
            let is_last = std::mem::replace(&mut cursor, page.through()) == page.through();
            match page.into_events() {
                Ok(events) if !is_last => got.extend(events),
                outcome => break outcome,
            }
        };
        assert_eq!(outcome.is_err(), later().count() > 2_000, "after {from} of {index}");
        if outcome.is_ok() {
            assert!(got.iter().map(|got| (got.index.get(), got.event)).eq(later().filter(|(_, event)| *event < below)));
            assert!(got.windows(2).all(|pair| pair[0].ends_command == (pair[0].index < pair[1].index)));
        }
    }
}

#[test]
fn quiet_consumer_is_rarely_woken_and_never_compacted() {
    for (mut feed, event, wakes) in
        [(Feed::default(), String::new(), 39), (Feed::with_limits(9_999, 4_000), "x".repeat(98), 1_000)]
    {
        let mut cursors = vec![LogIndex::ZERO];
        for index in 1..=10_000 {
            feed.push(event.clone(), &at(index, 0));
            let page = feed.after(cursors[cursors.len() - 1], |_| false);
            cursors.push(page.through());
            assert_eq!(page.into_events(), Ok(Vec::new()));
        }
        cursors.dedup();
        assert_eq!(cursors.len() - 1, wakes);
    }
}

#[test]
fn feed_and_pages_are_bounded_in_bytes() {
    let mut feed = Feed::with_limits(1_000, 4 << 20);
    (1..=20).for_each(|index| feed.push("x".repeat(500_000), &at(index, 0)));
    assert_eq!(feed.after(LogIndex::new(11), |_| true).into_events(), Err(Compacted { oldest: LogIndex::new(13) }));
    assert_eq!(feed.after(LogIndex::new(12), |_| true).through(), LogIndex::new(15));
    feed.clear(&at(30, 0));
    assert_eq!([28, 29].map(|after| feed.after(LogIndex::new(after), |_| true).into_events().is_ok()), [false, true]);
}

#[test]
fn reserve_serves_only_consumers_that_keep_up_with_their_own_events() {
    let mut feed = Feed::with_limits(10, 1 << 20);
    let first = LogIndex::new(1);
    feed.push(1, &at(1, 0));
    assert!(feed.after(first, |_| true).into_events().is_ok());
    (2..=100).for_each(|index| feed.push(index, &at(index, 0)));
    let count = |feed: &Feed<u64>, after, every| {
        let page = feed.after(after, |event| event % every == 0);
        assert!(page.clone().into_events().is_err(), "a command that reads the feed gets the same on all members");
        page.or_from_reserve().into_events().ok().map(|events| events.len())
    };
    assert_eq!(
        [count(&feed, first, 10), count(&feed, first, 5), count(&feed, LogIndex::ZERO, 10)],
        [Some(10), None, None]
    );
    assert_eq!(count(&snapshot_round_trip(&feed), first, 10), None, "the reserve is no part of the state");
    (1..=3).for_each(|minute| feed.push(1, &at(100 + minute, minute * 60_000)));
    assert_eq!(count(&feed, first, 10), None, "the consumer has left");
}

#[test]
fn events_leave_between_half_of_their_age_and_all_of_it() {
    let mut feed = Feed::default();
    feed.set_age_max(Some(Duration::from_secs(10)), &at(1, 0));
    assert_eq!(feed.next_deadline(), None);
    let mut cursor = LogIndex::ZERO;
    let mut left_at = Vec::new();
    for second in 100..130 {
        let ctx = at(second, second * 1_000);
        if [100, 104, 106].contains(&second) {
            feed.push(second, &ctx);
        } else if feed.next_deadline().is_some_and(|deadline| deadline <= ctx.time()) {
            feed.forget_due(&ctx);
        }
        let page = feed.after(cursor, |_| false);
        cursor = page.through();
        assert_eq!(page.into_events(), Ok(Vec::new()), "a quiet consumer moves on in time");
        let is_gone = |pushed: &u64| feed.after(LogIndex::new(pushed - 1), |_| true).into_events().is_err();
        left_at.resize([100, 104, 106].into_iter().filter(is_gone).count(), second);
        feed = snapshot_round_trip(&feed);
    }
    assert_eq!((left_at, feed.next_deadline()), (vec![110, 110, 115], None));
}

/// Users' snapshots and logs contain these values, so later builds must read them.
#[test]
fn stored_values_keep_their_form() {
    let mut timers = Timers::default();
    let mut outbox = Outbox::default();
    let mut feed = Feed::default();
    timers.set('t', Duration::from_secs(1), &at(3, 20));
    assert_eq!(['a', 'b'].map(|message| outbox.push(message, &at(3, 20))), [Ok(3), Ok(4)]);
    outbox.step(OutboxStep::new(None, Some(100)), &at(3, 20));
    feed.push('e', &at(3, 20));
    let step = OutboxStep::<char>::new(Some(FinishedAttempt { id: 3, attempt: 1, retry_ms: None }), Some(5));
    let stored = concat!(
        r#"[[["t",1020]],"#,
        r#"{"capacity":65536,"pushed":2,"last_id":4,"messages":{"3":["a",1],"4":["b",0]},"ready":[4],"delayed":[[3,120]],"#,
        r#""retries":{"claims":{"3":[20,100]},"failing":{},"queue":[],"last_place":0,"first_attempts_until_ms":0,"#,
        r#""was_last_a_repetition":false,"dropped":0}},"#,
        r#"{"events_max":32768,"bytes_max":33554432,"events":[[3,2,"e"]],"bytes":2,"compacted":0},"#,
        r#"{"finished":{"id":3,"attempt":1,"retry_ms":null},"claim_ms":5},[3,20,"r"]]"#
    );
    let values = (timers, outbox, feed, step, at(3, 20).stamp('r'));
    assert_eq!(serde_json::to_string(&values).unwrap(), stored);
    assert_eq!(values, serde_json::from_str(stored).unwrap());
}

#[test]
fn feed_limit_ignores_new_fields() {
    #[derive(Clone, serde::Serialize)]
    struct Sale<T> {
        text: String,
        items: Vec<u16>,
        added: T,
    }
    fn kept<T: Clone + serde::Serialize>(added: T, revision: u32) -> usize {
        let mut feed = Feed::with_limits(1_000, 1_000);
        let sale = Sale { text: "x".repeat(37), items: vec![300; 10], added };
        (1..=50).for_each(|index| feed.push(sale.clone(), &at(index, 0).with_revision(revision)));
        (0..50).filter(|after| feed.after(LogIndex::new(*after), |_| true).into_events().is_ok()).count()
    }
    let defaults = (None::<u8>, u64::MAX, "EUR", Vec::<u8>::new(), Duration::MAX, [7_u8; 32]);
    assert_eq!([kept((), 2), kept(defaults.clone(), 2)], [10, 10]);
    assert_eq!([kept((), 1), kept(defaults, 1)], [11, 6], "older logs replay by encoded sizes");
}
