//! `GET /raft/messages` lists the messages between entities that wait, and `POST` sets them aside, delivers them or drops them.

use actix_web::http::Method;
use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::internal::web;
use serde_json::json;

use super::requests::{admin_of, chosen_group, http_error, list_shards, refuse_if, timed_out};
use crate::http::bodies::{MessagesAnswer, MessagesRequest};
use crate::http::body::read_json;
use crate::http::request_errors::InvalidRequest;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const BODY_BYTES_MAX: usize = 64 << 10;

pub(super) async fn messages(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    let admin = admin_of(&http).with_timeout(web::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    let group = chosen_group(&http)?;
    if http.method() != Method::POST {
        return list_shards(&admin, group, async |shard| Ok(json!(admin.messages(shard).await?))).await;
    }
    refuse_if(group.is_some(), "messages are chosen by type, key and kind; choose no group")?;
    let bad = |why: String| InvalidRequest::BadParameter {
        detail: format!(r#"{why}. Send a body such as {{"set_aside":{{"type":"room","key":"lobby","kind":"say"}}}}"#),
    };
    let order = read_json(body, BODY_BYTES_MAX, bad).await?;
    crate::log::warn!("an operator has ordered for messages between entities: {order:?}");
    let count = match order {
        MessagesRequest::SetAside(filter) => admin.set_aside(filter).await.map(|()| None),
        MessagesRequest::Deliver(filter) => admin.deliver_set_aside(filter).await.map(Some),
        MessagesRequest::Drop(filter) => admin.drop_set_aside(filter).await.map(Some),
    };
    let count = count.map_err(|error| match error {
        raft_actor_entities::AdminError::Shard(_) => timed_out(format!("{error}. The shards that answer have obeyed")),
        other => http_error(&admin, other),
    })?;
    Ok(HttpResponse::Ok().json(MessagesAnswer { messages: count }))
}
