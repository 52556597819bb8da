//! Lets other servers in the process of a node, such as an HTTPS server, use the node's certificate.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme};

use super::certificate_files::{CertificateUse, names_in};
use super::certificate_names::CertificateName;
use super::pem_files::crypto_provider;
use super::{Secret, ServerCertificate, Tls, TlsError};

/// Maximum number of host names in a warning.
const LOGGED_HOSTS_MAX: usize = 20;

impl Tls {
    /// Returns the settings of a server for another protocol, such as HTTPS. The server presents the current certificate,
    /// also after its files have changed.
    ///
    /// Clients may present a certificate of a trusted CA, or none. [`names_of`] returns their names.
    pub fn server_config(&self) -> ServerConfig {
        self.record_use(CertificateUse::Server);
        let current = Arc::new(CurrentTlsCredentials { tls: self.clone(), public: None, hints: Vec::new() });
        server_config(Arc::clone(&current) as _, current)
    }

    /// Like [`server_config`](Self::server_config), but only clients that ask for [`Secret::NODE_HOST`] get this certificate. All
    /// others, such as browsers, get `public`.
    #[doc(hidden)]
    pub fn server_config_beside(&self, public: ServerCertificate) -> ServerConfig {
        self.record_use(CertificateUse::Server);
        let hints = self.loaded().clients.root_hint_subjects().to_vec();
        let current = Arc::new(CurrentTlsCredentials { tls: self.clone(), public: Some(public), hints });
        server_config(Arc::clone(&current) as _, current)
    }

    /// Lets a reload refuse a certificate that does not name this host or IP address, if the one in use does. With
    /// `0.0.0.0` or `::`, that holds for all hosts and addresses that the certificate in use names. The holder of a secret
    /// adds the host to its certificate.
    pub fn keep_host(&self, host: &str) {
        if let Some(Err(error)) = parse_host(host).map(|host| self.add_name(CertificateUse::Host(host))) {
            crate::log::error!("the certificate does not name {host}: {error}");
        }
    }
}

pub(super) fn parse_host(host: &str) -> Option<ServerName<'static>> {
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).ok()
}

/// Fails if clients that ask for `host` accept the old certificate and not the new one. A server that listens on all
/// addresses may be reached under every name in its certificate.
pub(super) fn check_keeps_host(
    file: &Path,
    host: &ServerName<'_>,
    old: &CertifiedKey,
    new: &CertifiedKey,
) -> Result<(), TlsError> {
    let lost = match host {
        ServerName::IpAddress(address) if IpAddr::from(*address).is_unspecified() => lost_hosts(old, new).next(),
        host => (names_host(old, host) && !names_host(new, host)).then(|| host.to_str().into_owned()),
    };
    let Some(lost) = lost else { return Ok(()) };
    let reason = format!("it does not name {lost}, where this server is reached; if that is meant, restart it");
    Err(TlsError::Unusable { certificate: file.to_owned(), reason })
}

fn names_host(certified: &CertifiedKey, host: &ServerName<'_>) -> bool {
    webpki::EndEntityCert::try_from(&certified.cert[0])
        .is_ok_and(|own| own.verify_is_valid_for_subject_name(host).is_ok())
}

/// Returns the host names and IP addresses for which the old certificate is valid and the new one is not.
fn lost_hosts<'a>(old: &'a CertifiedKey, new: &'a CertifiedKey) -> impl Iterator<Item = String> + 'a {
    let kept = possible_hosts(new);
    possible_hosts(old).into_iter().filter(move |host| !kept.contains(host)).filter(|host| {
        // A wildcard is no name of a server, and only the same wildcard replaces it.
        parse_host(host).is_none_or(|host| names_host(old, &host) && !names_host(new, &host))
    })
}

/// Returns the host names in a certificate, and all bytes in it that look like an IP address among its names. The library
/// lists no addresses, but [`names_host`] tells which of these are some.
fn possible_hosts(certified: &CertifiedKey) -> BTreeSet<String> {
    let der = &certified.cert[0];
    let names = webpki::EndEntityCert::try_from(der).map(|own| own.valid_dns_names().map(str::to_owned).collect());
    // RFC 5280, 4.2.1.6: an `iPAddress` has the tag 7, which its length and its bytes follow.
    let addresses = (0..der.len()).filter_map(|at| match &der[at..] {
        [0x87, 4, rest @ ..] => rest.first_chunk::<4>().copied().map(IpAddr::from),
        [0x87, 16, rest @ ..] => rest.first_chunk::<16>().copied().map(IpAddr::from),
        _ => None,
    });
    let mut hosts: BTreeSet<String> = names.unwrap_or_default();
    hosts.extend(addresses.map(|address| address.to_string()));
    hosts
}

/// Returns the settings of a server for another protocol. It also speaks TLS 1.2, which is all that some proxies do.
pub(super) fn server_config(clients: Arc<dyn ClientCertVerifier>, own: Arc<dyn ResolvesServerCert>) -> ServerConfig {
    let mut config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("the library has algorithms for its versions")
        .with_client_cert_verifier(clients)
        .with_cert_resolver(own);
    // A resumed session would present no certificate.
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config
}

/// Warns if a server's new certificate lacks host names of the old one. That may be intended, so it is used anyway.
pub(super) fn warn_of_lost_hosts(file: &Path, old: &CertifiedKey, new: &CertifiedKey) {
    let lost: Vec<String> = lost_hosts(old, new).take(LOGGED_HOSTS_MAX).collect();
    if !lost.is_empty() {
        let file = file.display();
        let lost = lost.join(", ");
        crate::log::warn!(
            "the new certificate in {file} does not name {lost}: HTTPS clients that use such a name refuse it"
        );
    }
}

/// Returns the names of nodes and clients in a certificate, which the caller has verified.
pub fn names_of(certificate: &CertificateDer<'_>) -> Vec<CertificateName> {
    names_in(certificate).unwrap_or_default()
}

/// The certificate and the CAs that are in use at the time of a connection.
#[derive(Debug)]
struct CurrentTlsCredentials {
    tls: Tls,
    /// The certificate for the clients that do not ask for a node.
    public: Option<ServerCertificate>,
    /// The CAs that clients are told to be trusted. Without any, a browser offers its user all of their certificates.
    hints: Vec<DistinguishedName>,
}

impl CurrentTlsCredentials {
    fn client_verifier(&self) -> Arc<dyn ClientCertVerifier> {
        Arc::clone(&self.tls.loaded().clients)
    }
}

impl ResolvesServerCert for CurrentTlsCredentials {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        match &self.public {
            Some(public) if hello.server_name() != Some(Secret::NODE_HOST) => public.resolve(hello),
            Some(_) | None => Some(Arc::clone(&self.tls.loaded().certified)),
        }
    }
}

impl ClientCertVerifier for CurrentTlsCredentials {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// The hints are empty unless browsers come, because the CAs may change. Clients then choose their certificate themselves.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.client_verifier().verify_client_cert(certificate, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client_verifier().verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client_verifier().verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.client_verifier().supported_verify_schemes()
    }
}
