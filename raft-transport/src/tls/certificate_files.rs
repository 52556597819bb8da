//! Loads the certificates and the key of a node or client from their files, and verifies them as others will.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use raft_actor::NodeId;
use tokio_rustls::rustls::client::danger::ServerCertVerifier;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, RootCertStore, ServerConfig, version};

use super::certificate_names::CertificateName;
use super::error_text::describe_error;
use super::handshake_errors::TlsProblem;
use super::pem_files::{PemFile, crypto_provider};
use super::validity::Validity;
use super::verifier::NodeVerifier;
use super::{Secret, TlsError, server, stream};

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

/// What a certificate is used for. A new one has to be fit for the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CertificateUse {
    Node {
        cluster: String,
        node: NodeId,
    },
    Client {
        cluster: String,
    },
    /// A server for another protocol presents it.
    Server,
    /// Clients of that server expect it to name this host.
    Host(ServerName<'static>),
}

/// The contents of the certificate and key files, and the TLS settings that were built from them.
#[derive(Debug)]
pub(super) struct LoadedTls {
    /// The files of the CAs, of the certificate and of the key, to notice when they change.
    contents: [PemFile; 3],
    /// The secret from which they were issued, if they are no files.
    pub(super) secret: Option<Secret>,
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    /// The certificate and its key.
    pub(super) certified: Arc<CertifiedKey>,
    /// Checks the certificates of clients.
    pub(super) clients: Arc<dyn ClientCertVerifier>,
    pub(super) names: Vec<CertificateName>,
    pub(super) validity: Validity,
    /// When the CA expires that has issued the certificate.
    pub(super) ca_expires_at: SystemTime,
    /// Why those who connect to the holder would refuse the certificate. A client's may have such a reason.
    refused_as_server: Option<Error>,
}

impl TlsFiles {
    /// Loads the files. Accepts wrong dates, because the certificate can be replaced while the node runs.
    pub(super) fn load(&self) -> Result<LoadedTls, TlsError> {
        LoadedTls::new(self.read()?)
    }

    /// Loads the files again. Returns `None` if they are still the same. Fails unless others would accept the new
    /// certificate now, for all `uses` of the old one.
    pub(super) fn reload_if_changed(
        &self,
        before: &LoadedTls,
        uses: &[CertificateUse],
    ) -> Result<Option<LoadedTls>, TlsError> {
        let contents = self.read()?;
        if contents == before.contents {
            return Ok(None);
        }
        let loaded = LoadedTls::new(contents)?;
        if loaded.certified.cert != before.certified.cert {
            loaded.validity.check_now().map_err(|error| loaded.unusable(describe_error(&error)))?;
        }
        let needed = match uses {
            // The holder is not known yet, so any of the old names may be its own.
            [] => {
                let keeps_a_name = before.names.iter().any(|name| loaded.names.contains(name));
                if keeps_a_name { None } else { before.names.first().cloned() }
            }
            uses => uses.iter().find_map(|used| loaded.missing_name(used, before)),
        };
        if let Some(name) = needed {
            return Err(TlsError::OtherName { certificate: self.certificate.clone(), name });
        }
        if uses.iter().any(|used| !matches!(used, CertificateUse::Client { .. })) {
            loaded.check_as_server()?;
        }
        for used in uses {
            if let CertificateUse::Host(host) = used {
                server::check_keeps_host(&self.certificate, host, &before.certified, &loaded.certified)?;
            }
        }
        if (loaded.ca_expires_at..before.ca_expires_at).contains(&SystemTime::now()) {
            return Err(loaded.unusable(format!("its CA in {} has expired", self.ca.display())));
        }
        loaded.log_change_of_cas(before)?;
        Ok(Some(loaded))
    }

    fn read(&self) -> Result<[PemFile; 3], TlsError> {
        Ok([PemFile::read(&self.ca)?, PemFile::read(&self.certificate)?, PemFile::read(&self.key)?])
    }
}

impl LoadedTls {
    pub(super) fn new(contents: [PemFile; 3]) -> Result<Self, TlsError> {
        let [ca, certificate, key] = &contents;
        let refused = |error: Error| match TlsProblem::from_rustls(&error) {
            TlsProblem::ForeignCa => TlsError::OtherCa { certificate: certificate.path().into(), ca: ca.path().into() },
            _ => certificate.unusable(describe_error(&error)),
        };
        let provider = Arc::new(crypto_provider());
        let cas = ca.certificates()?;
        let mut roots = RootCertStore::empty();
        for trusted in &cas {
            roots.add(trusted.clone()).map_err(|_| ca.malformed("certificate"))?;
        }
        if ca.text().contains("PRIVATE KEY-----") && ca.path() != key.path() {
            crate::log::warn!("{} contains a private key, and should have certificates only", ca.path().display());
        }
        let roots = Arc::new(roots);
        let certified = Arc::new(certificate.with_key(key)?);
        let own = &certified.cert[0];
        let between = &certified.cert[1..];

        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider)).build();
        let clients = clients.map_err(|_| ca.malformed("certificate"))?;
        let as_client = |at| clients.verify_client_cert(own, between, at).map(drop);
        let validity = Validity::of_chain(as_client).map_err(refused)?;
        let servers = NodeVerifier::new(Arc::clone(&roots), &provider);
        let unchecked_name = ServerName::from(std::net::IpAddr::from([0, 0, 0, 0]));
        let as_server = |at| servers.verify_server_cert(own, between, &unchecked_name, &[], at).map(drop);
        let refused_as_server = Validity::of_chain(as_server).err();

        let names = names_in(own).map_err(refused)?;
        let ca_expires_at = issuer_expiry(&cas, &certified.cert).unwrap_or(validity.expires_at);
        let configs = server_and_client_configs(&provider, roots, Arc::clone(&clients), Arc::clone(&certified));
        let (server, client) = configs.map(|(server, client)| (Arc::new(server), Arc::new(client))).map_err(refused)?;
        let secret = None;
        Ok(Self {
            contents,
            secret,
            server,
            client,
            certified,
            clients,
            names,
            validity,
            ca_expires_at,
            refused_as_server,
        })
    }

    /// Logs how the trusted CAs differ from those `before`.
    pub(super) fn log_change_of_cas(&self, before: &Self) -> Result<(), TlsError> {
        let ca = &self.contents[0];
        let path = ca.path().display();
        let own = &self.certified.cert[0];
        let between = &self.certified.cert[1..];
        // All holders may get a new CA at the same time, so this is no reason to refuse it.
        if Validity::of_chain(|at| before.clients.verify_client_cert(own, between, at).map(drop)).is_err() {
            crate::log::warn!("the new certificate has a new CA; others refuse it until they have {path}");
        }
        if *ca != before.contents[0] {
            let count = ca.certificates()?.len();
            crate::log::info!("the number of trusted CAs in {path} is now {count}");
        }
        Ok(())
    }

    /// Fails unless other nodes would accept this certificate as that of `node`, apart from its dates.
    pub(super) fn check_as_node(&self, cluster: &str, node: NodeId) -> Result<(), TlsError> {
        let is_node = stream::check_is_node(&self.names, node, cluster);
        is_node.map_err(|mismatch| self.unusable(TlsProblem::from(mismatch).to_string()))?;
        self.check_as_server()
    }

    fn check_as_server(&self) -> Result<(), TlsError> {
        self.refused_as_server.as_ref().map_or(Ok(()), |error| Err(self.unusable(describe_error(error))))
    }

    /// Returns the name that this certificate would need for a use of the one `before` it.
    fn missing_name(&self, used: &CertificateUse, before: &Self) -> Option<CertificateName> {
        let fits = |name: &&CertificateName| match used {
            CertificateUse::Node { cluster, node } => name.is_node(cluster, *node),
            CertificateUse::Client { cluster } => name.is_client(cluster),
            CertificateUse::Server | CertificateUse::Host(_) => false,
        };
        if self.names.iter().any(|name| fits(&name)) {
            return None;
        }
        before.names.iter().find(fits).cloned()
    }

    fn unusable(&self, reason: String) -> TlsError {
        self.contents[1].unusable(reason)
    }
}

/// Returns the names of nodes and clients in a certificate.
pub(super) fn names_in(certificate: &CertificateDer<'_>) -> Result<Vec<CertificateName>, Error> {
    let parsed = webpki::EndEntityCert::try_from(certificate);
    let parsed = parsed.map_err(|_| Error::InvalidCertificate(CertificateError::BadEncoding))?;
    Ok(parsed.valid_uri_names().filter_map(|uri| uri.parse().ok()).collect())
}

/// Returns when the last of the `cas` expires that have issued a certificate of `chain`. Other CAs in the file do not
/// matter to this holder.
fn issuer_expiry(cas: &[CertificateDer<'_>], chain: &[CertificateDer<'_>]) -> Option<SystemTime> {
    let chain: Vec<_> = chain.iter().filter_map(|link| webpki::EndEntityCert::try_from(link).ok()).collect();
    let is_issuer = |ca: &&CertificateDer<'_>| {
        webpki::EndEntityCert::try_from(*ca).is_ok_and(|ca| chain.iter().any(|link| link.issuer() == ca.subject()))
    };
    let dates = cas.iter().filter(is_issuer).filter_map(|ca| Validity::of_certificates(std::slice::from_ref(ca)).ok());
    dates.map(|dates| dates.expires_at).max()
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
