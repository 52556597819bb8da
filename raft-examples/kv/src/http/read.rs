//! Reads of a key, and listings.

use std::iter::once;
use std::sync::Arc;

use actix_web::error::ErrorInternalServerError;
use actix_web::http::{StatusCode, header};
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse};
use raft_actor::RaftHandle;
use raft_actor::web::explained;
use serde::Deserialize;

use super::InvalidRequest;
use super::answers::{Claim, Share, json_in_pieces, read_within_budget, with_claim};
use super::key_value::{KvStateMachine, StoredValue};
use super::request::{
    Consistency, KeyRequest, check_key_length, parse_consistency, parse_query, parse_timeout,
    refuse_foreign_or_conditional,
};
use crate::json_text::{escaped_pieces, item_len};
use crate::store::{Answer, Item, Listing, Query, Store};

const LIMIT_DEFAULT: usize = 1_000;
/// Maximum number of items in a listing. A higher limit means this one.
const LIMIT_MAX: usize = 10_000;

/// `GET /kv/{key}?consistency=linearizable|lease|stale`.
pub(super) async fn get<S: KvStateMachine>(http: HttpRequest, raft: RaftHandle<S>) -> actix_web::Result<HttpResponse> {
    let request = KeyRequest::parse(&http)?;
    let (value, claim) = read_value(&http, &raft, &request, request.consistency, str::len).await?;
    let (value, ends_at) = value.ok_or(InvalidRequest::NoSuchKey)?;
    let mut response = HttpResponse::Ok();
    if let Some(ends_at) = ends_at {
        // The time of the last entry would not do, because it stands still in an idle group.
        let now = Box::pin(tokio::time::timeout(request.time_left(), raft.admin().log_time())).await;
        if let Ok(Ok(now)) = now {
            response.insert_header(("raft-ttl-ms", ends_at.saturating_sub(now).as_millis().to_string()));
        }
    }
    let response = response
        .content_type("text/plain; charset=utf-8")
        // Prevents a browser from showing a value as a web page.
        .insert_header((header::X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .body(Bytes::from_owner(Arc::<[u8]>::from(value)));
    Ok(with_claim(response, claim))
}

/// Reads the value of a request's key, and claims the `size` of an answer with it.
pub(super) async fn read_value<S: KvStateMachine>(
    http: &HttpRequest,
    raft: &RaftHandle<S>,
    request: &KeyRequest,
    consistency: Consistency,
    size: fn(&str) -> usize,
) -> actix_web::Result<(Option<StoredValue>, Option<Claim>)> {
    let read = |timeout| async move {
        let answer = consistency.read(&raft.with_timeout(timeout), S::get(request.key.clone())).await;
        Ok(S::value(answer.map_err(|error| explained(&raft.admin())(error))?))
    };
    read_within_budget(http, Share::Values, request.time_left(), read, |found| {
        found.as_ref().map_or(0, |(value, _)| size(value))
    })
    .await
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
    refuse_foreign_or_conditional(&http)?;
    let known = "prefix=TEXT, after=KEY, limit=ITEMS, consistency=linearizable|lease|stale and timeout_ms=MILLISECONDS";
    let ListParameters { prefix, after, limit, consistency, timeout_ms } = parse_query(&http, known)?;
    check_key_length(&prefix)?;
    let limit = match limit.unwrap_or(LIMIT_DEFAULT) {
        0 => return Err(InvalidRequest::BadParameter { detail: "limit is at least 1".to_owned() }.into()),
        limit => limit.min(LIMIT_MAX),
    };
    let timeout = parse_timeout(timeout_ms)?;
    let consistency = parse_consistency(consistency.as_deref())?;
    let raft = &raft;
    let query = &Query::List { prefix, after, limit };
    let read = |timeout| async move {
        let answer = consistency.read(&raft.with_timeout(timeout), query.clone()).await;
        let Answer::Listing(listing) = answer.map_err(explained(&raft.admin()))? else {
            return Err(ErrorInternalServerError("the store has answered with something other than a listing"));
        };
        Ok(listing_response(listing))
    };
    let ((response, _), claim) = read_within_budget(&http, Share::Listings, timeout, read, |(_, bytes)| *bytes).await?;
    Ok(with_claim(response, claim))
}

/// Returns the response with a listing, and the size of its body.
fn listing_response(Listing { index, history, items, more }: Listing) -> (HttpResponse, usize) {
    let history = history.get();
    let start = format!(r#"{{"index":{index},"history":{history},"items":["#);
    let end = format!(r#"],"more":{more}}}"#);
    let with_commas: usize = items.iter().map(|item| item_len(&item.key, &item.value)).sum();
    let bytes = start.len() + with_commas.saturating_sub(1) + end.len();
    let items = items.into_iter().enumerate().flat_map(|(at, Item { key, value })| {
        let comma = if at == 0 { "" } else { "," };
        let key = serde_json::Value::from(&*key);
        escaped_pieces(format!(r#"{comma}{{"key":{key},"value":""#), value, r#""}"#)
    });
    (json_in_pieces(StatusCode::OK, bytes, once(start.into()).chain(items).chain([end.into()])), bytes)
}

#[cfg(test)]
mod tests {
    use actix_web::body::to_bytes;
    use raft_actor::LogIndex;
    use raft_actor::collections::HistoryId;

    use super::*;

    #[actix_rt::test]
    async fn listing_in_pieces_is_its_json_with_the_announced_size() {
        let items = [("a\"\n", "\u{1}ä".repeat(20_000)), ("b", String::new()), ("c", "\\".to_owned())];
        let items = items.map(|(key, value)| Item { key: key.into(), value: value.into() });
        for count in 0..=items.len() {
            let listing = Listing {
                index: LogIndex::new(7),
                history: HistoryId::new(9),
                items: items[..count].to_vec(),
                more: count == 1,
            };
            let expected = serde_json::to_vec(&listing).expect("texts");
            let (response, bytes) = listing_response(listing);
            assert_eq!(to_bytes(response.into_body()).await.expect("it is in memory"), expected);
            assert_eq!(bytes, expected.len());
        }
    }
}
