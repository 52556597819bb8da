//! Creates keys and certificates.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use raft_transport::tls::{CertificateName, Tls};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use serde_json::{Value, json};

use super::options::{CaDirectory, IssueOptions, Kind};
use crate::errors::Failure;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long a CA is valid.
const CA_DAYS: u32 = 3650;
/// How long ago a new certificate became valid, for nodes whose clocks are behind.
const CLOCKS_BEHIND: Duration = Duration::from_secs(3600);

/// A new certificate and its key.
pub(super) struct IssuedCert {
    certificate: PathBuf,
    key: PathBuf,
    /// Path of the certificate of the issuing CA. `None` if the new certificate is itself a CA.
    ca: Option<PathBuf>,
    is_node: bool,
}

impl IssuedCert {
    pub(super) fn json(&self) -> Value {
        json!({ "certificate": self.certificate, "key": self.key, "ca": self.ca })
    }
}

impl fmt::Display for IssuedCert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let certificate = self.certificate.display();
        let key = self.key.display();
        match &self.ca {
            Some(ca) if self.is_node => write!(
                f,
                "created {certificate}; give its node --tls-ca {} --tls-cert {certificate} --tls-key {key}",
                ca.display()
            ),
            Some(ca) => write!(f, "created {certificate} and {key}; the client also needs {}", ca.display()),
            None => write!(
                f,
                "created {certificate}, which every node and client needs, and {key}, which issues certificates: keep it \
                 on this machine only"
            ),
        }
    }
}

pub(super) fn create(kind: &Kind) -> Result<Vec<IssuedCert>, Failure> {
    match kind {
        Kind::Ca(place) => Ok(vec![create_ca(place)?]),
        Kind::Node { ids, host, terms } => {
            let mut hosts: Vec<String> = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
            hosts.extend(host.iter().cloned());
            let usages = [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
            let node = |id: &u64| {
                let params = leaf_params(&CertificateName::node(&terms.cluster, *id), &hosts, &usages)?;
                issue(terms, &format!("node-{id}"), params)
            };
            ids.iter().map(node).collect()
        }
        Kind::Client { name, terms } => {
            let usages = [ExtendedKeyUsagePurpose::ClientAuth];
            let params = leaf_params(&CertificateName::client(&terms.cluster, name), &[], &usages)?;
            Ok(vec![issue(terms, &format!("client-{name}"), params)?])
        }
    }
}

fn create_ca(place: &CaDirectory) -> Result<IssuedCert, Failure> {
    let key = new_key()?;
    let certificate = with_validity_days(ca_params(&key), CA_DAYS).self_signed(&key).map_err(issue_error)?;
    write_cert_and_key(&place.dir, "ca", &certificate.pem(), &key, None)
}

/// Returns the settings of the CA with this key. Its name depends on the key alone, so the key is enough to issue
/// certificates.
fn ca_params(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    let id: String = params.key_identifier(key).iter().take(4).map(|byte| format!("{byte:02x}")).collect();
    params.distinguished_name = distinguished_name(&format!("raft-actor CA {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// Returns the settings of a certificate for a node or client.
fn leaf_params(
    name: &CertificateName,
    hosts: &[String],
    usages: &[ExtendedKeyUsagePurpose],
) -> Result<CertificateParams, Failure> {
    let mut params = CertificateParams::new(hosts).map_err(issue_error)?;
    let name = name.to_string();
    params.distinguished_name = distinguished_name(&name);
    params.subject_alt_names.push(SanType::URI(name.try_into().map_err(issue_error)?));
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = usages.to_vec();
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn distinguished_name(name: &str) -> DistinguishedName {
    let mut named = DistinguishedName::new();
    named.push(DnType::CommonName, name);
    named
}

fn with_validity_days(mut params: CertificateParams, days: u32) -> CertificateParams {
    let now = SystemTime::now();
    params.not_before = (now - CLOCKS_BEHIND).into();
    params.not_after = (now + days * DAY).into();
    params
}

/// Issues a certificate with a new key.
fn issue(terms: &IssueOptions, file: &str, params: CertificateParams) -> Result<IssuedCert, Failure> {
    let dir = &terms.place.dir;
    let ca_file = dir.join("ca.pem");
    let ca_key = dir.join("ca.key");
    let ca_pem = raft_actor_server::internal::read_text_file(&ca_key)
        .map_err(|source| Failure::NoCa { path: ca_key.clone(), source })?;
    let ca_key = KeyPair::from_pem(&ca_pem).map_err(|_| {
        Failure::Unissued(format!("{} is no key of raftctl cert ca, or has a passphrase", ca_key.display()))
    })?;
    let issuer = Issuer::new(ca_params(&ca_key), ca_key);
    let key = new_key()?;
    let certificate = with_validity_days(params, terms.days).signed_by(&key, &issuer).map_err(issue_error)?;
    let created =
        write_cert_and_key(terms.out.as_ref().unwrap_or(dir), file, &certificate.pem(), &key, Some(ca_file.clone()))?;
    // Check the new certificate against the CA. This fails if another tool has created the CA, because the CA then has
    // another name than the one derived from its key.
    if let Err(error) = Tls::from_files(ca_file, &created.certificate, &created.key) {
        let _ = fs::remove_file(&created.certificate);
        let _ = fs::remove_file(&created.key);
        return Err(Failure::Certificate(error));
    }
    Ok(created)
}

/// Creates a key. Nodes sign and verify with this curve several times faster than with the default one of the library.
fn new_key() -> Result<KeyPair, Failure> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(issue_error)
}

fn issue_error(error: rcgen::Error) -> Failure {
    Failure::Unissued(error.to_string())
}

/// Writes a certificate and its key to new files.
fn write_cert_and_key(
    dir: &Path,
    file: &str,
    certificate: &str,
    key: &KeyPair,
    ca: Option<PathBuf>,
) -> Result<IssuedCert, Failure> {
    let certificate_path = dir.join(format!("{file}.pem"));
    let is_node = file.starts_with("node-");
    let created = IssuedCert { certificate: certificate_path, key: dir.join(format!("{file}.key")), ca, is_node };
    let fail = |path: &Path| {
        let path = path.to_owned();
        |source| Failure::CertificateFile { path, source }
    };
    fs::create_dir_all(dir).map_err(fail(dir))?;
    let mut key_file = create_file(&created.key, 0o600).map_err(fail(&created.key))?;
    let written = create_file(&created.certificate, 0o644).and_then(|mut file| file.write_all(certificate.as_bytes()));
    written.and_then(|()| key_file.write_all(key.serialize_pem().as_bytes())).map_err(|source| {
        // Remove the key file, because the key and its certificate could not both be written.
        let _ = fs::remove_file(&created.key);
        fail(&created.certificate)(source)
    })?;
    Ok(created)
}

/// Creates a file that does not exist yet.
fn create_file(path: &Path, mode: u32) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    #[cfg(not(unix))]
    let _ = mode;
    options.open(path)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::options::{Command, RaftCtl};

    fn run(dir: &Path, args: &str) -> Result<Vec<IssuedCert>, String> {
        let words = format!("raftctl cert {args} --dir {}", dir.display());
        match RaftCtl::try_parse_from(words.split(' ')).map_err(|error| error.to_string())?.command {
            Command::Cert(cert) => create(&cert.kind).map_err(|error| error.to_string()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn three_commands_create_all_certificates() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path().join("certs");
        assert!(run(&dir, "node 1 --cluster demo").err().expect("no CA").contains("raftctl cert ca"));
        run(&dir, "ca").expect("a CA");
        let nodes = run(&dir, "node 1 2 --cluster demo --host db1.example --days 30").expect("certificates");
        let client = run(&dir, "client billing --cluster demo").expect("a certificate");
        let names = nodes.iter().chain(&client).map(|created| {
            let ca = created.ca.as_ref().expect("a CA");
            let tls = Tls::from_files(ca, &created.certificate, &created.key).expect("they belong together");
            tls.names().iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        });
        let names: Vec<String> = names.collect();
        assert_eq!(names, ["raft:demo/node/1", "raft:demo/node/2", "raft:demo/client/billing"]);
        #[cfg(unix)]
        for key in ["ca.key", "node-1.key", "client-billing.key"] {
            use std::os::unix::fs::PermissionsExt;
            let mode = fs::metadata(dir.join(key)).expect("it exists").permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{key}");
        }
    }

    #[test]
    fn existing_files_and_invalid_names_are_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        run(dir.path(), "ca").expect("a CA");
        run(dir.path(), "node 1 --cluster demo").expect("a certificate");
        let before = fs::read(dir.path().join("node-1.key")).expect("a key");
        let said = run(dir.path(), "node 1 --cluster demo").err().expect("it exists");
        assert!(said.contains("node-1.key") && said.contains("--out"), "{said}");
        assert!(run(dir.path(), "ca").is_err());
        assert_eq!(fs::read(dir.path().join("node-1.key")).expect("a key"), before);
        for host in ["db-1:8101", "https://db-1", "db-1,"] {
            assert!(run(dir.path(), &format!("node 2 --cluster demo --host {host}")).is_err(), "{host}");
        }
        assert!(run(dir.path(), "client ../x --cluster demo").is_err());
        let elsewhere = dir.path().join("new").display().to_string();
        run(dir.path(), &format!("node 1 --cluster demo --out {elsewhere}")).expect("a new directory");
    }
}
