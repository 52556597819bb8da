//! The secret, the certificates and the token with which `raftctl` reaches the nodes.

use std::env;
use std::path::{Path, PathBuf};

use clap::Args;
use raft_actor::internal::local_secret::{LocalRights, LocalSecret};
use ureq::config::ConfigBuilder;
use ureq::http::HeaderValue;
use ureq::typestate::AgentScope;

use super::command_line::CommandLine;
use super::errors::Failure;

/// The environment variable that holds the access token if no token file is given.
const TOKEN_VARIABLE: &str = "RAFT_TOKEN";
/// The environment variable that names the file of the secret if no option names a secret or a certificate.
const SECRET_VARIABLE: &str = "RAFT_SECRET_FILE";

/// The options that say who asks.
#[derive(Debug, Default, Args)]
pub(crate) struct CredentialOptions {
    /// File with the secret of the cluster, if the nodes run with --secret. All requests then use TLS. Without it, the variable
    /// RAFT_SECRET_FILE counts, except for raftctl cert
    #[arg(long, global = true, value_name = "FILE", conflicts_with_all = ["ca", "cert"])]
    pub(crate) secret: Option<PathBuf>,
    /// File with the token that the nodes ask for, if they run with --tokens. Without it, the variable RAFT_TOKEN counts
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The CA of the nodes, if their certificates are no public ones. All requests then use TLS. raftctl cert takes its CA
    /// from --dir or --secret
    #[arg(long, global = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// A certificate to show to the nodes, in place of the secret or a token. Needs --key
    #[arg(long, global = true, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// Private key for --cert
    #[arg(long, global = true, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Use plain HTTP with nodes that speak no TLS, as while a running cluster gets a secret. The network can then read and change
    /// the requests, with their token
    #[arg(long = "insecure", global = true)]
    is_insecure: bool,
}

impl CredentialOptions {
    fn as_given(&self) -> CommandLine {
        CommandLine::default()
            .paths("--secret", &self.secret)
            .paths("--token-file", &self.token_file)
            .paths("--ca", &self.ca)
            .paths("--cert", &self.cert)
            .paths("--key", &self.key)
            .fixed(if self.is_insecure { "--insecure" } else { "" })
    }
}

/// Who must have issued the certificates of the nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Issuer {
    /// A public CA.
    #[default]
    Public,
    /// The CA of `--ca`, which may be that of a secret.
    NamedCa,
    /// The secret.
    Secret,
}

/// The tokens and the TLS settings for requests to the nodes of a cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct Credentials {
    /// The group that all requests are for, also those to other nodes.
    pub(super) group: Option<u64>,
    /// The `Authorization` header with the token that the user has given.
    pub(super) token: Option<HeaderValue>,
    /// The same with the local secret, or why that cannot be read. It is only for nodes on this machine.
    pub(super) local_token: Option<Result<HeaderValue, String>>,
    /// Whether requests use TLS, whatever the URL of their node says.
    pub(super) uses_tls: bool,
    pub(super) issuer: Issuer,
    pub(super) is_insecure: bool,
    pub(super) has_certificate: bool,
    /// The options that have named these credentials.
    pub(super) options: CommandLine,
    /// The CAs to trust, and the client certificate of `raftctl`.
    #[cfg(feature = "tls")]
    tls: Option<ureq::tls::TlsConfig>,
}

impl Credentials {
    /// Reads the files that the command line or the environment names.
    pub(super) fn read(options: &CredentialOptions) -> Result<Self, Failure> {
        let CredentialOptions { ca, cert, key, is_insecure, .. } = options;
        let has_tls_files = ca.is_some() || cert.is_some();
        let of_variable = env::var_os(SECRET_VARIABLE).filter(|path| !path.is_empty() && !has_tls_files);
        let secret = options.secret.clone().or(of_variable.map(PathBuf::from));
        let uses_tls = has_tls_files || secret.is_some();
        #[cfg(not(feature = "tls"))]
        if uses_tls || key.is_some() {
            return Err(Failure::NoTls);
        }
        let token = match (&options.token_file, env::var(TOKEN_VARIABLE)) {
            (Some(path), _) => Some(read_token(path)?),
            // A node judges a token before a certificate, so a forgotten variable would hide the secret.
            (None, _) if secret.is_some() && !is_insecure => None,
            (None, Ok(text)) if !text.is_empty() => Some(authorization_header(TOKEN_VARIABLE, &text)?),
            (None, Ok(_) | Err(_)) => None,
        };
        let issuer = match (&secret, ca) {
            (Some(_), _) => Issuer::Secret,
            (None, Some(_)) => Issuer::NamedCa,
            (None, None) => Issuer::Public,
        };
        Ok(Self {
            group: None,
            token,
            local_token: None,
            uses_tls,
            issuer,
            is_insecure: *is_insecure,
            has_certificate: secret.is_some() || cert.is_some(),
            options: options.as_given(),
            #[cfg(feature = "tls")]
            tls: match &secret {
                Some(path) => Some(tls_of_secret(path)?),
                None => uses_tls.then(|| tls_of_files(ca.as_deref(), [cert.as_deref(), key.as_deref()])).transpose()?,
            },
        })
    }

    /// Adds the local secret, unless a credential of the user reaches all nodes. An error counts only when a node asks for a token.
    pub(super) fn or_local_secret(mut self) -> Self {
        if self.token.is_none() && (!self.has_certificate || self.is_insecure) {
            let token = LocalSecret::open().and_then(|secret| secret.token(LocalRights::Administer));
            let header =
                |token: String| authorization_header("the local secret", &token).map_err(|error| error.to_string());
            self.local_token = Some(token.map_err(|error| error.to_string()).and_then(header));
        }
        self
    }

    /// Adds the certificates to the settings of a client.
    pub(super) fn configure_tls(&self, config: ConfigBuilder<AgentScope>) -> ConfigBuilder<AgentScope> {
        #[cfg(feature = "tls")]
        let config = config.tls_config(self.tls.clone().unwrap_or_else(|| tls_builder().build()));
        config
    }
}

/// Issues an administrator's certificate, whose key never leaves this process. The nodes log the user's name with each change.
#[cfg(feature = "tls")]
fn tls_of_secret(path: &Path) -> Result<ureq::tls::TlsConfig, Failure> {
    use raft_transport::Role;
    use raft_transport::tls::{CertificateName, Secret};
    use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, parse_pem};

    let secret = Secret::from_file(path).map_err(Failure::TlsFile)?;
    let user = ["SUDO_USER", "USER"].into_iter().filter_map(|name| env::var(name).ok()).find(|user| !user.is_empty());
    let name = CertificateName::client_of_any_cluster(user.as_deref().unwrap_or("raftctl")).with_role(Role::Administer);
    let own = secret.issue(&name, &[], None).map_err(Failure::TlsFile)?;
    let certificates = |text: &str| -> Vec<Certificate<'static>> {
        let certificate = |item| if let Ok(PemItem::Certificate(found)) = item { Some(found) } else { None };
        parse_pem(text.as_bytes()).filter_map(certificate).collect()
    };
    let cas = certificates(&secret.ca_certificates(None).map_err(Failure::TlsFile)?);
    let key = PrivateKey::from_pem(own.key.as_bytes()).expect("the key was just written in this format");
    let own = ClientCert::new_with_certs(&certificates(&own.certificate), key);
    Ok(tls_builder().root_certs(RootCerts::new_with_certs(&cas)).client_cert(Some(own)).build())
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
fn tls_of_files(ca: Option<&Path>, cert_and_key: [Option<&Path>; 2]) -> Result<ureq::tls::TlsConfig, Failure> {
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

fn read_token(path: &Path) -> Result<HeaderValue, Failure> {
    let place = path.display().to_string();
    let text = raft_actor_server::internal::read_text_file(path);
    let text = text.map_err(|error| Failure::BadToken { place: place.clone(), reason: error.to_string() })?;
    authorization_header(&place, &text)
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
