//! The token and the certificates with which `raftctl` reaches nodes that restrict access.

use std::env;
use std::path::Path;

use ureq::config::ConfigBuilder;
use ureq::http::HeaderValue;
use ureq::http::header::AUTHORIZATION;
use ureq::http::request::Builder;
use ureq::typestate::AgentScope;

use super::errors::Failure;

/// The environment variable that holds the access token if no token file is given.
const VARIABLE: &str = "RAFT_TOKEN";

/// The token and the TLS settings for requests to a node.
#[derive(Debug, Clone, Default)]
pub(super) struct Credentials {
    /// The group that all requests are for, also those to other nodes.
    pub(super) group: Option<u64>,
    /// The value of the `Authorization` header, which contains the token.
    token: Option<HeaderValue>,
    /// Whether requests must be encrypted.
    pub(super) needs_https: bool,
    /// The CA that must have issued the nodes' certificates, and the client certificate of `raftctl`.
    #[cfg(feature = "tls")]
    tls: Option<ureq::tls::TlsConfig>,
}

impl Credentials {
    /// Reads the token and the certificates that the command line or the environment gives.
    pub(super) fn read(
        token_file: Option<&Path>,
        ca: Option<&Path>,
        cert_and_key: [Option<&Path>; 2],
    ) -> Result<Self, Failure> {
        let token = match token_file {
            Some(path) => {
                let place = path.display().to_string();
                let text = raft_actor_server::internal::read_text_file(path);
                let text =
                    text.map_err(|error| Failure::BadToken { place: place.clone(), reason: error.to_string() })?;
                Some(authorization_header(&place, &text)?)
            }
            None => match env::var(VARIABLE) {
                Ok(text) if !text.is_empty() => Some(authorization_header(VARIABLE, &text)?),
                Ok(_) | Err(_) => None,
            },
        };
        let needs_https = ca.is_some() || cert_and_key[0].is_some();
        Ok(Self {
            group: None,
            token,
            needs_https,
            #[cfg(feature = "tls")]
            tls: needs_https.then(|| tls_config(ca, cert_and_key)).transpose()?,
        })
    }

    /// Adds the certificates to the settings of a client.
    pub(super) fn configure_tls(&self, config: ConfigBuilder<AgentScope>) -> ConfigBuilder<AgentScope> {
        #[cfg(feature = "tls")]
        let config = config.tls_config(self.tls.clone().unwrap_or_else(|| tls_builder().build()));
        config
    }

    /// Returns the credentials for other nodes that the one at `url` names. A token that goes there encrypted does so to
    /// all of them.
    pub(super) fn for_others_of(&self, url: &str) -> Self {
        Self { needs_https: self.needs_https || (self.token.is_some() && url.starts_with("https:")), ..self.clone() }
    }

    /// Adds the token to a request.
    pub(super) fn authorize(&self, request: Builder) -> Builder {
        match &self.token {
            Some(token) => request.header(AUTHORIZATION, token),
            None => request,
        }
    }
}

/// Returns TLS settings with the algorithms that the program has installed, or else those of the nodes. They trust the public CAs.
#[cfg(feature = "tls")]
fn tls_builder() -> ureq::tls::TlsConfigBuilder {
    use raft_transport::tls::rustls::crypto;

    #[allow(
        deprecated,
        reason = "only for its lack of post-quantum algorithms; the alternative takes minutes to build"
    )]
    let algorithms =
        crypto::CryptoProvider::get_default().cloned().unwrap_or_else(|| crypto::ring::default_provider().into());
    ureq::tls::TlsConfig::builder().unversioned_rustls_crypto_provider(algorithms)
}

#[cfg(feature = "tls")]
fn tls_config(ca: Option<&Path>, cert_and_key: [Option<&Path>; 2]) -> Result<ureq::tls::TlsConfig, Failure> {
    use raft_transport::tls::PemFile;
    use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts};

    let read = |path| PemFile::read(path).map_err(Failure::TlsFile);
    let certificates = |file: &PemFile| {
        let found = file.certificates().map_err(Failure::TlsFile)?;
        Ok::<Vec<_>, Failure>(found.iter().map(|found| Certificate::from_der(found).to_owned()).collect())
    };
    let mut config = tls_builder();
    if let Some(ca) = ca {
        config = config.root_certs(RootCerts::new_with_certs(&certificates(&read(ca)?)?));
    }
    if let [Some(certificate), Some(path)] = cert_and_key {
        let certificate = read(certificate)?;
        let key = read(path)?;
        // The HTTP client panics if the two do not belong together.
        certificate.with_key(&key).map_err(Failure::TlsFile)?;
        let key = PrivateKey::from_pem(key.text().as_bytes());
        let key = key.map_err(|_| Failure::BadPem { path: path.to_owned(), wanted: "private key" })?;
        config = config.client_cert(Some(ClientCert::new_with_certs(&certificates(&certificate)?, key)));
    }
    Ok(config.build())
}

/// Returns the header with the token in this text. Editors add a new line at the end.
fn authorization_header(place: &str, text: &str) -> Result<HeaderValue, Failure> {
    let token = text.trim();
    let is_token = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
    let header = if is_token { HeaderValue::from_str(&format!("Bearer {token}")).ok() } else { None };
    let mut header = header.ok_or_else(|| Failure::BadToken {
        place: place.to_owned(),
        reason: "expected a token alone, as raftctl token prints it".into(),
    })?;
    // Keeps the token out of debug output.
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_a_single_word() {
        let header = |text: &str| authorization_header("file", text).ok().map(|header| header.as_bytes().to_owned());
        assert_eq!(header("abc\n"), Some(b"Bearer abc".to_vec()));
        assert_eq!(["", " \n", "write sha256:12 shop", "a\nb"].map(header), [const { None }; 4]);
    }
}
