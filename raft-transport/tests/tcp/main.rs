//! The TCP transport on real sockets, with correct and faulty peers.
//!
//! No test waits for a fixed time. Each waits for an event, and fails after [`support::WAIT_MAX`].

mod addresses;
mod bulk;
mod clients;
mod exchange;
mod handshake;
mod malformed;
mod overload;
mod support;
mod tls;
mod unknown_connections;
