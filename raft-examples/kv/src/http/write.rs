//! `PUT`, `DELETE` and compare-and-swap.

use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::http::header::{CONTENT_TYPE, HeaderValue};
use actix_web::{HttpRequest, HttpResponse, web};
use raft_actor::RaftHandle;
use raft_actor::web::explained;
use serde::Serialize;

use super::answers::{AnswerBudget, Claim, Share, UNCOUNTED_BYTES, json_in_pieces, with_claim};
use super::key_value::KvStateMachine;
use super::read::read_value;
use super::request::{Consistency, JSON_BYTES_MAX, KeyRequest, parse_compare_and_swap};
use super::watch::await_version;
use super::{InvalidRequest, VALUE_BYTES_MAX};
use crate::json_text::{escaped_len, escaped_pieces};
use crate::state_machine::{Command, Outcome};

/// Maximum size of an answer without its value.
const FIELDS_BYTES_MAX: usize = 64;
/// Maximum size of an answer. JSON may escape each byte of the value as `\uXXXX`.
const ANSWER_BYTES_MAX: usize = 6 * VALUE_BYTES_MAX + FIELDS_BYTES_MAX;
/// How long the answer to an applied write waits for room in the budget. It cannot be read again, so it holds its value
/// meanwhile, and the client must not choose this time.
const ROOM_TIMEOUT: Duration = Duration::from_secs(5);

/// `PUT /kv/{key}` with the value as the body.
pub(super) async fn put<S: KvStateMachine>(
    http: HttpRequest,
    raft: RaftHandle<S>,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let mut request = KeyRequest::parse_write(&http)?;
    let value = request.read_value(&http, body).await?;
    // With `If-None-Match`, the answer contains no value.
    let claim = if request.only_if_absent { None } else { claim_before_write(&http, &raft, &request).await? };
    let key = request.take_key();
    let command = match request.only_if_absent {
        true => Command::CompareAndSwap { key, expect: None, value },
        false => Command::Put { key, value },
    };
    match execute_write(&request, &raft, command).await? {
        Outcome::Mismatch { .. } if request.only_if_absent => Err(InvalidRequest::KeyExists.into()),
        outcome => respond(&http, outcome, claim).await,
    }
}

/// `DELETE /kv/{key}`. Deleting an absent key succeeds as well.
pub(super) async fn delete<S: KvStateMachine>(
    http: HttpRequest,
    raft: RaftHandle<S>,
) -> actix_web::Result<HttpResponse> {
    let mut request = KeyRequest::parse_write(&http)?;
    let claim = claim_before_write(&http, &raft, &request).await?;
    let command = Command::Delete { key: request.take_key() };
    respond(&http, execute_write(&request, &raft, command).await?, claim).await
}

/// `POST /kv/{key}/cas`.
pub(super) async fn compare_and_swap<S: KvStateMachine>(
    http: HttpRequest,
    raft: RaftHandle<S>,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let mut request = KeyRequest::parse_write(&http)?;
    let (expect, value) = parse_compare_and_swap(&request.read_body(&http, body, JSON_BYTES_MAX).await?)?;
    let command = Command::CompareAndSwap { key: request.take_key(), expect, value };
    Ok(match execute_write(&request, &raft, command).await? {
        Outcome::Done { index, previous: _ } => json_response(StatusCode::OK, &WriteResponse::Swapped { index }),
        mismatch @ Outcome::Mismatch { .. } => respond(&http, mismatch, None).await?,
    })
}

async fn execute_write<S: KvStateMachine>(
    request: &KeyRequest,
    raft: &RaftHandle<S>,
    command: Command,
) -> actix_web::Result<Outcome> {
    if request.ttl_ms.is_some() {
        if !S::HAS_TTL {
            return Err(
                InvalidRequest::BadParameter { detail: "the keys of this service have no ttl".to_owned() }.into()
            );
        }
        // On the heap, so that the future of a plain write stays small.
        Box::pin(await_version(raft, crate::store::VERSION, request.time_left())).await?;
    }
    request.write(raft, S::command(command, request.ttl_ms)).await.map_err(|error| explained(&raft.admin())(error))
}

/// If the budget for answers is nearly used up, claims room for the key's present value. So a write whose answer finds no
/// room is usually refused before it changes anything, and a write to a small value passes.
async fn claim_before_write<S: KvStateMachine>(
    http: &HttpRequest,
    raft: &RaftHandle<S>,
    request: &KeyRequest,
) -> actix_web::Result<Option<Claim>> {
    if http.app_data::<AnswerBudget>().is_none_or(|budget| budget.has_room(Share::Values, ANSWER_BYTES_MAX)) {
        return Ok(None);
    }
    Ok(Box::pin(read_value(http, raft, request, Consistency::Stale, answer_size)).await?.1)
}

/// Returns an upper bound for the size of an answer with this value.
fn answer_size(value: &str) -> usize {
    escaped_len(value) + FIELDS_BYTES_MAX
}

/// Returns the response to a write that was committed and applied. One with a large value needs room in the budget.
async fn respond(http: &HttpRequest, outcome: Outcome, earlier: Option<Claim>) -> actix_web::Result<HttpResponse> {
    let (Outcome::Done { previous: value, .. } | Outcome::Mismatch { current: value }) = &outcome;
    let bytes = value.as_deref().map_or(0, answer_size);
    let value = match value {
        Some(value) if bytes > UNCOUNTED_BYTES => value,
        _ => return Ok(write_response(&outcome)),
    };
    let (status, start) = match &outcome {
        Outcome::Done { index, .. } => (StatusCode::OK, format!(r#"{{"index":{index},"previous":""#)),
        Outcome::Mismatch { .. } => (StatusCode::CONFLICT, r#"{"current":""#.to_owned()),
    };
    let budget = AnswerBudget::of(http);
    let claim = match budget.try_claim(Share::Values, bytes, earlier) {
        Some(claim) => claim,
        None => Box::pin(tokio::time::timeout(ROOM_TIMEOUT, budget.claim(Share::Values, bytes)))
            .await
            .map_err(|_elapsed| InvalidRequest::TooManyAnswers { maybe_applied: status.is_success() })?,
    };
    let end = r#""}"#;
    let bytes = start.len() + bytes - FIELDS_BYTES_MAX + end.len();
    Ok(with_claim(json_in_pieces(status, bytes, escaped_pieces(start, Arc::clone(value), end)), Some(claim)))
}

#[derive(Serialize)]
#[serde(untagged)]
enum WriteResponse<'a> {
    Done { index: u64, previous: Option<&'a str> },
    Swapped { index: u64 },
    Mismatch { current: Option<&'a str> },
}

/// Returns the response to a write with a small value, or with none.
fn write_response(outcome: &Outcome) -> HttpResponse {
    match outcome {
        Outcome::Done { index, previous } => {
            json_response(StatusCode::OK, &WriteResponse::Done { index: *index, previous: previous.as_deref() })
        }
        Outcome::Mismatch { current } => {
            json_response(StatusCode::CONFLICT, &WriteResponse::Mismatch { current: current.as_deref() })
        }
    }
}

fn json_response(status: StatusCode, body: &WriteResponse<'_>) -> HttpResponse {
    // Set the content type here, because actix-web would otherwise format the same header again for each response.
    let kind = (CONTENT_TYPE, HeaderValue::from_static("application/json"));
    HttpResponse::build(status).insert_header(kind).json(body)
}

#[cfg(test)]
mod tests {
    use actix_web::body::to_bytes;

    use super::*;

    #[actix_rt::test]
    async fn write_response_has_previous_or_current_value() {
        let some = |value: &str| Some(value.into());
        for (outcome, status, text) in [
            (Outcome::Done { index: 7, previous: None }, 200, r#"{"index":7,"previous":null}"#),
            (Outcome::Done { index: 8, previous: some("a\"b") }, 200, r#"{"index":8,"previous":"a\"b"}"#),
            (Outcome::Mismatch { current: some("c") }, 409, r#"{"current":"c"}"#),
            (Outcome::Mismatch { current: None }, 409, r#"{"current":null}"#),
        ] {
            let response = write_response(&outcome);
            assert_eq!(response.status().as_u16(), status);
            assert_eq!(response.headers().get(CONTENT_TYPE), Some(&HeaderValue::from_static("application/json")));
            assert_eq!(to_bytes(response.into_body()).await.expect("it is in memory"), text);
        }
    }
}
