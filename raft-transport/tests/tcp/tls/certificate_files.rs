//! Loading certificates, and replacing them while they are in use.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::SystemTime;

use raft_transport::TcpCounterKind;
use raft_transport::tls::names_of;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConnection, ServerConfig, ServerConnection};

use super::certificates::{Ca, CertificateSpec, DAY};
use super::{client_config, exchange_messages, start_tls_node};

fn spec_valid_for(days: i64) -> CertificateSpec<'static> {
    CertificateSpec { name: "raft:test/node/2", days }
}

#[test]
fn expired_certificate_is_renewed_without_restart() {
    let ca = Ca::new();
    let certificate = ca.issue(&spec_valid_for(-1));
    let (good, expired) = (start_tls_node(1, ca.issue_for_node(1)), start_tls_node(2, certificate.clone()));
    expired.set_address(good.id, &good.address);
    expired.eventually("it is refused", |node| node.count(TcpCounterKind::TlsExpired) >= 1);
    assert!(!certificate.reload().unwrap(), "the files are the same");
    ca.issue(&spec_valid_for(90));
    assert!(certificate.reload().unwrap());
    expired.wait_confirmed_by(good.id);
    expired.assert_reaches(&good, 5);
}

/// If the new files cannot be used, the old certificate stays in use, and the error gives the reason.
#[test]
fn unusable_new_files_keep_old_certificate() {
    let (ca, other) = (Ca::new(), Ca::new());
    let certificate = ca.issue(&spec_valid_for(90));
    let (names, expires_at) = (certificate.names(), certificate.expires_at());
    let (file, pem) = ("raft-test-node-2", |file: &str| format!("{file}.pem"));
    ca.write("other", &spec_valid_for(30), None);
    ca.write("third", &CertificateSpec { name: "raft:test/node/3", days: 90 }, None);
    other.write("foreign", &spec_valid_for(90), None);
    let cases = [
        ("is not PEM", "no certificate", "nonsense".to_owned(), None),
        ("belongs to another key", "does not belong", ca.read_file("other.pem"), None),
        (
            "comes from another CA",
            "not issued by a CA",
            other.read_file("foreign.pem"),
            Some(other.read_file("foreign.key")),
        ),
        (
            "is that of another node",
            "lacks the name raft:test/node/2",
            ca.read_file("third.pem"),
            Some(ca.read_file("third.key")),
        ),
    ];
    for (what, said, certificate_pem, key) in cases {
        ca.write_file(&pem(file), &certificate_pem);
        if let Some(key) = key {
            ca.write_file(&format!("{file}.key"), &key);
        }
        let error = certificate.reload().unwrap_err().to_string();
        assert!(error.contains(said) && error.contains(file), "a certificate that {what}: {error}");
        assert_eq!((certificate.names(), certificate.expires_at()), (names.clone(), expires_at), "{what}");
    }
    assert!(ca.load("missing").unwrap_err().to_string().contains("missing.pem"));
}

#[test]
fn certificate_expires_with_earliest_in_chain() {
    let ca = Ca::new();
    for (own, between) in [(100, 5), (5, 100)] {
        ca.write("chain", &spec_valid_for(own), Some(between));
        let certificate = ca.load("chain").unwrap();
        let left = certificate.expires_at().duration_since(SystemTime::now()).unwrap();
        assert!(left > 4 * DAY && left <= 5 * DAY, "{left:?}");
        exchange_messages(&start_tls_node(1, ca.issue_for_node(1)), &start_tls_node(2, certificate));
    }
}

/// Performs the handshake of a client without a certificate, in memory. Returns the certificate of the server.
fn presented_certificate(server: &Arc<ServerConfig>, ca: &Ca) -> CertificateDer<'static> {
    let config = client_config().with_root_certificates(ca.roots()).with_no_client_auth();
    let host = ServerName::from(IpAddr::from(Ipv4Addr::LOCALHOST));
    let mut client = ClientConnection::new(Arc::new(config), host).unwrap();
    let mut server = ServerConnection::new(Arc::clone(server)).unwrap();
    while client.is_handshaking() || server.is_handshaking() {
        let (mut asked, mut answered) = (Vec::new(), Vec::new());
        client.write_tls(&mut asked).unwrap();
        server.read_tls(&mut &asked[..]).unwrap();
        server.process_new_packets().unwrap();
        server.write_tls(&mut answered).unwrap();
        client.read_tls(&mut &answered[..]).unwrap();
        client.process_new_packets().unwrap();
    }
    client.peer_certificates().unwrap()[0].clone().into_owned()
}

#[test]
fn other_server_shares_current_certificate() {
    let ca = Ca::new();
    let certificate = ca.issue(&spec_valid_for(90));
    let server = Arc::new(certificate.server_config());
    let first = presented_certificate(&server, &ca);
    assert_eq!(names_of(&first), certificate.names());
    assert_eq!(presented_certificate(&server, &ca), first);
    ca.issue(&spec_valid_for(90));
    certificate.reload().unwrap();
    assert_ne!(presented_certificate(&server, &ca), first);
}
