//! HTTPS: the connections of the HTTP port, and the certificates that its clients show.

use std::any::Any;

use actix_web::dev::Extensions;
use actix_web::rt::net::TcpStream;

use crate::access::Role;

/// The settings for HTTPS.
#[derive(Clone)]
#[cfg_attr(not(feature = "tls"), allow(dead_code, reason = "only a build with TLS has these settings"))]
pub(super) struct Config {
    #[cfg(feature = "tls")]
    pub(super) tls: raft_transport::tls::rustls::ServerConfig,
    #[cfg(not(feature = "tls"))]
    pub(super) tls: std::convert::Infallible,
    /// Whether the port also takes plain HTTP, because only the operators need TLS.
    pub(super) is_optional: bool,
}

/// Returns the settings if they are for all clients, and not only for the operators.
pub(super) fn for_all_clients(https: Option<&Config>) -> Option<Config> {
    https.filter(|https| !https.is_optional).cloned()
}

/// Marks a connection with TLS.
pub(crate) struct Encrypted;

/// The names in the certificate of the client on this connection.
#[derive(Debug, Clone)]
pub(crate) struct CertificateNames(pub(crate) Vec<String>);

impl CertificateNames {
    /// Returns the role that the certificate itself gives its holder in this cluster.
    #[cfg(feature = "tls")]
    pub(crate) fn role(&self, cluster: &str) -> Option<Role> {
        let names = Vec::from_iter(self.0.iter().filter_map(|name| name.parse().ok()));
        raft_transport::tls::CertificateName::role_among(&names, cluster)
    }

    #[cfg(not(feature = "tls"))]
    pub(crate) fn role(&self, _: &str) -> Option<Role> {
        None
    }
}

/// Returns the socket of a connection. If it has TLS, that and the names in the client's certificate are added to `data`.
pub(super) fn socket<'a>(connection: &'a dyn Any, data: &mut Extensions) -> Option<&'a TcpStream> {
    #[cfg(feature = "tls")]
    if let Some(stream) = connection.downcast_ref::<actix_tls::accept::rustls_0_23::TlsStream<TcpStream>>() {
        let (socket, session) = stream.get_ref();
        data.insert(Encrypted);
        let names = session.peer_certificates().and_then(<[_]>::first).map(raft_transport::tls::names_of);
        if let Some(names) = names.filter(|names| !names.is_empty()) {
            data.insert(CertificateNames(names.iter().map(ToString::to_string).collect()));
        }
        return Some(socket);
    }
    let _ = data;
    connection.downcast_ref()
}
