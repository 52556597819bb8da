//! `POST /raft/snapshot`.

use actix_web::{HttpRequest, HttpResponse};

use super::bodies::SnapshotAnswer;
use super::{TIMEOUT_MS_DEFAULT, Target, request_timeout};

/// `POST /raft/snapshot`: takes a snapshot of this node, whether it leads or not.
pub(super) async fn snapshot(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?;
    let through = node.with_timeout(request_timeout(&http, TIMEOUT_MS_DEFAULT)?).snapshot().await?;
    Ok(HttpResponse::Ok().json(SnapshotAnswer { index: through, groups: None }))
}
