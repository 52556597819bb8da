//! `GET /raft/messages` lists the messages between entities that wait, and `POST` sets them aside, delivers them or drops them.

use actix_web::http::Method;
use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::future::join_all;
use raft_actor::web::support;
use raft_actor_entities::{EntityAdmin, MessageFilter};
use serde::Deserialize;
use serde_json::json;

use super::requests::{admin_of, chosen_group, http_error, refuse_if, timed_out};
use crate::http::body::read_json;
use crate::http::request_errors::InvalidRequest;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const BODY_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Order {
    SetAside(MessageFilter),
    Deliver(MessageFilter),
    Drop(MessageFilter),
}

pub(super) async fn messages(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    let (admin, group) =
        (admin_of(&http).with_timeout(support::timeout(&http, TIMEOUT_MS_DEFAULT)?), chosen_group(&http)?);
    if http.method() != Method::POST {
        return list(&admin, group).await;
    }
    refuse_if(group.is_some(), "messages are chosen by type, key and kind; choose no group")?;
    let bad = |why: String| InvalidRequest::BadParameter {
        detail: format!(r#"{why}. Send a body such as {{"set_aside":{{"type":"room","key":"lobby","kind":"say"}}}}"#),
    };
    let order = read_json(body, BODY_BYTES_MAX, bad).await?;
    tracing::warn!("an operator has ordered for messages between entities: {order:?}");
    let count = match order {
        Order::SetAside(filter) => admin.set_aside(filter).await.map(|()| None),
        Order::Deliver(filter) => admin.deliver_set_aside(filter).await.map(Some),
        Order::Drop(filter) => admin.drop_set_aside(filter).await.map(Some),
    };
    let count = count.map_err(|error| match error {
        raft_actor_entities::AdminError::Shard(_) => timed_out(format!("{error}. The shards that answer have obeyed")),
        other => http_error(&admin, other),
    })?;
    Ok(HttpResponse::Ok().json(json!({ "messages": count })))
}

async fn list(admin: &EntityAdmin, group: Option<u64>) -> Result<HttpResponse> {
    let chosen = admin.shards().into_iter().filter(|shard| group.is_none_or(|group| group == shard.group.get()));
    let shards = join_all(chosen.map(async |shard| {
        let report = admin.messages(shard.shard).await;
        let mut row = report.map_or_else(|error| json!({ "problem": error.to_string() }), |report| json!(report));
        row["shard"] = json!(shard.shard);
        row
    }))
    .await;
    match group {
        Some(_) if shards.is_empty() => Err(InvalidRequest::NoSuchGroup.into()),
        None if shards.is_empty() => Err(timed_out("this host knows no shards yet".to_owned())),
        Some(_) | None => Ok(HttpResponse::Ok().json(json!({ "shards": shards }))),
    }
}
