use super::*;
use crate::state_machine::command::{LeaderStamp, tick_header};

static PAID: Bytes = Bytes::from_static(b"paid");

fn keyed(key: u128) -> KeyedCommand<'static> {
    KeyedCommand { may_be_new: true, key: key.to_be_bytes(), command_hash: 9, command: &[] }
}

fn with_keys(count: u128, response: &Bytes) -> Sessions {
    let mut sessions = Sessions::default();
    sessions.start_tracking_changes();
    (0..count).for_each(|key| sessions.remember_key(&keyed(key), Some(response)));
    sessions
}

fn advance(sessions: &mut Sessions, time_ms: u64) {
    sessions.keep_alive(&tick_header(), LeaderStamp { time_ms, lifetime_ms: 1 });
}

#[test]
fn keys_last_a_day_and_are_forgotten_in_steps() {
    let mut sessions = with_keys(3_000, &PAID);
    sessions.take_changes();
    advance(&mut sessions, LIFETIME_MS);
    assert_eq!(sessions.look_up_key(&keyed(0)), Ok(Some(PAID.clone())));
    assert_eq!(sessions.look_up_key(&KeyedCommand { command_hash: 8, ..keyed(0) }), Err(KeyRefusal::Reused));
    advance(&mut sessions, LIFETIME_MS + 1);
    assert_eq!(sessions.take_changes().iter().filter(|(_, value)| value.is_none()).count(), FORGOTTEN_MAX);

    assert_eq!(sessions.look_up_key(&keyed(2_999)), Ok(None), "it is free, although it is still stored");
    sessions.remember_key(&keyed(2_999), Some(&PAID));
    advance(&mut sessions, 2 * LIFETIME_MS);
    assert_eq!(sessions.look_up_key(&keyed(2_999)), Ok(Some(PAID.clone())));
    assert_eq!(sessions.usage(), (1, KEY_OVERHEAD_BYTES + 4));
}

#[test]
fn only_the_leaders_decision_refuses_a_new_key() {
    let large = Bytes::from(vec![1; 1 << 20]);
    assert!(with_keys(255, &large).has_capacity_for_key(0));
    let full = with_keys(256, &large);
    assert_eq!([LIFETIME_MS, LIFETIME_MS + 1].map(|time_ms| full.has_capacity_for_key(time_ms)), [false, true]);
    assert_eq!(full.look_up_key(&keyed(256)), Ok(None));
    let refused = |key| with_keys(1, &PAID).look_up_key(&KeyedCommand { may_be_new: false, ..keyed(key) });
    assert_eq!([0, 1].map(refused), [Ok(Some(PAID.clone())), Err(KeyRefusal::TooMany)]);
}

#[test]
fn keys_beyond_the_ceiling_keep_no_response() {
    let sessions = with_keys(600, &Bytes::from(vec![1; 1 << 20]));
    assert!(sessions.keys.bytes < BYTES_CEILING + (1 << 20));
    assert_eq!(sessions.look_up_key(&keyed(599)), Err(KeyRefusal::ResultErased));
}

#[test]
fn erasing_keeps_the_keys_and_reaches_the_records() {
    let mut sessions = with_keys(2, &PAID);
    sessions.take_changes();
    sessions.erase_key_results();
    let records = sessions.take_changes().into_iter().map(|(key, value)| (key, value.unwrap()));
    let stored = Sessions::from_records(0, records.collect()).unwrap();
    assert_eq!(stored.keys, sessions.keys);
    assert_eq!(stored.look_up_key(&keyed(1)), Err(KeyRefusal::ResultErased));
}

#[test]
fn snapshot_replaces_the_keys_and_their_records() {
    let (mut saved, mut sessions) = (Vec::new(), with_keys(3, &PAID));
    with_keys(2, &PAID).frozen().save(&mut saved).unwrap();
    sessions.take_changes();
    sessions.replace(Sessions::load(&mut &saved[..]).unwrap());
    assert_eq!(sessions.keys, with_keys(2, &PAID).keys);
    assert!(sessions.take_changes().iter().map(|(_, value)| value.is_some()).eq([true, true, false]));
    assert_eq!([sessions.snapshot_format(), Sessions::default().snapshot_format()], [4, 1]);
}
