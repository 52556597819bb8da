//! Serves the [requests to this host](crate::routing::host_requests).

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft_actor::envelope::{ForwardError, ForwardReply};
use raft_actor::internal::remote::ClientNotice;
use raft_actor::transport::ClientRequest;
use tokio::sync::mpsc;

use super::health::{large_packets, own};
use super::replica::ReplicaExporter;
use crate::protocol::{HostRequest, decode, encode};
use crate::routing::calls::TIMEOUT_MAX;
use crate::routing::exchange::{AttemptError, Outcome};
use crate::routing::{LOST, Router, probes};

/// Maximum number of messages with requests that wait for the host's thread.
pub(super) const RECEIVED_MAX: usize = 4_096;
/// Maximum memory of the requests in progress. Most are waiting reads that this host relays.
const IN_PROGRESS_BYTES_MAX: usize = 128 << 20;
const REQUEST_OVERHEAD_BYTES: usize = 2 << 10;

pub(super) async fn serve(router: &Router, exporter: ReplicaExporter, mut received: mpsc::Receiver<ClientRequest>) {
    let used_bytes = &Cell::new(0);
    let exporter = &exporter;
    let mut in_progress = FuturesUnordered::new();
    let mut sweep = Box::pin(router.sleep(Duration::ZERO));
    loop {
        let mut message = tokio::select! {
            biased;
            Some(()) = in_progress.next() => continue,
            () = &mut sweep => {
                exporter.forget_unused(router.now());
                sweep.set(router.sleep(30 * router.election_timeout()));
                continue;
            }
            Some(message) = received.recv() => message,
        };
        if used_bytes.get() >= IN_PROGRESS_BYTES_MAX {
            message.refuse(ForwardError::Overloaded);
            continue;
        }
        let requests = std::mem::take(&mut message.forward.requests);
        let message = Arc::new(message);
        for (number, request) in (0..).zip(requests) {
            let bytes = request.len() + REQUEST_OVERHEAD_BYTES;
            let message = Arc::clone(&message);
            used_bytes.set(used_bytes.get() + bytes);
            in_progress.push(async move {
                let timeout = Duration::from_millis(message.forward.timeout_ms.into()).min(TIMEOUT_MAX);
                reply(&message, number, answer(router, exporter, request, timeout).await);
                used_bytes.set(used_bytes.get() - bytes);
            });
        }
    }
}

async fn answer(router: &Router, exporter: &ReplicaExporter, request: Bytes, timeout: Duration) -> Outcome {
    match decode(&request).map_err(|_| AttemptError::Member(ForwardError::BadRequest))? {
        HostRequest::Ping => Ok(Bytes::new()),
        HostRequest::PingOther(host) if probes::answers_directly(router, host).await => Ok(Bytes::new()),
        HostRequest::PingOther(_) => LOST,
        HostRequest::Relay { to, group, kind, request } => {
            let attempt = router.attempt_directly(to, group, kind, request, router.now().after(timeout));
            router.within(timeout, attempt).await.and_then(Result::ok).unwrap_or(LOST)
        }
        HostRequest::Report(request) => Ok(encode(Box::pin(own::report(&exporter.host, router, request)).await)),
        HostRequest::Absences(absences) => {
            router.health.lock().absences = Some((absences, router.now()));
            Ok(Bytes::new())
        }
        HostRequest::LargePacketsDropped { host, are_dropped } => {
            large_packets::record_notice(router, host, are_dropped);
            Ok(Bytes::new())
        }
        HostRequest::LogTime(group) => {
            let member = exporter.host.admins().into_iter().find(|member| member.group() == group);
            Ok(encode(if let Some(member) = member { member.log_time().await.ok() } else { None }))
        }
        HostRequest::JobFailures(ids) => Ok(encode(router.host.workers().failures_of(&ids))),
        HostRequest::Salvage(request) => Ok(encode(Box::pin(exporter.answer(router, request)).await)),
    }
}

fn reply(message: &ClientRequest, first: u32, outcome: Outcome) {
    let outcome = outcome.map_err(|error| match error {
        AttemptError::Member(error) => error,
        AttemptError::DiskFull => {
            message.notify(ClientNotice::DiskFull);
            ForwardError::Overloaded
        }
        AttemptError::UnknownToBuild => {
            message.notify(ClientNotice::UnknownToBuild);
            ForwardError::BadRequest
        }
        AttemptError::CannotApply => {
            message.notify(ClientNotice::CannotApply);
            ForwardError::NotLeader { leader: None }
        }
    });
    (message.replies)(ForwardReply { id: message.forward.id, first, outcomes: vec![outcome] });
}
