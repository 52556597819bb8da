//! `GET /health/live` and `GET /health/ready`, for load balancers and supervisors.
//!
//! They need no credential, so their answers have no words of a panic or a decoder, which may quote stored data.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse};
use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use raft_actor_core::DiskSpace;
use serde_json::json;

use super::not_ready::{naming_group, not_ready_reason, wrong_cluster};
use super::{Target, explained, request_timeout};
use crate::callers::ErrorCode;
use crate::handle::GroupProblem;
use crate::{RaftAdmin, Status};

#[cfg(test)]
mod tests;

/// Default timeout. It is less than one second, because most supervisors wait one second for an answer.
const TIMEOUT_MS_DEFAULT: u64 = 900;

/// `GET /health/live`: 200 as long as the node runs. If it does not, only a restart can help. A restart helps neither
/// against a disk that hangs nor against one that is full, and the node goes on by itself when its disk does. So the disk
/// does not matter here.
pub(super) async fn live(target: Target) -> HttpResponse {
    let (node_id, stopped) = match target {
        Target::Group(node) => (node.status().node_id, node.stopped().now_or_never()),
        Target::Host(host) => (host.node(), host.stopped().now_or_never()),
    };
    match stopped {
        None => HttpResponse::Ok().json(json!({ "node_id": node_id })),
        Some(reason) => {
            unhealthy_response(ErrorCode::NodeStopped, &format!("this node stopped: {}", reason.for_callers()))
        }
    }
}

/// `GET /health/ready`: 200 if this node can serve a write or a linearizable read now. To find out, it does the work of
/// such a read: the leader confirms that a majority still follows it, and this node applies everything that is
/// committed. In addition, the node's own disk has to confirm a write, and the node must be able to take entries and vote.
/// Otherwise an upgrade that restarts one node after another would stop the next one too early.
///
/// A host is ready if all groups are of which it is a member. It does that work only for the first one, and for those whose status
/// leaves a doubt, because it would otherwise keep quiescent groups awake.
pub(super) async fn ready(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let timeout = request_timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let mut groups = match target {
        Target::Group(node) => return group_ready(&node, timeout).await,
        Target::Host(host) => host.admins(),
    };
    groups.sort_by_cached_key(|node| node.problem() == Some(GroupProblem::NotMember));
    let Some((first, others)) = groups.split_first() else {
        return Ok(unhealthy_response(ErrorCode::NoSuchGroup, "this host runs no group"));
    };
    let is_in_doubt = |node: &&RaftAdmin| match node.problem() {
        Some(GroupProblem::NotMember) => false,
        _ if node.is_stopping() => true,
        Some(problem) if problem <= GroupProblem::DiskFull => true,
        Some(_) | None => {
            let status = node.status();
            // A standby never applies its whole log, and says itself whether a rollout may go on.
            let is_behind = status.last_applied < status.last_log_index && !status.is_standby();
            is_behind || status.lacks_own_vote() || standby_fault(node).is_some()
        }
    };
    let asked: Vec<_> = [first].into_iter().chain(others.iter().filter(is_in_doubt)).collect();
    for (node, response) in asked.iter().zip(join_all(asked.iter().map(|node| group_ready(node, timeout))).await) {
        let response = response.unwrap_or_else(|error| error.error_response());
        if !response.status().is_success() {
            return Ok(naming_group(node, response));
        }
    }
    Ok(HttpResponse::Ok().json(json!({ "groups": groups.len() })))
}

/// Returns the answer of `GET /health/ready` if this node is no full member of its group, whatever the other members do.
pub fn membership_fault(node: &RaftAdmin) -> Option<HttpResponse> {
    let status = node.status();
    let degraded = degraded_reason(&status).filter(|(error, _)| *error != ErrorCode::DiskFull);
    let fault = degraded.map(|(error, detail)| (error, detail.to_owned()));
    let fault = fault.or_else(|| Some((ErrorCode::WrongCluster, wrong_cluster(node)?)));
    fault
        .or_else(|| Some((ErrorCode::NoLeader, not_ready_reason(node)?)))
        .map(|(error, detail)| unhealthy_response(error, &detail))
}

async fn group_ready(node: &RaftAdmin, timeout: Duration) -> actix_web::Result<HttpResponse> {
    if node.is_stopping() {
        return Ok(unhealthy_response(
            ErrorCode::ShuttingDown,
            "this node stops when its workers have finished their jobs",
        ));
    }
    if let Some((error, detail)) = degraded_reason(&node.status()) {
        return Ok(unhealthy_response(error, detail));
    }
    if let Some(detail) = wrong_cluster(node) {
        return Ok(unhealthy_response(ErrorCode::WrongCluster, &detail));
    }
    if let Some(response) = standby_fault(node) {
        return Ok(response);
    }
    let disk = tokio::time::timeout(timeout, node.check_disk());
    let (read, disk) = join(node.with_timeout(timeout).read_barrier(), disk).await;
    read.map_err(explained(node))?;
    // A node that has just started may learn only during the read that it is a standby, and the leader then answers the read. If that
    // counted as ready, a rollout could go on to the last voter with the state.
    if let Some(response) = standby_fault(node) {
        return Ok(response);
    }
    Ok(match disk {
        Ok(Ok(())) => HttpResponse::Ok().json(json!({ "leader_id": node.status().leader_id })),
        Ok(Err(error)) => unhealthy_response(ErrorCode::Disk, &error.to_string()),
        Err(_elapsed) => unhealthy_response(
            ErrorCode::Disk,
            &format!("the disk of the data directory has not confirmed a write within {timeout:?}"),
        ),
    })
}

/// Returns the answer for a standby after which a rollout must not go on, or for a founder whose cluster takes no command.
fn standby_fault(node: &RaftAdmin) -> Option<HttpResponse> {
    let status = node.status();
    let builds = status.builds.as_ref()?;
    let reason = builds.not_ready.as_ref()?;
    if !builds.is_standby {
        // A cluster that has not begun has this code for its other reasons too.
        return Some(unhealthy_response(ErrorCode::NoLeader, reason));
    }
    // The reason of a standby may quote the decoder of the state, or a panic in a trial.
    let detail = "this node is a standby, and the rollout must not go on yet; its log and raftctl status say why";
    Some(unhealthy_response(ErrorCode::Standby, detail))
}

/// Returns why a node is not a full member of its cluster at the moment, although it may answer reads.
fn degraded_reason(status: &Status) -> Option<(ErrorCode, &'static str)> {
    if status.damaged {
        let detail = "the log of this node was damaged. The other nodes repair it; until that is done, it has no vote";
        return Some((ErrorCode::LogDamaged, detail));
    }
    if status.was_removed {
        let detail = "this node was removed from its cluster, and its data is not used any more. To let it join again, start \
                      it with an empty data directory, and add it";
        return Some((ErrorCode::Removed, detail));
    }
    if status.lacks_own_vote() {
        let detail = "the vote of this node belongs to another disk than its present one. Unless it is being added at this \
                      moment, add it again (raftctl add)";
        return Some((ErrorCode::NoVote, detail));
    }
    let detail = "the disk of this node is full, so it takes no entries and falls behind. Free some space";
    (status.disk_room == DiskSpace::Full).then_some((ErrorCode::DiskFull, detail))
}

fn unhealthy_response(error: ErrorCode, detail: &str) -> HttpResponse {
    HttpResponse::build(StatusCode::SERVICE_UNAVAILABLE).json(json!({ "error": error, "detail": detail }))
}
