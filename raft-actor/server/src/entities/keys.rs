//! `GET /raft/entities` lists the entity types, or a page of the keys of one type.

use actix_web::web::Query;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::web::support;
use raft_actor_entities::{AdminError, EntityError};
use serde::Deserialize;
use serde_json::json;

use super::requests::{admin_of, chosen_group, http_error, refuse_if};
use crate::http::request_errors::InvalidRequest;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;

#[derive(Deserialize)]
struct Page {
    #[serde(rename = "type")]
    entity_type: Option<String>,
    #[serde(default)]
    cursor: u64,
}

pub(super) async fn keys(http: HttpRequest) -> Result<HttpResponse> {
    let admin = admin_of(&http).with_timeout(support::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    refuse_if(chosen_group(&http)?.is_some(), "entities are chosen by type; choose no group")?;
    let bad_cursor = || InvalidRequest::BadParameter {
        detail: "give one type, and as cursor the field next of the page before".to_owned(),
    };
    let Query(Page { entity_type, cursor }) = Query::from_query(http.query_string()).map_err(|_| bad_cursor())?;
    let Some(entity_type) = entity_type else {
        return Ok(HttpResponse::Ok().json(json!({ "types": admin.entity_types() })));
    };
    let (keys, next) = admin.entity_keys(&entity_type, cursor).await.map_err(|error| match error {
        AdminError::Shard(EntityError::BadRequest { .. }) if cursor >> 32 >= admin.shards().len() as u64 => {
            bad_cursor().into()
        }
        other => http_error(&admin, other),
    })?;
    Ok(HttpResponse::Ok().json(json!({ "keys": keys, "next": next })))
}
