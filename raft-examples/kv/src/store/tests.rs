//! Tests the store, and that it shares its bytes with `Kv`.

use raft_actor::internal::remote::{decode_answer, encode_answer, encode_request};

use super::*;
use crate::state_machine::{self as earlier, Kv};

fn context_at(index: u64, time_ms: u64) -> ApplyContext<'static> {
    ApplyContext::for_test(index, Duration::from_millis(time_ms)).with_version(VERSION)
}

fn put(key: &str, ttl_ms: Option<u64>) -> Command {
    Command::Put { key: key.into(), value: "v".into(), ttl_ms }
}

/// Returns the changes after an index, as text like `3 a=v`.
fn changes(store: &Store, after: u64) -> Result<Vec<String>, u64> {
    let events =
        store.changes.after(LogIndex::new(after), |_| true).into_events().map_err(|error| error.oldest.get())?;
    let end = |change: &Change| {
        change.value.as_deref().unwrap_or(if change.expired { "expired" } else { "deleted" }).to_owned()
    };
    Ok(events.iter().map(|event| format!("{} {}={}", event.index, event.event.key, end(&event.event))).collect())
}

#[test]
fn next_write_replaces_or_ends_a_time_to_live() {
    let mut store = Store::default();
    let missed = Command::CompareAndSwap { key: "a".into(), expect: None, value: "x".into(), ttl_ms: None };
    let first = ["a", "b", "c", "d"].map(|key| put(key, Some(100)));
    let then = [put("b", None), put("c", Some(500)), Command::Delete { key: "d".into() }, put("d", None), missed];
    for (index, command) in (1..).zip(first.into_iter().chain(then)) {
        store.apply(&mut context_at(index, 0), command);
    }
    for (index, time_ms) in [(10, 110), (11, 111), (12, 510), (13, 511), (14, 9_999)] {
        store.apply(&mut context_at(index, time_ms), Command::Expire);
    }
    assert_eq!(changes(&store, 6).unwrap(), ["7 d=deleted", "8 d=v", "11 a=expired", "13 c=expired"]);
    assert_eq!(store.alarm(&QueryContext::default()), None);
}

#[test]
fn listing_is_sorted_and_continues_after_a_key() {
    let mut store = Store::default();
    for key in ["b/2", "a", "b/1", "b/3", "c"] {
        store.apply(&mut context_at(1, 0), put(key, None));
    }
    let list = |after, limit| {
        let listing = store.list("b/", after, limit, &QueryContext::default());
        (listing.items.iter().map(|item| &*item.key).collect::<Vec<_>>().join(" "), listing.more)
    };
    assert_eq!([list(None, 2), list(Some("a"), 3)], [("b/1 b/2".into(), true), ("b/1 b/2 b/3".into(), false)]);
    assert_eq!([list(Some("b/2"), 9), list(Some("z"), 9)], [("b/3".into(), false), (String::new(), false)]);
}

#[test]
fn feed_of_an_upgraded_store_begins_with_an_alarm() {
    let mut kv = Kv::default();
    kv.apply(
        &mut ApplyContext::for_test(1, Duration::ZERO),
        earlier::Command::Put { key: "a".into(), value: "v".into() },
    );
    let loaded: Store = decode_answer(&encode_answer(&mut kv).unwrap()).unwrap();
    let mut replayed = Store::default();
    replayed.apply(&mut ApplyContext::for_test(1, Duration::ZERO), put("a", Some(5)));
    assert_eq!(loaded, replayed);
    assert_eq!(decode_answer(&encode_answer(&mut replayed).unwrap()), Ok(kv), "an earlier build loads the snapshot");
    let before = QueryContext::for_test(5, Duration::ZERO);
    assert_eq!(
        [before, before.with_version(VERSION)].map(|ctx| loaded.alarm(&ctx)),
        [None, Some((Duration::ZERO, Command::Expire))]
    );
    replayed.apply(&mut context_at(7, 0), Command::Expire);
    assert_eq!([changes(&replayed, 5), changes(&replayed, 6)], [Err(7), Ok(Vec::new())]);
}

#[test]
fn earlier_commands_queries_and_answers_have_the_same_bytes() {
    let key = || "k".to_owned();
    let value = || "v".to_owned();
    let swap = Command::CompareAndSwap { key: "k".into(), expect: None, value: "v".into(), ttl_ms: None };
    for (command, earlier) in [
        (put("k", None), earlier::Command::Put { key: key(), value: value() }),
        (Command::Delete { key: "k".into() }, earlier::Command::Delete { key: key() }),
        (swap, earlier::Command::CompareAndSwap { key: key(), expect: None, value: value() }),
    ] {
        assert_eq!(encode_request(command), encode_request(earlier));
    }
    assert_eq!(encode_request(Query::Get { key: key() }), encode_request(earlier::Query::Get { key: key() }));
    for mut value in [None, Some(Arc::from("v"))] {
        assert_eq!(encode_answer(&mut Answer::Value(value.clone())), encode_answer(&mut value));
    }
}

/// Nodes do not read the snapshots of a store back, so this test does.
#[test]
fn every_store_is_loaded_as_it_was_saved() {
    use raft_actor::Snapshot;
    use rand::{RngExt, SeedableRng};

    let mut store = Store::default();
    let mut random = rand::rngs::StdRng::seed_from_u64(1);
    for index in 1..=300 {
        let key: Arc<str> = ["", "a", "ä\0", "long key"][random.random_range(0..4)].into();
        let ttl_ms = [None, Some(0), Some(50), Some(u64::from(u32::MAX))][random.random_range(0..4)];
        let command = match random.random_range(0..5) {
            0 => Command::Delete { key },
            1 => Command::Expire,
            2 => Command::CompareAndSwap { key, expect: None, value: "".into(), ttl_ms },
            _ => put(&key, ttl_ms),
        };
        store.apply(&mut context_at(index, 10 * index).with_version(u32::from(index > 20)), command);
        let mut saved = Vec::new();
        let mut loaded = Store::default();
        Store::save(store.freeze(), &mut saved).expect("it can be encoded");
        Store::check_saved(&mut saved.as_slice()).expect("it is written again as it was");
        Snapshot::load(&mut loaded, &mut saved.as_slice()).expect("it was just saved");
        assert_eq!(loaded, store, "after entry {index}");
    }
}

#[test]
fn transaction_that_deletes_too_much_changes_nothing() {
    let mut store = Store::default();
    store.values.extend((0..9000).map(|key| (format!("p{key:01000}"), "v")));
    let operations = vec![
        Operation::Put { key: "a".into(), value: "v".into(), ttl_ms: None },
        Operation::DeletePrefix { prefix: "p".into() },
    ];
    let outcome = store.apply(&mut context_at(1, 0), Command::Transaction { conditions: Vec::new(), operations });
    assert_eq!(
        (outcome, store.values.len(), changes(&store, 0)),
        (Outcome::Mismatch { current: None }, 9000, Ok(vec![]))
    );
}
