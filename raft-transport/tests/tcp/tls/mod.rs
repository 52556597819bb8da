//! Encrypted connections, and those that are refused because of a certificate.

mod certificate_files;
mod certificates;
mod garbage_input;

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::sync::Arc;

use raft_actor::internal::frame::Frame;
use raft_actor::transport::{Refusal, Transport};
use raft_transport::tls::{Tls, TlsMode};
use raft_transport::{Tcp, TcpCounterKind};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, ConfigBuilder, StreamOwned, WantsVerifier};

use crate::support::*;
use certificates::{Ca, CertificateSpec};

/// Returns a transport on any free port.
fn bind_any_port() -> Tcp {
    Tcp::bind(reserved_address()).unwrap().options(options())
}

fn start_tls_node(id: u64, tls: Tls) -> Node {
    Node::start_on(bind_any_port().tls(tls), hello(id))
}

/// Sends a message in each direction.
fn exchange_messages(a: &Node, b: &Node) {
    for (from, to, mark) in [(a, b, 1), (b, a, 2)] {
        from.connect(to);
        from.send(large_message(from.id, to.id, mark, 1_000_000));
        assert_eq!(to.next_delivered(), large_message(from.id, to.id, mark, 1_000_000));
    }
}

#[test]
fn nodes_of_one_ca_exchange_messages_over_tls() {
    let ca = Ca::new();
    let a = start_tls_node(1, ca.issue_for_node(1));
    let b = start_tls_node(2, ca.issue_for_node(2));
    exchange_messages(&a, &b);
    for id in 3..100 {
        a.assert_reaches(&b, id);
    }
    assert_eq!(a.counters.unencrypted() + b.counters.unencrypted(), 0);
    drop(b);
    a.wait_for_loss(node(2));
}

#[test]
fn certified_host_finds_members_via_any_address() {
    let ca = Ca::new();
    let member = start_tls_node(1, ca.issue_for_node(1));
    let newcomer = Node::start_on(bind_any_port().tls(ca.issue_for_node(4)).seeds([member.address.clone()]), hello(4));
    newcomer.wait_confirmed_by(member.id);
    assert_eq!(member.counters.unencrypted(), 0);
}

/// Both sides count the same reason, whichever of them has opened the connection.
#[test]
fn expired_or_foreign_certificate_is_refused() {
    let ca = Ca::new();
    let other = Ca::new();
    let expired = ca.issue(&CertificateSpec { name: "raft:test/node/2", days: -1 });
    for (certificate, reason) in
        [(expired, TcpCounterKind::TlsExpired), (other.issue_for_node(2), TcpCounterKind::TlsForeignCa)]
    {
        let good = start_tls_node(1, ca.issue_for_node(1));
        let bad = start_tls_node(2, certificate);
        bad.set_address(good.id, &good.address);
        bad.wait_for_counters("it refuses or is refused", |node| node.count(reason) >= 1);
        good.wait_for_counters("it refuses", |node| node.count(reason) >= 1);
        let so_far = bad.count(reason);
        good.set_address(bad.id, &bad.address);
        bad.wait_for_counters("it is refused as a server", |node| node.count(reason) > so_far);
        assert_eq!(good.count(TcpCounterKind::Admitted) + bad.count(TcpCounterKind::Admitted), 0);
    }
}

#[test]
fn node_without_certificate_is_refused_with_reason() {
    let strict = start_tls_node(1, Ca::new().issue_for_node(1));
    let plain = Node::start(2);
    plain.set_address(strict.id, &strict.address);
    assert_eq!(plain.wait_refused_by(strict.id), Refusal::Unencrypted);
    assert!(strict.count(TcpCounterKind::TlsMissing) >= 1);
    strict.set_address(plain.id, &plain.address);
    plain.wait_for_counters("TLS is recognized", |node| node.count(TcpCounterKind::TlsUnexpected) >= 1);
    strict.wait_for_counters("it gives up", |node| node.count(TcpCounterKind::TlsFailed) >= 1);
    assert_eq!(strict.count(TcpCounterKind::Admitted) + plain.count(TcpCounterKind::Admitted), 0);
}

/// Nodes with and without TLS communicate, as in a cluster whose nodes change to TLS one after the other.
#[test]
fn preferred_tls_is_used_when_possible() {
    let ca = Ca::new();
    let prefers = |id, ca: &Ca| start_tls_node(id, ca.issue_for_node(id).mode(TlsMode::Prefer));
    let a = prefers(1, &ca);
    let b = prefers(2, &ca);
    let plain = Node::start(3);
    let strict = start_tls_node(4, ca.issue_for_node(4));
    exchange_messages(&a, &b);
    exchange_messages(&a, &strict);
    assert_eq!(a.counters.unencrypted() + b.counters.unencrypted(), 0);
    exchange_messages(&a, &plain);
    assert_eq!(a.counters.unencrypted(), 1);
    // With a certificate of an unknown CA, the nodes fall back to an unencrypted connection, and count the problem.
    let wrong = prefers(5, &Ca::new());
    exchange_messages(&a, &wrong);
    assert_eq!(a.counters.unencrypted(), 2);
    assert!(a.count(TcpCounterKind::TlsForeignCa) >= 1 && wrong.count(TcpCounterKind::TlsForeignCa) >= 1);
}

#[test]
fn node_refuses_to_start_with_others_certificate() {
    let ca = Ca::new();
    for (certificate, name) in
        [(ca.issue_for_node(2), "raft:test/node/2"), (client_tls(&ca), "raft:test/client/billing")]
    {
        assert_eq!(certificate.names()[0].to_string(), name);
        let started = Box::new(bind_any_port().tls(certificate)).start(hello(1), stub_host());
        let error = started.map(drop).unwrap_err().to_string();
        assert!(error.contains(name) && error.contains("raft:test/node/1"), "{error}");
    }
}

fn client_tls(ca: &Ca) -> Tls {
    ca.issue(&CertificateSpec { name: "raft:test/client/billing", days: 1 })
}

#[allow(deprecated, reason = "only one provider is built, and this finds it")]
fn client_config() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder()
}

/// An encrypted connection that the test controls.
struct TlsSocket(StreamOwned<ClientConnection, TcpStream>);

impl TlsSocket {
    /// Connects with a certificate of this name.
    fn connect(to: &Node, ca: &Ca, name: &str) -> Self {
        ca.write("raw", &CertificateSpec { name, days: 1 }, None);
        let certificate = CertificateDer::from_pem_slice(ca.read_file("raw.pem").as_bytes()).unwrap();
        let key = PrivateKeyDer::from_pem_slice(ca.read_file("raw.key").as_bytes()).unwrap();
        let config = client_config().with_root_certificates(ca.roots());
        let config = config.with_client_auth_cert(vec![certificate], key).unwrap();
        let host = ServerName::from(IpAddr::from(Ipv4Addr::LOCALHOST));
        let session = ClientConnection::new(Arc::new(config), host).unwrap();
        Self(StreamOwned::new(session, RawSocket::connect(to).0))
    }

    /// Sends this greeting, and waits until the node accepts it.
    fn expect_admission(mut self, greeting: &Greeting) -> Self {
        self.0.write_all(&handshake_frame(GREETING, greeting)).unwrap();
        let mut length = [0; 4];
        self.0.read_exact(&mut length).unwrap();
        let mut answer = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut answer).unwrap();
        assert_eq!(Frame::parse(&answer, 0).unwrap().kind, WELCOME);
        self
    }

    /// Sends this greeting, and returns the reason of the refusal.
    fn expect_refusal(mut self, greeting: &Greeting) -> Refusal {
        self.0.write_all(&handshake_frame(GREETING, greeting)).unwrap();
        let mut answer = Vec::new();
        match self.0.read_to_end(&mut answer) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            Err(error) => panic!("{error}"),
        }
        let frame = Frame::parse(&answer[4..], 0).unwrap();
        assert_eq!(frame.kind, REFUSED);
        frame.header::<Refused>().unwrap().refusal
    }
}

#[test]
fn certificate_cannot_impersonate_another_node() {
    let ca = Ca::new();
    let target = start_tls_node(1, ca.issue_for_node(1));
    let names = ["raft:test/node/9", "raft:test/client/billing", "raft:other/node/2", "https://node/2"];
    for (refused, name) in (1..).zip(names) {
        let refusal = TlsSocket::connect(&target, &ca, name).expect_refusal(&greeting(2, target.id));
        let is_refused = matches!(&refusal, Refusal::Certificate { claimed, .. } if claimed == "raft:test/node/2");
        assert!(is_refused, "{refusal:?}");
        assert_eq!(target.count(TcpCounterKind::TlsWrongName), refused, "{name}");
    }
    assert_eq!(target.count(TcpCounterKind::Admitted), 0);
}
