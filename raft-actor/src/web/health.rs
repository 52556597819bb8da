//! `GET /health/live` and `GET /health/ready`, for load balancers and supervisors.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse};
use futures_util::FutureExt;
use futures_util::future::join;
use raft_actor_core::DiskSpace;
use serde_json::json;

use super::not_ready::wrong_cluster;
use super::{TargetNode, explained, request_timeout};
use crate::Status;

#[cfg(test)]
mod tests;

/// Default timeout. It is less than one second, because most supervisors wait one second for an answer.
const TIMEOUT_MS_DEFAULT: u64 = 900;

/// `GET /health/live`: 200 as long as the node runs. If it does not, only a restart can help. A restart helps neither
/// against a disk that hangs nor against one that is full, and the node goes on by itself when its disk does. So the disk
/// does not matter here.
pub(super) async fn live(TargetNode(node): TargetNode) -> HttpResponse {
    match node.stopped().now_or_never() {
        None => HttpResponse::Ok().json(json!({ "node_id": node.status().node_id })),
        Some(reason) => unhealthy_response("node_stopped", &format!("this node stopped: {reason}")),
    }
}

/// `GET /health/ready`: 200 if this node can serve a write or a linearizable read now. To find out, it does the work of
/// such a read: the leader confirms that a majority still follows it, and this node applies everything that is
/// committed. In addition, the node's own disk has to confirm a write, and the node must be able to take entries and vote.
/// Otherwise an upgrade that restarts one node after another would stop the next one too early.
pub(super) async fn ready(http: HttpRequest, TargetNode(node): TargetNode) -> actix_web::Result<HttpResponse> {
    let timeout = request_timeout(&http, TIMEOUT_MS_DEFAULT)?;
    if let Some((error, detail)) = degraded_reason(&node.status()) {
        return Ok(unhealthy_response(error, detail));
    }
    if let Some(detail) = wrong_cluster(&node) {
        return Ok(unhealthy_response("wrong_cluster", &detail));
    }
    let disk = tokio::time::timeout(timeout, node.check_disk());
    let (read, disk) = join(node.with_timeout(timeout).read_barrier(), disk).await;
    read.map_err(explained(&node))?;
    Ok(match disk {
        Ok(Ok(())) => HttpResponse::Ok().json(json!({ "leader_id": node.status().leader_id })),
        Ok(Err(error)) => unhealthy_response("disk", &error.to_string()),
        Err(_elapsed) => unhealthy_response(
            "disk",
            &format!("the disk of the data directory has not confirmed a write within {timeout:?}"),
        ),
    })
}

/// Returns why a node is not a full member of its cluster at the moment, although it may answer reads.
fn degraded_reason(status: &Status) -> Option<(&'static str, &'static str)> {
    if status.damaged {
        let detail = "the log of this node was damaged. The other nodes repair it; until that is done, it has no vote";
        return Some(("log_damaged", detail));
    }
    if status.was_removed {
        let detail = "this node was removed from its cluster, and its data is not used any more. To let it join again, start \
                      it with an empty data directory, and add it";
        return Some(("removed", detail));
    }
    let detail = "the disk of this node is full, so it takes no entries and falls behind. Free some space";
    (status.disk_room == DiskSpace::Full).then_some(("disk_full", detail))
}

fn unhealthy_response(error: &str, detail: &str) -> HttpResponse {
    HttpResponse::build(StatusCode::SERVICE_UNAVAILABLE).json(json!({ "error": error, "detail": detail }))
}
