//! A certificate that only a server for another protocol uses, such as a public one for HTTPS.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use tokio_rustls::rustls::pki_types::{ServerName, UnixTime};
use tokio_rustls::rustls::server::{ClientHello, NoClientAuth, ResolvesServerCert};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{CertificateError, Error, ServerConfig};

use super::error_text::describe_error;
use super::pem_files::PemFile;
use super::renewal::{Renewable, keep_current};
use super::validity::{Validity, verify_alone};
use super::{TlsError, server};

/// The certificate and key of a server whose CA only its clients know. Clones share them.
#[derive(Debug, Clone)]
pub struct ServerCertificate {
    certificate: PathBuf,
    key: PathBuf,
    /// The host that a new certificate has to name.
    host: Option<ServerName<'static>>,
    loaded: Arc<Mutex<LoadedCertificate>>,
    /// Locked during a reload, so that reloads happen one after the other while handshakes go on.
    reloading: Arc<Mutex<()>>,
}

#[derive(Debug)]
struct LoadedCertificate {
    certified: Arc<CertifiedKey>,
    validity: Validity,
}

impl ServerCertificate {
    /// Loads a certificate with those between it and its CA, and its private key. Both files are in PEM format. As with
    /// [`Tls::from_files`](super::Tls::from_files), an expired certificate is loaded with a warning.
    ///
    /// # Errors
    /// If a file cannot be read, the two do not belong together, or the certificate is not for servers.
    pub fn from_files(certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Result<Self, TlsError> {
        let certificate = certificate.into();
        let key = key.into();
        let loaded = Arc::new(Mutex::new(LoadedCertificate::read(&certificate, &key)?));
        Ok(Self { certificate, key, host: None, loaded, reloading: Arc::default() })
    }

    /// Lets a reload refuse a certificate that does not name this host or IP address, if the one in use does. With
    /// `0.0.0.0` or `::`, that holds for all hosts and addresses that the certificate in use names.
    #[must_use]
    pub fn keep_host(self, host: &str) -> Self {
        Self { host: server::parse_host(host), ..self }
    }

    /// Returns the settings of a server that presents the current certificate, and asks clients for none.
    pub fn server_config(&self) -> ServerConfig {
        server::server_config(Arc::new(NoClientAuth), Arc::new(self.clone()))
    }

    /// Loads the files again. Returns whether the certificate has changed.
    ///
    /// # Errors
    /// If the changed files cannot be used now. The old certificate stays in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let _turn = self.reloading.lock().unwrap_or_else(PoisonError::into_inner);
        let new = LoadedCertificate::read(&self.certificate, &self.key)?;
        let old = Arc::clone(&self.loaded().certified);
        if new.certified.cert == old.cert {
            return Ok(false);
        }
        new.validity.check_now().map_err(|error| unusable(&self.certificate, &error))?;
        if let Some(host) = &self.host {
            server::check_keeps_host(&self.certificate, host, &old, &new.certified)?;
        }
        server::warn_of_lost_hosts(&self.certificate, &old, &new.certified);
        *self.loaded() = new;
        Ok(true)
    }

    /// Checks the files for changes every 30 seconds, and warns before the certificate expires.
    pub async fn reload_periodically(self) -> Infallible {
        keep_current(self).await
    }

    /// Returns when the certificate expires, or that of its issuer in the same file.
    pub fn expires_at(&self) -> SystemTime {
        self.loaded().validity.expires_at
    }

    fn loaded(&self) -> MutexGuard<'_, LoadedCertificate> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LoadedCertificate {
    fn read(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let certified = Arc::new(PemFile::read(certificate)?.with_key(&PemFile::read(key)?)?);
        // Clients may find another way from the issuer to a CA, so the dates of further certificates do not count.
        let validity = Validity::of_certificates(&certified.cert[..certified.cert.len().min(2)])
            .map_err(|error| unusable(certificate, &error))?;
        let end =
            UnixTime::since_unix_epoch(validity.expires_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
        // Other errors do not count. Clients may trust the certificate itself, even if it says that it is a CA.
        if let Err(webpki::Error::RequiredEkuNotFoundContext(_)) = verify_alone(&certified.cert[0], end) {
            return Err(unusable(certificate, &CertificateError::InvalidPurpose.into()));
        }
        Ok(Self { certified, validity })
    }
}

fn unusable(certificate: &Path, error: &Error) -> TlsError {
    TlsError::Unusable { certificate: certificate.to_owned(), reason: describe_error(error) }
}

impl ResolvesServerCert for ServerCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.loaded().certified))
    }
}

impl Renewable for ServerCertificate {
    fn reload_files(&self) -> Result<bool, TlsError> {
        self.reload()
    }

    fn certificate(&self) -> (&Path, Validity) {
        (&self.certificate, self.loaded().validity)
    }

    fn ca(&self) -> Option<(&Path, SystemTime)> {
        None
    }
}
