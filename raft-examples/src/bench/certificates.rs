//! Certificates for nodes that are processes, and for the client that measures them.

use std::io;
use std::path::Path;

use raft_transport::client::ClientBuilder;

use crate::kv::state_machine::Kv;

/// The name of the client.
#[cfg(feature = "tls")]
const CLIENT: &str = "bench";

/// Creates the certificates in a directory.
#[cfg(feature = "tls")]
pub(super) fn create(dir: &Path, cluster: &str, nodes: u64) -> io::Result<()> {
    use crate::ctl::cert::{CaDirectory, IssueOptions, Kind, create_files};

    let place = || CaDirectory { dir: dir.to_owned() };
    let terms = || IssueOptions { cluster: cluster.to_owned(), days: 30, place: place(), out: None };
    let nodes = Kind::Node { ids: (1..=nodes).collect(), host: Vec::new(), terms: terms() };
    let client = Kind::Client { name: CLIENT.to_owned(), terms: terms() };
    [Kind::Ca(place()), nodes, client].iter().try_for_each(|kind| create_files(kind).map_err(io::Error::other))
}

/// Configures the client to use TLS with its certificate from `dir`.
#[cfg(feature = "tls")]
pub(super) fn configure_client(dir: &Path, client: ClientBuilder<Kv>) -> io::Result<ClientBuilder<Kv>> {
    let file = |end: &str| dir.join(format!("client-{CLIENT}.{end}"));
    let tls = raft_transport::tls::Tls::from_files(dir.join("ca.pem"), file("pem"), file("key"));
    Ok(client.tls(tls.map_err(io::Error::other)?))
}

#[cfg(not(feature = "tls"))]
pub(super) fn create(_: &Path, _: &str, _: u64) -> io::Result<()> {
    Err(io::Error::other("this program was built without TLS; build it with --features bench,tls"))
}

#[cfg(not(feature = "tls"))]
pub(super) fn configure_client(_: &Path, client: ClientBuilder<Kv>) -> io::Result<ClientBuilder<Kv>> {
    Ok(client)
}
