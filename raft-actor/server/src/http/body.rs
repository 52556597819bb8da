//! Reads the short bodies of operators' requests.

use std::time::Duration;

use actix_web::web;
use raft_actor::internal::text_files::decode;
use raft_actor::web::JsonReader;
use serde::de::DeserializeOwned;

use super::request_errors::InvalidRequest;

/// Maximum size of a request body that is about one line long.
pub(crate) const SHORT_BYTES_MAX: usize = 1024;
/// How long a short request body may take to arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// Like [`read_body`], for JSON.
pub(crate) async fn read_json<T: DeserializeOwned>(
    body: web::Payload,
    bytes_max: usize,
    bad: impl Fn(String) -> InvalidRequest,
) -> Result<T, InvalidRequest> {
    JsonReader::default()
        .parse(read_body(body, bytes_max, &bad).await?.as_bytes())
        .map_err(|error| bad(error.to_string()))
}

/// Reads the text in a request body. `bad` makes the error for a body that is invalid.
pub(super) async fn read_body(
    body: web::Payload,
    bytes_max: usize,
    bad: impl Fn(String) -> InvalidRequest,
) -> Result<String, InvalidRequest> {
    let too_slow = |_elapsed| InvalidRequest::BodyTooSlow { timeout_ms: 5_000 };
    let body = tokio::time::timeout(BODY_TIMEOUT, body.to_bytes_limited(bytes_max)).await.map_err(too_slow)?;
    let body = body.map_err(|_| bad("the body is too long".into()))?.map_err(|error| bad(error.to_string()))?;
    decode(&body).map(String::from).ok_or_else(|| bad("the body is not UTF-8".into()))
}
