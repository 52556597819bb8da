//! The connection for snapshots. It is opened when there is a snapshot to send, and closed afterwards.
//!
//! The snapshot connection is not used to tell whether a peer is reachable. The other connections are, because they carry
//! the heartbeats. The sender of a snapshot waits for answers from the receiver, asks again when there are none, and
//! finally gives up.

use std::io;
use std::rc::Rc;

use super::handshake::Welcome;
use super::peer_link::{self, PeerLink};
use super::{TcpCounterKind, TransportState};
use crate::stream::Stream;

/// Runs one connection, from the first message in the queue to the last.
pub(super) async fn run(link: Rc<PeerLink>, shared: Rc<TransportState>) {
    let pause = match peer_link::connect(&link, &shared, &mut 0).await {
        Ok((stream, welcome, place)) => match serve_connection(&link, &shared, stream, &welcome).await {
            Ok(()) => {
                crate::log::debug!(peer = %link.peer, "closed the connection for snapshots, which was idle");
                shared.counters.increment(TcpCounterKind::BulkClosedIdle);
                return shared.remove_snapshot_link(&link);
            }
            Err(error) => {
                crate::log::info!(peer = %link.peer, address = %place, %error, "connection for snapshots lost");
                shared.counters.increment(TcpCounterKind::BulkDisconnected);
                shared.options.reconnect_delay_min
            }
        },
        Err(failures) => {
            shared.counters.increment(TcpCounterKind::ConnectFailed);
            crate::log::debug!(peer = %link.peer, %failures, "cannot connect for snapshots");
            shared.options.reconnect_delay_max
        }
    };
    // The waiting messages are lost, and so are those that are sent before the next attempt to connect.
    link.queue.borrow_mut().set_open(false);
    tokio::time::sleep(pause).await;
    shared.remove_snapshot_link(&link);
}

/// Writes the messages in the queue until it has been empty for a while.
async fn serve_connection(
    link: &PeerLink,
    shared: &TransportState,
    stream: Stream,
    welcome: &Welcome,
) -> io::Result<()> {
    shared.counters.increment(TcpCounterKind::BulkConnected);
    crate::log::debug!(peer = %link.peer, "connected for snapshots");
    shared.inbound.confirmed(&welcome.hello);
    peer_link::write_queue(link, shared, stream, welcome).await
}
