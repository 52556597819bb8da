//! The transport of a node: its port, its certificate, and what it reports in the metrics.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use raft_actor::web::Metrics;
use raft_transport::{Tcp, TcpCounterKind, TcpCounters};

use super::certificates::Certificates;
use super::failure::Failure;
use super::options::Node;

/// The certificates of a node, and the counters of its current transport. A node that is restarted has a new transport.
#[derive(Clone, Default)]
pub(super) struct TransportStatus {
    pub(super) certificates: Certificates,
    counters: Arc<Mutex<Option<Arc<TcpCounters>>>>,
}

impl TransportStatus {
    pub(super) fn new(certificates: Certificates) -> Self {
        Self { certificates, counters: Arc::default() }
    }

    /// Opens the port for the other nodes.
    pub(super) fn listen(&self, address: SocketAddr, option: &'static str) -> Result<Tcp, Failure> {
        let transport = Tcp::bind(address).map_err(|source| Failure::Port { address, option, source })?;
        *self.counters.lock().unwrap_or_else(PoisonError::into_inner) = Some(transport.counters());
        Ok(self.certificates.protect(transport))
    }

    /// Opens the port for the other nodes as the options say. The others connect to the address in this node's own `--peer`
    /// option. That may differ from the address on which the node listens: behind address translation, in a container, or
    /// if it listens on all interfaces.
    pub(super) fn transport(&self, options: &Node) -> Result<Tcp, Failure> {
        let members = options.joining.join.iter().flatten().cloned();
        let transport = self.listen(options.listen, "--listen")?.seeds(members);
        Ok(match options.peers.iter().find(|peer| peer.id == options.id) {
            Some(own) => transport.advertise(&own.address),
            None => transport,
        })
    }

    /// Adds the metrics of the transport.
    pub(super) fn add_metrics(&self, metrics: &mut Metrics) {
        if let Some(counters) = &*self.counters.lock().unwrap_or_else(PoisonError::into_inner) {
            metrics.gauge(
                "raft_unencrypted_connections",
                "Connections of other nodes and of clients to this node that do not use TLS.",
                counters.unencrypted(),
            );
            let reasons = [
                ("expired", TcpCounterKind::TlsExpired),
                ("foreign_ca", TcpCounterKind::TlsForeignCa),
                ("wrong_name", TcpCounterKind::TlsWrongName),
                ("no_tls", TcpCounterKind::TlsMissing),
                ("unexpected_tls", TcpCounterKind::TlsUnexpected),
                ("other", TcpCounterKind::TlsFailed),
            ];
            let help = "Connections that TLS has prevented, by reason.";
            let failures = reasons.map(|(reason, count)| (reason, counters.get(count)));
            metrics.counters("raft_tls_failures_total", help, "reason", failures);
        }
        self.certificates.add_metrics(metrics);
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use raft_actor::transport::Transport;

    use super::*;
    use crate::kv::options::{Command, RaftKv};

    fn advertised_address(peers: &[&str]) -> String {
        let line = "raft-kv node --id 2 --cluster c --data-dir d --listen 127.0.0.1:0 --http 127.0.0.1:1";
        let peers = peers.iter().flat_map(|peer| ["--peer", peer]);
        let Some(Command::Node(node)) = RaftKv::parse_from(line.split(' ').chain(peers)).command else {
            panic!("it says node");
        };
        TransportStatus::default().transport(&node).expect("a free port").address()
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
