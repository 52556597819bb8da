//! `PUT`, `DELETE` and compare-and-swap.

use actix_web::http::StatusCode;
use actix_web::http::header::{CONTENT_TYPE, HeaderValue};
use actix_web::{HttpRequest, HttpResponse, web};
use raft_actor::RaftHandle;
use raft_actor::web::explained;
use serde::Serialize;

use super::InvalidRequest;
use super::key_value::KvStateMachine;
use super::request::KeyRequest;
use super::watch::await_feed_version;
use crate::kv::state_machine::{Command, Outcome};

/// `PUT /kv/{key}` with the value as the body.
pub(super) async fn put<S: KvStateMachine>(
    http: HttpRequest,
    raft: RaftHandle<S>,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let mut request = KeyRequest::parse_write(&http)?;
    let (value, key) = (request.read_value(&http, body).await?, request.take_key());
    let command = match request.only_if_absent {
        true => Command::CompareAndSwap { key, expect: None, value },
        false => Command::Put { key, value },
    };
    match execute_write(&request, &raft, command).await? {
        Outcome::Mismatch { .. } if request.only_if_absent => Err(InvalidRequest::KeyExists.into()),
        outcome => Ok(write_response(&outcome)),
    }
}

/// `DELETE /kv/{key}`. Deleting an absent key succeeds as well.
pub(super) async fn delete<S: KvStateMachine>(
    http: HttpRequest,
    raft: RaftHandle<S>,
) -> actix_web::Result<HttpResponse> {
    let mut request = KeyRequest::parse_write(&http)?;
    let command = Command::Delete { key: request.take_key() };
    Ok(write_response(&execute_write(&request, &raft, command).await?))
}

/// `POST /kv/{key}/cas`.
pub(super) async fn compare_and_swap<S: KvStateMachine>(
    http: HttpRequest,
    raft: RaftHandle<S>,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let mut request = KeyRequest::parse_write(&http)?;
    let (expect, value) = request.read_compare_and_swap(&http, body).await?;
    let command = Command::CompareAndSwap { key: request.take_key(), expect, value };
    Ok(match execute_write(&request, &raft, command).await? {
        Outcome::Done { index, previous: _ } => json_response(StatusCode::OK, &SwapResponse { index }),
        mismatch @ Outcome::Mismatch { .. } => write_response(&mismatch),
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
        Box::pin(await_feed_version(raft, request.time_left())).await?;
    }
    request.write(raft, command).await.map_err(|error| explained(&raft.admin())(error))
}

#[derive(Serialize)]
struct WriteResponse<'a> {
    index: u64,
    previous: Option<&'a str>,
}

#[derive(Serialize)]
struct SwapResponse {
    index: u64,
}

#[derive(Serialize)]
struct MismatchResponse<'a> {
    current: Option<&'a str>,
}

/// Returns the response to a write that was committed and applied.
fn write_response(outcome: &Outcome) -> HttpResponse {
    match outcome {
        Outcome::Done { index, previous } => {
            json_response(StatusCode::OK, &WriteResponse { index: *index, previous: previous.as_deref() })
        }
        Outcome::Mismatch { current } => {
            json_response(StatusCode::CONFLICT, &MismatchResponse { current: current.as_deref() })
        }
    }
}

fn json_response(status: StatusCode, body: &impl Serialize) -> HttpResponse {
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
