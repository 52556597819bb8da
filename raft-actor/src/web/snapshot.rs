//! `POST /raft/snapshot`.

use actix_web::body::MessageBody;
use actix_web::error::InternalError;
use actix_web::{HttpRequest, HttpResponse, ResponseError};
use serde_json::Value;

use super::bodies::SnapshotAnswer;
use super::{TIMEOUT_MS_DEFAULT, Target, request_timeout};

/// `POST /raft/snapshot`: takes a snapshot of this node, whether it leads or not.
pub(super) async fn snapshot(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?;
    let through =
        node.with_timeout(request_timeout(&http, TIMEOUT_MS_DEFAULT)?).snapshot().await.map_err(with_reason)?;
    Ok(HttpResponse::Ok().json(SnapshotAnswer { index: through, groups: None }))
}

/// Returns the answer for an operator, who also learns why a snapshot has failed.
pub fn with_reason(error: impl ResponseError + 'static) -> actix_web::Error {
    let body = error.error_response().into_body().try_into_bytes().unwrap_or_default();
    let mut body: Value = serde_json::from_slice(&body).unwrap_or_default();
    body["detail"] = error.to_string().into();
    let answer = HttpResponse::build(error.status_code()).json(body);
    InternalError::from_response(error, answer).into()
}
