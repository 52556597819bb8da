//! `GET /raft/jobs` lists the jobs of entities that wait, and `POST` drops one, or pauses a type.

use actix_web::http::Method;
use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::internal::web;
use serde_json::json;

use super::requests::{admin_of, chosen_group, http_error, list_shards, refuse_if};
use crate::http::bodies::JobsRequest;
use crate::job_orders::TIMEOUT_MS_DEFAULT;

pub(super) async fn jobs(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    let admin = admin_of(&http).with_timeout(web::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    let group = chosen_group(&http)?;
    if http.method() != Method::POST {
        return list_shards(&admin, group, async |shard| Ok(json!({ "jobs": admin.jobs(shard).await? }))).await;
    }
    refuse_if(group.is_some(), "jobs are chosen by their id or type; choose no group")?;
    let order = JobsRequest::read(body).await?;
    let outcome = match &order {
        JobsRequest::Drop(id) => admin.drop_job(id).await,
        JobsRequest::Pause(job) => admin.set_jobs_paused(job, true).await,
        JobsRequest::Resume(job) => admin.set_jobs_paused(job, false).await,
    };
    outcome.map(|()| order.confirm()).map_err(|error| http_error(&admin, error))
}
