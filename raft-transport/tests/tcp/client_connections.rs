//! Clients that run no node: which are accepted, what they may send, and what they cost.

use std::collections::BTreeMap;
use std::io::Read;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::NodeId;
use raft_actor::consensus::GroupId;
use raft_actor::envelope::{Body, Envelope, Forward, ForwardKind, codec};
use raft_actor::internal::frame::FrameWriter;
use raft_actor::internal::remote::ClientNotice;
use raft_actor::transport::{Hello, Refusal};
use raft_transport::{TcpCounterKind, TcpOptions};
use serde::{Deserialize, Serialize};

use crate::support::{
    HostAndPeer, Node, RawSocket, WELCOME, frame, handshake_frame, hello, is_closed, message, node, options,
};

const CLIENT_GREETING: u8 = 4;
const CLIENT_NODE_ID: NodeId = NodeId::new(0);

#[derive(Debug, Clone, Serialize)]
struct ClientGreeting {
    magic: String,
    version_min: u8,
    version_max: u8,
    cluster: String,
}

#[derive(Debug, Deserialize)]
struct ClientWelcome {
    version: u8,
    hello: Hello,
    members: BTreeMap<NodeId, String>,
}

fn greeting() -> ClientGreeting {
    ClientGreeting { magic: "raft-actor".to_owned(), version_min: 1, version_max: 1, cluster: "test".to_owned() }
}

fn connect_client(to: &Node) -> (RawSocket, ClientWelcome) {
    let mut raw = RawSocket::connect(to);
    raw.write(&handshake_frame(CLIENT_GREETING, &greeting()));
    let (kind, welcome) = raw.read_header();
    assert_eq!(kind, WELCOME);
    (raw, welcome)
}

fn expect_refusal(greeting: &ClientGreeting, to: &Node) -> Refusal {
    RawSocket::expect_refusal_of_kind(CLIENT_GREETING, greeting, to)
}

/// Returns a request for an answer of this size; see `RecordingHost::asked`.
fn request_frame(id: u64, bytes: usize) -> Vec<u8> {
    let requests = vec![Bytes::from(bytes.to_string())];
    let forward = Forward { id, timeout_ms: 1_000, kind: ForwardKind::Read, term: None, requests };
    frame(&Envelope { from: CLIENT_NODE_ID, to: node(1), group: GroupId::from(1), body: Body::Forward(forward) })
}

fn read_reply(raw: &mut RawSocket) -> (u64, usize) {
    match codec::decode(&raw.read_frame()).unwrap().body {
        Body::ForwardReply(reply) => (reply.id, reply.outcomes[0].as_ref().unwrap().len()),
        other => panic!("no answer: {other:?}"),
    }
}

#[test]
fn client_gets_member_addresses_and_replies() {
    let host = Node::start(1);
    let peer = Node::start(2);
    host.connect(&peer);
    let (mut client, welcome) = connect_client(&host);
    assert_eq!((welcome.version, welcome.hello.node), (1, host.id));
    assert_eq!(welcome.members, [(peer.id, peer.address.clone())].into());
    client.write(&[request_frame(1, 10), request_frame(2, 100_000)].concat());
    assert_eq!(read_reply(&mut client), (1, 10));
    assert_eq!(read_reply(&mut client), (2, 100_000));
    assert_eq!(host.count(TcpCounterKind::ClientsAdmitted), 1);
    client.close_and_wait();
    host.wait_for_counters("the client is gone", |host| host.count(TcpCounterKind::ClosedByPeer) == 1);
}

#[test]
fn connected_client_is_told_when_the_members_change() {
    let host = Node::start(1);
    let peer = Node::start(2);
    let (mut client, _) = connect_client(&host);
    let mut next_notice = || match codec::decode(&client.read_frame()).unwrap().body {
        Body::ForwardReply(reply) => ClientNotice::from_reply(&reply).unwrap(),
        other => panic!("no notice: {other:?}"),
    };
    host.connect(&peer);
    assert_eq!(next_notice(), ClientNotice::Members([(peer.id, peer.address.clone())].into()));
    host.forget(peer.id);
    assert_eq!(next_notice(), ClientNotice::Members(BTreeMap::new()));
}

#[test]
fn foreign_client_is_refused_with_cluster_name() {
    let host = Node::start(1);
    let other = ClientGreeting { cluster: "other".to_owned(), ..greeting() };
    assert_eq!(expect_refusal(&other, &host), Refusal::Cluster { ours: "test".to_owned() });
    let newer = ClientGreeting { version_min: 9, version_max: 9, ..greeting() };
    assert!(matches!(expect_refusal(&newer, &host), Refusal::Version { .. }));
}

#[test]
fn client_limit_holds_and_slots_are_reused() {
    let host = Node::start_with(hello(1), TcpOptions { client_connections_max: 2, ..options() });
    let (first, _) = connect_client(&host);
    let (_second, _) = connect_client(&host);
    assert_eq!(expect_refusal(&greeting(), &host), Refusal::Crowded);
    assert_eq!(host.count(TcpCounterKind::RefusedCrowded), 1);
    first.close_and_wait();
    host.wait_for_counters("the first is gone", |host| host.count(TcpCounterKind::ClosedByPeer) == 1);
    connect_client(&host);
}

#[test]
fn client_cannot_send_host_messages() {
    let pair = HostAndPeer::start(options());
    for from in [CLIENT_NODE_ID, pair.friend.id] {
        let (mut client, _) = connect_client(&pair.target);
        client.write(&frame(&message(from, pair.target.id, 5)));
        client.wait_closed();
    }
    pair.target.wait_for_counters("both are counted", |host| host.count(TcpCounterKind::ClosedPresumptuous) == 2);
    pair.assert_serves_only_peer();
}

/// The frame has the kind of an AppendEntries and no valid header. If it were decoded, it would be ignored as malformed.
#[test]
fn host_message_of_client_is_not_decoded() {
    let host = Node::start(1);
    let (mut client, _) = connect_client(&host);
    let mut bytes = Vec::new();
    FrameWriter::begin(&mut bytes, codec::VERSION, 20, &(), u32::MAX).finish().unwrap();
    client.write(&bytes);
    host.wait_for_counters("its connection is closed", |host| host.count(TcpCounterKind::ClosedPresumptuous) == 1);
    assert_eq!(host.count(TcpCounterKind::IgnoredMalformed), 0);
}

/// A client does not read its answers. The host accepts only a limited number of its requests, and finally closes its
/// connection.
#[test]
fn client_that_never_reads_is_disconnected() {
    let slow = TcpOptions { client_queue_bytes_max: 1 << 20, stall_timeout: Duration::from_millis(500), ..options() };
    let pair = HostAndPeer::start(slow);
    let (mut client, _) = connect_client(&pair.target);
    for id in 0..1_000 {
        client.try_write(&request_frame(id, 100_000));
    }
    let (mut other, _) = connect_client(&pair.target);
    other.write(&request_frame(1, 10));
    assert_eq!(read_reply(&mut other), (1, 10));
    pair.assert_serves_only_peer();
    pair.target.wait_for_counters("its connection is closed", |host| host.count(TcpCounterKind::ClosedSlowClient) == 1);
    let asked = pair.target.count(TcpCounterKind::MessagesIn);
    assert!(asked < 500, "{asked} of 1000 requests with answers of 100 kB were accepted from a client that reads none");
    let end = client.0.read_to_end(&mut Vec::new());
    assert!(end.as_ref().err().is_none_or(is_closed), "the socket is still open: {end:?}");
}
