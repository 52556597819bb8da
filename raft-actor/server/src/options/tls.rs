//! TLS between the nodes.

use std::io::ErrorKind;
use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::error::OptionsError;

/// The files for TLS between the nodes.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Tls {
    /// The secret of the cluster, which raftctl secret prints. It encrypts the connections between the nodes, keeps others out, and
    /// protects the routes for operators. A changed file is used within a minute, without a restart
    #[arg(id = "raft-secret", long = "secret", value_name = "FILE")]
    pub(crate) secret: Option<PathBuf>,
    /// Encrypt the connections between the nodes, and accept only nodes and clients with a certificate of this CA. Needs
    /// --tls-cert and --tls-key; raftctl cert creates all three files
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Certificate of this node. A changed file is used within a minute, without a restart
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of this node
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Which connections to use, with a secret or a certificate
    #[arg(long, value_name = "MODE", default_value = "require")]
    pub(crate) tls_mode: TlsMode,
    /// Whether `--tls-mode` was given. `--insecure` only changes its default.
    #[arg(skip)]
    pub(crate) has_mode: bool,
}

/// Which connections a node with a certificate uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum TlsMode {
    /// only encrypted ones
    #[default]
    Require,
    /// also others, while the nodes of a running cluster get their certificates one after the other
    Prefer,
}

impl Tls {
    pub(crate) fn is_on(&self) -> bool {
        self.secret.is_some() || self.tls_cert.is_some()
    }

    pub(crate) fn lacks_secret_file(&self) -> bool {
        let is_missing =
            |path: &PathBuf| path.metadata().is_err_and(|error| error.kind() != ErrorKind::PermissionDenied);
        self.secret.as_ref().is_some_and(is_missing)
    }

    /// Returns the files: those of the CA, of the certificate and of the key. Returns `None` without TLS.
    ///
    /// # Errors
    /// If only some of the three TLS files are given, or a secret too.
    pub(crate) fn files(&self) -> Result<Option<[&PathBuf; 3]>, OptionsError> {
        match (&self.tls_ca, &self.tls_cert, &self.tls_key) {
            (None, None, None) => Ok(None),
            _ if self.secret.is_some() => Err(OptionsError::SecretAndTlsFiles),
            (Some(ca), Some(certificate), Some(key)) => Ok(Some([ca, certificate, key])),
            (None, _, _) => Err(OptionsError::TlsFiles { missing: "--tls-ca" }),
            (_, None, _) => Err(OptionsError::TlsFiles { missing: "--tls-cert" }),
            (_, _, None) => Err(OptionsError::TlsFiles { missing: "--tls-key" }),
        }
    }
}
