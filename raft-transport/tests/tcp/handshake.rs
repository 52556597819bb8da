//! Which connections are accepted, and what is answered to the others.

use std::time::Duration;

use raft_actor::transport::{ClusterIncarnationId, Refusal};
use raft_transport::{TcpCounterKind, TcpOptions};
use serde::Serialize;

use crate::support::*;

/// Scenario: a message from another cluster, or from a previous cluster at the same address, must not be accepted.
#[test]
fn other_cluster_or_old_incarnation_is_refused() {
    let a = Node::start(1);
    let mut other = hello(2);
    other.cluster = "other".to_owned();
    let other = Node::start_with(other, options());
    other.set_address(a.id, &a.address);
    assert_eq!(other.wait_refused_by(a.id), Refusal::Cluster { ours: "test".to_owned() });
    other.send(message(other.id, a.id, 1));
    other.wait_for_loss(a.id);

    let mut old = hello(3);
    old.incarnation = ClusterIncarnationId(6);
    let old = Node::start_with(old, options());
    old.set_address(a.id, &a.address);
    assert_eq!(old.wait_refused_by(a.id), Refusal::Incarnation);

    assert!(a.delivered_so_far().is_empty());
    assert!(a.count(TcpCounterKind::RefusedCluster) >= 1);
    assert!(a.count(TcpCounterKind::RefusedIncarnation) >= 1);
    assert_eq!(a.count(TcpCounterKind::Admitted), 0);
}

#[test]
fn dialing_wrong_node_reports_its_node_id() {
    let a = Node::start(1);
    let b = Node::start(2);
    a.set_address(node(3), &b.address);
    assert_eq!(a.wait_refused_by(node(3)), Refusal::Target { ours: b.id });
    // Now the host looks for node 4 at its own address.
    a.set_address(node(4), &a.address);
    assert_eq!(a.wait_refused_by(node(4)), Refusal::Target { ours: a.id });
    assert!(a.count(TcpCounterKind::ConnectRefused) >= 2);
}

#[test]
fn peer_with_our_node_id_is_refused() {
    let a = Node::start(1);
    assert_eq!(RawSocket::expect_refusal(&greeting(1, a.id), &a), Refusal::Identity { node: a.id });
    assert_eq!(a.count(TcpCounterKind::RefusedIdentity), 1);
}

#[test]
fn peer_without_common_version_is_refused() {
    #[derive(Serialize)]
    struct NewerGreeting {
        magic: &'static str,
        version_min: u8,
        version_max: u8,
        everything_else: [u64; 3],
    }
    let a = Node::start(1);
    let future = NewerGreeting { magic: "raft-actor", version_min: 8, version_max: 9, everything_else: [1, 2, 3] };
    assert_eq!(RawSocket::expect_refusal(&future, &a), Refusal::Version { ours: 1 });
    let past = Greeting { version_min: 0, version_max: 0, ..greeting(9, a.id) };
    assert_eq!(RawSocket::expect_refusal(&past, &a), Refusal::Version { ours: 1 });
    assert_eq!(a.count(TcpCounterKind::RefusedVersion), 2);
    // A peer that supports this version and newer ones is accepted, and told to use this version.
    let mut newer = RawSocket::greet(&Greeting { version_max: 9, ..greeting(9, a.id) }, &a);
    let (kind, welcome): (u8, Welcome) = newer.read_header();
    assert_eq!((kind, welcome.version), (WELCOME, 1));
}

/// A listener gives these invalid answers to a handshake. The host must not accept any of them as a Welcome.
#[test]
fn invalid_handshake_reply_is_retried() {
    let (a, friend) = connected_pair_with(short_timeouts());
    let listener = listen_as_node_7(&a);
    let welcome = |id, version| handshake_frame(WELCOME, &Welcome { version, hello: hello(id) });
    #[derive(Serialize)]
    struct NewerRefusal {
        refusal: &'static str,
        text: &'static str,
    }
    let later = NewerRefusal { refusal: "TooLoud", text: "this node is too loud" };
    let mut damaged = welcome(7, 1);
    *damaged.last_mut().unwrap() ^= 1;
    let answers: [(&str, Vec<u8>); 9] = [
        ("nothing at all", vec![]),
        ("web server", b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec()),
        ("endless", u32::MAX.to_be_bytes().to_vec()),
        ("empty frame", vec![0; 4]),
        ("damaged", damaged),
        ("another node", welcome(8, 1)),
        ("another version", welcome(7, 2)),
        ("our own words", handshake_frame(GREETING, &greeting(7, a.id))),
        ("a reason of a later build", handshake_frame(REFUSED, &later)),
    ];
    for (what, answer) in answers {
        let mut raw = RawSocket::accept(&listener);
        let (kind, heard): (u8, Greeting) = raw.read_header();
        assert_eq!((kind, heard.to, heard.hello.node), (GREETING, 7, a.id), "{what}");
        raw.write(&answer);
        raw.close_and_wait();
    }
    // A silent listener is disconnected after the timeout.
    let mut silent = RawSocket::accept(&listener);
    silent.read_frame();
    silent.wait_closed();
    // Finally the listener answers correctly, and the host accepts it.
    let mut raw = RawSocket::accept(&listener);
    raw.read_frame();
    assert_eq!(a.count(TcpCounterKind::ConnectFailed), 10);
    raw.write(&welcome(7, 1));
    a.wait_confirmed_by(node(7));
    // The side that accepts a connection must not send anything after the handshake, so this byte ends the connection.
    raw.write(b"x");
    a.wait_for_loss(node(7));
    a.assert_reaches(&friend, 1);
}

#[test]
fn trickled_bytes_do_not_extend_handshake_timeout() {
    let pair = HostAndPeer::start(short_timeouts());
    let mut slow = RawSocket::connect(&pair.target);
    // This is a valid handshake, but so long that it cannot be complete in time at this speed.
    slow.0.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
    let mut greeting = greeting(9, pair.target.id);
    greeting.hello.cluster = "x".repeat(3000);
    let mut closed = false;
    for byte in handshake_frame(GREETING, &greeting) {
        use std::io::{Read, Write};
        let written = slow.0.write(&[byte]).map_err(|error| assert!(is_closed(&error), "{error}"));
        match slow.0.read(&mut [0; 1]) {
            Ok(count) => closed = count == 0,
            Err(error) => closed = is_closed(&error),
        }
        if closed || written.is_err() {
            closed = true;
            break;
        }
    }
    assert!(closed, "a byte from time to time keeps a connection open");
    // The timeout closes the socket first, and is counted afterwards.
    pair.target
        .wait_for_counters("the timeout is counted", |target| target.count(TcpCounterKind::HandshakeTimedOut) == 1);
    pair.assert_serves_only_peer();
}

fn short_timeouts() -> TcpOptions {
    TcpOptions { handshake_timeout: Duration::from_millis(500), ..options() }
}
