//! What the transport adds to the metrics of its host.

use std::time::SystemTime;

use raft_actor::Metrics;

use super::{TcpCounterKind, TcpCounters};
use crate::tls::Tls;

pub(super) fn add_metrics(counters: &TcpCounters, tls: Option<&Tls>, metrics: &mut Metrics) {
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
    let Some(tls) = tls else { return };
    for (name, what, expires_at) in [
        ("raft_tls_certificate_expiry_timestamp_seconds", "certificate", tls.expires_at()),
        ("raft_tls_ca_expiry_timestamp_seconds", "CA", tls.ca_expires_at()),
    ] {
        let seconds = expires_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        metrics.gauge(name, &format!("When the {what} of this node expires, in seconds since 1970."), seconds);
    }
}
