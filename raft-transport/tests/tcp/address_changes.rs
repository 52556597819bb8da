//! Peers whose known addresses are wrong or outdated.

use std::net::TcpListener;

use raft_transport::{Tcp, TcpCounterKind};
use serde::Deserialize;

use crate::support::*;

/// The operator's list and the log may both be outdated. The host finds the right address, in whichever order it gets
/// them.
#[test]
fn peer_is_found_if_any_of_its_addresses_is_right() {
    let a = Node::start(1);
    let b = Node::start(2);
    let stranger = Node::start(3);
    let addresses = [b.address.clone(), reserved_address(), stranger.address.clone()];
    for first in 0..addresses.len() {
        for place in 0..addresses.len() {
            a.set_address(b.id, &addresses[(first + place) % addresses.len()]);
        }
        a.wait_confirmed_by(b.id);
        a.forget(b.id);
    }
    assert_eq!(stranger.count(TcpCounterKind::Admitted), 0, "another node that answers is not taken for the peer");
}

#[test]
fn moved_member_is_followed_despite_old_address() {
    let (a, b) = connected_pair();
    b.connect(&a);
    drop(b);
    a.wait_for_loss(node(2));
    let moved = Node::start(2);
    moved.connect(&a);
    a.wait_confirmed_by(moved.id);
    a.assert_reaches(&moved, 9);
}

/// A member counts as moved only if it has left its old address. Otherwise a false claim could replace an address that
/// works.
#[test]
fn member_has_moved_only_if_old_address_fails() {
    let a = Node::start(1);
    let b = Node::start(2);
    let old = b.address.clone();
    a.connect(&b);
    let second = reserved_address();
    a.set_address(b.id, &second);
    a.wait_confirmed_by(b.id);
    b.connect(&a);
    drop(b);
    let moved = Node::start(2);
    moved.connect(&a);
    let mut left = a.wait_for_event("a move", |event| match event {
        Event::Moved { peer, to, left } if (peer, &to) == (moved.id, &moved.address) => Some(left),
        _ => None,
    });
    left.sort();
    let mut expected = vec![old, second];
    expected.sort();
    assert_eq!(left, expected);
}

#[test]
fn host_finds_all_members_via_any_one_address() {
    let (a, _b) = connected_pair();
    let tcp = Tcp::bind("127.0.0.1:0").unwrap().options(options());
    let newcomer = Node::start_on(tcp.seeds([reserved_address(), a.address.clone()]), hello(4));
    let is_of = |event: &Event, id| matches!(event, Event::Confirmed(by) if by.node == node(id));
    let mut missing = vec![1, 2];
    newcomer.wait_for_event("confirmations of both", |event| {
        missing.retain(|id| !is_of(&event, *id));
        missing.is_empty().then_some(())
    });
}

/// When a machine is gone, nothing reports that its connections are broken.
#[test]
fn dial_to_old_address_does_not_delay_new_one() {
    let a = Node::start(1);
    let old = TcpListener::bind(reserved_address()).unwrap();
    let says_it_is_at = |address: &str| {
        let mut greeting = greeting(7, a.id);
        address.clone_into(&mut greeting.hello.address);
        let mut raw = RawSocket::greet(&greeting, &a);
        raw.read_frame();
        raw
    };
    let old_address = old.local_addr().unwrap().to_string();
    let _first = says_it_is_at(&old_address);
    a.set_address(node(7), &old_address);
    let (mut gone, _) = RawSocket::accept_as_node_7(&old);
    a.wait_confirmed_by(node(7));

    drop(old);
    let moved = Node::start(7);
    let _second = says_it_is_at(&moved.address);
    a.wait_confirmed_by(moved.id);
    gone.wait_closed();
}

/// The part of a Greeting that contains the address of the sender.
#[derive(Deserialize)]
struct GreetingAddress {
    hello: raft_actor::transport::Hello,
    #[serde(default)]
    port: Option<u16>,
}

/// A host that listens on all interfaces announces no address.
#[test]
fn wildcard_listener_is_found_by_source_address() {
    let b = Node::start_on(Tcp::bind("0.0.0.0:0").unwrap().insecure().options(options()), hello(2));
    let listener = listen_as_node_7(&b);
    let (_, heard): (u8, GreetingAddress) = RawSocket::accept(&listener).read_header();
    assert_eq!(heard.hello.address, "");
    assert!(b.address.ends_with(&format!(":{}", heard.port.expect("a port"))));

    let a = Node::start(1);
    b.connect(&a);
    a.send(message(a.id, b.id, 1));
    a.wait_confirmed_by(b.id);
}

#[test]
fn host_announces_its_configured_address() {
    let tcp = Tcp::bind("0.0.0.0:0").unwrap().insecure().advertise("raft.example:7101").options(options());
    let b = Node::start_on(tcp, hello(2));
    let listener = listen_as_node_7(&b);
    let (_, heard): (u8, GreetingAddress) = RawSocket::accept(&listener).read_header();
    assert_eq!((heard.hello.address.as_str(), heard.port), ("raft.example:7101", None));
}

#[actix_rt::test]
async fn host_refuses_an_open_port_beyond_loopback() {
    use raft_actor::internal::test_counter::Counter;

    let tcp = Tcp::bind("0.0.0.0:0").unwrap();
    let host = raft_actor::RaftHost::builder().node(1).in_memory().transport(tcp).join();
    let refusal = host.start(Counter::default()).await.map(drop).unwrap_err().to_string();
    assert!(refusal.contains("raftctl secret") && refusal.contains("Tls::from_secret"), "{refusal}");
}
