//! Encrypts the connections between nodes and those of clients, with a certificate on both sides (feature `tls`).
//!
//! [`Tls`] holds the certificate of one node or client. Give it to [`Tcp::tls`](crate::Tcp::tls) and
//! [`ClientBuilder::tls`](crate::client::ClientBuilder::tls). All connections use TLS 1.3.
//!
//! A certificate says in its [name](CertificateName) which node its holder is. Both sides compare that with what the other
//! side says in the handshake of the protocol, so a node cannot act as another one, and a client cannot act as a node.
//! [SECURITY](raft_actor::manual::operate::security) shows how to create certificates and how a running cluster changes
//! to TLS.
//!
//! | file | content |
//! |---|---|
//! | `secret` | the secret of a cluster, which issues certificates |
//! | `source` | whether a certificate comes from files or from a secret |
//! | `certificate_names` | the names in certificates |
//! | `pem_files` | reads certificates and keys |
//! | `certificate_files` | verifies them as others will |
//! | `validity` | their dates |
//! | `renewal` | loads changed files, and warns before a certificate expires |
//! | `verifier` | checks the certificate of a node |
//! | `stream` | an encrypted connection |
//! | `server` | the certificate for other servers in the same process |
//! | `server_certificate` | a separate certificate for such a server |
//! | `error`, `handshake_errors`, `error_text` | why files cannot be used, and why TLS prevented a connection |

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use raft_actor::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector};

mod certificate_files;
mod certificate_names;
mod error;
mod error_text;
mod handshake_errors;
mod pem_files;
mod renewal;
mod secret;
mod server;
mod server_certificate;
mod source;
mod stream;
mod validity;
mod verifier;

pub use certificate_names::{CertificateName, NameError};
pub use error::TlsError;
pub use error_text::describe_error;
pub use handshake_errors::TlsProblem;
pub use pem_files::PemFile;
pub use secret::{IssuedCertificate, Secret};
pub use server::names_of;
pub use server_certificate::ServerCertificate;
pub(crate) use stream::{Session, TlsReadHalf, TlsStream};
/// The TLS library.
pub use tokio_rustls::rustls;

use certificate_files::{CertificateUse, LoadedTls, TlsFiles};
use source::TlsSource;

/// How long the connection stays open after a failed TLS handshake, so that the other side can read the reason.
const LINGER_MAX: Duration = Duration::from_secs(1);
/// Maximum number of bytes that are read and discarded after a failed TLS handshake.
const LINGER_BYTES_MAX: u64 = 64 << 10;

/// Whether a node or client with a certificate also uses unencrypted connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum TlsMode {
    /// Only encrypted connections.
    #[default]
    Require,
    /// Encrypted connections if possible, and others if not. This mode is for the time in which the nodes of a running
    /// cluster get their certificates, one after the other. It does not protect against attackers, who can prevent TLS.
    Prefer,
}

/// The certificate of a node or client, its key, and the CAs that it trusts. Clones share them.
///
/// The files are checked for changes every 30 seconds while a node or client uses them. New connections then use the new
/// certificate. If others would refuse that now, the old certificate stays in use, and a warning is logged.
///
/// ```no_run
/// use raft_transport::Tcp;
/// use raft_transport::tls::Tls;
///
/// # fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let tls = Tls::from_secret("shop.secret")?;
/// let transport = Tcp::bind("0.0.0.0:7101")?.tls(tls);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Tls {
    shared: Arc<TlsState>,
    mode: TlsMode,
}

struct TlsState {
    source: TlsSource,
    loaded: Mutex<Arc<LoadedTls>>,
    /// What the certificate is used for so far. Locked during a reload, so that reloads happen one after the other.
    uses: Mutex<Vec<CertificateUse>>,
}

impl Tls {
    /// Loads the [secret](Secret) of a cluster, and issues a certificate from it in memory. That is a certificate of the node whose
    /// transport gets it, or else of a client that may do everything. It never expires.
    ///
    /// # Errors
    /// If the file cannot be read, has no secret, or is open to all users of the machine.
    pub fn from_secret(path: impl Into<PathBuf>) -> Result<Self, TlsError> {
        Self::load(TlsSource::Secret(path.into()))
    }

    /// Loads a certificate. All files are in PEM format.
    ///
    /// `ca` contains the certificates of the CAs to trust, `certificate` that of this side, followed by those between it
    /// and the CA, if there are any, and `key` the private key of this side.
    ///
    /// An expired certificate is loaded with a warning, because it can be replaced while it is in use.
    ///
    /// # Errors
    /// If a file cannot be read, or the certificate, the key and the CAs do not belong together.
    pub fn from_files(
        ca: impl Into<PathBuf>,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Result<Self, TlsError> {
        Self::load(TlsSource::Files(TlsFiles { ca: ca.into(), certificate: certificate.into(), key: key.into() }))
    }

    fn load(source: TlsSource) -> Result<Self, TlsError> {
        let loaded = Mutex::new(Arc::new(source.load()?));
        Ok(Self { shared: Arc::new(TlsState { source, loaded, uses: Mutex::default() }), mode: TlsMode::default() })
    }

    /// Sets which connections to use. The default is [`TlsMode::Require`].
    #[must_use]
    pub fn mode(mut self, mode: TlsMode) -> Self {
        self.mode = mode;
        self
    }

    /// Loads the files again if they have changed, without waiting for the next check. Returns whether they have.
    ///
    /// # Errors
    /// If the changed files cannot be used. The old certificate stays in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let uses = self.shared.uses.lock().unwrap_or_else(PoisonError::into_inner);
        let before = self.loaded();
        let Some(loaded) = self.shared.source.reload_if_changed(&before, &uses)? else { return Ok(false) };
        if uses.contains(&CertificateUse::Server) {
            server::warn_of_lost_hosts(self.shared.source.certificate_path(), &before.certified, &loaded.certified);
        }
        *self.shared.loaded.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(loaded);
        Ok(true)
    }

    /// Returns when the certificate expires, or one of those between it and the CA.
    pub fn expires_at(&self) -> SystemTime {
        self.loaded().validity.expires_at
    }

    /// Returns when the CA expires that has issued the certificate. Nodes do not check that date, but most HTTPS clients do.
    pub fn ca_expires_at(&self) -> SystemTime {
        self.loaded().ca_expires_at
    }

    /// Returns the names in the certificate.
    pub fn names(&self) -> Vec<CertificateName> {
        self.loaded().names.clone()
    }

    fn loaded(&self) -> Arc<LoadedTls> {
        Arc::clone(&self.shared.loaded.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn is_required(&self) -> bool {
        self.mode == TlsMode::Require
    }

    /// Checks that others accept the certificate as that of this node. From now on, [`reload`](Self::reload) requires the
    /// same of a new one. A transport calls this when it starts.
    ///
    /// # Errors
    /// If the certificate lacks the node's name, or may not be used by a server.
    pub fn use_for_node(&self, cluster: &str, node: NodeId) -> Result<(), TlsError> {
        let loaded = self.loaded();
        if loaded.secret.is_none() {
            loaded.check_as_node(cluster, node)?;
        }
        self.add_name(CertificateUse::Node { cluster: cluster.to_owned(), node })
    }

    /// Lets a reload require a certificate for this cluster.
    pub(crate) fn use_for_client(&self, cluster: &str) {
        self.record_use(CertificateUse::Client { cluster: cluster.to_owned() });
    }

    /// Records a use that needs a name in the certificate. The holder of a secret issues itself a certificate with that name.
    fn add_name(&self, used: CertificateUse) -> Result<(), TlsError> {
        self.record_use(used);
        let uses = self.shared.uses.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(secret) = self.loaded().secret.clone() {
            *self.shared.loaded.lock().unwrap_or_else(PoisonError::into_inner) =
                Arc::new(source::issue(secret, &uses)?);
        }
        Ok(())
    }

    fn record_use(&self, used: CertificateUse) {
        let mut uses = self.shared.uses.lock().unwrap_or_else(PoisonError::into_inner);
        if !uses.contains(&used) {
            uses.push(used);
        }
    }

    /// Answers the TLS handshake of the other side.
    pub(crate) async fn accept(&self, stream: TcpStream) -> Result<TlsStream, TlsProblem> {
        let acceptor = TlsAcceptor::from(Arc::clone(&self.loaded().server));
        match acceptor.accept(stream::buffered(stream)).into_fallible().await {
            Ok(stream) => TlsStream::new(stream.into()),
            Err((error, mut stream)) => {
                // The other side may send more. If the connection were closed before that was read, the operating system
                // could discard the alert that says what is wrong.
                let _ = stream.shutdown().await;
                let mut rest = stream.take(LINGER_BYTES_MAX);
                let mut nowhere = tokio::io::sink();
                let _ = timeout(LINGER_MAX, tokio::io::copy(&mut rest, &mut nowhere)).await;
                Err(TlsProblem::from_io_error(&error))
            }
        }
    }

    /// Begins TLS on a connection to a node. The caller has to check [which node](TlsStream::check_is_node) has
    /// answered.
    pub(crate) async fn connect(&self, stream: TcpStream) -> Result<TlsStream, TlsProblem> {
        let address = stream.peer_addr().map_err(|error| TlsProblem::from_io_error(&error))?;
        let connector = TlsConnector::from(Arc::clone(&self.loaded().client));
        let connected = connector.connect(ServerName::from(address.ip()), stream::buffered(stream)).await;
        TlsStream::new(connected.map_err(|error| TlsProblem::from_io_error(&error))?.into())
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("source", &self.shared.source).field("mode", &self.mode).finish_non_exhaustive()
    }
}
