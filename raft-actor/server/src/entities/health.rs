//! `GET /health/ready` and `GET /raft/can-stop`, for a whole host. With `?group=`, they are about one group, as on any host.

use actix_web::web::{Payload, Query};
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::NodeId;
use raft_actor::internal::web;
use raft_actor::internal::web::{AdminRoute, Target};
use raft_actor::web::bodies::CanStopAnswer;
use raft_actor_entities::AdminError;
use serde::Deserialize;
use serde_json::json;

use super::requests::{admin_of, chosen_group, http_error};

/// Less than one second, because most supervisors wait one second for an answer.
const READY_TIMEOUT_MS_DEFAULT: u64 = 900;
const CAN_STOP_TIMEOUT_MS_DEFAULT: u64 = 5_000;

pub(super) async fn ready(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    if chosen_group(&http)?.is_some() {
        return AdminRoute::Ready.answer(Target::of_host(&http), http, body).await;
    }
    let admin = admin_of(&http).with_timeout(web::timeout(&http, READY_TIMEOUT_MS_DEFAULT)?);
    if let Some(response) = web::membership_fault(&admin.directory()) {
        return Ok(response);
    }
    Ok(match admin.check_ready().await {
        Ok(()) => HttpResponse::Ok().json(json!({ "groups": admin.host().admins().len() })),
        Err(fault) => HttpResponse::ServiceUnavailable().json(json!({ "error": fault.error, "detail": fault.detail })),
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CanStopQuery {
    id: NodeId,
    timeout_ms: Option<u64>,
}

pub(super) async fn can_stop(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    // The route of any host explains bad parameters.
    if let Ok(Query(CanStopQuery { id, timeout_ms })) = Query::from_query(http.query_string())
        && let timeout_ms @ 1..=600_000 = timeout_ms.unwrap_or(CAN_STOP_TIMEOUT_MS_DEFAULT)
    {
        let admin = admin_of(&http).with_timeout(std::time::Duration::from_millis(timeout_ms));
        match admin.can_stop(id).await {
            Ok(()) => {
                let groups = 1 + admin.shards().iter().filter(|shard| shard.members.contains(&id)).count();
                return Ok(HttpResponse::Ok().json(CanStopAnswer::yes(id, Some(groups))));
            }
            // During an upgrade, only the host itself can ask the leaders of all its shards.
            Err(AdminError::OlderBuild { .. }) => {}
            Err(error) => return Err(http_error(&admin, error)),
        }
    }
    AdminRoute::CanStop.answer(Target::of_host(&http), http, body).await
}
