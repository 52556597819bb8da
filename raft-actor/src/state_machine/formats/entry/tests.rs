use std::time::Duration;

use raft_actor_core::{LogIndex, NodeId};

use super::session::{KEEP_ALIVE, MAY_OPEN, write_session_header};
use super::*;
use crate::encoding::StateHash;
use crate::executable::Build;
use crate::history::HistoryId;
use crate::state_machine::api::initial_state::InitialState;
use crate::state_machine::api::random::Seed;
use crate::state_machine::formats::versions::Versions;

const UNNAMED: HistoryId = HistoryId::new(0);
const STAMP: LeaderStamp = LeaderStamp { time_ms: 1_234_567, lifetime_ms: 3_600_000 };
const DATE: DateEntry = DateEntry { time_ms: 0x0102, unix_ms: 0x0304, sets_back: true, seed: Seed([7; 32]) };
const PREAMBLE: PreambleEntry<'static> = PreambleEntry {
    versions: Versions { commands: 2, revision: 3 },
    time_ms: 5,
    unix_ms: 6,
    scarcity: 0,
    seed: [7; 32],
    note: b"note",
};

/// Encodes a command outside of any session.
pub(crate) fn plain<T: serde::Serialize>(command: &T) -> bytes::Bytes {
    let mut framed = Vec::new();
    write_plain_header(&mut framed);
    crate::encoding::encode_into(command, &mut framed).expect("encodes");
    framed.into()
}

/// Returns the header of an entry that has one.
pub(crate) fn session_of(framed: &[u8]) -> StampedSession<'_> {
    decode(framed).stored_session().expect("the entry has the header of a session")
}

fn decode(framed: &[u8]) -> DecodedEntry<'_> {
    DecodedEntry::decode(framed)
}

fn pay(deduplication: Deduplication<'_>) -> DecodedEntry<'_> {
    DecodedEntry::Command(Command { bytes: b"pay", deduplication })
}

/// Returns the documented bytes of a keep-alive without a stamp, and the tick in it.
fn reserved(name: &str) -> (Vec<u8>, Tick<'_>) {
    let bytes = [&[1][..], &[0; 12], &[2], &[0; 16], &[name.len() as u8], name.as_bytes()].concat();
    let header = SessionHeader { client: name, sequence: 0, acknowledged: 0, may_open: false };
    (bytes, Tick(StampedSession { header, stamp: LeaderStamp::default() }))
}

fn assert_cut_is_unknown(framed: &[u8], lengths: std::ops::Range<usize>) {
    for length in lengths {
        assert_eq!(decode(&framed[..length]), DecodedEntry::Unknown, "{length} bytes");
    }
}

#[test]
fn leader_grants_the_lifetime_on_which_a_new_client_relies() {
    for (may_open, own_ms, granted_ms) in [(true, 5, 60), (true, 99, 99), (false, 5, 5)] {
        let mut framed = Vec::new();
        begin_in_session(&SessionHeader { may_open, ..once() }, &mut framed).unwrap();
        ask_for_lifetime(&mut framed, std::time::Duration::from_millis(60));
        stamp(&mut framed, LeaderStamp { time_ms: 1, lifetime_ms: own_ms });
        assert_eq!(session_of(&framed).stamp.lifetime_ms, granted_ms);
    }
}

fn once() -> SessionHeader<'static> {
    SessionHeader { client: "till-7", sequence: 12, acknowledged: 9, may_open: true }
}

fn framed() -> Vec<u8> {
    let mut out = Vec::new();
    begin_in_session(&once(), &mut out).unwrap();
    out.extend_from_slice(b"pay");
    out
}

#[test]
fn commit_lag_is_rounded_up_and_changes_no_flag() {
    assert_eq!(commit_lag(&framed()), None);
    for (lag, noted) in [(1, Some(1)), (2, Some(2)), (3, Some(4)), (1 << 62, Some(1 << 62)), (u64::MAX, None)] {
        let mut command = framed();
        note_commit_lag(&mut command, lag);
        assert_eq!((commit_lag(&command), decode(&command)), (noted, decode(&framed())));
    }
}

#[test]
fn client_name_length_is_bounded() {
    let long = "x".repeat(CLIENT_BYTES_MAX + 1);
    for client in ["", &long] {
        assert_eq!(begin_in_session(&SessionHeader { client, ..once() }, &mut Vec::new()), None);
    }
    assert_eq!(begin_in_session(&SessionHeader { client: &long[1..], ..once() }, &mut Vec::new()), Some(()));
}

#[test]
fn client_cannot_ack_its_current_command() {
    for (sequence, acknowledged) in [(0, 0), (1, 1), (1, 100)] {
        assert_eq!(begin_in_session(&SessionHeader { sequence, acknowledged, ..once() }, &mut Vec::new()), None);
    }
}

#[test]
fn plain_command_has_one_byte_overhead() {
    let mut out = Vec::new();
    write_plain_header(&mut out);
    out.extend_from_slice(b"pay");
    assert_eq!(out, b"\0pay");
    assert_eq!(decode(&out), pay(Deduplication::None));
    assert!(!needs_time_stamp(&out));
}

#[test]
fn session_command_round_trips_with_timestamp() {
    let mut stamped = framed();
    stamp(&mut stamped, STAMP);
    assert_eq!(decode(&stamped), pay(Deduplication::Session(StampedSession { header: once(), stamp: STAMP })));
    assert!(needs_time_stamp(&stamped));
}

#[test]
fn keep_alive_is_stamped_and_has_no_command() {
    let mut out = Vec::new();
    keep_alive("till-7", 9, &mut out).unwrap();
    stamp(&mut out, STAMP);
    let header = SessionHeader { client: "till-7", sequence: 0, acknowledged: 9, may_open: false };
    assert_eq!(decode(&out), DecodedEntry::KeepAlive(StampedSession { header, stamp: STAMP }));
}

#[test]
fn verdict_has_its_documented_bytes() {
    let (head, tick) = reserved("\0verdict");
    let body = b"\x87\xa5check\x09\xa6ruling\xa8Majority\xa4hash\x07\xadignores_order\xc2\xa6source\x02\xa6leader\x01\xa8equal_at\x04";
    let verdict = crate::verdict::Verdict {
        check: LogIndex::new(9),
        ruling: crate::verdict::Ruling::Majority,
        hash: 7,
        ignores_order: false,
        source: NodeId::new(2),
        leader: NodeId::new(1),
        equal_at: LogIndex::new(4),
    };
    let bytes = [&head[..], body].concat();
    assert_eq!(verdict_entry(&verdict), bytes);
    assert_eq!(decode(&bytes), DecodedEntry::Verdict { tick, verdict: Box::new(verdict) });
    assert_eq!(decode(&head), DecodedEntry::KeepAlive(tick.as_keep_alive()));
}

/// So builds that do not know these kinds take only the time from them.
#[test]
fn tick_check_and_own_first_state_are_stored_as_keep_alives() {
    let (bytes, its_tick) = reserved("\0clock");
    assert_eq!(tick(LeaderStamp::default())[..], bytes);
    assert_eq!(decode(&bytes), DecodedEntry::Tick(its_tick));

    let (bytes, its_tick) = reserved("\0check");
    assert_eq!(check_entry(), bytes);
    assert_eq!(decode(&bytes), DecodedEntry::Check(its_tick));

    let (bytes, its_tick) = reserved("\0own");
    assert_eq!(decode(&bytes), DecodedEntry::Tick(its_tick));
}

#[test]
fn initial_state_follows_a_tick() {
    let state = InitialState { saved: Some(b"state".to_vec()), ..InitialState::default() };
    let framed = initial_state_entry(state, None, None).unwrap();
    let (head, tick) = reserved("\0clock");
    assert_eq!(framed, [&head[..], b"state"].concat());
    assert_eq!(decode(&framed), DecodedEntry::InitialState { tick, saved: b"state" });
}

#[test]
fn first_state_follows_its_name_and_its_head() {
    let hash = StateHash::opaque(5);
    let state = InitialState { plain: Some(b"state".to_vec()), hash: Some(hash.clone()), ..InitialState::default() };
    let framed = initial_state_entry(state, Some(Build::default()), Some(9)).unwrap();
    let (head, tick) = reserved("\0first");
    let encoded = framed.strip_prefix(&head[..]).unwrap();
    assert_eq!(decode(&framed), DecodedEntry::FirstState { tick, encoded });
    let (first, saved) = FirstState::decode(encoded).unwrap();
    assert_eq!((first.hash, first.digest, saved), (hash, Some(9), &b"state"[..]));
    assert_eq!(decode(&head), DecodedEntry::KeepAlive(tick.as_keep_alive()), "it has no state");
}

#[test]
fn keyed_command_is_stored_as_a_keep_alive() {
    let mut framed = keyed_header(([7; 16], None), 9, Duration::ZERO);
    framed.extend(b"pay");
    let (head, tick) = reserved("\0key");
    let key = CommandKey { may_be_new: false, key: [7; 16], unquoted: None, lifetime_ms: 0, command_hash: 9 };
    assert_eq!(decode(&framed), pay(Deduplication::Key { key, tick }));
    decide_on_new_key(&mut framed, Duration::ZERO, || true);
    assert_eq!(decode(&framed), pay(Deduplication::Key { key: CommandKey { may_be_new: true, ..key }, tick }));
    assert_eq!(framed, [&head[..], &[1], &[7; 16], b"\x09\0\0\0\0\0\0\0pay"].concat());
    assert!((0..framed.len() - 3).all(|length| decode(&framed[..length]).command().is_none()));
}

#[test]
fn hash_of_an_unquoted_key_takes_the_place_of_the_sequence_numbers() {
    let unquoted: KeyHash = std::array::from_fn(|at| at as u8);
    let framed = keyed_header(([7; 16], Some(unquoted)), 9, Duration::from_millis(4));
    assert_eq!(framed[14..30], unquoted);
    let key = keyed::key_of(&framed).unwrap();
    assert_eq!((key.unquoted, key.lifetime_ms), (Some(unquoted), 8));
}

#[test]
fn reserved_name_does_not_hide_the_command_of_a_session() {
    let header = SessionHeader { client: "\0check", ..once() };
    let mut framed = Vec::new();
    begin_in_session(&header, &mut framed).unwrap();
    framed.extend(b"pay");
    assert_eq!(decode(&framed), pay(Deduplication::Session(StampedSession { header, stamp: LeaderStamp::default() })));
}

#[test]
fn version_has_its_documented_bytes() {
    let cases: [(u32, HistoryId, &[u8]); 3] = [
        (0, UNNAMED, b"\x02\x03\0\0\0"),
        (1, UNNAMED, b"\x02\x03\0\0\0\x01\0\0\0"),
        (5, HistoryId::new(9), b"\x02\x03\0\0\0\x05\0\0\0\x09\0\0\0\0\0\0\0"),
    ];
    for (revision, history, framed) in cases {
        let versions = Versions { commands: 3, revision };
        assert_eq!(version_entry(versions, history), framed);
        assert_eq!(decode(framed), DecodedEntry::Version { versions, history });
        assert!(!needs_time_stamp(framed));
        assert_cut_is_unknown(framed, 0..5);
    }
}

#[test]
fn date_has_its_documented_bytes() {
    let framed = DATE.encode();
    assert_eq!(framed, [&[9, 2, 1, 0, 0, 0, 0, 0, 0, 4, 3, 0, 0, 0, 0, 0, 0, 1][..], &[7; 32]].concat());
    assert_eq!(decode(&framed), DecodedEntry::Date(DATE));
    assert_cut_is_unknown(&framed, 0..framed.len());
}

#[test]
fn preamble_has_its_documented_bytes() {
    let framed = PREAMBLE.encode();
    let numbers = b"\x03\x02\0\0\0\x03\0\0\0\x05\0\0\0\0\0\0\0\x06\0\0\0\0\0\0\0";
    assert_eq!(framed, [&numbers[..], &[7; 32], b"note"].concat());
    assert_eq!(decode(&framed), DecodedEntry::Preamble(PREAMBLE));
    assert_cut_is_unknown(&framed, 0..PREAMBLE_HEAD_BYTES);
}

#[test]
fn purge_has_its_documented_bytes() {
    let through = LogIndex::new(258);
    let framed = [5, 2, 1, 0, 0, 0, 0, 0, 0];
    assert_eq!(purge_entry(through), framed);
    assert_eq!(decode(&framed), DecodedEntry::Purge { through });
    assert_cut_is_unknown(&framed, 0..9);
}

#[test]
fn repair_has_its_documented_bytes() {
    let source = NodeId::new(258);
    let framed = [6, 2, 1, 0, 0, 0, 0, 0, 0];
    assert_eq!(repair_entry(source), framed);
    assert_eq!(decode(&framed), DecodedEntry::Repair { source });
    assert_cut_is_unknown(&framed, 0..9);
}

#[test]
fn marks_have_their_documented_bytes() {
    let unmarked = &b"\0pay"[..];
    assert_eq!(failed_entry(unmarked), b"\x07\0\0\0pay"[..]);
    assert_eq!(decode(&failed_entry(unmarked)), DecodedEntry::Marked { mark: Mark::Failed, unmarked });
    assert_eq!(refused_entry(unmarked), b"\x07\x01\0\xff\xff\0pay"[..]);
    assert_eq!(decode(&refused_entry(unmarked)), DecodedEntry::Marked { mark: Mark::Refused, unmarked });

    let framed = failed_handlers_entry(&[1, 258], unmarked);
    assert_eq!(framed, b"\x07\x02\0\x01\0\x02\x01\0pay"[..]);
    let (Some(Mark::Handlers(numbers)), rest) = DecodedEntry::split_mark(&framed) else { panic!("no handlers") };
    assert_eq!((numbers.to_vec(), rest), (vec![1, 258], unmarked));
    assert_cut_is_unknown(&framed, 0..8);
}

#[test]
fn mark_before_another_mark_or_a_purge_is_unknown() {
    assert_eq!(decode(&failed_entry(&failed_entry(b"\0pay"))), DecodedEntry::Unknown);
    assert_eq!(decode(&failed_entry(&purge_entry(LogIndex::ZERO))), DecodedEntry::Unknown);
}

#[test]
fn truncated_header_and_unused_tags_are_unknown() {
    let whole = framed();
    assert_cut_is_unknown(&whole, 0..whole.len() - 3);
    for length in 0..whole.len() - 3 {
        // Writing a time stamp into the truncated bytes must not panic either.
        stamp(&mut whole[..length].to_vec(), LeaderStamp::default());
    }
    for tag in [4].into_iter().chain(8..=u8::MAX) {
        assert_eq!(decode(&[tag, 1, 2, 3, 4, 5, 6, 7, 8]), DecodedEntry::Unknown, "tag {tag}");
    }
}

/// Writes a decoded entry again. Returns `None` for an unknown one.
fn encode(entry: &DecodedEntry<'_>) -> Option<Vec<u8>> {
    let with_header = |flag: u8, rest: &[u8]| {
        let StampedSession { header, stamp } = entry.stored_session().unwrap();
        let mut framed = Vec::new();
        write_session_header(&header, flag | if header.may_open { MAY_OPEN } else { 0 }, &mut framed).unwrap();
        framed[1..9].copy_from_slice(&stamp.time_ms.to_le_bytes());
        framed[9..13].copy_from_slice(&stamp.lifetime_ms.to_le_bytes());
        [&framed[..], rest].concat()
    };
    Some(match entry {
        DecodedEntry::Command(Command { bytes, deduplication }) => match deduplication {
            Deduplication::None => [&[0], *bytes].concat(),
            Deduplication::Session(_) => with_header(0, bytes),
            Deduplication::Key { key, .. } => {
                let head = [&[key.may_be_new.into()][..], &key.key, &key.command_hash.to_le_bytes()].concat();
                with_header(KEEP_ALIVE, &[&head, *bytes].concat())
            }
        },
        DecodedEntry::KeepAlive(_) | DecodedEntry::Tick(_) | DecodedEntry::Check(_) => with_header(KEEP_ALIVE, &[]),
        DecodedEntry::InitialState { saved: rest, .. } | DecodedEntry::FirstState { encoded: rest, .. } => {
            with_header(KEEP_ALIVE, rest)
        }
        DecodedEntry::Verdict { verdict, .. } => {
            with_header(KEEP_ALIVE, &crate::encoding::encode_to_vec(verdict).unwrap())
        }
        DecodedEntry::Version { versions, history } => version_entry(*versions, *history),
        DecodedEntry::Preamble(preamble) => preamble.encode(),
        DecodedEntry::Date(date) => date.encode(),
        DecodedEntry::Purge { through } => purge_entry(*through),
        DecodedEntry::Repair { source } => repair_entry(*source),
        DecodedEntry::Switch(switch) => switch_entry(switch),
        DecodedEntry::Marked { mark, unmarked } => match mark {
            Mark::Failed => failed_entry(unmarked).into(),
            Mark::Refused => refused_entry(unmarked).into(),
            Mark::Handlers(numbers) => failed_handlers_entry(&numbers.to_vec(), unmarked).into(),
        },
        DecodedEntry::Unknown => return None,
    })
}

#[test]
fn mutated_entries_are_unknown_or_round_trip() {
    let samples = [
        b"\0pay".to_vec(),
        framed(),
        [keyed_header(([7; 16], Some([8; 16])), 9, Duration::ZERO), b"pay".to_vec()].concat(),
        tick(STAMP).into(),
        check_entry(),
        version_entry(Versions { commands: 3, revision: 5 }, HistoryId::new(9)),
        PREAMBLE.encode(),
        DATE.encode(),
        purge_entry(LogIndex::new(3)),
        repair_entry(NodeId::new(2)),
        failed_handlers_entry(&[1, 2], &framed()).into(),
    ];
    let mut accepted = 0;
    for bytes in crate::fuzz::mutations(&samples.each_ref().map(Vec::as_slice)) {
        let entry = decode(&bytes);
        let Some(again) = encode(&entry) else { continue };
        assert_eq!(decode(&again), entry);
        if let Some(StampedSession { header, .. }) = entry.stored_session() {
            assert_eq!(client_opening_session(&bytes), header.may_open.then_some(header.client));
        }
        accepted += 1;
    }
    assert!(accepted > 0);
}
