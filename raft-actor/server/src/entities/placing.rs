//! `POST /raft/transfer` chooses the leader of the directory or of a shard, and `POST /raft/move` moves a shard.

use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::NodeId;
use raft_actor::web::support::{self, AdminRoute, Target};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::requests::{TIMEOUT_MS_DEFAULT, admin_of, chosen_group, http_error, is_for_one_shard, refuse_if};
use crate::http::body::{SHORT_BYTES_MAX, read_json};
use crate::http::request_errors::InvalidRequest;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Transfer {
    to: NodeId,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Move {
    shard: u32,
    from: NodeId,
    to: NodeId,
}

async fn read<Request: DeserializeOwned>(body: Payload, example: &str) -> Result<Request> {
    let bad = |why: String| InvalidRequest::BadParameter { detail: format!("{why}. Send a body such as {example}") };
    Ok(read_json(body, SHORT_BYTES_MAX, bad).await?)
}

pub(super) async fn transfer(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    if !is_for_one_shard(&http)? {
        return AdminRoute::Transfer.answer(Ok(Target::Group(admin_of(&http).directory())), http, body).await;
    }
    let (admin, group) =
        (admin_of(&http).with_timeout(support::timeout(&http, TIMEOUT_MS_DEFAULT)?), chosen_group(&http)?);
    let shard = admin.shards().into_iter().find(|shard| Some(shard.group.get()) == group);
    let (shard, Transfer { to }) = (shard.ok_or(InvalidRequest::NoSuchGroup)?.shard, read(body, r#"{"to":2}"#).await?);
    admin.choose_leader(shard, to).await.map_err(|error| http_error(&admin, error))?;
    Ok(HttpResponse::Ok().json(json!({ "shard": shard, "leader_id": to })))
}

pub(super) async fn move_shard(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    refuse_if(chosen_group(&http)?.is_some(), "a move names its shard, and not a group")?;
    let admin = admin_of(&http).with_timeout(support::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    let Move { shard, from, to } = read(body, r#"{"shard":7,"from":2,"to":4}"#).await?;
    admin.move_shard(shard, from, to).await.map_err(|error| http_error(&admin, error))?;
    Ok(HttpResponse::Ok().json(json!({ "shard": shard, "from": from, "to": to })))
}
