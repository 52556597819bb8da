//! Opens a node's port for the other nodes.

use std::net::SocketAddr;

use raft_transport::Tcp;

use super::access_rules::AccessRules;
use super::certificates::Certificates;
use super::failure::Failure;
use super::options::Node;

/// Opens the port that `option` has chosen.
pub(super) fn bind(address: SocketAddr, option: &'static str) -> Result<Tcp, Failure> {
    Tcp::bind(address).map_err(|source| Failure::Port { address, option, source })
}

/// Opens the port for the other nodes as the options say. The others connect to the address in this node's own `--peer`
/// option. That may differ from the address on which the node listens: behind address translation, in a container, or
/// if it listens on all interfaces.
pub(super) fn transport(options: &Node, certificates: &Certificates, access: &AccessRules) -> Result<Tcp, Failure> {
    let members = options.joining.join.iter().flatten().cloned();
    let mut transport = certificates.protect(bind(options.listen, "--listen")?).seeds(members);
    if access.is_insecure {
        transport = transport.insecure();
    }
    if let Some(tokens) = access.tokens.clone() {
        transport = transport.listed_roles(move |names| tokens.role_of_certificate(names));
    }
    Ok(match options.peers.iter().find(|peer| peer.id == options.id) {
        Some(own) => transport.advertise(&own.address),
        None => transport,
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use raft_actor::transport::Transport;

    use super::*;
    use crate::options::{Command, CommandLine};

    fn advertised_address(peers: &[&str]) -> String {
        let line = "raft-kv node --id 2 --cluster c --data-dir d --listen 127.0.0.1:0 --http 127.0.0.1:1";
        let peers = peers.iter().flat_map(|peer| ["--peer", peer]);
        let Some(Command::Node(node)) = CommandLine::parse_from(line.split(' ').chain(peers)).command else {
            panic!("it says node");
        };
        transport(&node, &Certificates::default(), &AccessRules::default()).expect("a free port").address()
    }

    #[test]
    fn node_advertises_its_own_peer_address() {
        assert_eq!(advertised_address(&["1=a.example:7101", "2=b.example:7102"]), "b.example:7102");
    }

    #[test]
    fn unlisted_node_advertises_listen_address() {
        let told = advertised_address(&[]);
        assert!(told.starts_with("127.0.0.1:") && !told.ends_with(":0"), "{told}");
    }
}
