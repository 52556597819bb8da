//! Addresses on which a node listens.

use std::error::Error;
use std::net::{SocketAddr, ToSocketAddrs};

#[derive(Debug, thiserror::Error)]
#[error("the host {0:?} is not known here: {1}")]
struct UnknownHost(String, std::io::Error);

/// Returns whether an option is refused because its host name cannot be resolved.
pub(crate) fn is_unknown_host(error: &clap::Error) -> bool {
    error.source().is_some_and(|cause| cause.is::<UnknownHost>())
}

/// Parses the address to listen on. Host names are resolved here. If there are several addresses, the first IPv4
/// address is used.
pub(crate) fn parse_listen_address(text: &str) -> Result<SocketAddr, Box<dyn Error + Send + Sync>> {
    let text = text.trim();
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    if text.contains("://") {
        return Err("expected HOST:PORT without http://, as in 127.0.0.1:8101".into());
    }
    let (host, port) = text.rsplit_once(':').unwrap_or(("", text));
    let port: u16 = match port.parse() {
        Ok(port) => port,
        Err(_) if !text.contains(':') => {
            return Err("the port is missing; expected HOST:PORT, as in 127.0.0.1:8101".into());
        }
        Err(_) => return Err(format!("{port:?} is not a port; ports go from 1 to 65535").into()),
    };
    if host.is_empty() {
        return Err(format!(
            "the host is missing; 0.0.0.0:{port} listens to all machines, 127.0.0.1:{port} only to this one"
        )
        .into());
    }
    let found: Vec<SocketAddr> = match (host, port).to_socket_addrs() {
        Ok(found) => found.collect(),
        Err(error) => return Err(UnknownHost(host.to_owned(), error).into()),
    };
    let first = found.iter().find(|address| address.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| format!("the host {host:?} has no address").into())
}

/// Returns the address under which other machines reach a node that listens on this one. `0.0.0.0` would mean each of
/// those machines itself.
pub(super) fn public_address(listen: &SocketAddr) -> String {
    if listen.ip().is_unspecified() { format!("HOST:{}", listen.port()) } else { listen.to_string() }
}
