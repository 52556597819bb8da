//! `POST /raft/purge`.

use std::collections::BTreeMap;

use actix_web::{HttpRequest, HttpResponse};
use serde_json::json;

use super::bodies::PurgeAnswer;
use super::{BadRequest, Target, request_timeout};
use crate::callers::ErrorCode;
use crate::handle::{PurgeError, Purged};

const TIMEOUT_MS_DEFAULT: u64 = 60_000;

/// `POST /raft/purge`: erases deleted data on all hosts.
pub(super) async fn purge(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    if http.query_string().split('&').any(|pair| pair.starts_with("group=")) {
        return Err(
            BadRequest::Parameter { detail: "a purge acts on all groups, so it takes no group".to_owned() }.into()
        );
    }
    let timeout = request_timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let outcome = match target {
        Target::Group(node) => node.purge(timeout).await,
        Target::Host(host) => host.purge(timeout).await,
    };
    Ok(match outcome {
        Ok(Purged { hosts, groups }) => HttpResponse::Ok().json(PurgeAnswer { purged: true, hosts, groups }),
        Err(error) => {
            let detail = error.to_string();
            let problems = match error {
                PurgeError::Incomplete { problems } => problems,
                PurgeError::HostStopped {} => BTreeMap::new(),
            };
            HttpResponse::ServiceUnavailable()
                .json(json!({ "error": ErrorCode::NotPurged, "detail": detail, "problems": problems }))
        }
    })
}
