//! What the routes for entities share: the group that a request names, and their errors.

use actix_web::error::InternalError;
use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::future::join_all;
use raft_actor::RaftAdmin;
use raft_actor::internal::ErrorCode;
use raft_actor::web::explained;
use raft_actor_entities::{AdminError, EntityAdmin};
use serde_json::{Value, json};

use crate::http::bodies::{ShardRow, ShardsAnswer};
use crate::http::request_errors::InvalidRequest;

/// Default timeout of requests that move or save shards.
pub(super) const TIMEOUT_MS_DEFAULT: u64 = 60_000;

pub(super) fn admin_of(http: &HttpRequest) -> &EntityAdmin {
    http.app_data().expect("the middleware answers while the host is stopped")
}

/// Returns the value of `?group=`.
pub(super) fn chosen_group(http: &HttpRequest) -> Result<Option<u64>, InvalidRequest> {
    let mut values = http.query_string().split('&').filter_map(|pair| pair.strip_prefix("group="));
    match (values.next().map(str::parse).transpose(), values.next()) {
        (Ok(group), None) => Ok(group),
        _ => Err(InvalidRequest::BadParameter { detail: "group takes the number of one group".to_owned() }),
    }
}

/// Returns whether `?group=` names another group than the directory, whose members are the hosts.
pub(super) fn is_for_one_shard(http: &HttpRequest) -> Result<bool, InvalidRequest> {
    Ok(chosen_group(http)?.is_some_and(|group| group != admin_of(http).directory().group().get()))
}

/// Returns this host's member of the group in `?group=`.
pub(super) fn chosen_member(http: &HttpRequest) -> Result<Option<RaftAdmin>, InvalidRequest> {
    let find = |group| admin_of(http).host().admins().into_iter().find(|member| member.group().get() == group);
    chosen_group(http)?.map(|group| find(group).ok_or(InvalidRequest::NoSuchGroup)).transpose()
}

/// Refuses a request that makes sense only for a single group.
pub(super) fn refuse_if(is_refused: bool, advice: &'static str) -> Result<(), InvalidRequest> {
    if is_refused { Err(InvalidRequest::NotForShards { advice }) } else { Ok(()) }
}

pub(super) fn http_error(admin: &EntityAdmin, error: AdminError) -> actix_web::Error {
    let (status, code) = match error {
        AdminError::Shard(error) => return error.into(),
        AdminError::DirectoryRead(error) => return explained(&admin.directory())(error),
        AdminError::DirectoryWrite(error) => return explained(&admin.directory())(error),
        AdminError::Membership(error) => return explained(&admin.directory())(error),
        AdminError::CanStop(error) => return explained(&admin.directory())(error),
        AdminError::HostIsNeeded { .. } => (StatusCode::CONFLICT, ErrorCode::MajorityAtRisk),
        AdminError::ShardsUnavailable { .. } => (StatusCode::CONFLICT, ErrorCode::ShardsUnavailable),
        AdminError::TooFewHosts { .. } => (StatusCode::CONFLICT, ErrorCode::TooFewHosts),
        AdminError::CannotPlace { .. } => (StatusCode::CONFLICT, ErrorCode::CannotPlace),
        AdminError::OlderBuild { .. } | AdminError::UnusableReplica { .. } | AdminError::OutdatedPlan { .. } => {
            (StatusCode::CONFLICT, ErrorCode::CannotSalvage)
        }
        AdminError::LastHost(_) => (StatusCode::BAD_REQUEST, ErrorCode::BadMembership),
        AdminError::BadBackup { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadBackup),
        AdminError::UnknownName { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadParameter),
        AdminError::OldRevision { .. } | AdminError::TooManyHolds { .. } => {
            (StatusCode::CONFLICT, ErrorCode::CannotSetAside)
        }
        AdminError::Io(_) => (StatusCode::BAD_REQUEST, ErrorCode::BadBody),
        AdminError::Superseded { .. } => (StatusCode::CONFLICT, ErrorCode::BackupSuperseded),
        AdminError::NotEmpty { .. } | AdminError::OtherShardCount { .. } | AdminError::OtherBuild { .. } => {
            (StatusCode::CONFLICT, ErrorCode::CannotRestore)
        }
        _ => return timed_out(error.to_string()),
    };
    let advice = if code == ErrorCode::TooFewHosts { ", or remove it with --force" } else { "" };
    let response = HttpResponse::build(status).json(json!({ "error": code, "detail": format!("{error}{advice}") }));
    InternalError::from_response(error, response).into()
}

pub(super) fn timed_out(detail: String) -> actix_web::Error {
    let body = json!({ "error": ErrorCode::Timeout, "maybe_applied": true, "leader_id": null, "detail": detail });
    InternalError::from_response(detail, HttpResponse::ServiceUnavailable().json(body)).into()
}

/// Answers with a row for each shard, or for the one with this group. The row of a shard that fails has its `problem`.
pub(super) async fn list_shards(
    admin: &EntityAdmin,
    group: Option<u64>,
    row_of: impl AsyncFn(u32) -> Result<Value, AdminError>,
) -> Result<HttpResponse> {
    let chosen = admin.shards().into_iter().filter(|shard| group.is_none_or(|group| group == shard.group.get()));
    let shards = join_all(chosen.map(async |placement| {
        let report = row_of(placement.shard).await;
        ShardRow {
            shard: placement.shard,
            problem: report.as_ref().err().map(ToString::to_string),
            report: report.ok(),
        }
    }))
    .await;
    match group {
        Some(_) if shards.is_empty() => Err(InvalidRequest::NoSuchGroup.into()),
        None if shards.is_empty() => Err(timed_out("this host knows no shards yet".to_owned())),
        Some(_) | None => Ok(HttpResponse::Ok().json(ShardsAnswer { shards })),
    }
}
