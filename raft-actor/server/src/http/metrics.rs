//! `GET /raft/metrics`: the metrics that `raft-actor` provides for every node, those of the HTTP
//! port, the memory of the process, and the number of log lines that this program has dropped.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix_web::{HttpRequest, HttpResponse, Responder};
use raft_actor::web::Metrics;

use super::answers::AnswerBudget;
use super::chaos::NodeSlots;
use super::paths::EmbeddedAt;
use crate::access_rules::AccessRules;
use crate::certificates::Certificates;
use crate::http_server::StalledReaders;
use crate::output::LineSender;
use crate::service::Service;

/// Answers `GET /raft/metrics` with the node's status as numbers. It never waits for other nodes.
pub(super) async fn metrics(service: &dyn Service, http: HttpRequest) -> actix_web::Result<HttpResponse> {
    let (metrics, is_of_node) = service.metrics(http.clone()).await?;
    Ok(if is_of_node { with_those_of_server(&http, metrics) } else { metrics }.respond_to(&http))
}

/// Returns the memory that this process occupies. Only Linux has this file.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? << 10)
}

fn with_those_of_server(http: &HttpRequest, mut metrics: Metrics) -> Metrics {
    if let Some(bytes) = resident_bytes() {
        metrics.gauge("raft_process_resident_bytes", "The memory that the node's process occupies.", bytes);
    }
    if let Some(log) = http.app_data::<Option<LineSender>>().and_then(Option::as_ref) {
        metrics.counter(
            "raft_stderr_lines_dropped_total",
            "Lines for standard error that were dropped, because its reader was too slow or had exited.",
            log.dropped(),
        );
    }
    if let Some(slots) = http.app_data::<EmbeddedAt>().and(http.app_data::<NodeSlots>()) {
        let help = "Messages to the node's recipients that were dropped, because it was stopped or too many waited.";
        let dropped = slots.own.dropped_messages.load(Ordering::Relaxed);
        metrics.counter("raft_recipient_messages_dropped_total", help, dropped);
    }
    if let Some(access) = http.app_data::<Arc<AccessRules>>() {
        access.add_metrics(&mut metrics);
    }
    if let Some(certificates) = http.app_data::<Certificates>() {
        certificates.add_metrics(&mut metrics);
    }
    if let Some(answers) = http.app_data::<AnswerBudget>() {
        answers.add_metrics(&mut metrics);
    }
    if let Some(stalled) = http.app_data::<StalledReaders>() {
        stalled.add_metrics(&mut metrics);
    }
    metrics
}
