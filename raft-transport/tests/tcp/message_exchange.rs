//! Tests in which correctly working hosts exchange messages.

use std::net::TcpListener;

use raft_actor::transport::Refusal;
use raft_transport::{Tcp, TcpCounterKind, TcpOptions};

use crate::support::*;

#[test]
fn two_hosts_exchange_messages_in_order() {
    let (a, b) = connected_pair();
    b.connect(&a);
    for mark in 0..100 {
        a.send(message(a.id, b.id, mark));
        b.send(large_message(b.id, a.id, mark, 10_000));
    }
    for mark in 0..100 {
        assert_eq!(b.next_delivered(), message(a.id, b.id, mark));
        assert_eq!(a.next_delivered(), large_message(b.id, a.id, mark, 10_000));
    }
    assert_eq!(a.count(TcpCounterKind::MessagesOut), 100);
    assert_eq!(a.count(TcpCounterKind::MessagesIn), 100);
    assert!(a.count(TcpCounterKind::BytesIn) > 1_000_000);
}

#[test]
fn host_replies_to_unconfigured_peer() {
    let leader = Node::start(1);
    let joining = Node::start(2);
    leader.connect(&joining);
    leader.send(message(leader.id, joining.id, 1));
    joining.next_delivered();
    // The joining host knows the leader's address only from the leader's own connection. Its first answer opens a
    // connection to the leader, and is queued until then.
    joining.assert_reaches(&leader, 2);
}

#[test]
fn forgotten_peer_is_answered_after_reconnect() {
    let leader = Node::start(1);
    let removed = Node::start(2);
    leader.connect(&removed);
    removed.connect(&leader);
    leader.forget(removed.id);
    removed.wait_for_loss(leader.id);
    removed.wait_confirmed_by(leader.id);
    removed.assert_reaches(&leader, 1);
    for answer in 2..5 {
        leader.send(message(leader.id, removed.id, answer));
    }
    for answer in 2..5 {
        assert_eq!(message_id(&removed.next_delivered()), answer);
    }
}

#[test]
fn undeliverable_queued_message_is_reported_once() {
    let a = Node::start(1);
    // Nobody listens at the address that node 7 sends.
    let _raw = RawSocket::connect_admitted(7, &a);
    a.send(message(a.id, node(7), 1));
    a.wait_for_loss(node(7));
    assert_eq!(a.count(TcpCounterKind::DroppedUnconnected), 0, "it was dropped later");
    // From now on, messages are dropped at once while there is no connection.
    a.send(message(a.id, node(7), 2));
    a.wait_for_loss(node(7));
    assert_eq!(a.count(TcpCounterKind::DroppedUnconnected), 1);
}

#[test]
fn message_without_route_is_dropped_and_reported() {
    let a = Node::start(1);
    a.send(message(a.id, node(2), 1));
    a.wait_for_loss(node(2));
    assert_eq!(a.count(TcpCounterKind::DroppedUnconnected), 1);
}

#[test]
fn broken_idle_connection_is_reported() {
    let (a, b) = connected_pair();
    drop(b);
    a.wait_for_loss(node(2));
    assert_eq!(a.count(TcpCounterKind::Disconnected), 1);
}

#[test]
fn peer_that_restarts_on_its_port_is_found_again() {
    let (a, b) = connected_pair();
    let address = b.address.clone();
    drop(b);
    a.wait_for_loss(node(2));
    let b = Node::start_on(Tcp::bind(&address).unwrap().options(options()), hello(2));
    a.wait_confirmed_by(b.id);
    a.assert_reaches(&b, 5);
    assert_eq!(a.count(TcpCounterKind::Connected), 2);
}

#[test]
fn incoming_connection_skips_reconnect_backoff() {
    let a = Node::start_with(hello(1), TcpOptions { reconnect_delay_max: 100 * WAIT_MAX, ..options() });
    let listener = listen_as_node_7(&a);
    let mut first = RawSocket::accept(&listener);
    first.read_frame();
    let refusal = Refusal::Incarnation;
    first.write(&handshake_frame(REFUSED, &Refused { text: refusal.to_string(), refusal: refusal.clone() }));
    // After a refusal, the reconnect delay is at its maximum. Only a connection from the peer ends it earlier.
    assert_eq!(a.wait_refused_by(node(7)), refusal);
    RawSocket::connect_admitted(7, &a);
    let mut second = RawSocket::accept(&listener);
    let (kind, _): (u8, Greeting) = second.read_header();
    assert_eq!(kind, GREETING);
}

#[test]
fn peer_announcing_its_move_is_followed() {
    let a = Node::start(1);
    let old = TcpListener::bind("127.0.0.1:0").unwrap();
    let new = TcpListener::bind("127.0.0.1:0").unwrap();
    for listener in [&old, &new] {
        let mut greeting = greeting(7, a.id);
        greeting.hello.address = listener.local_addr().unwrap().to_string();
        let mut raw = RawSocket::greet(&greeting, &a);
        raw.read_frame();
        // The first message to the peer opens a connection, and is queued until then.
        let sent = message(a.id, node(7), 1);
        a.send(sent.clone());
        let (mut accepted, _) = RawSocket::accept_as_node_7(listener);
        assert_eq!(accepted.read_frame(), frame(&sent)[4..]);
    }
}

#[test]
fn peer_that_moves_is_followed() {
    let (a, b) = connected_pair();
    let moved = Node::start(2);
    a.connect(&moved);
    a.assert_reaches(&moved, 9);
    assert!(b.delivered_so_far().is_empty());
}

#[test]
fn forgotten_peer_is_disconnected_both_ways() {
    let (a, b) = connected_pair();
    b.connect(&a);
    a.forget(b.id);
    b.wait_for_loss(a.id);
    a.send(message(a.id, b.id, 1));
    a.wait_for_loss(b.id);
}

#[test]
fn newer_connection_of_a_peer_replaces_the_older() {
    let a = Node::start(1);
    let mut first = RawSocket::connect_admitted(9, &a);
    let mut second = RawSocket::connect_admitted(9, &a);
    first.wait_closed();
    second.write(&frame(&message(node(9), a.id, 1)));
    assert_eq!(message_id(&a.next_delivered()), 1);
    assert_eq!(a.count(TcpCounterKind::ClosedReplaced), 1);
}

#[test]
fn raft_and_snapshot_connections_of_a_peer_coexist() {
    let a = Node::start(1);
    let mut raft = RawSocket::connect_admitted(9, &a);
    let lane = "Bulk".to_owned();
    let mut bulk = RawSocket::greet(&Greeting { lane, ..greeting(9, a.id) }, &a);
    bulk.read_frame();
    for (mark_sent, lane) in [(1, &mut raft), (2, &mut bulk)] {
        lane.write(&frame(&message(node(9), a.id, mark_sent)));
        assert_eq!(message_id(&a.next_delivered()), mark_sent);
    }
}

#[test]
fn dropping_transport_frees_port_and_connections() {
    let (a, b) = connected_pair();
    b.connect(&a);
    let mut silent = RawSocket::connect(&a);
    let mut admitted = RawSocket::connect_admitted(9, &a);
    a.stop_transport();
    TcpListener::bind(&a.address).unwrap();
    silent.wait_closed();
    admitted.wait_closed();
    b.wait_for_disconnect(a.id);
}

/// The peer's last heartbeat may arrive after the first report.
#[test]
fn exit_of_a_peer_is_reported_again() {
    let (a, b) = connected_pair();
    b.connect(&a);
    a.stop_transport();
    b.wait_for_disconnect(a.id);
    b.wait_for_disconnect(a.id);
}

#[test]
fn connections_made_before_the_start_are_served() {
    let tcp = Tcp::bind("127.0.0.1:0").unwrap().options(options());
    let early = std::net::TcpStream::connect(tcp.local_addr()).unwrap();
    let a = Node::start_on(tcp, hello(1));
    let mut early = RawSocket::from_stream(early);
    early.write(&handshake_frame(GREETING, &greeting(9, a.id)));
    early.read_frame();
}

#[test]
fn peers_learn_the_advertised_address() {
    let tcp = Tcp::bind("127.0.0.1:0").unwrap().advertise("raft.example:7101");
    assert_eq!(raft_actor::transport::Transport::address(&tcp), "raft.example:7101");
}
