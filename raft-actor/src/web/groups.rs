//! `GET /raft/groups`, `GET /raft/metrics`, `POST /raft/check` and `POST /raft/drop-timer`.

use actix_web::body::BoxBody;
use actix_web::{HttpRequest, HttpResponse, Responder};
use serde_json::json;

use super::bodies::{DropTimerAnswer, GroupRow};
use super::{Metrics, Target, explained, request_timeout};
use crate::RaftAdmin;
use crate::callers::ErrorCode;
use crate::handle::DropTimerError;

/// Default timeout of a check, which reads the whole state.
const CHECK_TIMEOUT_MS_DEFAULT: u64 = 60_000;

/// `GET /raft/groups`: the leader, the members and the worst problem of each group. It never waits.
pub(super) async fn groups(target: Target) -> HttpResponse {
    HttpResponse::Ok().json(json!({ "groups": target.groups().iter().map(describe_group).collect::<Vec<_>>() }))
}

/// Returns the entry of a group in `GET /raft/groups`.
pub fn describe_group(node: &RaftAdmin) -> serde_json::Value {
    let status = node.status();
    let builds = status.builds.as_deref();
    json!(GroupRow {
        build_in_charge: builds.and_then(|builds| builds.in_charge.clone()),
        standbys: Vec::from_iter(status.is_standby().then_some(status.node_id)),
        switch_waits: builds.and_then(|builds| builds.waits_for.clone().or(builds.not_ready.clone())),
        group: node.group(),
        leader_id: status.leader_id,
        voters: status.voters.clone(),
        learners: status.learners.clone(),
        term: Some(status.term),
        last_applied: Some(status.last_applied),
        problem: node.problem().map(|problem| problem.name().to_owned())
    })
}

/// `GET /raft/metrics`: the status as numbers. It never waits.
pub(super) async fn metrics(http: HttpRequest, target: Target) -> HttpResponse {
    let metrics = match target {
        Target::Group(node) => Metrics::of(&node),
        Target::Host(host) => Metrics::of_groups(&host.admins()),
    };
    metrics.respond_to(&http)
}

impl Responder for Metrics {
    type Body = BoxBody;

    fn respond_to(self, _: &HttpRequest) -> HttpResponse {
        HttpResponse::Ok().content_type("text/plain; version=0.0.4; charset=utf-8").body(self.to_string())
    }
}

/// `POST /raft/check`: compares the states of a group's members. The status is 200 also if they differ.
pub(super) async fn check(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?.with_timeout(request_timeout(&http, CHECK_TIMEOUT_MS_DEFAULT)?);
    Ok(HttpResponse::Ok().json(node.check_state().await.map_err(explained(&node))?))
}

/// `POST /raft/drop-timer`: drops the timer whose handler panics, and returns its name.
pub(super) async fn drop_timer(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?.with_timeout(request_timeout(&http, 5_000)?);
    let error = match node.drop_failing_timer().await {
        Ok(name) => return Ok(HttpResponse::Ok().json(DropTimerAnswer { dropped: name })),
        Err(error) => error,
    };
    let (mut response, code) = match error {
        DropTimerError::NotLeader { .. } => (HttpResponse::Conflict(), ErrorCode::NotLeading),
        DropTimerError::NoneFails {} | DropTimerError::Handwritten {} => {
            (HttpResponse::Conflict(), ErrorCode::NotDropped)
        }
        DropTimerError::Unknown {} => (HttpResponse::ServiceUnavailable(), ErrorCode::Timeout),
    };
    Ok(response.json(json!({ "error": code, "detail": error.to_string() })))
}
