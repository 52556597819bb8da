//! HTTPS: the connections of the HTTP port, and the certificates that its clients show.

use std::any::Any;

use actix_web::dev::Extensions;
use actix_web::rt::net::TcpStream;

/// The settings for HTTPS.
#[cfg(feature = "tls")]
pub(super) type Config = raft_transport::tls::rustls::ServerConfig;

#[cfg(not(feature = "tls"))]
pub(super) type Config = std::convert::Infallible;

/// The names in the certificate of the client on this connection.
#[derive(Debug, Clone)]
pub(crate) struct CertificateNames(pub(crate) Vec<String>);

/// Returns the socket of a connection. If the client has shown a certificate, its names are added to `data`.
pub(super) fn socket<'a>(connection: &'a dyn Any, data: &mut Extensions) -> Option<&'a TcpStream> {
    #[cfg(feature = "tls")]
    if let Some(stream) = connection.downcast_ref::<actix_tls::accept::rustls_0_23::TlsStream<TcpStream>>() {
        let (socket, session) = stream.get_ref();
        let names = session.peer_certificates().and_then(<[_]>::first).map(raft_transport::tls::names_of);
        if let Some(names) = names.filter(|names| !names.is_empty()) {
            data.insert(CertificateNames(names.iter().map(ToString::to_string).collect()));
        }
        return Some(socket);
    }
    let _ = data;
    connection.downcast_ref()
}
