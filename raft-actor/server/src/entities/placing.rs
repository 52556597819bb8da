//! `POST /raft/transfer` chooses the leader of the directory or of a shard, and `POST /raft/move` moves a shard.

use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::internal::web;
use raft_actor::internal::web::{AdminRoute, Target};
use raft_actor::web::bodies::{TransferAnswer, TransferRequest};

use super::requests::{TIMEOUT_MS_DEFAULT, admin_of, chosen_group, http_error, is_for_one_shard, refuse_if};
use crate::http::bodies::{MoveAnswer, MoveRequest};
use crate::http::body::{SHORT_BYTES_MAX, read_json};
use crate::http::request_errors::InvalidRequest;

fn bad_body(why: &str, example: &str) -> InvalidRequest {
    InvalidRequest::BadParameter { detail: format!("{why}. Send a body such as {example}") }
}

pub(super) async fn transfer(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    if !is_for_one_shard(&http)? {
        return AdminRoute::Transfer.answer(Ok(Target::Group(admin_of(&http).directory())), http, body).await;
    }
    let admin = admin_of(&http).with_timeout(web::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    let group = chosen_group(&http)?;
    let shard = admin.shards().into_iter().find(|shard| Some(shard.group.get()) == group);
    let shard = shard.ok_or(InvalidRequest::NoSuchGroup)?.shard;
    let example = r#"{"to":2}"#;
    let TransferRequest { to, .. } = read_json(body, SHORT_BYTES_MAX, |why| bad_body(&why, example)).await?;
    let to = to.ok_or_else(|| bad_body("missing field `to`", example))?;
    admin.choose_leader(shard, to).await.map_err(|error| http_error(&admin, error))?;
    Ok(HttpResponse::Ok().json(TransferAnswer::of_shard(shard, to)))
}

pub(super) async fn move_shard(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    refuse_if(chosen_group(&http)?.is_some(), "a move names its shard, and not a group")?;
    let admin = admin_of(&http).with_timeout(web::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    let MoveRequest { shard, from, to } =
        read_json(body, SHORT_BYTES_MAX, |why| bad_body(&why, r#"{"shard":7,"from":2,"to":4}"#)).await?;
    admin.move_shard(shard, from, to).await.map_err(|error| http_error(&admin, error))?;
    Ok(HttpResponse::Ok().json(MoveAnswer { shard, from, to }))
}
