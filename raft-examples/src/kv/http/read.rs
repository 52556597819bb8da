//! Reads of a key, and listings.

use actix_web::http::header;
use actix_web::{HttpRequest, HttpResponse};
use raft_actor::RaftHandle;
use raft_actor::web::explained;
use serde::Deserialize;

use super::InvalidRequest;
use super::key_value::KvStateMachine;
use super::request::{KeyRequest, check_key_length, parse_consistency, parse_query, parse_timeout};
use crate::kv::store::{Query, Store};

const LIMIT_DEFAULT: usize = 1_000;
/// Maximum number of items in a listing. A higher limit means this one.
const LIMIT_MAX: usize = 10_000;

/// `GET /kv/{key}?consistency=linearizable|lease|stale`.
pub(super) async fn get<S: KvStateMachine>(http: HttpRequest, raft: RaftHandle<S>) -> actix_web::Result<HttpResponse> {
    let request = KeyRequest::parse(&http)?;
    let raft = raft.with_timeout(request.time_left());
    let answer = request.consistency.read(&raft, S::get(request.key)).await;
    let value = S::value(answer.map_err(explained(&raft.admin()))?).ok_or(InvalidRequest::NoSuchKey)?;
    Ok(HttpResponse::Ok()
        .content_type("text/plain; charset=utf-8")
        // Prevents a browser from showing a value as a web page.
        .insert_header((header::X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .body(value.to_string()))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ListParameters {
    #[serde(default)]
    prefix: String,
    after: Option<String>,
    limit: Option<usize>,
    consistency: Option<String>,
    timeout_ms: Option<u64>,
}

/// `GET /kv?prefix=P&after=KEY&limit=N`.
pub(super) async fn list(http: HttpRequest, raft: RaftHandle<Store>) -> actix_web::Result<HttpResponse> {
    let known = "prefix=TEXT, after=KEY, limit=ITEMS, consistency=linearizable|lease|stale and timeout_ms=MILLISECONDS";
    let ListParameters { prefix, after, limit, consistency, timeout_ms } = parse_query(&http, known)?;
    check_key_length(&prefix)?;
    let limit = match limit.unwrap_or(LIMIT_DEFAULT) {
        0 => return Err(InvalidRequest::BadParameter { detail: "limit is at least 1".to_owned() }.into()),
        limit => limit.min(LIMIT_MAX),
    };
    let raft = raft.with_timeout(parse_timeout(timeout_ms)?);
    let listing = parse_consistency(consistency.as_deref())?.read(&raft, Query::List { prefix, after, limit }).await;
    Ok(HttpResponse::Ok().json(listing.map_err(explained(&raft.admin()))?))
}
