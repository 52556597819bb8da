//! The connection for heartbeats, votes and replies, so that they never wait behind entries.
//!
//! A priority within one connection would not do, because megabytes may already lie in the buffers of the kernel and of
//! proxies. This connection lives and ends with the one for Raft messages, which also carries the urgent messages until this
//! one is open. So a peer is still either connected or not.

use std::io;

use raft_actor::internal::engine::Backoff;

use super::TransportState;
use super::peer_link::{self, PeerLink};

/// Connects when there is a first urgent message, and writes the queue until the connection breaks.
pub(super) async fn run(link: &PeerLink, shared: &TransportState) -> io::Result<()> {
    link.wait_for_messages().await;
    let mut wait = Backoff::new(shared.options.reconnect_delay_min, shared.options.reconnect_delay_max);
    loop {
        match peer_link::connect(link, shared, &mut 0).await {
            Ok((stream, welcome, _)) => {
                link.set_connected(true);
                return peer_link::write_queue(link, shared, stream, &welcome).await;
            }
            Err(failures) => crate::log::debug!(peer = %link.peer, %failures, "cannot connect for urgent messages"),
        }
        tokio::time::sleep(wait.next_delay(rand::random())).await;
    }
}
