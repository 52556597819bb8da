//! Encrypts the connections between nodes and those of clients, with a certificate on both sides.
//!
//! [`Tls`] holds the certificate of one node or client. Give it to [`Tcp::tls`](crate::Tcp::tls) and
//! [`ClientBuilder::tls`](crate::client::ClientBuilder::tls). All connections use TLS 1.3.
//!
//! A certificate says in its [name](CertificateName) which node its holder is. Both sides compare that with what the other
//! side says in the handshake of the protocol, so a node cannot act as another one, and a client cannot act as a node.
//! `docs/operate/SECURITY.md` shows how to create certificates and how a running cluster changes to TLS.
//!
//! | file | content |
//! |---|---|
//! | `certificate_names` | the names in certificates |
//! | `certificate_files` | loads and checks certificates and keys |
//! | `renewal` | loads changed files, and warns before a certificate expires |
//! | `verifier` | checks the certificate of a node |
//! | `stream` | an encrypted connection |
//! | `server` | the certificate for other servers in the same process |
//! | `handshake_errors` | why TLS prevented a connection |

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
mod handshake_errors;
mod renewal;
mod server;
mod stream;
mod verifier;

pub use certificate_files::TlsError;
pub use certificate_names::{CertificateName, NameError};
pub use handshake_errors::TlsProblem;
pub use server::names_of;
pub(crate) use stream::{Session, TlsReadHalf, TlsStream};
/// The TLS library.
pub use tokio_rustls::rustls;

use certificate_files::{LoadedTls, TlsFiles};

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
/// certificate. If the new files cannot be used, the old certificate stays in use, and a warning is logged.
///
/// ```no_run
/// use raft_transport::Tcp;
/// use raft_transport::tls::Tls;
///
/// # fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let tls = Tls::from_files("certs/ca.pem", "certs/node-1.pem", "certs/node-1.key")?;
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
    files: TlsFiles,
    loaded: Mutex<Arc<LoadedTls>>,
}

impl Tls {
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
        let files = TlsFiles { ca: ca.into(), certificate: certificate.into(), key: key.into() };
        let loaded = Mutex::new(Arc::new(files.load()?));
        Ok(Self { shared: Arc::new(TlsState { files, loaded }), mode: TlsMode::default() })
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
        let before = self.loaded();
        let Some(loaded) = self.shared.files.reload_if_changed(&before)? else { return Ok(false) };
        *self.shared.loaded.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(loaded);
        Ok(true)
    }

    /// Returns when the certificate expires, or one of those between it and the CA.
    pub fn expires_at(&self) -> SystemTime {
        self.loaded().expires_at
    }

    /// Returns the names in the certificate.
    pub fn names(&self) -> Vec<CertificateName> {
        self.loaded().names.clone()
    }

    fn loaded(&self) -> Arc<LoadedTls> {
        Arc::clone(&self.shared.loaded.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn is_required(&self) -> bool {
        match self.mode {
            TlsMode::Require => true,
            TlsMode::Prefer => false,
        }
    }

    /// Checks that the certificate is that of this node.
    pub(crate) fn check_own_identity(&self, node: NodeId, cluster: &str) -> Result<(), TlsProblem> {
        Ok(stream::check_is_node(&self.loaded().names, node, cluster)?)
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
                let (mut rest, mut nowhere) = (stream.take(LINGER_BYTES_MAX), tokio::io::sink());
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
        f.debug_struct("Tls").field("files", &self.shared.files).field("mode", &self.mode).finish_non_exhaustive()
    }
}
