//! Writes the files of keys and certificates. The key of a CA is a secret, so [`Secret`] issues all of them.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_transport::tls::rustls::RootCertStore;
use raft_transport::tls::rustls::pki_types::CertificateDer;
use raft_transport::tls::rustls::pki_types::pem::PemObject;
use raft_transport::tls::{CertificateName, PemFile, Secret, Tls, TlsError};
use serde_json::{Value, json};

use super::options::{IssueOptions, Kind};
use crate::command_line::CommandLine;
use crate::errors::Failure;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long a CA is valid.
const CA_DAYS: u32 = 3650;

/// A new certificate and its key.
pub(super) struct IssuedCert {
    certificate: PathBuf,
    /// `None` for the CAs of a secret, which is their key.
    key: Option<PathBuf>,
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
        let Some(key_path) = &self.key else {
            return write!(f, "{certificate} has the CAs of the secret, with which a client recognizes the nodes");
        };
        let key = key_path.display();
        match &self.ca {
            Some(ca) if self.is_node => {
                let options = CommandLine::default().path("--tls-ca", ca).path("--tls-cert", &self.certificate);
                write!(f, "created {certificate}; give its node {}", options.path("--tls-key", key_path))
            }
            Some(ca) => write!(f, "created {certificate} and {key}; the client also needs {}", ca.display()),
            None => write!(
                f,
                "created {certificate}, which every node and client needs, and {key}, which issues certificates: keep it \
                 on this machine only"
            ),
        }
    }
}

/// Without the file of a `secret`, the CA in the options' directory issues the certificates.
pub(super) fn create(kind: &Kind, secret: Option<&Path>) -> Result<Vec<IssuedCert>, Failure> {
    let secret = secret.map(Secret::from_file).transpose().map_err(Failure::TlsFile)?;
    match (kind, &secret) {
        (Kind::Ca(place), None) => Ok(vec![create_ca(&place.dir)?]),
        (Kind::Ca(place), Some(secret)) => {
            Ok(vec![IssuedCert { certificate: write_cas(secret, &place.dir)?, key: None, ca: None, is_node: false }])
        }
        (Kind::Node { ids, host, terms }, secret) => {
            let mut hosts: Vec<String> = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
            hosts.extend(host.iter().cloned());
            hosts.extend(secret.is_some().then(|| Secret::NODE_HOST.to_owned()));
            let node = |id: &u64| {
                let name = CertificateName::node(&terms.cluster, *id);
                issue(secret.as_ref(), terms, &format!("node-{id}"), &name, &hosts)
            };
            ids.iter().map(node).collect()
        }
        (Kind::Client { role: None, .. }, Some(_)) => Err(Failure::NoRole),
        (Kind::Client { name, role, terms }, secret) => {
            let client =
                role.iter().copied().fold(CertificateName::client(&terms.cluster, name), CertificateName::with_role);
            Ok(vec![issue(secret.as_ref(), terms, &format!("client-{name}"), &client, &[])?])
        }
    }
}

fn create_ca(dir: &Path) -> Result<IssuedCert, Failure> {
    let key = dir.join("ca.key");
    let certificate = dir.join("ca.pem");
    write_key_and_certificate(&key, &Secret::generate().map_err(Failure::TlsFile)?, &certificate, || {
        Secret::from_file(&key)?.ca_certificates(Some(CA_DAYS * DAY))
    })?;
    Ok(IssuedCert { certificate, key: Some(key), ca: None, is_node: false })
}

/// Writes the CAs of a secret to `ca.pem`, unless that file has them already. Returns its path.
fn write_cas(secret: &Secret, dir: &Path) -> Result<PathBuf, Failure> {
    let path = dir.join("ca.pem");
    let cas = secret.ca_certificates(None).map_err(Failure::TlsFile)?;
    if !path.exists() {
        return write_file(&path, &cas, 0o644).map(|()| path);
    }
    // The signatures differ each time, so only the names and the keys are compared.
    let anchors = |text: &str| {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(CertificateDer::pem_slice_iter(text.as_bytes()).flatten());
        store.roots
    };
    let present = anchors(PemFile::read(&path).map_err(Failure::TlsFile)?.text());
    let wanted = anchors(&cas);
    let is_same = present.len() == wanted.len() && wanted.iter().all(|ca| present.contains(ca));
    if is_same { Ok(path) } else { Err(Failure::OtherCas { path }) }
}

/// Issues a certificate with a new key.
fn issue(
    secret: Option<&Secret>,
    terms: &IssueOptions,
    file: &str,
    name: &CertificateName,
    hosts: &[String],
) -> Result<IssuedCert, Failure> {
    let dir = &terms.place.dir;
    let out = terms.out.as_ref().unwrap_or(dir);
    let (issuer, ca) = match secret {
        Some(secret) => (secret.clone(), write_cas(secret, out)?),
        None => (read_ca_key(dir)?, dir.join("ca.pem")),
    };
    let issued = issuer.issue(name, hosts, Some(terms.days * DAY)).map_err(Failure::TlsFile)?;
    let key = out.join(format!("{file}.key"));
    let certificate = out.join(format!("{file}.pem"));
    write_key_and_certificate(&key, &issued.key, &certificate, || Ok(issued.certificate.clone()))?;
    // Check the new certificate against the CA. This fails if another tool has created the CA, because the CA then has
    // another name than the one derived from its key.
    if let Err(error) = Tls::from_files(&ca, &certificate, &key) {
        let _ = fs::remove_file(&certificate);
        let _ = fs::remove_file(&key);
        return Err(Failure::Certificate(error));
    }
    Ok(IssuedCert { certificate, key: Some(key), ca: Some(ca), is_node: !hosts.is_empty() })
}

fn read_ca_key(dir: &Path) -> Result<Secret, Failure> {
    Secret::from_file(dir.join("ca.key")).map_err(|error| match error {
        TlsError::Unreadable { path, source, .. } => Failure::NoCa { path, source },
        error => Failure::Certificate(error),
    })
}

/// Writes a key and then its certificate to new files. Leaves no key without a certificate.
fn write_key_and_certificate(
    key_path: &Path,
    key: &str,
    path: &Path,
    certificate: impl FnOnce() -> Result<String, TlsError>,
) -> Result<(), Failure> {
    write_file(key_path, key, 0o600)?;
    let written = certificate().map_err(Failure::TlsFile).and_then(|text| write_file(path, &text, 0o644));
    written.inspect_err(|_| _ = fs::remove_file(key_path))
}

fn write_file(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        create_file(path, mode)?.write_all(text.as_bytes()).inspect_err(|_| _ = fs::remove_file(path))
    };
    write().map_err(|source| Failure::CertificateFile { path: path.to_owned(), source })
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
        let options = RaftCtl::try_parse_from(words.split(' ')).map_err(|error| error.to_string())?;
        match options.command {
            Command::Cert(cert) => {
                create(&cert.kind, options.credentials.secret.as_deref()).map_err(|error| error.to_string())
            }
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
            let tls = Tls::from_files(ca, &created.certificate, created.key.as_ref().expect("a key"))
                .expect("they belong together");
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
    fn printed_options_quote_their_paths() {
        let [certificate, key, ca] = ["a b/1.pem", "a b/1.key", "a b/ca.pem"].map(PathBuf::from);
        let text = IssuedCert { certificate, key: Some(key), ca: Some(ca), is_node: true }.to_string();
        assert!(text.ends_with(" --tls-ca 'a b/ca.pem' --tls-cert 'a b/1.pem' --tls-key 'a b/1.key'"), "{text}");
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
