//! `POST /raft/transfer`.

use actix_web::{HttpRequest, HttpResponse, web};

use super::bad_request::BadRequest;
use super::bodies::{TransferAnswer, TransferRequest};
use super::{TIMEOUT_MS_DEFAULT, Target, explained, read_json, request_timeout};

/// Maximum size of the body.
const BODY_BYTES_MAX: usize = 1024;

/// `POST /raft/transfer` `{"to":2}`: 200 once that node is the leader. Any node accepts the request.
pub(super) async fn transfer(http: HttpRequest, target: Target, body: web::Payload) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?;
    let timeout = request_timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let bad = |detail: String| BadRequest::Transfer { detail };
    let TransferRequest { to } = read_json(body, BODY_BYTES_MAX, timeout, bad).await?;
    let new = node.with_timeout(timeout).transfer_leadership(to).await.map_err(explained(&node))?;
    Ok(HttpResponse::Ok().json(TransferAnswer { leader_id: new.leader, shard: None, term: Some(new.term) }))
}
