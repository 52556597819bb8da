//! The separate connection for snapshots.

use std::net::TcpListener;
use std::time::Duration;

use raft_actor::consensus::{GroupId, LogIndex, LogPosition, Round, Term};
use raft_actor::envelope::{Body, Envelope, SnapshotChunk, SnapshotId, SnapshotOutcome, SnapshotReply};
use raft_transport::{TcpCounterKind, TcpOptions};

use crate::support::*;

const CHUNK_BYTES: usize = 100_000;

fn snapshot_id() -> SnapshotId {
    SnapshotId { position: LogPosition::new(Term::new(1), LogIndex::new(9)), size_bytes: 1 << 40, checksum: 7 }
}

/// Returns a part of a snapshot. `offset` is its position, and identifies it.
fn chunk(from: &Node, to: raft_actor::NodeId, offset: u64) -> Envelope {
    let term = Term::new(1);
    let round = Round::new(1);
    let bytes = vec![7; CHUNK_BYTES].into();
    let body = Body::SnapshotChunk(SnapshotChunk { term, round, id: snapshot_id(), offset, bytes });
    Envelope { from: from.id, to, group: GroupId::from(1), body }
}

/// Starts node 1 with a connection to node 7, which the test plays.
fn node_with_fake_peer(options: TcpOptions) -> (Node, TcpListener, RawSocket) {
    let a = Node::start_with(hello(1), options);
    let listener = listen_as_node_7(&a);
    let (raft, lane) = RawSocket::accept_as_node_7(&listener);
    assert_eq!(lane, "Raft");
    a.wait_confirmed_by(node(7));
    (a, listener, raft)
}

#[test]
fn snapshot_chunks_use_separate_connection() {
    let (a, b) = connected_pair();
    assert_eq!(a.count(TcpCounterKind::BulkConnected), 0);
    for at in 0..20 {
        a.send(chunk(&a, b.id, at));
    }
    for at in 0..20 {
        assert_eq!(b.next_delivered(), chunk(&a, b.id, at), "none is lost while it opens");
    }
    assert_eq!((a.count(TcpCounterKind::BulkConnected), a.count(TcpCounterKind::Connected)), (1, 1));
    assert!(b.count(TcpCounterKind::BulkBytesIn) > 20 * CHUNK_BYTES as u64);
    a.wait_for_counters("they are counted", |a| a.count(TcpCounterKind::BulkBytesOut) > 20 * CHUNK_BYTES as u64);
}

#[test]
fn snapshot_replies_use_heartbeat_connection() {
    let (a, b) = connected_pair();
    let reply =
        SnapshotReply { id: snapshot_id(), round: Round::new(1), received: 5, outcome: SnapshotOutcome::Continue };
    let sent = Envelope { from: a.id, to: b.id, group: GroupId::from(1), body: Body::SnapshotReply(reply) };
    a.send(sent.clone());
    assert_eq!(b.next_delivered(), sent);
    assert_eq!(a.count(TcpCounterKind::BulkConnected), 0);
}

/// Scenario: the transfer of a snapshot must not delay heartbeats, however slowly its receiver reads.
#[test]
fn stalled_snapshot_blocks_no_heartbeat() {
    let options = TcpOptions {
        bulk_queue_bytes_max: 1 << 20,
        stall_timeout: 100 * WAIT_MAX,
        bulk_idle_timeout: 100 * WAIT_MAX,
        ..options()
    };
    let (a, listener, mut raft) = node_with_fake_peer(options);
    a.send(chunk(&a, node(7), 0));
    let (_never_read, lane) = RawSocket::accept_as_node_7(&listener);
    assert_eq!(lane, "Bulk");
    // Send much more than fits into the kernel's buffers and the queue, with a heartbeat after each part.
    for at in 1..1000 {
        a.send(chunk(&a, node(7), at));
        a.send(message(a.id, node(7), at));
        assert_eq!(raft.read_frame(), frame(&message(a.id, node(7), at))[4..]);
    }
    assert!(a.count(TcpCounterKind::BulkDropped) > 0);
    assert_eq!(a.count(TcpCounterKind::BulkDropped), a.count(TcpCounterKind::DroppedQueueFull));
    let peak = a.counters.bulk_queue_bytes_peak();
    assert!(peak > (1 << 20) - 2 * CHUNK_BYTES as u64 && peak <= 1 << 20, "{peak}");
    assert!(a.counters.queue_bytes_peak() < 1000);
    assert_eq!(a.lost_so_far(), [], "heartbeats get through");
}

#[test]
fn slow_snapshot_receiver_delays_only_snapshots() {
    const CREDIT_BYTES: u32 = 4 * CHUNK_BYTES as u32;
    let a = Node::start_with(hello(1), options());
    let slow = Node::start_with(hello(2), TcpOptions { credit_bytes: CREDIT_BYTES, ..options() });
    a.connect(&slow);
    slow.hold_credit_of(|envelope| matches!(envelope.body, Body::SnapshotChunk(_)));
    for at in 0..50 {
        a.send(chunk(&a, slow.id, at));
    }
    for at in 0..1000 {
        a.send(message(a.id, slow.id, 1000 + at));
    }
    for at in 0..1000 {
        let arrived = slow.wait_for_event("a heartbeat", |event| match event {
            Event::Delivered(envelope) if matches!(envelope.body, Body::Raft(_)) => Some(envelope),
            _ => None,
        });
        assert_eq!(message_id(&arrived), 1000 + at);
    }
    assert!(slow.held_credits() <= 4, "{} pieces at once", slow.held_credits());
}

/// Scenario: the receiver of a snapshot no longer reads its connection. The connection is closed, and the next part of
/// the snapshot opens a new one.
#[test]
fn stalled_bulk_connection_is_replaced() {
    let options = TcpOptions { bulk_queue_bytes_max: 16 << 20, stall_timeout: Duration::from_millis(300), ..options() };
    let (a, listener, mut raft) = node_with_fake_peer(options);
    a.send(chunk(&a, node(7), 0));
    let (_never_read, _) = RawSocket::accept_as_node_7(&listener);
    (1..150).for_each(|at| a.send(chunk(&a, node(7), at)));
    a.wait_for_counters("the stalled connection is given up", |a| a.count(TcpCounterKind::BulkDisconnected) == 1);
    // Parts of the snapshot that are sent during the reconnect delay are dropped. The first part after it opens a
    // connection.
    listener.set_nonblocking(true).unwrap();
    a.wait_for_counters("another one is opened", |a| {
        a.send(chunk(a, node(7), 1_000));
        a.await_sends_processed();
        listener.accept().is_ok()
    });
    a.send(message(a.id, node(7), 5));
    assert_eq!(raft.read_frame(), frame(&message(a.id, node(7), 5))[4..], "the other one was never touched");
    assert_eq!(a.lost_so_far(), []);
}

#[test]
fn idle_bulk_connection_closes_and_reopens() {
    let options = TcpOptions { bulk_idle_timeout: Duration::from_millis(50), ..options() };
    let (a, b) = connected_pair_with(options);
    for round in 1..=3 {
        a.send(chunk(&a, b.id, round));
        assert_eq!(message_id(&b.next_delivered()), round);
        a.wait_for_counters("it is closed", |a| a.count(TcpCounterKind::BulkClosedIdle) == round);
    }
    assert_eq!(a.count(TcpCounterKind::BulkConnected), 3);
    assert_eq!((a.count(TcpCounterKind::Disconnected), a.count(TcpCounterKind::BulkDisconnected)), (0, 0));
    assert_eq!(a.lost_so_far(), [], "no follower considers the leader lost");
}

#[test]
fn snapshot_for_silent_peer_is_dropped_in_time() {
    let options = TcpOptions { handshake_timeout: Duration::from_millis(200), ..options() };
    let (a, _listener, mut raft) = node_with_fake_peer(options);
    // The kernel accepts the connection, but no answer ever comes.
    a.send(chunk(&a, node(7), 0));
    a.wait_for_counters("the attempt ends", |a| a.count(TcpCounterKind::ConnectFailed) == 1);
    a.send(chunk(&a, node(7), 1));
    a.await_sends_processed();
    a.send(message(a.id, node(7), 5));
    assert_eq!(raft.read_frame(), frame(&message(a.id, node(7), 5))[4..]);
}
