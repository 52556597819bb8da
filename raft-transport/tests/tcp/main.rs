//! The TCP transport on real sockets, with correct and faulty peers.
//!
//! No test waits for a fixed time. Each waits for an event, and fails after [`support::WAIT_MAX`].

mod address_changes;
mod client_connections;
mod handshake;
mod large_packets;
mod malformed_frames;
mod message_exchange;
mod slow_peers;
mod snapshot_connection;
mod support;
mod tls;
mod unknown_connections;
