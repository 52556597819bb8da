//! Certificates for nodes that are processes, and for the client that measures them.

use std::io;
use std::path::Path;

use raft_actor::StateMachine;
use raft_transport::client::ClientBuilder;

/// The name of the client.
#[cfg(feature = "tls")]
const CLIENT: &str = "bench";

/// Creates the certificates in a directory.
#[cfg(feature = "tls")]
pub(super) fn create(dir: &Path, cluster: &str, nodes: u64) -> io::Result<()> {
    use std::io::Write;

    use raft_transport::tls::CertificateName;
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, PKCS_ECDSA_P256_SHA256, SanType};

    let issue_all = || -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        // `raftctl cert` uses the same curve.
        let new_key = || KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256);
        let mut ca = CertificateParams::default();
        let ca_key = new_key()?;
        ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        std::fs::create_dir_all(dir)?;
        std::fs::write(dir.join("ca.pem"), ca.self_signed(&ca_key)?.pem())?;
        let issuer = Issuer::new(ca, ca_key);
        let nodes = (1..=nodes).map(|id| (format!("node-{id}"), CertificateName::node(cluster, id)));
        for (file, name) in nodes.chain([(format!("client-{CLIENT}"), CertificateName::client(cluster, CLIENT))]) {
            let mut params = CertificateParams::default();
            let key = new_key()?;
            params.distinguished_name.push(DnType::CommonName, &file);
            params.subject_alt_names.push(SanType::URI(name.to_string().try_into()?));
            std::fs::write(dir.join(format!("{file}.pem")), params.signed_by(&key, &issuer)?.pem())?;
            // Only its owner can read a file that was created as a temporary one.
            let mut key_file = tempfile::NamedTempFile::new_in(dir)?.persist(dir.join(format!("{file}.key")))?;
            key_file.write_all(key.serialize_pem().as_bytes())?;
        }
        Ok(())
    };
    issue_all().map_err(io::Error::other)
}

/// Configures the client to use TLS with its certificate from `dir`.
#[cfg(feature = "tls")]
pub(super) fn configure_client<S: StateMachine>(dir: &Path, client: ClientBuilder<S>) -> io::Result<ClientBuilder<S>> {
    let file = |end: &str| dir.join(format!("client-{CLIENT}.{end}"));
    let tls = raft_transport::tls::Tls::from_files(dir.join("ca.pem"), file("pem"), file("key"));
    Ok(client.tls(tls.map_err(io::Error::other)?))
}

#[cfg(not(feature = "tls"))]
pub(super) fn create(_: &Path, _: &str, _: u64) -> io::Result<()> {
    Err(io::Error::other("this program was built without TLS; build it with --features bench,tls"))
}

#[cfg(not(feature = "tls"))]
pub(super) fn configure_client<S: StateMachine>(_: &Path, client: ClientBuilder<S>) -> io::Result<ClientBuilder<S>> {
    Ok(client)
}
