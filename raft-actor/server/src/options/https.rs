//! HTTPS in place of HTTP.

use std::path::PathBuf;

use clap::Args;

use super::error::OptionsError;
use super::tls::Tls;

/// The certificate for HTTPS.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Https {
    /// Serve HTTPS in place of HTTP, with the certificate for the other nodes (--tls-cert or --secret). Clients can
    /// then show a certificate of the same CA in place of a token
    #[arg(long)]
    pub(crate) https: bool,
    /// Serve HTTPS with this certificate, followed by those between it and its CA. Browsers know the CA of public ones. A
    /// changed file is used within a minute
    #[arg(long, value_name = "FILE", requires = "https_key", conflicts_with = "https")]
    pub(crate) https_cert: Option<PathBuf>,
    /// Private key for --https-cert
    #[arg(long, value_name = "FILE", requires = "https_cert")]
    pub(crate) https_key: Option<PathBuf>,
}

/// The files for HTTPS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "tls"), allow(dead_code, reason = "only a build with TLS reads the files"))]
pub(crate) enum HttpsFiles<'a> {
    /// HTTPS uses the certificate and key with which the node connects to other nodes.
    OfNode,
    /// HTTPS uses a separate certificate and key, at these paths.
    Own([&'a PathBuf; 2]),
}

impl Https {
    pub(crate) fn is_on(&self) -> bool {
        self.https || self.https_cert.is_some()
    }

    /// Returns the files to use, or `None` for plain HTTP.
    ///
    /// # Errors
    /// If the node has no certificate.
    pub(crate) fn files(&self, tls: &Tls) -> Result<Option<HttpsFiles<'_>>, OptionsError> {
        match (&self.https_cert, &self.https_key) {
            (Some(certificate), Some(key)) => Ok(Some(HttpsFiles::Own([certificate, key]))),
            (Some(_), None) | (None, Some(_)) => Err(OptionsError::HttpsFiles),
            (None, None) if self.https && !tls.is_on() => Err(OptionsError::HttpsFiles),
            (None, None) => Ok(self.https.then_some(HttpsFiles::OfNode)),
        }
    }
}
