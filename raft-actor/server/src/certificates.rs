//! The certificates of a node: one for the other nodes, and perhaps another one for HTTPS.

use std::time::SystemTime;

use raft_actor::web::Metrics;
use raft_transport::Tcp;
use raft_transport::tls::{self, ServerCertificate, Tls, TlsError};

use super::failure::Failure;
use super::https;
use super::options::{HttpsFiles, Node, TlsMode};

/// The certificates in use. Clones share them, so that all servers of the node switch to a renewed one.
#[derive(Clone, Default)]
pub(super) struct Certificates {
    of_node: Option<Tls>,
    of_https: Option<ServerCertificate>,
    serves_https: bool,
    has_secret: bool,
}

impl Certificates {
    /// Loads the files that the options name, and checks that they are those of this node. `http_host` is where
    /// it is reached.
    pub(super) fn load(options: &Node, http_host: &str) -> Result<Self, Failure> {
        let has_secret = options.tls.secret.is_some();
        let mode = match options.tls.tls_mode {
            TlsMode::Require if has_secret && options.access.is_insecure && !options.tls.has_mode => {
                tls::TlsMode::Prefer
            }
            TlsMode::Require => tls::TlsMode::Require,
            TlsMode::Prefer => tls::TlsMode::Prefer,
        };
        let of_files = options.tls.files()?.map(|[ca, certificate, key]| Tls::from_files(ca, certificate, key));
        let of_node = of_files.or_else(|| options.tls.secret.as_ref().map(Tls::from_secret)).map(|tls| {
            let tls = tls?.mode(mode);
            tls.use_for_node(&options.cluster, options.id.into()).map(|()| tls)
        });
        let of_node = of_node.transpose().map_err(Failure::Certificate)?;
        let files = options.https.files(&options.tls)?;
        let of_https = match files {
            None | Some(HttpsFiles::OfNode) => None,
            Some(HttpsFiles::Own([certificate, key])) => {
                Some(ServerCertificate::from_files(certificate, key).map_err(|error| Failure::HttpsCertificate {
                    certificate: certificate.clone(),
                    key: key.clone(),
                    reason: error.to_string(),
                })?)
            }
        };
        if has_secret || files == Some(HttpsFiles::OfNode) {
            of_node.iter().for_each(|tls| tls.keep_host(http_host));
        }
        Ok(Self {
            of_node,
            of_https: of_https.map(|own| own.keep_host(http_host)),
            serves_https: files.is_some(),
            has_secret,
        })
    }

    /// Warns of certificates that have expired. A node starts with them, because they can be replaced while it runs.
    pub(super) fn warn_if_expired(&self) {
        let expiries = [
            ("certificate", self.of_node.as_ref().map(Tls::expires_at)),
            ("CA", self.of_node.as_ref().map(Tls::ca_expires_at)),
            ("HTTPS certificate", self.of_https.as_ref().map(ServerCertificate::expires_at)),
        ];
        for (what, _) in expiries.into_iter().filter(|(_, at)| at.is_some_and(|at| at < SystemTime::now())) {
            crate::log::warn!("the {what} of this node has expired, so others refuse it");
        }
    }

    /// Lets a transport use the node's certificate. The transport then watches its files.
    pub(super) fn protect(&self, transport: Tcp) -> Tcp {
        match self.of_node.clone() {
            Some(tls) => transport.tls(tls),
            None => transport,
        }
    }

    /// Returns the settings for HTTPS, or `None` for plain HTTP. Starts to watch the files of a separate certificate.
    pub(super) fn start_https(&self) -> Option<https::Config> {
        if let Some(own) = &self.of_https {
            tokio::spawn(own.clone().reload_periodically());
        }
        let tls = match (&self.of_https, &self.of_node) {
            (Some(own), Some(of_node)) if self.has_secret => of_node.server_config_beside(own.clone()),
            (Some(own), _) => own.server_config(),
            (None, Some(of_node)) if self.serves_https || self.has_secret => of_node.server_config(),
            (None, _) => return None,
        };
        Some(https::Config { tls, is_optional: !self.serves_https })
    }

    /// Loads changed files at once, and logs the result.
    pub(super) fn reload(&self) {
        let log = |option: &str, reloaded: Option<Result<bool, TlsError>>| match reloaded {
            None => {}
            Some(Ok(true)) => crate::log::info!("new connections use the new certificate files of {option}"),
            Some(Ok(false)) => crate::log::info!("the files of {option} have not changed"),
            Some(Err(error)) => {
                crate::log::warn!("the new certificate is not used, and the old one stays in use: {error}")
            }
        };
        log(
            if self.has_secret { "--secret" } else { "--tls-ca and --tls-cert" },
            self.of_node.as_ref().map(Tls::reload),
        );
        log("--https-cert", self.of_https.as_ref().map(ServerCertificate::reload));
    }

    /// Adds when a separate certificate for HTTPS expires. The transport reports the other ones.
    pub(super) fn add_metrics(&self, metrics: &mut Metrics) {
        if let Some(own) = &self.of_https {
            let seconds = own.expires_at().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
            let help = "When the HTTPS certificate of this node expires, in seconds since 1970.";
            metrics.gauge("raft_https_certificate_expiry_timestamp_seconds", help, seconds);
        }
    }
}
