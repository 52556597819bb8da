use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use raft_actor_core::{
    AppendEntriesReply, AppendOutcome, Configuration, DirectoryId, Entries, Entry, Payload, PreVote, PreVoteReply,
    RequestVote, RequestVoteReply, TimeoutNow,
};

use super::frame::LENGTH_BYTES;
use super::*;
use crate::envelope::{ForwardError, Pulse, SnapshotReply};

mod limits;
mod snapshot;

const LIMIT: u32 = 1 << 20;

fn encoded(envelope: &Envelope) -> Vec<u8> {
    let mut out = Vec::new();
    encode(envelope, LIMIT, &mut out).unwrap();
    out
}

/// Returns a frame without its length field, as a reader passes it to `decode`, and checks that field.
fn body(frame: &[u8]) -> &[u8] {
    let (length, body) = frame.split_first_chunk::<4>().unwrap();
    assert_eq!(u32::from_be_bytes(*length) as usize, body.len());
    body
}

fn envelope(body: Body) -> Envelope {
    Envelope { from: NodeId::from(1), to: NodeId::from(2), group: GroupId::from(3), body }
}

fn append_entries(prev: LogPosition, entries: Vec<Entry>) -> Envelope {
    envelope(Body::Raft(Message::AppendEntries(AppendEntries {
        term: Term::new(9),
        prev,
        entries: Entries::from(entries),
        commit: LogIndex::new(7),
        round: Round::new(4),
        rest: false,
        repair: None,
    })))
}

fn entry(term: u64, index: u64, payload: Payload) -> Entry {
    Entry { position: LogPosition::new(Term::new(term), LogIndex::new(index)), payload }
}

fn command(bytes: &'static [u8]) -> Payload {
    Payload::Command(Bytes::from_static(bytes))
}

/// An AppendEntries with every kind of entry, small enough to try every byte of it.
fn sample_append() -> Envelope {
    let mut configuration = Configuration::of_voters([(NodeId::from(1), "a:1"), (NodeId::from(2), "b:2")]);
    configuration.directories.insert(NodeId::from(1), DirectoryId(u64::MAX));
    append_entries(
        LogPosition::new(Term::new(3), LogIndex::new(5)),
        vec![
            entry(3, 6, command(b"first")),
            entry(5, 7, Payload::Noop),
            entry(5, 8, Payload::Configuration(Box::new(configuration))),
            entry(6, 9, command(b"")),
        ],
    )
}

/// A frame with a correct checksum around arbitrary content, as a hostile peer might send it.
fn forged_frame<H: Serialize>(kind: u8, header: &H, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut frame = FrameWriter::begin(&mut out, VERSION, kind, header, u32::MAX);
    frame.payload().extend_from_slice(payload);
    frame.finish().unwrap();
    out
}

fn forged_append(prev: LogPosition, count: u32, payload: &[u8]) -> Result<Envelope, DecodeError> {
    let body = AppendEntriesHeader {
        term: Term::new(9),
        prev,
        commit: LogIndex::ZERO,
        round: Round::ZERO,
        count,
        rest: false,
        repair: None,
    };
    let header = MessageHeader { from: NodeId::from(1), to: NodeId::from(2), group: GroupId::from(3), body };
    decode(super::tests::body(&forged_frame(MessageKind::AppendEntries.byte(), &header, payload)))
}

/// Decodes `frame` truncated at every byte, and with every byte set to every value under a correct checksum. Passes
/// each message that can be decoded to `look`.
fn decode_all_corruptions(frame: &[u8], mut look: impl FnMut(Body)) {
    for end in 0..frame.len() - LENGTH_BYTES {
        assert!(decode(&body(frame)[..end]).is_err(), "cut at {end}");
    }
    let original = body(frame)[..frame.len() - LENGTH_BYTES - 4].to_vec();
    for at in 0..original.len() {
        for value in 0..=u8::MAX {
            let mut bytes = original.clone();
            bytes[at] = value;
            bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
            if let Ok(envelope) = decode(&bytes) {
                look(envelope.body);
            }
        }
    }
}

#[test]
fn frame_with_any_bit_flipped_is_an_error() {
    let frame = encoded(&sample_append());
    let mut bytes = body(&frame).to_vec();
    for bit in 0..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(decode(&bytes).is_err(), "bit {bit}");
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    assert_eq!(decode(&bytes).unwrap(), sample_append());
}

/// A cut frame is an error. A changed byte under a correct checksum causes neither a panic nor a gap between entries.
#[test]
fn cut_frame_is_refused_and_changed_byte_is_harmless() {
    decode_all_corruptions(&encoded(&sample_append()), |body| {
        if let Body::Raft(Message::AppendEntries(append)) = body {
            assert_consecutive(&append);
        }
    });
}

fn assert_consecutive(append: &AppendEntries) {
    let mut previous = append.prev;
    for entry in append.entries.iter() {
        assert_eq!(Some(entry.position.index.get()), previous.index.get().checked_add(1));
        assert!(entry.position.term >= previous.term);
        previous = entry.position;
    }
}

#[test]
fn bogus_counts_are_refused_before_allocation() {
    for count in [1, 2, ITEMS_MAX, ITEMS_MAX + 1, u32::MAX] {
        let error = forged_append(LogPosition::ZERO, count, &[]).unwrap_err();
        assert!(matches!(error, DecodeError::Payload(_)), "{count}: {error}");
    }
    // A run of entries, and a single entry, whose encoded length is larger than the payload.
    for number in [2, u64::from(u32::MAX), u64::MAX] {
        let mut run = vec![0];
        payload::write_varint(&mut run, number);
        forged_append(LogPosition::ZERO, 1, &run).unwrap_err();
        let mut item = vec![0, 1];
        payload::write_varint(&mut item, number << 2);
        forged_append(LogPosition::ZERO, 1, &item).unwrap_err();
    }
}

#[test]
fn numbers_of_more_than_64_bits_are_refused() {
    forged_append(LogPosition::ZERO, 1, &[0xff; 11]).unwrap_err();
    forged_append(LogPosition::ZERO, 1, &[[0x80; 9].as_slice(), &[2, 1, 1]].concat()).unwrap_err();
    // 2^63 takes ten bytes and still fits. Here it is the term.
    let high = forged_append(LogPosition::ZERO, 1, &[[0x80; 9].as_slice(), &[1, 1, 1]].concat()).unwrap();
    assert!(matches!(high.body, Body::Raft(Message::AppendEntries(append))
        if append.entries.first_position().unwrap().term == Term::new(1 << 63)));
}

#[test]
fn maximum_terms_and_indexes_cannot_wrap() {
    let last_index = LogPosition::new(Term::new(1), LogIndex::new(u64::MAX));
    forged_append(last_index, 1, &[0, 1, 1]).unwrap_err();
    forged_append(last_index, 0, &[]).unwrap();
    let last_term = LogPosition::new(Term::new(u64::MAX), LogIndex::new(1));
    forged_append(last_term, 1, &[1, 1, 1]).unwrap_err();
    let frame = encoded(&append_entries(last_term, vec![entry(u64::MAX, 2, command(b"x"))]));
    decode(body(&frame)).unwrap();
}

#[test]
fn malformed_payloads_are_refused() {
    let cases: [(&str, u32, &[u8]); 6] = [
        ("bytes are left over", 1, &[0, 1, 1, 7]),
        ("a run of no entries", 1, &[0, 0, 0]),
        ("an entry of an unknown kind", 1, &[0, 1, 3]),
        ("a no-op with bytes", 1, &[0, 1, 1 << 2 | 1, 0]),
        ("a configuration that is none", 1, &[0, 1, 1 << 2 | 2, 0xc1]),
        ("bytes and no entries", 0, &[0]),
    ];
    for (what, count, payload) in cases {
        assert!(forged_append(LogPosition::ZERO, count, payload).is_err(), "{what}");
    }
}

#[test]
fn unknown_kind_and_version_differ_from_damage() {
    let unknown = forged_frame(99, &(), &[]);
    assert!(matches!(decode(body(&unknown)), Err(DecodeError::UnknownKind { kind: 99 })));
    let mut future = body(&encoded(&sample_append())).to_vec();
    future[0] = VERSION + 1;
    assert!(matches!(decode(&future), Err(DecodeError::Frame(FrameError::Version { .. }))));
}

#[test]
fn header_fields_of_a_later_build_are_skipped() {
    #[derive(Serialize)]
    struct NewerHeader {
        body: BTreeMap<&'static str, u64>,
        added: Vec<Vec<u64>>,
        from: u64,
        group: u64,
        to: u64,
    }
    let body = BTreeMap::from([("term", 4), ("granted_until", 8)]);
    let mut later = NewerHeader { body, added: vec![vec![1, 2]], from: 1, group: 3, to: 2 };
    let kind = MessageKind::PreVoteReply.byte();
    // A missing field that this build needs is an error. An additional field is not.
    decode(super::tests::body(&forged_frame(kind, &later, &[]))).unwrap_err();
    later.body = BTreeMap::from([("id", 1), ("first", 0), ("count", 0), ("more", 2)]);
    let reply = decode(super::tests::body(&forged_frame(MessageKind::ForwardReply.byte(), &later, &[]))).unwrap();
    assert_eq!(reply, envelope(Body::ForwardReply(ForwardReply { id: 1, first: 0, outcomes: vec![] })));
}

/// Logs and snapshots encode a configuration in the same way, so this test covers them as well.
#[test]
fn configuration_is_compatible_with_earlier_build() {
    #[derive(Serialize, Deserialize)]
    struct OlderHeader {
        voters: BTreeSet<NodeId>,
        addresses: BTreeMap<NodeId, String>,
    }
    let unrecorded = Configuration::of_voters([(NodeId::from(1), "a:1")]);
    let mut ours = unrecorded.clone();
    ours.directories.insert(NodeId::from(1), DirectoryId(7));
    let as_earlier: OlderHeader = rmp_serde::from_slice(&rmp_serde::to_vec_named(&ours).unwrap()).unwrap();
    let theirs = rmp_serde::to_vec_named(&as_earlier).unwrap();
    assert_eq!(rmp_serde::from_slice::<Configuration>(&theirs).unwrap(), unrecorded);
    assert_eq!(rmp_serde::to_vec_named(&unrecorded).unwrap(), theirs, "what is not recorded takes no room");
}

#[test]
fn endless_header_nesting_does_not_overflow_stack() {
    // A map with one unknown field, which holds deeply nested arrays.
    let header = [&[0x81, 0xa1, b'x'][..], &[0x91; HEADER_BYTES_MAX - 3]].concat();
    let mut bytes = vec![VERSION, MessageKind::PreVote.byte()];
    bytes.extend_from_slice(&u32::try_from(header.len()).unwrap().to_be_bytes());
    bytes.extend_from_slice(&header);
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
    assert!(matches!(decode(&bytes), Err(DecodeError::Header(rmp_serde::decode::Error::DepthLimitExceeded))));
}

#[test]
fn error_from_newer_build_decodes_as_unknown() {
    let body = ForwardReplyHeader { id: 1, first: 0, count: 1 };
    let header = MessageHeader { from: NodeId::from(1), to: NodeId::from(2), group: GroupId::from(3), body };
    let mut payload = rmp_serde::to_vec_named("QuotaExceeded").unwrap();
    payload.insert(0, u8::try_from(payload.len() << 1 | 1).unwrap());
    let reply = decode(super::tests::body(&forged_frame(MessageKind::ForwardReply.byte(), &header, &payload))).unwrap();
    let outcomes = vec![Err(ForwardError::Unknown)];
    assert_eq!(reply, envelope(Body::ForwardReply(ForwardReply { id: 1, first: 0, outcomes })));
}

#[test]
fn oversized_frame_leaves_buffer_unchanged() {
    let frame = encoded(&sample_append());
    let exactly = u32::try_from(body(&frame).len()).unwrap();
    let mut out = b"before".to_vec();
    let error = encode(&sample_append(), exactly - 1, &mut out).unwrap_err();
    assert!(matches!(error, EncodeError::TooLarge(TooLarge { bytes_max, .. }) if bytes_max == exactly - 1));
    assert_eq!(out, b"before");
    encode(&sample_append(), exactly, &mut out).unwrap();
    assert_eq!(out[6..], frame);
}

#[test]
fn entries_with_a_gap_or_a_falling_term_are_not_sent() {
    let prev = LogPosition::new(Term::new(3), LogIndex::new(5));
    let wrong = [
        vec![entry(3, 7, Payload::Noop)],
        vec![entry(3, 6, Payload::Noop), entry(3, 8, Payload::Noop)],
        vec![entry(3, 6, Payload::Noop), entry(3, 6, Payload::Noop)],
        vec![entry(2, 6, Payload::Noop)],
        vec![entry(4, 6, Payload::Noop), entry(3, 7, Payload::Noop)],
    ];
    for entries in wrong {
        let mut out = Vec::new();
        let error = encode(&append_entries(prev, entries), LIMIT, &mut out).unwrap_err();
        assert!(matches!(error, EncodeError::NotConsecutive { .. }), "{error}");
        assert!(out.is_empty());
    }
}

#[test]
fn decoded_entries_do_not_pin_read_buffer() {
    let frame = encoded(&append_entries(
        LogPosition::ZERO,
        vec![entry(1, 1, command(b"first")), entry(1, 2, command(b"second"))],
    ));
    let Body::Raft(Message::AppendEntries(append)) = decode(body(&frame)).unwrap().body else {
        panic!("this is an AppendEntries");
    };
    for entry in append.entries.iter() {
        let Payload::Command(command) = &entry.payload else { panic!("both are commands") };
        assert!(!frame.as_ptr_range().contains(&command.as_ptr()));
        assert!(!command.is_unique(), "the allocation is shared by the entries of the batch");
    }
}

#[test]
fn mutated_messages_are_refused_or_round_trip() {
    let requests = vec![Bytes::from_static(b"first"), Bytes::new()];
    let outcomes = vec![Ok(Bytes::from_static(b"done")), Err(ForwardError::NotLeader { leader: Some(NodeId::new(2)) })];
    let term = Term::new(9);
    let messages = [
        sample_append(),
        envelope(Body::Raft(Message::PreVote(PreVote { term, last: LogPosition::ZERO }))),
        envelope(Body::Forward(Forward {
            id: 1,
            timeout_ms: 500,
            kind: ForwardKind::Write,
            term: Some(term),
            requests,
        })),
        envelope(Body::ForwardReply(ForwardReply { id: 1, first: 0, outcomes })),
        envelope(Body::Pulse(Pulse { run: 7, stops: 2, stopped: vec![GroupId::new(4), GroupId::new(400)] })),
    ];
    let frames = messages.each_ref().map(encoded);
    let without_checksums: Vec<&[u8]> = frames.iter().map(|frame| &frame[LENGTH_BYTES..frame.len() - 4]).collect();
    let mut accepted = 0;
    for mut variant in crate::fuzz::mutations(&without_checksums) {
        let crc = crc32fast::hash(&variant);
        variant.extend_from_slice(&crc.to_be_bytes());
        let Ok(decoded) = decode(&variant) else { continue };
        assert_eq!(decode(body(&encoded(&decoded))).unwrap(), decoded);
        accepted += 1;
    }
    assert!(accepted > 0);
}

fn position() -> impl Strategy<Value = LogPosition> {
    (any::<u64>(), any::<u64>()).prop_map(|(term, index)| LogPosition::new(Term::new(term), LogIndex::new(index)))
}

fn bytes() -> impl Strategy<Value = Bytes> {
    prop_oneof![vec(any::<u8>(), 0..40), vec(any::<u8>(), 100..300)].prop_map(Bytes::from)
}

fn payload() -> impl Strategy<Value = Payload> {
    let members = vec((any::<u64>().prop_map(NodeId::from), "[a-z]{0,12}:[0-9]{1,5}"), 0..6);
    prop_oneof![
        6 => bytes().prop_map(Payload::Command),
        1 => Just(Payload::Noop),
        1 => members.prop_map(|members| Payload::Configuration(Box::new(Configuration::of_voters(members)))),
    ]
}

fn append() -> impl Strategy<Value = Message> {
    let entries = vec((prop_oneof![4 => Just(0_u64), 1 => 0..u64::MAX / 64], payload()), 0..40);
    let prev = (0..u64::MAX / 4, 0..u64::MAX - 64);
    (any::<u64>(), prev, entries, any::<u64>(), any::<u64>(), 0..40_usize).prop_map(
        |(term, (prev_term, prev_index), payloads, commit, round, split)| {
            let prev = LogPosition::new(Term::new(prev_term), LogIndex::new(prev_index));
            let mut at = prev;
            let mut entries = Vec::new();
            for (delta, payload) in payloads {
                at = LogPosition::new(Term::new(at.term.get().saturating_add(delta)), at.index.next());
                entries.push(Entry { position: at, payload });
            }
            // Build the entries from two pieces, as if they had been proposed in two batches. Both pieces may contain
            // entries of the same term.
            let second = entries.split_off(split.min(entries.len()));
            let mut entries = Entries::from(entries);
            entries.append(Entries::from(second));
            let term = Term::new(term);
            let commit = LogIndex::new(commit);
            let round = Round::new(round);
            let rest = round.get().is_multiple_of(2);
            Message::AppendEntries(AppendEntries { term, prev, entries, commit, round, rest, repair: None })
        },
    )
}

fn outcome() -> impl Strategy<Value = AppendOutcome> {
    let index = || any::<u64>().prop_map(LogIndex::new);
    prop_oneof![
        index().prop_map(|durable| AppendOutcome::Matched { durable }),
        (index(), position()).prop_map(|(refused, hint)| AppendOutcome::Conflict { refused, hint }),
        Just(AppendOutcome::Stale),
    ]
}

fn message() -> impl Strategy<Value = Message> {
    let term = || any::<u64>().prop_map(Term::new);
    let small = prop_oneof![
        (term(), position()).prop_map(|(term, last)| Message::PreVote(PreVote { term, last })),
        (term(), any::<bool>()).prop_map(|(term, granted)| Message::PreVoteReply(PreVoteReply { term, granted })),
        (term(), position(), any::<bool>()).prop_map(|(term, last, leadership_transfer)| {
            Message::RequestVote(RequestVote { term, last, leadership_transfer })
        }),
        (term(), any::<bool>())
            .prop_map(|(term, granted)| Message::RequestVoteReply(RequestVoteReply { term, granted })),
        (term(), any::<u64>().prop_map(Round::new), outcome()).prop_map(|(term, round, outcome)| {
            Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: None })
        }),
        term().prop_map(|term| Message::TimeoutNow(TimeoutNow { term })),
    ];
    prop_oneof![small, append()]
}

fn any_forward_error() -> impl Strategy<Value = ForwardError> {
    prop_oneof![
        proptest::option::of(any::<u64>().prop_map(NodeId::from)).prop_map(|leader| ForwardError::NotLeader { leader }),
        Just(ForwardError::Overloaded),
        Just(ForwardError::BadRequest),
        Just(ForwardError::SessionExpired),
        Just(ForwardError::Unknown),
        Just(ForwardError::Forgotten),
        Just(ForwardError::ShuttingDown),
    ]
}

fn any_envelope() -> impl Strategy<Value = Envelope> {
    let kind = prop_oneof![
        Just(ForwardKind::Write),
        Just(ForwardKind::Read),
        Just(ForwardKind::LeaseRead),
        Just(ForwardKind::ReadIndex),
        Just(ForwardKind::LeaseReadIndex),
        Just(ForwardKind::Membership),
        Just(ForwardKind::Transfer)
    ];
    let forward =
        (any::<u64>(), any::<u32>(), kind, proptest::option::of(any::<u64>().prop_map(Term::new)), vec(bytes(), 0..20))
            .prop_map(|(id, timeout_ms, kind, term, requests)| Forward { id, timeout_ms, kind, term, requests });
    let outcome = prop_oneof![2 => bytes().prop_map(Ok), 1 => any_forward_error().prop_map(Err)];
    let reply = (any::<u64>(), any::<u32>(), vec(outcome, 0..20)).prop_map(|(id, first, outcomes)| ForwardReply {
        id,
        first,
        outcomes,
    });
    let body = prop_oneof![
        4 => message().prop_map(Body::Raft),
        1 => forward.prop_map(Body::Forward),
        1 => reply.prop_map(Body::ForwardReply),
        1 => snapshot::any_body(),
    ];
    (any::<u64>(), any::<u64>(), any::<u64>(), body).prop_map(|(from, to, group, body)| Envelope {
        from: NodeId::from(from),
        to: NodeId::from(to),
        group: GroupId::from(group),
        body,
    })
}

proptest! {
    #[test]
    fn envelopes_round_trip(envelope in any_envelope()) {
        prop_assert_eq!(decode(body(&encoded(&envelope))).unwrap(), envelope);
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in vec(any::<u8>(), 0..200)) {
        let _ = decode(&bytes);
    }

    #[test]
    fn arbitrary_payloads_never_panic(count in 0..40_u32, payload in vec(any::<u8>(), 0..100)) {
        if let Ok(Envelope { body: Body::Raft(Message::AppendEntries(append)), .. }) =
            forged_append(LogPosition::ZERO, count, &payload)
        {
            prop_assert_eq!(append.entries.len(), count as usize);
            assert_consecutive(&append);
        }
    }
}
