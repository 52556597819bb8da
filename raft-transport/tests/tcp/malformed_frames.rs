//! Accepted peers that send invalid data.

use proptest::prelude::*;
use raft_actor::consensus::{AppendEntries, Entries, Entry, LogIndex, LogPosition, Message, Payload, Round, Term};
use raft_actor::envelope::{Body, Envelope};
use raft_actor::internal::frame::FrameWriter;
use raft_transport::{TcpCounterKind, TcpOptions};
use serde::Serialize;

use crate::support::*;

const FRAME_BYTES_MAX: u32 = 64 << 10;

fn small_frame_options() -> TcpOptions {
    TcpOptions { frame_bytes_max: FRAME_BYTES_MAX, ..options() }
}

/// Returns a message of node 9 with entries.
fn append_entries_message(to: &Node, term: u64, index: u64) -> Envelope {
    let prev = LogPosition::new(Term::new(term), LogIndex::new(index));
    let at = |count| LogPosition::new(Term::new(term), LogIndex::new(index.saturating_add(count)));
    let entries = if index == u64::MAX {
        Entries::new()
    } else {
        let command = Payload::Command(bytes::Bytes::from_static(b"command"));
        Entries::from(vec![Entry { position: at(1), payload: command }])
    };
    let commit = LogIndex::new(u64::MAX);
    let round = Round::new(u64::MAX);
    let append = AppendEntries { term: prev.term, prev, entries, commit, round, rest: false, repair: None };
    let message = Message::AppendEntries(append);
    Envelope { body: Body::Raft(message), ..self::message(node(9), to.id, 0) }
}

/// Returns a complete and undamaged frame with unexpected content.
fn forged_frame<H: Serialize>(version: u8, kind: u8, header: &H, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut frame = FrameWriter::begin(&mut out, version, kind, header, u32::MAX);
    frame.payload().extend_from_slice(payload);
    frame.finish().unwrap();
    out
}

#[test]
fn frames_of_impossible_lengths_close_the_connection() {
    let pair = HostAndPeer::start(small_frame_options());
    for length in [0, 1, 9] {
        let mut raw = RawSocket::connect_admitted(9, &pair.target);
        raw.write(&u32::to_be_bytes(length));
        raw.try_write(&vec![0; length as usize]);
        raw.wait_closed();
    }
    assert_eq!(pair.target.count(TcpCounterKind::ClosedFrameBroken), 3);
    for length in [FRAME_BYTES_MAX + 1, 1 << 30, u32::MAX] {
        let mut raw = RawSocket::connect_admitted(9, &pair.target);
        // The connection is closed because of the length alone, before more data is sent.
        raw.write(&length.to_be_bytes());
        raw.wait_closed();
    }
    assert_eq!(pair.target.count(TcpCounterKind::ClosedFrameTooLarge), 3);
    pair.assert_serves_only_peer();
}

#[test]
fn frame_limit_is_exact() {
    let target = Node::start_with(hello(1), small_frame_options());
    let mut raw = RawSocket::connect_admitted(9, &target);
    let overhead = frame(&large_message(node(9), target.id, 1, 30_000)).len() - 30_000 - 4;
    let most = FRAME_BYTES_MAX as usize - overhead;
    let largest = large_message(node(9), target.id, 2, most);
    assert_eq!(frame(&largest).len(), FRAME_BYTES_MAX as usize + 4);
    raw.write(&frame(&largest));
    assert_eq!(target.next_delivered(), largest);
    raw.try_write(&frame(&large_message(node(9), target.id, 3, most + 1)));
    raw.wait_closed();
    assert_eq!(target.count(TcpCounterKind::ClosedFrameTooLarge), 1);
}

#[test]
fn truncated_frame_is_not_delivered() {
    let pair = HostAndPeer::start(options());
    let whole = frame(&append_entries_message(&pair.target, 3, 4));
    for end in 0..whole.len() {
        let mut raw = RawSocket::connect_admitted(9, &pair.target);
        raw.write(&whole[..end]);
        raw.close_and_wait();
    }
    assert_eq!(pair.target.count(TcpCounterKind::ClosedByPeer), whole.len() as u64);
    pair.assert_serves_only_peer();
}

#[test]
fn frame_with_any_byte_changed_closes_the_connection() {
    let pair = HostAndPeer::start(small_frame_options());
    let whole = frame(&append_entries_message(&pair.target, 3, 4));
    for at in 0..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 0x40;
        let mut raw = RawSocket::connect_admitted(9, &pair.target);
        raw.try_write(&changed);
        // The flipped bit may be in the length of the frame. If the length became shorter, the rest of the frame is
        // invalid. If it became longer, the frame stays incomplete until the test ends the connection.
        raw.close_and_wait();
    }
    pair.assert_serves_only_peer();
}

#[test]
fn frame_of_a_future_version_closes_the_connection() {
    let pair = HostAndPeer::start(options());
    let mut raw = RawSocket::connect_admitted(9, &pair.target);
    raw.write(&forged_frame(2, 16, &(), &[]));
    raw.wait_closed();
    assert_eq!(pair.target.count(TcpCounterKind::ClosedFrameBroken), 1);
    pair.assert_serves_only_peer();
}

#[test]
fn invalid_message_is_skipped_and_next_delivered() {
    #[derive(Serialize)]
    struct Header<M> {
        from: u64,
        to: u64,
        group: u64,
        body: M,
    }
    #[derive(Serialize)]
    struct Append {
        term: u64,
        prev: LogPosition,
        commit: u64,
        round: u64,
        count: u32,
    }
    let pair = HostAndPeer::start(options());
    let to = pair.target.id.get();
    let append = |count| Header {
        from: 9,
        to,
        group: 1,
        body: Append { term: 1, prev: LogPosition::ZERO, commit: 0, round: 0, count },
    };
    let malformed = [
        ("a count of 2^32 - 1 in an empty body", forged_frame(1, 20, &append(u32::MAX), &[])),
        ("a count of 2^20 in a short body", forged_frame(1, 20, &append(1 << 20), &[0, 1, 1])),
        ("a run beyond the count", forged_frame(1, 20, &append(1), &[0, 2, 1, 1])),
        (
            "a length of 2^62",
            forged_frame(1, 20, &append(1), &[0, 1, 0xfc, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]),
        ),
        ("requests out of thin air", forged_frame(1, 32, &append(u32::MAX), &[])),
        ("a header that is none", forged_frame(1, 16, &(1, 2), &[])),
        ("a body that is none", forged_frame(1, 16, &Header { from: 9, to, group: 1, body: "x" }, &[])),
    ];
    let mut raw = RawSocket::connect_admitted(9, &pair.target);
    for (ignored, (what, bytes)) in (1..).zip(malformed) {
        raw.write(&bytes);
        raw.write(&frame(&message(node(9), pair.target.id, ignored)));
        assert_eq!(message_id(&pair.target.next_delivered()), ignored, "{what}");
        assert_eq!(pair.target.count(TcpCounterKind::IgnoredMalformed), ignored, "{what}");
    }
    raw.write(&forged_frame(1, 99, &append(0), b"from a later build"));
    raw.write(&frame(&message(node(9), pair.target.id, 77)));
    assert_eq!(message_id(&pair.target.next_delivered()), 77);
    assert_eq!(pair.target.count(TcpCounterKind::IgnoredUnknownKind), 1);
    pair.assert_serves_only_peer();
}

#[test]
fn extreme_numbers_are_passed_to_the_core() {
    let target = Node::start(1);
    let mut raw = RawSocket::connect_admitted(9, &target);
    for (term, index) in [(u64::MAX, 0), (0, u64::MAX - 1), (u64::MAX, u64::MAX)] {
        raw.write(&frame(&append_entries_message(&target, term, index)));
        assert_eq!(target.next_delivered(), append_entries_message(&target, term, index));
    }
}

#[test]
fn misaddressed_message_closes_the_connection() {
    let pair = HostAndPeer::start(options());
    let us = pair.target.id;
    let friend = pair.friend.id;
    let misaddressed = [message(friend, us, 1), message(us, us, 1), message(node(9), friend, 1)];
    for (closed, envelope) in (1..).zip(misaddressed) {
        let mut raw = RawSocket::connect_admitted(9, &pair.target);
        raw.write(&frame(&envelope));
        raw.wait_closed();
        assert_eq!(pair.target.count(TcpCounterKind::ClosedMisaddressed), closed, "{envelope:?}");
    }
    pair.assert_serves_only_peer();
}

#[test]
fn noisy_peer_does_not_affect_others() {
    let pair = HostAndPeer::start(small_frame_options());
    proptest!(ProptestConfig::with_cases(100), |(noise in proptest::collection::vec(any::<u8>(), 0..2000))| {
        let mut raw = RawSocket::connect_admitted(9, &pair.target);
        raw.try_write(&noise);
        raw.close_and_wait();
    });
    pair.assert_serves_only_peer();
}
