//! `POST /raft/repair`.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};
use serde_json::json;

use super::bodies::RepairRequest;
use super::{BadRequest, Target, read_json, request_timeout};
use crate::callers::ErrorCode;
use crate::handle::{RepairError, RepairOptions};

const TIMEOUT_MS_DEFAULT: u64 = 60_000;
/// Maximum size of the body.
const BODY_BYTES_MAX: usize = 1024;

/// `POST /raft/repair` `{"from":2}`: 200 once all members have the state of that one. Any node accepts the request.
pub(super) async fn repair(http: HttpRequest, target: Target, body: web::Payload) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?;
    let timeout = request_timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let bad = |detail| BadRequest::Parameter { detail: format!(r#"the body must be like {{"from":2}}: {detail}"#) };
    let RepairRequest { from, force } = read_json(body, BODY_BYTES_MAX, timeout, bad).await?;
    let error = match node.with_timeout(timeout).repair(from, RepairOptions::default().force(force)).await {
        Ok(repaired) => return Ok(HttpResponse::Ok().json(repaired)),
        Err(error) => error,
    };
    let (status, code) = match error {
        RepairError::Refused { .. } => (StatusCode::CONFLICT, ErrorCode::RepairRefused),
        RepairError::NeedsForce { .. } => (StatusCode::CONFLICT, ErrorCode::NeedsForce),
        RepairError::Incomplete { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NotRepaired),
        RepairError::NodeStopped { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NodeStopped),
    };
    Ok(HttpResponse::build(status).json(json!({ "error": code, "detail": error.to_string() })))
}
