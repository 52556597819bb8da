//! Loads the certificates and the key of a node or client from their files, and checks them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, RootCertStore, ServerConfig, version};

use super::certificate_names::CertificateName;
use super::handshake_errors::TlsProblem;
use super::verifier::NodeVerifier;

/// A time after every date in a certificate: the end of the year 9999.
const END_OF_TIME: Duration = Duration::from_secs(253_402_300_800);

/// The paths of the three TLS files of a node or client.
#[derive(Debug, Clone)]
pub(super) struct TlsFiles {
    /// The certificates of the CAs that this side trusts.
    pub(super) ca: PathBuf,
    /// The certificate of this side, followed by those between it and the CA.
    pub(super) certificate: PathBuf,
    /// The private key of this side.
    pub(super) key: PathBuf,
}

/// Why the files of a certificate cannot be used. The text says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Unreadable {
        /// Path of the file that cannot be read.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file does not contain what it should.
    #[error("{path} has no {wanted} in PEM format, or a damaged one")]
    Malformed {
        /// Path of the file whose content is missing or damaged.
        path: PathBuf,
        /// What the file should contain: "certificate" or "private key".
        wanted: &'static str,
    },
    /// The private key belongs to another certificate.
    #[error("the key in {key} does not belong to the certificate in {certificate}")]
    OtherKey {
        /// The file with the key.
        key: PathBuf,
        /// The file with the certificate.
        certificate: PathBuf,
    },
    /// The CA of this side's own certificate is not in the CA file.
    #[error("the certificate in {certificate} was not issued by a CA in {ca}: nodes would not trust each other")]
    OtherCa {
        /// The file with the certificate.
        certificate: PathBuf,
        /// The file with the CAs.
        ca: PathBuf,
    },
    /// A file was replaced by the certificate of another node or client.
    #[error("the new certificate in {certificate} lacks the name {name}, which the one in use has")]
    OtherName {
        /// The file with the certificate.
        certificate: PathBuf,
        /// The name that the certificate in use has, and the new one lacks.
        name: CertificateName,
    },
    /// The TLS library refuses the certificate or its key.
    #[error("the certificate in {certificate} cannot be used: {reason}")]
    Unusable {
        /// The file with the certificate.
        certificate: PathBuf,
        /// The error of the TLS library.
        reason: String,
    },
}

/// The contents of the certificate and key files, and the TLS settings that were built from them.
#[derive(Debug)]
pub(super) struct LoadedTls {
    /// The bytes of the files, to notice when they change.
    contents: [Vec<u8>; 3],
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    /// The certificate and its key.
    pub(super) certified: Arc<CertifiedKey>,
    /// Checks the certificates of clients.
    pub(super) clients: Arc<dyn ClientCertVerifier>,
    pub(super) names: Vec<CertificateName>,
    pub(super) expires_at: SystemTime,
}

impl TlsFiles {
    pub(super) fn load(&self) -> Result<LoadedTls, TlsError> {
        self.build_from_contents(self.read()?)
    }

    /// Loads the files again. Returns `None` if they are still the same.
    pub(super) fn reload_if_changed(&self, before: &LoadedTls) -> Result<Option<LoadedTls>, TlsError> {
        let contents = self.read()?;
        if contents == before.contents {
            return Ok(None);
        }
        let loaded = self.build_from_contents(contents)?;
        match before.names.iter().find(|name| !loaded.names.contains(name)) {
            Some(name) => Err(TlsError::OtherName { certificate: self.certificate.clone(), name: name.clone() }),
            None => Ok(Some(loaded)),
        }
    }

    fn read(&self) -> Result<[Vec<u8>; 3], TlsError> {
        let read =
            |path: &Path| fs::read(path).map_err(|source| TlsError::Unreadable { path: path.to_owned(), source });
        Ok([read(&self.ca)?, read(&self.certificate)?, read(&self.key)?])
    }

    fn build_from_contents(&self, contents: [Vec<u8>; 3]) -> Result<LoadedTls, TlsError> {
        let [ca, certificate, key] = &contents;
        let provider = Arc::new(crypto_provider());
        let mut roots = RootCertStore::empty();
        for trusted in parse_certificates(ca).ok_or_else(|| malformed_file_error(&self.ca, "certificate"))? {
            roots.add(trusted).map_err(|_| malformed_file_error(&self.ca, "certificate"))?;
        }
        let chain =
            parse_certificates(certificate).ok_or_else(|| malformed_file_error(&self.certificate, "certificate"))?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| malformed_file_error(&self.key, "private key"))?;
        let names = names_in(&chain[0]).map_err(|error| self.unusable_files_error(&error))?;

        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider)).build();
        let clients = clients.map_err(|error| self.unusable_files_error(&Error::General(error.to_string())))?;
        self.verify_own_certificate(&*clients, &chain)?;
        let expires_at = SystemTime::UNIX_EPOCH + expiry(&*clients, &chain);
        let certified = CertifiedKey::from_der(chain, key, &provider).map_err(|error| match error {
            Error::InconsistentKeys(_) => {
                TlsError::OtherKey { key: self.key.clone(), certificate: self.certificate.clone() }
            }
            error => self.unusable_files_error(&error),
        })?;
        let certified = Arc::new(certified);
        let configs = server_and_client_configs(&provider, roots, Arc::clone(&clients), Arc::clone(&certified));
        let (server, client) = configs.map_err(|error| self.unusable_files_error(&error))?;
        let (server, client) = (Arc::new(server), Arc::new(client));
        Ok(LoadedTls { contents, server, client, certified, clients, names, expires_at })
    }

    /// Verifies this side's certificate as the other side will. Ignores its dates, because an expired certificate can
    /// be replaced while the node runs.
    fn verify_own_certificate(
        &self,
        clients: &dyn ClientCertVerifier,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), TlsError> {
        match clients.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()) {
            Ok(_) => Ok(()),
            Err(error) => match TlsProblem::from_rustls(&error) {
                TlsProblem::Expired => Ok(()),
                TlsProblem::ForeignCa => {
                    Err(TlsError::OtherCa { certificate: self.certificate.clone(), ca: self.ca.clone() })
                }
                _ => Err(self.unusable_files_error(&error)),
            },
        }
    }

    fn unusable_files_error(&self, error: &Error) -> TlsError {
        TlsError::Unusable { certificate: self.certificate.clone(), reason: error.to_string() }
    }
}

/// Returns the algorithms to use.
#[allow(deprecated, reason = "only for its lack of post-quantum algorithms; the alternative takes minutes to build")]
pub(super) fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}

fn malformed_file_error(path: &Path, wanted: &'static str) -> TlsError {
    TlsError::Malformed { path: path.to_owned(), wanted }
}

/// Returns the certificates in a PEM file, or `None` if there is none, or a damaged one.
fn parse_certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().ok()?;
    (!certificates.is_empty()).then_some(certificates)
}

/// Returns the names of nodes and clients in a certificate.
pub(super) fn names_in(certificate: &CertificateDer<'_>) -> Result<Vec<CertificateName>, Error> {
    let parsed = webpki::EndEntityCert::try_from(certificate);
    let parsed = parsed.map_err(|_| Error::InvalidCertificate(CertificateError::BadEncoding))?;
    Ok(parsed.valid_uri_names().filter_map(|uri| uri.parse().ok()).collect())
}

/// Returns when others begin to refuse a certificate, or one of those between it and the CA.
fn expiry(clients: &dyn ClientCertVerifier, chain: &[CertificateDer<'_>]) -> Duration {
    let mut at = END_OF_TIME;
    // Each error names the expiry of one certificate in the chain. Verify again at that time, to find one that expires
    // earlier.
    while let Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) =
        clients.verify_client_cert(&chain[0], &chain[1..], UnixTime::since_unix_epoch(at))
        && not_after.as_secs() < at.as_secs()
    {
        at = Duration::from_secs(not_after.as_secs());
    }
    at
}

/// Returns the settings for accepting connections and for opening them. Both use TLS 1.3 only, and a certificate on each
/// side. Without tickets, no session is resumed, so every connection checks the certificates; connections last long.
fn server_and_client_configs(
    provider: &Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    clients: Arc<dyn ClientCertVerifier>,
    certified: Arc<CertifiedKey>,
) -> Result<(ServerConfig, ClientConfig), Error> {
    let certified = Arc::new(SingleCertAndKey::from(certified));
    let mut server = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(clients)
        .with_cert_resolver(Arc::clone(&certified) as _);
    server.send_tls13_tickets = 0;
    let client = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(NodeVerifier::new(roots, provider)))
        .with_client_cert_resolver(certified);
    Ok((server, client))
}
