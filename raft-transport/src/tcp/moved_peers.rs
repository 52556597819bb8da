//! Notices that a peer has moved for good, so that the leader can record its new address.

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::internal::engine::Backoff;

use super::TransportState;
use super::peer_addresses::PeerAddresses;
use super::seed_discovery;

/// How long a connection has to last before the first check whether the peer has moved, in units of
/// [`reconnect_delay_max`](super::TcpOptions::reconnect_delay_max).
const SETTLED_AFTER: u32 = 5;
/// Maximum time between two checks whether a peer has moved.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(600);

/// Tells the host where a connected peer is now, as soon as older addresses no longer lead to the peer. Runs as long as the
/// connection.
pub(super) async fn report_move(
    peer: NodeId,
    peer_addresses: &RefCell<PeerAddresses>,
    shared: &TransportState,
) -> Infallible {
    let mut wait = Backoff::new(shared.options.reconnect_delay_max * SETTLED_AFTER, POLL_INTERVAL_MAX);
    loop {
        tokio::time::sleep(wait.next_delay(rand::random())).await;
        let moved = peer_addresses.borrow().detected_move();
        let Some((address, others)) = moved else { continue };
        let mut left = Vec::new();
        for other in others {
            if is_address_stale(peer, &other, shared).await {
                left.push(other);
            }
        }
        if !left.is_empty() {
            shared.inbound.has_moved(peer, &address, &left);
        }
    }
}

/// Returns whether an address certainly does not lead to the peer any more. A silent name server or proxy is no proof,
/// because the address may work again later.
async fn is_address_stale(peer: NodeId, address: &str, shared: &TransportState) -> bool {
    match seed_discovery::query_seed(shared, address).await {
        Ok(welcome) => welcome.hello.node != peer,
        Err(failures) => failures.are_all_resolved() && failures.indicate_peer_moved(),
    }
}
