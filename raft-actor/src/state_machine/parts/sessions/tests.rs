use super::*;

const LIFETIME_MS: u32 = 1_000;

fn at(time_ms: u64) -> LeaderStamp {
    LeaderStamp { time_ms, lifetime_ms: LIFETIME_MS }
}

/// Looks up a command as a session would send it. The client has all answers before `first_outstanding`.
fn ask(sessions: &mut Sessions, client: &str, sequence: u64, first_outstanding: u64, time_ms: u64) -> DuplicateCheck {
    let acknowledged = first_outstanding - 1;
    let once = SessionHeader { client, sequence, acknowledged, may_open: acknowledged == 0 };
    sessions.look_up(&once, at(time_ms))
}

/// Applies a new command and remembers its answer.
fn apply(sessions: &mut Sessions, client: &str, sequence: u64, first_outstanding: u64, time_ms: u64) {
    assert_eq!(ask(sessions, client, sequence, first_outstanding, time_ms), DuplicateCheck::New);
    sessions.remember(client, sequence, answer(sequence));
}

fn answer(sequence: u64) -> Bytes {
    Bytes::from(format!("answer {sequence}"))
}

#[test]
fn duplicate_gets_first_response() {
    let mut sessions = Sessions::default();
    apply(&mut sessions, "a", 1, 1, 0);
    assert_eq!(ask(&mut sessions, "a", 1, 1, 10), DuplicateCheck::Answered(answer(1)));
    assert_eq!(ask(&mut sessions, "b", 1, 1, 10), DuplicateCheck::New, "of another client");
}

#[test]
fn pipelined_commands_are_remembered_in_any_order() {
    let mut sessions = Sessions::default();
    for sequence in [3, 1, 4, 2] {
        apply(&mut sessions, "a", sequence, 1, 0);
    }
    for sequence in 1..=4 {
        assert_eq!(ask(&mut sessions, "a", sequence, 1, 0), DuplicateCheck::Answered(answer(sequence)));
    }
}

#[test]
fn acked_command_is_forgotten_and_not_reapplied() {
    let mut sessions = Sessions::default();
    apply(&mut sessions, "a", 1, 1, 0);
    apply(&mut sessions, "a", 2, 1, 0);
    apply(&mut sessions, "a", 3, 3, 0);
    assert_eq!(ask(&mut sessions, "a", 2, 1, 0), DuplicateCheck::Forgotten, "a copy that was late");
    assert_eq!(ask(&mut sessions, "a", 3, 3, 0), DuplicateCheck::Answered(answer(3)));
    assert_eq!(sessions.bytes, size(&answer(3)));
}

#[test]
fn session_expires_by_log_time() {
    let mut sessions = Sessions::default();
    apply(&mut sessions, "a", 1, 1, 0);
    apply(&mut sessions, "b", 1, 1, u64::from(LIFETIME_MS));
    assert_eq!(ask(&mut sessions, "a", 2, 2, u64::from(LIFETIME_MS)), DuplicateCheck::New, "in the last moment");
    apply(&mut sessions, "c", 1, 1, 5 * u64::from(LIFETIME_MS));
    assert_eq!(sessions.len(), 1);
    assert_eq!(ask(&mut sessions, "a", 3, 3, 0), DuplicateCheck::Forgotten);
    assert_eq!(ask(&mut sessions, "b", 1, 1, 0), DuplicateCheck::New, "it has no answer yet, so it may begin anew");
}

#[test]
fn keep_alive_renews_session_and_its_responses() {
    let mut sessions = Sessions::default();
    apply(&mut sessions, "a", 1, 1, 0);
    apply(&mut sessions, "a", 2, 1, 0);
    let sign = |acknowledged| SessionHeader { client: "a", sequence: 0, acknowledged, may_open: false };
    let lifetime_ms = u64::from(LIFETIME_MS);
    assert!(sessions.keep_alive(&sign(1), at(lifetime_ms)));
    assert_eq!(ask(&mut sessions, "a", 2, 2, 2 * lifetime_ms), DuplicateCheck::Answered(answer(2)));
    assert_eq!(sessions.bytes, size(&answer(2)), "what it has is forgotten");
    assert!(!sessions.keep_alive(&sign(2), at(3 * lifetime_ms + 1)), "too late");
    assert!(sessions.clients.is_empty() && sessions.ends.is_empty(), "nobody is remembered for a sign of life");
}

#[test]
fn log_time_never_falls() {
    let mut sessions = Sessions::default();
    apply(&mut sessions, "a", 1, 1, 5_000);
    apply(&mut sessions, "a", 2, 1, 3_000);
    assert_eq!(sessions.time_ms(), 5_000);
    assert_eq!(sessions.clients["a"].ends_ms, 5_000 + u64::from(LIFETIME_MS));
}

#[test]
fn responses_per_client_are_bounded() {
    let mut sessions = Sessions::default();
    let count = ANSWERS_MAX as u64 + 10;
    for sequence in 1..=count {
        apply(&mut sessions, "a", sequence, 1, 0);
    }
    assert_eq!(sessions.clients["a"].answers.len(), ANSWERS_MAX);
    assert_eq!(ask(&mut sessions, "a", 10, 1, 0), DuplicateCheck::Forgotten);
    assert_eq!(ask(&mut sessions, "a", 11, 1, 0), DuplicateCheck::Answered(answer(11)));
}

#[test]
fn client_limit_evicts_longest_idle_client() {
    let mut sessions = Sessions::default();
    let mut begin = |client: &str, time_ms| {
        let once = SessionHeader { client, sequence: 1, acknowledged: 0, may_open: true };
        sessions.look_up(&once, LeaderStamp { time_ms, lifetime_ms: u32::MAX })
    };
    let count = CLIENTS_MAX as u64;
    (0..count).for_each(|number| assert_eq!(begin(&format!("c{number}"), number), DuplicateCheck::New));
    begin("c0", count);
    begin("one more", count);
    assert_eq!(sessions.len(), CLIENTS_MAX);
    assert!(sessions.clients.contains_key("c0") && !sessions.clients.contains_key("c1"));
}

#[test]
fn total_response_bytes_are_bounded() {
    let mut sessions = Sessions::default();
    for number in 0..10_u64 {
        let client = format!("c{number}");
        assert_eq!(ask(&mut sessions, &client, 1, 1, number), DuplicateCheck::New);
        sessions.remember(&client, 1, Bytes::from(vec![0; 10 << 20]));
        assert!(sessions.bytes <= BYTES_MAX);
    }
    assert!(sessions.clients.contains_key("c9") && !sessions.clients.contains_key("c0"));
}

/// Lets the client "a" write these commands without confirming any. Each answer has 10 MiB.
fn apply_unconfirmed(sessions: &mut Sessions, sequences: impl IntoIterator<Item = u64>) -> Bytes {
    let large = Bytes::from(vec![0; 10 << 20]);
    for sequence in sequences {
        assert_eq!(ask(sessions, "a", sequence, 1, 0), DuplicateCheck::New);
        sessions.remember("a", sequence, large.clone());
    }
    large
}

#[test]
fn dropping_oldest_responses_reapplies_nothing() {
    let mut sessions = Sessions::default();
    sessions.start_tracking_changes();
    let mut stored = BTreeMap::new();
    for sequence in 2..=20 {
        let large = apply_unconfirmed(&mut sessions, [sequence]);
        assert!(sessions.bytes <= BYTES_MAX + size(&large));
        stored.extend(sessions.take_changes().into_iter().map(|(key, value)| (key, value.expect("none is removed"))));
    }
    assert_eq!(Sessions::from_records(0, stored).unwrap().usage(), sessions.usage(), "the records on disk follow");
    for sequence in 2..=20 {
        let seen = ask(&mut sessions, "a", sequence, 1, 0);
        assert!(
            if sequence < 14 { seen == DuplicateCheck::Forgotten } else { matches!(seen, DuplicateCheck::Answered(_)) },
            "{sequence}"
        );
    }
}

/// Earlier builds keep all answers of one client, and apply the same log.
#[test]
fn emptied_responses_affect_no_apply_or_eviction() {
    let mut sessions = Sessions::default();
    apply_unconfirmed(&mut sessions, 2..=20);
    assert_eq!(ask(&mut sessions, "a", 1, 1, 0), DuplicateCheck::New, "a delayed command");
    apply(&mut sessions, "b", 1, 1, 1);
    assert!(!sessions.clients.contains_key("a"), "it was above the limit");
}

#[test]
fn snapshot_carries_all_sessions() {
    let mut sessions = Sessions::default();
    apply(&mut sessions, "a", 1, 1, 7);
    apply(&mut sessions, "a", 2, 2, 8);
    apply(&mut sessions, "b", 1, 1, 9);
    sessions.raise_versions(Versions { commands: 3, revision: 0 });
    sessions.raise_versions(Versions { commands: 2, revision: 1 });
    assert_eq!(sessions.versions(), Versions { commands: 3, revision: 1 }, "neither falls");
    let mut saved = Vec::new();
    sessions.save(&mut saved).unwrap();
    saved.extend_from_slice(b"the state");
    let mut input = saved.as_slice();
    assert_eq!(Sessions::load(&mut input).unwrap(), sessions);
    assert_eq!(input, b"the state");
    for length in 0..saved.len() - b"the state".len() {
        assert!(Sessions::load(&mut &saved[..length]).is_err(), "cut after {length} bytes");
    }
}

/// Opens a session whose first command gets an answer of the given size in bytes.
fn apply_large(sessions: &mut Sessions, client: &str, time_ms: u64, bytes: usize) {
    assert_eq!(ask(sessions, client, 1, 1, time_ms), DuplicateCheck::New);
    sessions.remember(client, 1, Bytes::from(vec![0; bytes]));
}

/// The first command of an evicted client may have been applied, so a repetition of it must not count as new.
#[test]
fn evicted_client_cannot_reopen_within_lifetime() {
    let mut sessions = Sessions::default();
    let lifetime_ms = u64::from(LIFETIME_MS);
    apply(&mut sessions, "a", 1, 1, 0);
    apply_large(&mut sessions, "b", 1, 40 << 20);
    assert!(sessions.may_begin("c", 1, false), "it was never known");
    apply_large(&mut sessions, "c", 2, 40 << 20);
    assert_eq!(sessions.len(), 1, "a and b made room");
    for client in ["a", "b", "c"] {
        assert!(!sessions.may_begin(client, 3, true), "{client}");
    }
    assert!(!sessions.may_begin("a", lifetime_ms, true), "in the last moment");
    assert!(sessions.may_begin("a", lifetime_ms + 1, true));
    assert!(!sessions.may_begin("a", lifetime_ms + 1, false), "a command that is under way may have prolonged it");
    apply(&mut sessions, "d", 1, 1, 10 * lifetime_ms);
    assert!(!sessions.has_evicted(), "they are forgotten in the end");
    assert!(sessions.may_begin("a", 0, false));
}

/// Once no more evicted clients can be recorded, no client may open a session. An evicted client could otherwise count
/// as new.
#[test]
fn full_eviction_list_refuses_new_clients() {
    let mut evicted = EvictedClients::default();
    for number in 0.. {
        if evicted.is_full() {
            break;
        }
        assert_eq!(evicted.insert(&number.to_string(), number).count(), 1);
    }
    let sessions = Sessions { evicted, ..Sessions::default() };
    assert!(!sessions.may_begin("new", 0, true));
}

/// A snapshot carries the evicted clients. A snapshot without any has the bytes of earlier builds.
#[test]
fn snapshot_carries_evicted_clients() {
    let saved = |sessions: &Sessions| {
        let mut saved = Vec::new();
        sessions.save(&mut saved).unwrap();
        saved
    };
    let mut sessions = Sessions::default();
    apply(&mut sessions, "a", 1, 1, 0);
    #[derive(Serialize)]
    struct OlderFormat<'a> {
        time_ms: u64,
        clients: &'a BTreeMap<String, Arc<ClientSession>>,
    }
    let earlier = rmp_serde::to_vec_named(&OlderFormat { time_ms: 0, clients: &sessions.clients }).unwrap();
    assert_eq!(saved(&sessions)[8..], earlier);
    apply_large(&mut sessions, "b", 1, BYTES_MAX as usize);
    let loaded = Sessions::load(&mut saved(&sessions).as_slice()).unwrap();
    assert_eq!(loaded, sessions);
    assert!(!loaded.may_begin("a", 1, true));
}

/// Saves sessions as a snapshot does, and loads them.
fn reloaded(sessions: &Sessions) -> Sessions {
    let mut saved = Vec::new();
    sessions.save(&mut saved).unwrap();
    Sessions::load(&mut saved.as_slice()).unwrap()
}

#[test]
fn made_up_answer_size_does_not_overflow() {
    let mut sessions = Sessions::default();
    assert_eq!(ask(&mut sessions, "a", 1, 1, 0), DuplicateCheck::New);
    sessions.remember("a", 1, Bytes::from_static(b"\xc1\x01\xff\xff\xff\xff\xff\xff\xff\xff"));
    assert_eq!(reloaded(&sessions).usage(), (1, (1 << 40) + ANSWER_OVERHEAD_BYTES));
}

#[test]
fn mutated_sessions_are_refused_or_round_trip() {
    let mut sessions = Sessions::default();
    for (time_ms, client) in [(1, "evicted"), (2, "a"), (3, "b")] {
        apply(&mut sessions, client, 1, 1, time_ms);
    }
    sessions.remember("b", 2, Bytes::from_static(b"\xc1\x01\xc0\x01\0\0\0\0\0\0\0"));
    sessions.evict_longest_idle();
    sessions.raise_versions(Versions { commands: 3, revision: 1 });
    let mut sample = Vec::new();
    sessions.save(&mut sample).unwrap();
    let mut accepted = 0;
    for content in crate::fuzz::mutations(&[&sample[8..]]) {
        let saved = [&(content.len() as u64).to_le_bytes()[..], &content[..]].concat();
        let Ok(loaded) = Sessions::load(&mut saved.as_slice()) else { continue };
        assert_eq!(reloaded(&loaded), loaded);
        accepted += 1;
    }
    assert!(accepted > 0);
}

#[test]
fn sizes_of_answers_do_not_decide_which_commands_are_applied() {
    for (answer_bytes, first) in [(1, DuplicateCheck::Answered(vec![0].into())), (1 << 20, DuplicateCheck::Forgotten)] {
        let mut sessions = Sessions::default();
        let large = Bytes::from(vec![0; answer_bytes]);
        for client in 0..100 {
            assert_eq!(ask(&mut sessions, &client.to_string(), 1, 1, client), DuplicateCheck::New);
            sessions.remember(&client.to_string(), 1, large.clone());
            sessions.raise_versions(Versions { commands: 0, revision: sessions.wanted_revision() });
            assert!(sessions.bytes <= BYTES_MAX);
        }
        assert_eq!(ask(&mut sessions, "0", 1, 1, 100), first);
        assert_eq!(ask(&mut sessions, "0", 2, 2, 100), DuplicateCheck::New);
        assert_eq!(ask(&mut sessions, "99", 1, 1, 100), DuplicateCheck::Answered(large));
    }
}

#[test]
fn snapshot_has_the_time_of_a_refused_entry() {
    let mut cached = CachedSessions::new(Sessions::default().into());
    cached.skip_to(70);
    assert_eq!(CachedSessions::new(cached.shared().clone()).time_ms(), 70);
}
