use super::*;
use crate::state_machine::formats::entry::Tick;

const LIFETIME_MS: u64 = 86_400_000;
const BYTES_MAX: u64 = 10_000;
static PAID: Bytes = Bytes::from_static(b"paid");

fn keyed(key: u128) -> CommandKey {
    CommandKey { may_be_new: true, key: key.to_be_bytes(), unquoted: None, lifetime_ms: 5, command_hash: 9 }
}

fn with_keys(count: u128, response: &Bytes) -> Sessions {
    let mut sessions = Sessions::default();
    sessions.start_tracking_changes();
    (0..count).for_each(|key| sessions.remember_key(&keyed(key), response, BYTES_MAX));
    sessions
}

fn advance(sessions: &mut Sessions, time_ms: u64) {
    let tick = Tick::at(time_ms).as_keep_alive();
    sessions.keep_alive(&tick.header, tick.stamp);
}

#[test]
fn keys_last_a_day_and_are_forgotten_in_steps() {
    let mut sessions = with_keys(3_000, &PAID);
    sessions.take_changes();
    advance(&mut sessions, LIFETIME_MS);
    assert_eq!(sessions.look_up_key(&keyed(0)), Ok(Some(PAID.clone())));
    assert_eq!(sessions.look_up_key(&CommandKey { command_hash: 8, ..keyed(0) }), Err(Refusal::KeyReused));
    advance(&mut sessions, LIFETIME_MS + 1);
    assert_eq!(sessions.take_changes().iter().filter(|(_, value)| value.is_none()).count(), KeyTable::FORGOTTEN_MAX);

    assert_eq!(sessions.look_up_key(&keyed(2_999)), Ok(None), "it is free, although it is still stored");
    sessions.remember_key(&keyed(2_999), &PAID, BYTES_MAX);
    advance(&mut sessions, 2 * LIFETIME_MS);
    assert_eq!(sessions.look_up_key(&keyed(2_999)), Ok(Some(PAID.clone())));
    assert_eq!(sessions.usage(), (1, STORED_KEY_BYTES + 4));
}

#[test]
fn only_the_leaders_decision_refuses_a_new_key() {
    assert!(with_keys(204, &PAID).has_capacity_for_key(0, BYTES_MAX));
    let full = with_keys(205, &PAID);
    assert_eq!(
        [LIFETIME_MS, LIFETIME_MS + 1].map(|time_ms| full.has_capacity_for_key(time_ms, BYTES_MAX)),
        [false, true]
    );
    assert_eq!(full.look_up_key(&keyed(256)), Ok(None));
    let refused = |key| with_keys(1, &PAID).look_up_key(&CommandKey { may_be_new: false, ..keyed(key) });
    assert_eq!([0, 1].map(refused), [Ok(Some(PAID.clone())), Err(Refusal::TooManyKeys)]);
}

#[test]
fn oldest_large_responses_go_before_a_key_is_refused() {
    let large = Bytes::from(vec![1; 1_000]);
    let mut sessions = with_keys(100, &large);
    assert!(sessions.keys.bytes() <= BYTES_MAX && sessions.has_capacity_for_key(0, BYTES_MAX));
    assert_eq!(
        [0, 99].map(|key| sessions.look_up_key(&keyed(key))),
        [Err(Refusal::ResultErased), Ok(Some(large.clone()))]
    );
    let mut records = std::collections::BTreeMap::from_iter(sessions.take_changes());
    sessions.remember_key(&keyed(100), &large, BYTES_MAX);
    records.extend(sessions.take_changes());
    let stored = Sessions::from_records(0, records.into_iter().map(|(key, value)| (key, value.unwrap())).collect());
    assert_eq!(stored.unwrap().usage(), sessions.usage());
}

#[test]
fn lifetimes_and_quotes_count_from_their_revision_and_change_no_stored_key() {
    let quoted = |key: u128| CommandKey { unquoted: Some((key + 10).to_be_bytes()), ..keyed(key) };
    let mut sessions = Sessions::default();
    sessions.remember_key(&quoted(1), &PAID, BYTES_MAX);
    sessions.revision = crate::revision::KEY_SETTINGS;
    sessions.remember_key(&quoted(2), &PAID, BYTES_MAX);
    let known = |sessions: &Sessions| {
        [quoted(1), keyed(11), quoted(2), keyed(12)].map(|key| sessions.look_up_key(&key) != Ok(None))
    };
    assert_eq!(known(&sessions), [true, false, true, true]);
    advance(&mut sessions, 6);
    assert_eq!(known(&sessions), [true, false, false, false]);
}

#[test]
fn erasing_keeps_the_keys_and_reaches_the_records() {
    let mut sessions = with_keys(2, &PAID);
    sessions.take_changes();
    sessions.erase_key_results();
    let records = sessions.take_changes().into_iter().map(|(key, value)| (key, value.unwrap()));
    let stored = Sessions::from_records(0, records.collect()).unwrap();
    assert_eq!(stored.keys, sessions.keys);
    assert_eq!(stored.look_up_key(&keyed(1)), Err(Refusal::ResultErased));
}

#[test]
fn snapshot_replaces_the_keys_and_their_records() {
    let mut saved = Vec::new();
    let mut sessions = with_keys(3, &PAID);
    with_keys(2, &PAID).frozen().save(&mut saved).unwrap();
    sessions.take_changes();
    sessions.replace(Sessions::load(&mut &saved[..]).unwrap());
    assert_eq!(sessions.keys, with_keys(2, &PAID).keys);
    assert!(sessions.take_changes().iter().map(|(_, value)| value.is_some()).eq([true, true, false]));
    assert_eq!([sessions.snapshot_format(), Sessions::default().snapshot_format()], [4, 1]);
}
