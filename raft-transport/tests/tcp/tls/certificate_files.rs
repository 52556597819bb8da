//! Loading certificates, and replacing them while they are in use.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::SystemTime;

use raft_transport::TcpCounterKind;
use raft_transport::tls::{ServerCertificate, names_of};
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa};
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
    let good = start_tls_node(1, ca.issue_for_node(1));
    let expired = start_tls_node(2, certificate.clone());
    expired.set_address(good.id, &good.address);
    expired.wait_for_counters("it is refused", |node| node.count(TcpCounterKind::TlsExpired) >= 1);
    assert!(!certificate.reload().unwrap(), "the files are the same");
    ca.issue(&spec_valid_for(90));
    assert!(certificate.reload().unwrap());
    expired.wait_confirmed_by(good.id);
    expired.assert_reaches(&good, 5);
}

/// If the new files cannot be used, the old certificate stays in use, and the error gives the reason.
#[test]
fn unusable_new_files_keep_old_certificate() {
    let ca = Ca::new();
    let other = Ca::new();
    let certificate = ca.issue(&spec_valid_for(90));
    let names = certificate.names();
    let expires_at = certificate.expires_at();
    let file = "raft-test-node-2";
    let pem = |file: &str| format!("{file}.pem");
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

type Change = fn(&mut CertificateParams);

const NODE_2: &[&str] = &["raft:test/node/2"];

/// Changes that make others refuse the certificate of a server, and what the error says.
const FLAWS: [(Change, &str); 3] = [
    (|params| params.not_after = (SystemTime::now() - DAY).into(), "has expired"),
    (|params| params.not_before = (SystemTime::now() + DAY).into(), "not valid yet"),
    (|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth], "needs serverAuth"),
];

#[test]
fn reload_takes_only_what_others_accept_now() {
    let ca = Ca::new();
    ca.write_changed("own", NODE_2, |_| ());
    let node = ca.load("own").unwrap();
    node.use_for_node("test", 2.into()).unwrap();
    let https = ServerCertificate::from_files(ca.path("own.pem"), ca.path("own.key")).unwrap();
    let before = node.expires_at();
    assert_eq!(https.expires_at(), before);
    for (flaw, says) in FLAWS {
        ca.write_changed("own", NODE_2, flaw);
        for error in [node.reload().unwrap_err().to_string(), https.reload().unwrap_err().to_string()] {
            assert!(error.contains(says) && error.contains("own.pem"), "{error}");
        }
        assert_eq!([node.expires_at(), https.expires_at()], [before; 2]);
    }
    assert!(ca.load("own").unwrap().use_for_node("test", 2.into()).is_err(), "nor does a node start with the last one");
    ca.write_changed("own", NODE_2, |params| params.not_after = (before + DAY).into());
    assert!(node.reload().unwrap() && https.reload().unwrap());
    assert_eq!([node.expires_at(), https.expires_at()], [before + DAY; 2]);
}

#[test]
fn reload_keeps_the_host_of_a_server() {
    let ca = Ca::new();
    ca.write("own", &spec_valid_for(90), None);
    let node = ca.load("own").unwrap();
    node.keep_host("127.0.0.1");
    let https = ServerCertificate::from_files(ca.path("own.pem"), ca.path("own.key")).unwrap().keep_host("127.0.0.1");
    ca.write_changed("own", NODE_2, |_| ());
    for error in [node.reload(), https.reload()] {
        assert!(error.unwrap_err().to_string().contains("does not name 127.0.0.1"));
    }
}

#[test]
fn reload_keeps_all_hosts_of_a_server_on_all_addresses() {
    let ca = Ca::new();
    let write = |hosts: &str| {
        let names = CertificateParams::new(hosts.split(' ').map(str::to_owned).collect::<Vec<_>>()).unwrap();
        ca.write_changed("own", NODE_2, |params| params.subject_alt_names.extend(names.subject_alt_names));
    };
    write("db-1.example.com 10.0.0.5 fd00::5");
    let node = ca.load("own").unwrap();
    node.keep_host("0.0.0.0");
    let https = ServerCertificate::from_files(ca.path("own.pem"), ca.path("own.key")).unwrap().keep_host("[::]");
    for (hosts, lost) in [
        ("10.0.0.5 fd00::5", "db-1.example.com"),
        ("db-1.example.com fd00::5", "10.0.0.5"),
        ("db-1.example.com 10.0.0.5", "fd00::5"),
    ] {
        write(hosts);
        for error in [node.reload(), https.reload()] {
            assert!(error.unwrap_err().to_string().contains(&format!("does not name {lost},")), "{lost}");
        }
    }
    write("*.example.com 10.0.0.5 fd00::5 db-2");
    assert!(node.reload().unwrap() && https.reload().unwrap());
}

#[test]
fn wrong_date_does_not_hide_foreign_ca() {
    let ca = Ca::new();
    let other = Ca::new();
    other.write_file("ca.pem", &ca.read_file("ca.pem"));
    for (flaw, _) in &FLAWS[..2] {
        other.write_changed("own", NODE_2, flaw);
        assert!(other.load("own").unwrap_err().to_string().contains("not issued by a CA"));
    }
}

#[test]
fn renewed_certificate_needs_only_the_nodes_own_name() {
    let ca = Ca::new();
    ca.write_changed("shared", &["raft:node/1", "raft:node/2", "raft:node/3"], |_| ());
    let node = ca.load("shared").unwrap();
    node.use_for_node("test", 2.into()).unwrap();
    ca.write_changed("shared", &["raft:node/1", "raft:node/3"], |_| ());
    assert!(node.reload().unwrap_err().to_string().contains("lacks the name raft:node/2"));
    ca.write_changed("shared", NODE_2, |_| ());
    assert!(node.reload().unwrap());
}

#[test]
fn errors_of_files_name_their_cause() {
    let ca = Ca::new();
    ca.write_changed("of-ca", NODE_2, |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    for file in ["reversed", "locked", "other-type"] {
        ca.write_changed(file, NODE_2, |_| ());
    }
    ca.write_file("reversed.pem", &(ca.read_file("ca.pem") + &ca.read_file("reversed.pem")));
    ca.write_file("locked.key", &ca.read_file("locked.key").replace("PRIVATE", "ENCRYPTED PRIVATE"));
    ca.write_file("other-type.key", "-----BEGIN PRIVATE KEY-----\nMAA=\n-----END PRIVATE KEY-----\n");
    for (file, says) in
        [("of-ca", "CA:TRUE"), ("reversed", "wrong order"), ("locked", "passphrase"), ("other-type", "P-256 or P-384")]
    {
        let error = ca.load(file).unwrap_err().to_string();
        assert!(error.contains(says) && error.contains(file), "{error}");
    }
}

#[test]
fn expiry_of_the_issuing_ca_is_known() {
    let left = Ca::valid_for(2).issue(&spec_valid_for(90)).ca_expires_at().duration_since(SystemTime::now()).unwrap();
    assert!(left > DAY && left <= 2 * DAY, "{left:?}");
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
        let mut asked = Vec::new();
        let mut answered = Vec::new();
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
