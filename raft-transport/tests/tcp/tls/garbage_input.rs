//! Tests that send invalid data of all kinds to a port with TLS.

use std::io::Write;
use std::net::Shutdown;
use std::sync::Arc;

use raft_transport::{Tcp, TcpCounterKind, TcpOptions};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConnection, RootCertStore};

use super::certificates::Ca;
use super::{TlsSocket, client_config, start_tls_node};
use crate::support::*;

/// Number of connections in the test. Each sends something else.
const CONNECTIONS: u64 = 400;
/// Maximum number of connections that the host keeps before they have introduced themselves.
const HANDSHAKES_MAX: usize = 8;

/// Returns the first message of a TLS client.
fn client_hello() -> Vec<u8> {
    let config = client_config().with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let mut session = ClientConnection::new(Arc::new(config), ServerName::try_from("node").unwrap()).unwrap();
    let mut bytes = Vec::new();
    session.write_tls(&mut bytes).unwrap();
    bytes
}

fn random_bytes(rng: &mut StdRng, bytes_max: usize) -> Vec<u8> {
    let mut noise = vec![0; rng.random_range(0..bytes_max)];
    rng.fill(&mut noise[..]);
    noise
}

/// Sends random bytes, cut and damaged records, and nothing at all, before and after the handshake of TLS.
#[test]
fn tls_port_survives_arbitrary_input() {
    let ca = Ca::new();
    let limits = TcpOptions { handshakes_max: HANDSHAKES_MAX, handshake_timeout: 100 * WAIT_MAX, ..options() };
    let target = Node::start_on(Tcp::bind("127.0.0.1:0").unwrap().options(limits).tls(ca.issue_for_node(1)), hello(1));
    let friend = start_tls_node(2, ca.issue_for_node(2));
    friend.connect(&target);
    let mut rng = StdRng::seed_from_u64(7);
    let hello = client_hello();
    let mut silent = Vec::new();
    for _ in 0..CONNECTIONS {
        let mut raw = RawSocket::connect(&target);
        match rng.random_range(0..6) {
            0 => raw.try_write(&random_bytes(&mut rng, 2_000)),
            1 => raw.try_write(&[&[0x16, 0x03, 0x01], &random_bytes(&mut rng, 40_000)[..]].concat()),
            2 => raw.try_write(&hello[..rng.random_range(0..hello.len())]),
            3 => {
                let mut damaged = hello.clone();
                damaged[rng.random_range(1..hello.len())] ^= 1 << rng.random_range(0..8);
                raw.try_write(&damaged);
            }
            4 => {
                // A record that announces more than it contains.
                raw.try_write(&[0x16, 0x03, 0x03, 0x40, 0x00]);
                raw.try_write(&random_bytes(&mut rng, 16_000));
            }
            _ => {}
        }
        if rng.random_ratio(1, 2) {
            let _ = raw.0.shutdown(Shutdown::Write);
        }
        silent.push(raw);
    }
    // The test keeps all these connections open, but the host must close all except a few.
    let closed = |node: &Node| {
        let counts = [
            TcpCounterKind::HandshakeCrowdedOut,
            TcpCounterKind::HandshakeCutOff,
            TcpCounterKind::NotAHandshake,
            TcpCounterKind::TlsFailed,
            TcpCounterKind::TlsMissing,
        ];
        counts.iter().map(|count| node.count(*count)).sum::<u64>()
    };
    let kept = u64::try_from(HANDSHAKES_MAX).unwrap();
    target.wait_for_counters("the others are closed", |node| closed(node) + kept >= CONNECTIONS);

    // A node that is admitted and then sends records that do not belong to its session.
    for _ in 0..20 {
        let mut admitted =
            TlsSocket::connect(&target, &ca, "raft:test/node/9").expect_admission(&greeting(9, target.id));
        let mut record = random_bytes(&mut rng, 5_000);
        record.splice(0..0, [0x17, 0x03, 0x03, 0x01, 0x00]);
        let _ = admitted.0.sock.write_all(&record);
        let _ = admitted.0.sock.shutdown(Shutdown::Write);
    }
    target.wait_for_counters("the broken sessions end", |node| {
        node.count(TcpCounterKind::ClosedByPeer) + node.count(TcpCounterKind::ClosedReplaced) == 20
    });
    friend.assert_reaches(&target, 5);
    assert_eq!(target.count(TcpCounterKind::Admitted), 21);
}
