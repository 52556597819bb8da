//! The transport of a node: its port, its certificate, and what it reports in the metrics.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use raft_actor::web::Metrics;
use raft_transport::{Tcp, TcpCounterKind, TcpCounters};

use super::failure::Failure;
use super::options::{Node, Tls};

/// The counters and the certificate of a node's current transport. A node that is restarted has a new transport.
#[derive(Clone, Default)]
pub(super) struct TransportStatus(Arc<Mutex<TransportReport>>);

#[derive(Default)]
struct TransportReport {
    counters: Option<Arc<TcpCounters>>,
    /// Returns when the certificate of the node expires.
    expiry: Option<CertificateExpiry>,
    /// The certificate of the node. All its servers share this value, so that all of them switch to a renewed
    /// certificate.
    #[cfg(feature = "tls")]
    certificate: Option<raft_transport::tls::Tls>,
}

type CertificateExpiry = Box<dyn Fn() -> SystemTime + Send>;

impl TransportStatus {
    /// Opens the port for the other nodes.
    pub(super) fn listen(&self, address: SocketAddr, option: &'static str) -> Result<Tcp, Failure> {
        let transport = Tcp::bind(address).map_err(|source| Failure::Port { address, option, source })?;
        self.lock_report().counters = Some(transport.counters());
        Ok(transport)
    }

    /// Opens the port for the other nodes as the options say. The others connect to the address in this node's own `--peer`
    /// option. That may differ from the address on which the node listens: behind address translation, in a container, or
    /// if it listens on all interfaces.
    pub(super) fn transport(&self, options: &Node) -> Result<Tcp, Failure> {
        let members = options.joining.join.iter().flatten().cloned();
        let transport = self.listen(options.listen, "--listen")?.seeds(members);
        let transport = match options.peers.iter().find(|peer| peer.id == options.id) {
            Some(own) => transport.advertise(&own.address),
            None => transport,
        };
        let (transport, expiry) = self.with_tls(transport, &options.tls)?;
        self.lock_report().expiry = expiry;
        Ok(transport)
    }

    fn lock_report(&self) -> MutexGuard<'_, TransportReport> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the metrics of the transport.
    pub(super) fn add_metrics(&self, metrics: &mut Metrics) {
        let reported = self.lock_report();
        if let Some(counters) = &reported.counters {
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
        if let Some(expiry) = &reported.expiry {
            metrics.gauge(
                "raft_tls_certificate_expiry_timestamp_seconds",
                "When the certificate of this node expires, in seconds since 1970.",
                expiry().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs(),
            );
        }
    }
}

#[cfg(feature = "tls")]
impl TransportStatus {
    /// Returns the certificate of the node, or `None` if it has none.
    pub(super) fn certificate(&self, options: &Tls) -> Result<Option<raft_transport::tls::Tls>, Failure> {
        use raft_transport::tls;

        use super::options::TlsMode;

        let mut reported = self.lock_report();
        if reported.certificate.is_none()
            && let Some([ca, certificate, key]) = options.files()?
        {
            let mode = match options.tls_mode {
                TlsMode::Require => tls::TlsMode::Require,
                TlsMode::Prefer => tls::TlsMode::Prefer,
            };
            let tls = tls::Tls::from_files(ca, certificate, key).map_err(Failure::Certificate)?;
            reported.certificate = Some(tls.mode(mode));
        }
        Ok(reported.certificate.clone())
    }

    fn with_tls(&self, transport: Tcp, options: &Tls) -> Result<(Tcp, Option<CertificateExpiry>), Failure> {
        let Some(tls) = self.certificate(options)? else { return Ok((transport, None)) };
        let of_metrics = tls.clone();
        Ok((transport.tls(tls), Some(Box::new(move || of_metrics.expires_at()))))
    }
}

#[cfg(not(feature = "tls"))]
impl TransportStatus {
    fn with_tls(&self, transport: Tcp, options: &Tls) -> Result<(Tcp, Option<CertificateExpiry>), Failure> {
        if options.files()?.is_some() { Err(Failure::NoTls) } else { Ok((transport, None)) }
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
