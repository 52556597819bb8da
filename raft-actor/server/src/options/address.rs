//! Addresses on which a node listens.

use std::net::{SocketAddr, ToSocketAddrs};

/// What the error says if a host name cannot be resolved.
pub(crate) const UNKNOWN_HOST: &str = "is not known here";

/// Parses the address to listen on. Host names are resolved here. If there are several addresses, the first IPv4
/// address is used.
pub(crate) fn parse_listen_address(text: &str) -> Result<SocketAddr, String> {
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
        Err(_) => return Err(format!("{port:?} is not a port; ports go from 1 to 65535")),
    };
    if host.is_empty() {
        return Err(format!(
            "the host is missing; 0.0.0.0:{port} listens to all machines, 127.0.0.1:{port} only to this one"
        ));
    }
    let found: Vec<SocketAddr> = match (host, port).to_socket_addrs() {
        Ok(found) => found.collect(),
        Err(error) => return Err(format!("the host {host:?} {UNKNOWN_HOST}: {error}")),
    };
    let first = found.iter().find(|address| address.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| format!("the host {host:?} has no address"))
}

/// Returns the address under which other machines reach a node that listens on this one. `0.0.0.0` would mean each of
/// those machines itself.
pub(super) fn public_address(listen: &SocketAddr) -> String {
    if listen.ip().is_unspecified() { format!("HOST:{}", listen.port()) } else { listen.to_string() }
}
