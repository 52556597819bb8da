//! Examines an address or a path on connections of their own. The probes connect as clients, so every release answers them.

use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use raft_actor::envelope::{Body, Envelope, Forward, ForwardKind, codec};
use raft_actor::transport::{AddressOwner, LargePackets, Refusal};
use raft_actor::{GroupId, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use tokio_util::codec::Decoder;

use super::frames::FrameDecoder;
use super::handshake::HandshakeError;
use super::peer_link::ConnectError;
use super::seed_discovery::{connect_as_client, query_seed};
use super::{CLIENT_NODE_ID, TransportState};

/// The size of the large request. It fills a jumbo frame.
const LARGE_BYTES: usize = 10_000;
/// The size of each small request. With its headers, it fits the smallest MTU of IPv6.
const SMALL_BYTES: usize = 1_000;
/// No host has this group, so a host refuses the requests without any work.
const NO_GROUP: GroupId = GroupId::new(u64::MAX >> 1);
/// After how many times its patience a probe ends without a result.
const GIVES_UP_AFTER: u32 = 5;

pub(super) async fn identify(shared: &TransportState, address: &str) -> AddressOwner {
    let failures = match query_seed(shared, address).await {
        Ok(welcome) => return AddressOwner::Node(welcome.hello.node),
        Err(failures) => failures,
    };
    // A name may have several IP addresses, and the node may be at one whose answer is missing.
    let is_certain = failures.0.iter().all(|(_, error)| owner_behind(error).is_some() || error.is_connection_refused());
    match failures.0.iter().find_map(|(_, error)| owner_behind(error)) {
        Some(owner) if is_certain => owner,
        Some(_) | None => AddressOwner::Unknown(failures.to_string()),
    }
}

/// Returns what has answered, if the error shows that.
fn owner_behind(error: &ConnectError) -> Option<AddressOwner> {
    match error {
        ConnectError::Handshake(HandshakeError::WrongNode { found }) => Some(AddressOwner::Node(*found)),
        ConnectError::Handshake(HandshakeError::Refused(Refusal::Cluster { ours })) => {
            Some(AddressOwner::OtherCluster(ours.clone()))
        }
        // Text, and the alert of an HTTPS server, look like the length of a huge frame.
        ConnectError::Handshake(HandshakeError::TooLong { .. }) => Some(AddressOwner::OtherProtocol),
        ConnectError::Tls(problem) if problem.is_other_protocol() => Some(AddressOwner::OtherProtocol),
        ConnectError::Handshake(_) | ConnectError::Tls(_) | ConnectError::Dial(_) | ConnectError::Unanswered(_) => None,
    }
}

/// Sends one large request, and as many bytes in small requests over a second connection. Those wait for each other, so a narrow link
/// or a busy peer delays them more. The large one counts as dropped only if they have all been answered before it.
pub(super) async fn probe_large_packets(shared: &TransportState, peer: NodeId, patience: Duration) -> LargePackets {
    let Some(address) = shared.outgoing.borrow().best_address(peer) else { return LargePackets::Unknown };
    // The operating system closes a connection that has stalled for this timeout, and the probe would then have no result.
    let patience = patience.min(shared.options.stall_timeout / 2);
    let large = pin!(exchange_requests(shared, peer, &address, LARGE_BYTES, 1));
    let small = async {
        // Most large requests are answered at once, and then no second connection is needed.
        sleep(patience / 4).await;
        let (outcome, ()) = tokio::join!(
            exchange_requests(shared, peer, &address, SMALL_BYTES, LARGE_BYTES / SMALL_BYTES),
            sleep(patience * 3 / 4)
        );
        outcome
    };
    let compared = async {
        tokio::select! {
            biased;
            answered = large => answered.map(|()| LargePackets::Pass),
            answered = small => answered.map(|()| LargePackets::Dropped),
        }
    };
    timeout(patience * GIVES_UP_AFTER, compared).await.ok().flatten().unwrap_or(LargePackets::Unknown)
}

/// Sends `count` requests, each after the reply to the last. Returns `None` if the connection fails.
async fn exchange_requests(
    shared: &TransportState,
    peer: NodeId,
    address: &str,
    bytes: usize,
    count: usize,
) -> Option<()> {
    let (mut stream, welcome) = connect_as_client(shared, address).await.ok()?;
    if welcome.hello.node != peer {
        return None;
    }
    let mut frames = FrameDecoder::new(shared.options.frame_bytes_max);
    let mut received = BytesMut::new();
    for id in 1..=count as u64 {
        let requests = vec![Bytes::from(vec![0; bytes])];
        let forward = Forward { id, timeout_ms: 1, kind: ForwardKind::ReadLocal, term: None, requests };
        let envelope = Envelope { from: CLIENT_NODE_ID, to: peer, group: NO_GROUP, body: Body::Forward(forward) };
        let mut frame = Vec::new();
        codec::encode(&envelope, shared.options.frame_bytes_max, &mut frame).ok()?;
        stream.write_all(&frame).await.ok()?;
        stream.flush().await.ok()?;
        let mut is_answered = false;
        while !is_answered {
            match frames.decode(&mut received).ok()? {
                Some(frame) => {
                    let body = codec::decode(&frame.freeze()).ok()?.body;
                    is_answered = matches!(body, Body::ForwardReply(reply) if reply.id == id);
                }
                None if stream.read_buf(&mut received).await.ok()? == 0 => return None,
                None => {}
            }
        }
    }
    Some(())
}
