//! `GET /raft/jobs` lists the jobs of entities that wait, and `POST` drops one.

use actix_web::http::Method;
use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::web::support;
use serde::Deserialize;
use serde_json::json;

use super::requests::{admin_of, chosen_group, http_error, list_shards, refuse_if};
use crate::http::body::read_json;
use crate::http::request_errors::InvalidRequest;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const BODY_BYTES_MAX: usize = 1 << 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Order {
    drop: String,
}

pub(super) async fn jobs(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    let (admin, group) =
        (admin_of(&http).with_timeout(support::timeout(&http, TIMEOUT_MS_DEFAULT)?), chosen_group(&http)?);
    if http.method() != Method::POST {
        return list_shards(&admin, group, async |shard| Ok(json!({ "jobs": admin.jobs(shard).await? }))).await;
    }
    refuse_if(group.is_some(), "a job is chosen by its id; choose no group")?;
    let bad =
        |why| InvalidRequest::BadParameter { detail: format!(r#"{why}. Send a body such as {{"drop":"3-1280"}}"#) };
    let Order { drop: id } = read_json(body, BODY_BYTES_MAX, bad).await?;
    tracing::warn!(?id, "an operator has ordered to drop a job");
    admin.drop_job(&id).await.map_err(|error| http_error(&admin, error))?;
    Ok(HttpResponse::Ok().json(json!({ "dropped": id })))
}
