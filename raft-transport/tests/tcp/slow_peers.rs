//! Peers that are too slow, or vanish without notice.

use std::time::Duration;

use raft_actor::consensus::{AppendEntries, Entry, LogIndex, LogPosition, Message, Payload, Round, Term};
use raft_actor::envelope::{Body, Envelope};
use raft_transport::{TcpCounterKind, TcpOptions};

use crate::support::*;

#[test]
fn peer_that_never_reads_is_disconnected() {
    let options = TcpOptions { queue_bytes_max: 1 << 20, stall_timeout: Duration::from_millis(500), ..options() };
    let (a, friend) = connected_pair_with(options);
    let listener = listen_as_node_7(&a);
    let _never_read = RawSocket::accept_as_node_7(&listener);
    a.wait_confirmed_by(node(7));
    // Send much more than fits into the kernel's buffers and the queue.
    for mark in 0..1000 {
        a.send(large_message(a.id, node(7), mark, 100_000));
    }
    a.wait_for_loss(node(7));
    assert!(a.count(TcpCounterKind::DroppedQueueFull) > 0);
    assert_eq!(a.count(TcpCounterKind::Disconnected), 0, "first the queue is full");
    assert!(a.counters.queue_bytes_peak() > (1 << 20) - 200_000 && a.counters.queue_bytes_peak() <= 1 << 20);
    a.send(message(a.id, friend.id, 1));
    assert_eq!(message_id(&friend.next_delivered()), 1, "others do not wait for it");
    // After the timeout, the connection is closed and another one is opened.
    let _second = RawSocket::accept(&listener);
    assert_eq!(a.count(TcpCounterKind::Disconnected), 1);
    assert_eq!(a.disconnected_so_far(), [], "silence is for election timeouts");
}

/// Scenario: a peer to which all packets are lost must not delay the heartbeats of other peers.
#[test]
fn black_holed_peer_does_not_delay_others() {
    let options = TcpOptions { handshake_timeout: 100 * WAIT_MAX, connect_timeout: 100 * WAIT_MAX, ..options() };
    let (a, friend) = connected_pair_with(options);
    // The kernel accepts the connection, but no answer ever comes.
    let _black_hole = listen_as_node_7(&a);
    for mark in 0..100 {
        a.send(large_message(a.id, node(7), mark, 1000));
        a.send(message(a.id, friend.id, mark));
    }
    for expected in 0..100 {
        assert_eq!(message_id(&friend.next_delivered()), expected);
        a.wait_for_loss(node(7));
    }
    a.await_sends_processed();
    assert_eq!(a.count(TcpCounterKind::DroppedUnconnected), 100);
    assert_eq!(a.count(TcpCounterKind::BytesOut), 100 * frame(&message(a.id, friend.id, 0)).len() as u64);
}

#[test]
fn oversized_message_is_dropped_and_next_is_sent() {
    let options = TcpOptions { frame_bytes_max: 1000, ..options() };
    let (a, b) = connected_pair_with(options);
    a.send(large_message(a.id, b.id, 1, 1000));
    a.wait_for_loss(b.id);
    a.send(large_message(a.id, b.id, 2, 100));
    assert_eq!(message_id(&b.next_delivered()), 2);
    assert_eq!(a.count(TcpCounterKind::DroppedUnsendable), 1);
}

const CREDIT_BYTES: u32 = 100_000;

#[test]
fn slow_host_applies_backpressure() {
    let sender = Node::start_with(hello(1), TcpOptions { queue_bytes_max: 1 << 20, ..options() });
    let slow = Node::start_with(hello(2), TcpOptions { credit_bytes: CREDIT_BYTES, ..options() });
    slow.hold_credit();
    sender.connect(&slow);
    for mark in 0..10_000 {
        sender.send(large_message(sender.id, slow.id, mark, 10_000));
    }
    // First the host reaches its limit for unprocessed messages. Then the kernel's buffers are full, and finally the
    // sender's queue. Only then does the sender report the loss.
    sender.wait_for_loss(slow.id);
    assert!(slow.held_credits() <= CREDIT_BYTES as usize / 10_000, "{} messages at once", slow.held_credits());
    assert_eq!(sender.count(TcpCounterKind::Disconnected), 0);
    sender.await_sends_processed();
    slow.release_credit();
    let delivered = sender.count(TcpCounterKind::MessagesOut);
    for _ in 0..delivered {
        slow.next_delivered();
    }
    assert_eq!(slow.count(TcpCounterKind::MessagesIn), delivered);
}

#[test]
fn reconnecting_grants_no_extra_credit() {
    let pair = HostAndPeer::start(TcpOptions { credit_bytes: CREDIT_BYTES, ..options() });
    pair.target.hold_credit();
    let whole = frame(&large_message(node(9), pair.target.id, 1, 30_000));
    for _ in 0..20 {
        let mut raw = RawSocket::connect_admitted(9, &pair.target);
        raw.try_write(&whole);
    }
    let mut last = RawSocket::connect_admitted(9, &pair.target);
    pair.assert_serves_peer(9);
    assert!(pair.target.held_credits() <= 3 + 1, "three of node 9, one of the friend");
    last.write(&frame(&message(node(9), pair.target.id, 2)));
    pair.target.release_credit();
    pair.target.wait_for_event("the last message", |event| {
        matches!(&event, Event::Delivered(envelope) if message_id(envelope) == 2).then_some(())
    });
}

#[test]
fn frame_larger_than_whole_credit_still_gets_through() {
    let target = Node::start_with(hello(1), TcpOptions { credit_bytes: 1000, ..options() });
    let mut raw = RawSocket::connect_admitted(9, &target);
    for mark_sent in 0..3 {
        raw.write(&frame(&large_message(node(9), target.id, mark_sent, 50_000)));
        assert_eq!(message_id(&target.next_delivered()), mark_sent);
    }
}

/// An entry without a command takes one byte in a frame and fifty in memory.
#[test]
fn flow_control_charges_decoded_size_of_tiny_entries() {
    let pair = HostAndPeer::start(TcpOptions { credit_bytes: CREDIT_BYTES, ..options() });
    pair.target.hold_credit();
    let noops =
        |index| Entry { position: LogPosition::new(Term::new(1), LogIndex::new(index)), payload: Payload::Noop };
    let message = Message::AppendEntries(AppendEntries {
        term: Term::new(1),
        prev: LogPosition::default(),
        entries: (1..=1000).map(noops).collect(),
        commit: LogIndex::ZERO,
        round: Round::new(1),
        rest: false,
        repair: None,
    });
    let envelope = Envelope { body: Body::Raft(message), ..self::message(node(9), pair.target.id, 0) };
    let mut raw = RawSocket::connect_admitted(9, &pair.target);
    raw.write(&frame(&envelope).repeat(20));
    let turns = 50;
    (0..turns).for_each(|_| pair.assert_serves_peer(9));
    assert!(pair.target.held_credits() <= 2 + turns, "{} at once", pair.target.held_credits() - turns);
}
