//! Lets other servers in the process of a node, such as an HTTPS server, use the node's certificate.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{ClientHello, ResolvesServerCert};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme, version};

use super::Tls;
use super::certificate_files::{crypto_provider, names_in};
use super::certificate_names::CertificateName;

impl Tls {
    /// Returns the settings of a server for another protocol, such as HTTPS. The server presents the current certificate,
    /// also after its files have changed.
    ///
    /// Clients may present a certificate of a trusted CA, or none. [`names_of`] returns their names.
    ///
    /// # Panics
    /// Never in practice: this would panic only if the TLS library lacked TLS 1.3.
    pub fn server_config(&self) -> ServerConfig {
        let current = Arc::new(CurrentTlsCredentials(self.clone()));
        let mut config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_protocol_versions(&[&version::TLS13])
            .expect("the library has TLS 1.3")
            .with_client_cert_verifier(Arc::clone(&current) as _)
            .with_cert_resolver(current);
        // A resumed session would present no certificate.
        config.send_tls13_tickets = 0;
        config
    }
}

/// Returns the names of nodes and clients in a certificate, which the caller has verified.
pub fn names_of(certificate: &CertificateDer<'_>) -> Vec<CertificateName> {
    names_in(certificate).unwrap_or_default()
}

/// The certificate and the CAs that are in use at the time of a connection.
#[derive(Debug)]
struct CurrentTlsCredentials(Tls);

impl CurrentTlsCredentials {
    fn client_verifier(&self) -> Arc<dyn ClientCertVerifier> {
        Arc::clone(&self.0.loaded().clients)
    }
}

impl ResolvesServerCert for CurrentTlsCredentials {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.loaded().certified))
    }
}

impl ClientCertVerifier for CurrentTlsCredentials {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// Gives clients no hint which CAs are trusted, because these may change. Clients then choose their certificate
    /// themselves.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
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
