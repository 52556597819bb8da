//! Tests the encoding of snapshot chunks and their replies.

use proptest::prelude::*;

use super::*;
use crate::envelope::SnapshotId;
use crate::envelope::{SnapshotChunk, SnapshotOutcome};

fn id(size_bytes: u64) -> SnapshotId {
    SnapshotId { position: LogPosition::new(Term::new(3), LogIndex::new(5)), size_bytes, checksum: 0xdead_beef }
}

fn chunk(size_bytes: u64, offset: u64, bytes: &'static [u8]) -> SnapshotChunk {
    let bytes = Bytes::from_static(bytes);
    SnapshotChunk { term: Term::new(9), round: Round::new(4), id: id(size_bytes), offset, bytes }
}

fn reply(size_bytes: u64, received: u64) -> SnapshotReply {
    SnapshotReply { id: id(size_bytes), round: Round::new(4), received, outcome: SnapshotOutcome::Continue }
}

#[test]
fn chunk_may_be_empty_or_end_the_snapshot() {
    for chunk in [chunk(20, 0, b""), chunk(20, 10, b"0123456789"), chunk(20, 20, b""), chunk(0, 0, b"")] {
        let sent = envelope(Body::SnapshotChunk(chunk));
        assert_eq!(decode(body(&encoded(&sent))).unwrap(), sent);
    }
}

#[test]
fn chunk_beyond_snapshot_end_is_refused() {
    let most = u64::MAX;
    for wrong in [chunk(20, 11, b"0123456789"), chunk(20, 21, b""), chunk(most, most, b"x"), chunk(0, 0, b"x")] {
        assert_eq!(wrong.end(), None);
        let frame = encoded(&envelope(Body::SnapshotChunk(wrong)));
        assert!(matches!(decode(body(&frame)), Err(DecodeError::Payload(_))));
    }
    let last = chunk(most, most - 1, b"x");
    assert_eq!(last.end(), Some(most));
    decode(body(&encoded(&envelope(Body::SnapshotChunk(last))))).unwrap();
}

#[test]
fn reply_beyond_snapshot_size_is_refused() {
    let frame = encoded(&envelope(Body::SnapshotReply(reply(20, 21))));
    assert!(matches!(decode(body(&frame)), Err(DecodeError::Payload(_))));
    for received in [0, 20] {
        decode(body(&encoded(&envelope(Body::SnapshotReply(reply(20, received)))))).unwrap();
    }
}

#[test]
fn changed_chunk_byte_stays_within_snapshot() {
    let frame = encoded(&envelope(Body::SnapshotChunk(chunk(30, 10, b"0123456789"))));
    decode_all_corruptions(&frame, |body| match body {
        Body::SnapshotChunk(chunk) => assert!(chunk.end().is_some_and(|end| end <= chunk.id.size_bytes)),
        // If the changed byte is the message's kind, the frame may be a valid message of that other kind.
        Body::SnapshotReply(_) | Body::Raft(_) | Body::Forward(_) | Body::ForwardReply(_) | Body::Pulse(_) => {}
    });
}

#[test]
fn changed_reply_byte_stays_within_snapshot() {
    let frame = encoded(&envelope(Body::SnapshotReply(reply(30, 10))));
    decode_all_corruptions(&frame, |body| match body {
        Body::SnapshotReply(reply) => assert!(reply.received <= reply.id.size_bytes),
        Body::SnapshotChunk(_) | Body::Raft(_) | Body::Forward(_) | Body::ForwardReply(_) | Body::Pulse(_) => {}
    });
}

/// Refuses a reply with an unknown outcome. The sender of the snapshot then asks again.
#[test]
fn snapshot_reply_of_later_build_is_refused() {
    #[derive(Serialize)]
    struct NewerHeader {
        id: SnapshotId,
        round: Round,
        received: u64,
        outcome: &'static str,
    }
    for (outcome, known) in [("Paused", false), ("Continue", true)] {
        let later = NewerHeader { id: id(9), round: Round::ZERO, received: 1, outcome };
        let header = MessageHeader { from: NodeId::from(1), to: NodeId::from(2), group: GroupId::from(3), body: later };
        let frame = forged_frame(MessageKind::SnapshotReply.byte(), &header, &[]);
        assert_eq!(decode(super::body(&frame)).is_ok(), known, "{outcome}");
    }
}

#[test]
fn chunk_does_not_pin_read_buffer() {
    let frame = encoded(&envelope(Body::SnapshotChunk(chunk(30, 10, b"0123456789"))));
    let Body::SnapshotChunk(chunk) = decode(body(&frame)).unwrap().body else { panic!("this is a piece") };
    assert!(!frame.as_ptr_range().contains(&chunk.bytes.as_ptr()));
    assert!(chunk.bytes.is_unique());
}

/// Generates valid snapshot chunks and valid replies to them.
pub(super) fn any_body() -> impl Strategy<Value = Body> {
    let id = |size_bytes| {
        (position(), any::<u32>()).prop_map(move |(position, checksum)| SnapshotId { position, size_bytes, checksum })
    };
    let round = || any::<u64>().prop_map(Round::new);
    let chunk = (bytes(), any::<u64>(), any::<u32>()).prop_flat_map(move |(bytes, offset, behind)| {
        let offset = offset / 2;
        let size_bytes = offset + bytes.len() as u64 + u64::from(behind);
        (any::<u64>(), round(), id(size_bytes)).prop_map(move |(term, round, id)| {
            let term = Term::new(term);
            let bytes = bytes.clone();
            Body::SnapshotChunk(SnapshotChunk { term, round, id, offset, bytes })
        })
    });
    let outcome = prop_oneof![
        Just(SnapshotOutcome::Continue),
        Just(SnapshotOutcome::Gap),
        Just(SnapshotOutcome::Whole),
        Just(SnapshotOutcome::Covered),
        Just(SnapshotOutcome::Failed),
    ];
    let reply = (any::<u64>(), any::<u64>(), outcome).prop_flat_map(move |(a, b, outcome)| {
        (round(), id(a.max(b)))
            .prop_map(move |(round, id)| Body::SnapshotReply(SnapshotReply { id, round, received: a.min(b), outcome }))
    });
    prop_oneof![chunk, reply]
}
