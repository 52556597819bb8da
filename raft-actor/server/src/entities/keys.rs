//! `GET /raft/entities` lists the entity types, or a page of the keys of one type.

use std::time::Duration;

use actix_web::web::Query;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor_entities::{AdminError, EntityError};
use serde::Deserialize;

use super::requests::{admin_of, http_error};
use crate::http::bodies::{KeysAnswer, TypesAnswer};
use crate::http::request_errors::InvalidRequest;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const TIMEOUT_MS_MAX: u64 = 600_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Page {
    #[serde(rename = "type")]
    entity_type: Option<String>,
    #[serde(default)]
    cursor: u64,
    timeout_ms: Option<u64>,
}

pub(super) async fn keys(http: HttpRequest) -> Result<HttpResponse> {
    let bad = |why: String| InvalidRequest::BadParameter {
        detail: format!("{why}. Give a type, and as cursor the field next of the page before"),
    };
    let Query(Page { entity_type, cursor, timeout_ms }) =
        Query::from_query(http.query_string()).map_err(|error| bad(error.to_string()))?;
    let timeout = Duration::from_millis(timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT).min(TIMEOUT_MS_MAX));
    let admin = admin_of(&http).with_timeout(timeout);
    let Some(entity_type) = entity_type else {
        let types = admin.entity_types().iter().map(ToString::to_string).collect();
        return Ok(HttpResponse::Ok().json(TypesAnswer { types }));
    };
    let (keys, next) = admin.entity_keys(&entity_type, cursor).await.map_err(|error| match error {
        AdminError::Shard(EntityError::BadRequest { .. }) if cursor >> 32 >= admin.shards().len() as u64 => {
            bad("there is no such cursor".to_owned()).into()
        }
        other => http_error(&admin, other),
    })?;
    Ok(HttpResponse::Ok().json(KeysAnswer { keys, next }))
}
