//! The routes for operators of a cluster of entities. They replace those routes of a host that would act on one group only.

use actix_web::error::InternalError;
use actix_web::http::StatusCode;
use actix_web::middleware::from_fn;
use actix_web::web::{self, Payload, ServiceConfig};
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::future::LocalBoxFuture;
use raft_actor::RaftAdmin;
use raft_actor::web::{allow_cross_origin, explained, host_routes, support};
use raft_actor_entities::{AdminError, EntityAdmin};
use serde_json::json;

use super::{InvalidRequest, add_own_routes, wrong_method};

mod backup;
mod hosts;
mod overview;

/// Default timeout of requests that move or save shards.
const TIMEOUT_MS_DEFAULT: u64 = 60_000;

/// The handlers share one type, because the compiler generates the code of a route again for each type.
type Handler = fn(HttpRequest, Payload) -> LocalBoxFuture<'static, Result<HttpResponse>>;

/// Adds the page, and all routes below `/raft` and `/health`. Of two routes with the same path, the first one counts.
pub(crate) fn operator_routes(config: &mut ServiceConfig) {
    let resource = |path: &str, allowed| {
        web::resource([path.to_owned(), format!("{path}/")]).default_service(web::to(move || wrong_method(allowed)))
    };
    let read = |path, answer: Handler| resource(path, "GET, HEAD").get(answer).head(answer);
    let posted = |path, answer: Handler| resource(path, "POST").post(answer);
    add_own_routes(config, |route| route.to(overview::metrics));
    config
        .service(read("/raft/groups", |http, _| Box::pin(overview::groups(http))).wrap(from_fn(allow_cross_origin)))
        .service(read("/raft/backup", |http, _| Box::pin(backup::backup(http))))
        .service(posted("/raft/restore", |http, body| Box::pin(backup::restore(http, body))))
        .service(posted("/raft/membership", |http, body| Box::pin(hosts::membership(http, body))))
        .service(posted("/raft/snapshot", |http, _| Box::pin(snapshot(http))))
        .service(posted("/raft/transfer", |http, body| Box::pin(transfer(http, body))))
        .configure(host_routes);
}

/// `POST /raft/snapshot`: takes a snapshot of each group of this host, one after another.
async fn snapshot(http: HttpRequest) -> Result<HttpResponse> {
    let (timeout, mut indexes) = (support::timeout(&http, TIMEOUT_MS_DEFAULT)?, Vec::new());
    let members = chosen_member(&http)?.map_or_else(|| admin_of(&http).host().admins(), |member| vec![member]);
    for member in members.iter().filter(|member| members.len() == 1 || !member.status().voters.is_empty()) {
        indexes.push(member.with_timeout(timeout).snapshot().await?);
    }
    Ok(HttpResponse::Ok().json(json!({ "index": indexes.first(), "groups": indexes.len() })))
}

/// `POST /raft/transfer`: moves the leadership of the directory.
async fn transfer(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    refuse_if(
        is_for_one_shard(&http)?,
        "the cluster chooses the leaders of its shards, and would undo this. A host hands them over when it gets SIGTERM, \
         and raftctl remove takes all its shards away",
    )?;
    let directory = admin_of(&http).directory();
    support::transfer(http, directory, body).await
}

fn admin_of(http: &HttpRequest) -> &EntityAdmin {
    http.app_data().expect("the middleware answers while the host is stopped")
}

/// Returns the value of `?group=`.
fn chosen_group(http: &HttpRequest) -> Result<Option<u64>, InvalidRequest> {
    let mut values = http.query_string().split('&').filter_map(|pair| pair.strip_prefix("group="));
    match (values.next().map(str::parse).transpose(), values.next()) {
        (Ok(group), None) => Ok(group),
        _ => Err(InvalidRequest::BadParameter { detail: "group takes the number of one group".to_owned() }),
    }
}

/// Returns whether `?group=` names another group than the directory, whose members are the hosts.
fn is_for_one_shard(http: &HttpRequest) -> Result<bool, InvalidRequest> {
    Ok(chosen_group(http)?.is_some_and(|group| group != admin_of(http).directory().group().get()))
}

/// Returns this host's member of the group in `?group=`.
fn chosen_member(http: &HttpRequest) -> Result<Option<RaftAdmin>, InvalidRequest> {
    let find = |group| admin_of(http).host().admins().into_iter().find(|member| member.group().get() == group);
    chosen_group(http)?.map(|group| find(group).ok_or(InvalidRequest::NoSuchGroup)).transpose()
}

/// Refuses a request that makes sense only for a single group.
fn refuse_if(is_refused: bool, advice: &'static str) -> Result<(), InvalidRequest> {
    if is_refused { Err(InvalidRequest::NotForShards { advice }) } else { Ok(()) }
}

fn http_error(admin: &EntityAdmin, error: AdminError) -> actix_web::Error {
    let (status, code) = match error {
        AdminError::Shard(error) => return error.into(),
        AdminError::DirectoryRead(error) => return explained(&admin.directory())(error),
        AdminError::DirectoryWrite(error) => return explained(&admin.directory())(error),
        AdminError::Membership(error) => return explained(&admin.directory())(error),
        AdminError::LastHost(_) => (StatusCode::BAD_REQUEST, "bad_membership"),
        AdminError::BadBackup { .. } => (StatusCode::BAD_REQUEST, "bad_backup"),
        AdminError::Io(_) => (StatusCode::BAD_REQUEST, "bad_body"),
        AdminError::Superseded { .. } => (StatusCode::CONFLICT, "backup_superseded"),
        AdminError::NotEmpty { .. } | AdminError::OtherShardCount { .. } | AdminError::OtherBuild { .. } => {
            (StatusCode::CONFLICT, "cannot_restore")
        }
        _ => return timed_out(error.to_string()),
    };
    let response = HttpResponse::build(status).json(json!({ "error": code, "detail": error.to_string() }));
    InternalError::from_response(error, response).into()
}

fn timed_out(detail: String) -> actix_web::Error {
    let body = json!({ "error": "timeout", "maybe_applied": true, "leader_id": null, "detail": detail });
    InternalError::from_response(detail, HttpResponse::ServiceUnavailable().json(body)).into()
}
