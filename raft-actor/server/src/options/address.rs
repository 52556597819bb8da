//! Addresses on which a node listens.

use std::error::Error;
use std::net::{SocketAddr, ToSocketAddrs};

use raft_transport::tcp::{AddressError, NodeAddress};

#[derive(Debug, thiserror::Error)]
#[error("the host of {0:?} is not known here: {1}")]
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
    // The operating system judges the host. Port 0 is no address of a node, but a node may listen on it.
    match text.parse::<NodeAddress>() {
        Ok(_) | Err(AddressError::Host { .. }) => {}
        Err(AddressError::Port { port, .. }) if port == "0" => {}
        Err(error) => return Err(explain(text, &error).into()),
    }
    let found = Vec::from_iter(text.to_socket_addrs().map_err(|error| UnknownHost(text.to_owned(), error))?);
    let first = found.iter().find(|address| address.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| format!("the host of {text:?} has no address").into())
}

fn explain(text: &str, error: &AddressError) -> String {
    if let Ok(port) = text.trim_start_matches(':').parse::<u16>() {
        return format!(
            "the host is missing; 0.0.0.0:{port} listens to all machines, 127.0.0.1:{port} only to this one"
        );
    }
    match error {
        AddressError::Url { .. } => "expected HOST:PORT without http://, as in 127.0.0.1:8101".to_owned(),
        AddressError::NoPort { .. } => "the port is missing; expected HOST:PORT, as in 127.0.0.1:8101".to_owned(),
        other => other.to_string(),
    }
}

/// Returns the address under which other machines reach a node that listens on this one. `0.0.0.0` would mean each of
/// those machines itself.
pub(super) fn public_address(listen: &SocketAddr) -> String {
    if listen.ip().is_unspecified() { format!("HOST:{}", listen.port()) } else { listen.to_string() }
}
