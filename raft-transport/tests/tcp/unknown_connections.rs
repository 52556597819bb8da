//! Connections of unknown origin to an open port.

use raft_actor::transport::Refusal;
use raft_transport::{TcpCounterKind, TcpOptions};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::support::*;

#[test]
fn silent_connections_do_not_lock_out_peers() {
    let options = TcpOptions { handshakes_max: 8, handshake_timeout: 100 * WAIT_MAX, ..options() };
    let pair = HostAndPeer::start(options);
    let mut silent: Vec<RawSocket> = (0..300).map(|_| RawSocket::connect(&pair.target)).collect();
    // The peer is last in the queue and still gets accepted, because the oldest silent connections are closed.
    RawSocket::connect_admitted(9, &pair.target);
    assert_eq!(pair.target.count(TcpCounterKind::Accepted), 302);
    assert!(pair.target.count(TcpCounterKind::HandshakeCrowdedOut) >= 293 - 1);
    for raw in &mut silent[..292] {
        raw.wait_closed();
    }
    pair.assert_serves_only_peer();
}

#[test]
fn other_protocols_are_refused() {
    let pair = HostAndPeer::start(options());
    let mut noise = [0_u8; 4096];
    StdRng::seed_from_u64(7).fill(&mut noise[..]);
    let strange: [(&str, &[u8]); 6] = [
        ("HTTP", b"GET / HTTP/1.1\r\nHost: example.com\r\n\r\n"),
        ("TLS", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03and so on"),
        ("SSH", b"SSH-2.0-OpenSSH_9.6\r\n"),
        ("newlines", b"\n\n\n\n\n\n\n\n"),
        ("zeros", &[0; 64]),
        ("noise", &noise),
    ];
    for (sent, (what, bytes)) in (1..).zip(strange) {
        let mut raw = RawSocket::connect(&pair.target);
        raw.try_write(bytes);
        raw.wait_closed();
        assert_eq!(pair.target.count(TcpCounterKind::NotAHandshake), sent, "{what}");
    }
    pair.assert_serves_only_peer();
}

#[test]
fn handshake_of_invalid_length_is_refused() {
    let pair = HostAndPeer::start(options());
    for (sent, length) in (1..).zip([0_u32, 1, 9, 4097, 1 << 30, u32::MAX]) {
        let mut raw = RawSocket::connect(&pair.target);
        raw.write(&length.to_be_bytes());
        raw.try_write(&[0; 16]);
        raw.wait_closed();
        assert_eq!(pair.target.count(TcpCounterKind::NotAHandshake), sent, "length {length}");
    }
    pair.assert_serves_only_peer();
}

#[test]
fn truncated_or_corrupt_handshake_is_refused() {
    let pair = HostAndPeer::start(options());
    let whole = handshake_frame(GREETING, &greeting(9, pair.target.id));
    for end in 0..whole.len() {
        let mut raw = RawSocket::connect(&pair.target);
        raw.write(&whole[..end]);
        raw.close_and_wait();
    }
    assert_eq!(pair.target.count(TcpCounterKind::HandshakeCutOff), whole.len() as u64);
    for at in 0..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 0x10;
        let mut raw = RawSocket::connect(&pair.target);
        raw.try_write(&changed);
        raw.close_and_wait();
    }
    assert_eq!(pair.target.count(TcpCounterKind::Admitted), 1, "the friend alone");
    pair.assert_serves_only_peer();
}

#[test]
fn wrong_magic_kind_or_lane_is_refused() {
    let pair = HostAndPeer::start(options());
    let greeting = greeting(9, pair.target.id);
    let cases = [
        (GREETING, Greeting { magic: "raft-other".to_owned(), ..greeting.clone() }),
        (WELCOME, greeting.clone()),
        (200, greeting.clone()),
        (GREETING, Greeting { lane: "Express".to_owned(), ..greeting.clone() }),
    ];
    for (sent, (kind, greeting)) in (1..).zip(cases) {
        let mut raw = RawSocket::connect(&pair.target);
        raw.write(&handshake_frame(kind, &greeting));
        raw.wait_closed();
        assert_eq!(pair.target.count(TcpCounterKind::NotAHandshake), sent, "{kind} {greeting:?}");
    }
    pair.assert_serves_only_peer();
}

#[test]
fn messages_before_handshake_are_not_delivered() {
    let pair = HostAndPeer::start(options());
    let mut raw = RawSocket::connect(&pair.target);
    raw.try_write(&frame(&message(node(9), pair.target.id, 1)));
    raw.wait_closed();
    pair.assert_serves_only_peer();
}

#[test]
fn peers_over_limit_are_closed_until_slot_frees() {
    let pair = HostAndPeer::start(TcpOptions { connections_max: 3, ..options() });
    let first = RawSocket::connect_admitted(11, &pair.target);
    let _second = RawSocket::connect_admitted(12, &pair.target);
    let mut third = RawSocket::greet(&greeting(13, pair.target.id), &pair.target);
    third.wait_closed();
    assert_eq!(pair.target.count(TcpCounterKind::ClosedTooMany), 1);
    // The host has its maximum number of connections. It still tells an invalid peer the reason of its refusal, and
    // still accepts a known peer that reconnects.
    assert!(matches!(RawSocket::expect_refusal(&greeting(14, node(5)), &pair.target), Refusal::Target { .. }));
    RawSocket::connect_admitted(12, &pair.target);
    first.close_and_wait();
    RawSocket::connect_admitted(13, &pair.target);
    pair.assert_serves_only_peer();
}
