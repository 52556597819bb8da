//! `GET /raft/backup`, `GET /raft/backup/salvage` and `POST /raft/restore`, for all shards.

use std::io;
use std::pin::pin;
use std::time::{Duration, SystemTime};

use actix_web::http::Method;
use actix_web::http::header::ContentType;
use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::{StreamExt, TryStreamExt, stream};
use raft_actor::internal::web;
use raft_actor::web::is_foreign_page;
use raft_actor_entities::{AdminError, BackupSummary, EntityError};

use super::requests::{TIMEOUT_MS_DEFAULT, admin_of, chosen_group, http_error, refuse_if, timed_out};
use crate::http::bodies::RestoreAnswer;
use crate::http::request_errors::InvalidRequest;

/// How long a restore waits for the next bytes.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// How long the rest of a refused backup is read and discarded.
const DISCARD_MAX: Duration = Duration::from_secs(60);

const ALL_SHARDS: &str =
    "a backup holds all shards, because the messages between them have to fit together; choose no group";
const NEEDS_LEADERS: &str = "a backup of entities needs the leaders of all shards, so there is no possibly old one. Start the \
    missing hosts, or keep what is left with raftctl backup --salvage";

/// Streams a backup. The timeout holds for each of its steps.
pub(super) async fn backup(http: HttpRequest, salvages: bool) -> Result<HttpResponse> {
    // Such a page could not read the answer, but it would end a backup that is being made.
    if is_foreign_page(&http) {
        return Err(InvalidRequest::ForeignPage.into());
    }
    refuse_if(chosen_group(&http)?.is_some(), ALL_SHARDS)?;
    let timeout = web::timeout_unless_stale(&http, TIMEOUT_MS_DEFAULT)?;
    let admin = admin_of(&http).with_timeout(timeout.ok_or(InvalidRequest::NotForShards { advice: NEEDS_LEADERS })?);
    let mut response = HttpResponse::Ok();
    response.insert_header(ContentType::octet_stream());
    if http.method() == Method::HEAD {
        return Ok(response.body(actix_web::body::None::new()));
    }
    let pieces = if salvages { admin.salvage().await } else { admin.backup().await };
    let pieces = pieces.map_err(|error| match error {
        AdminError::Shard(EntityError::TimedOut { .. }) if !salvages => {
            timed_out(format!("{error}. If the shard stays down, keep what is left with raftctl backup --salvage"))
        }
        error => http_error(&admin, error),
    })?;
    let pieces = pieces.inspect_err(|error| crate::log::warn!("a backup has failed: {error}"));
    Ok(response.insert_header(("X-Accel-Buffering", "no")).force_close().streaming(pieces))
}

/// Restores the backup in the body. The timeout holds for each step.
pub(super) async fn restore(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    refuse_if(chosen_group(&http)?.is_some(), ALL_SHARDS)?;
    let admin = admin_of(&http).with_timeout(web::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    let pieces = stream::try_unfold(body, |mut body| async {
        let piece = tokio::time::timeout(SILENCE_MAX, body.try_next()).await?.map_err(io::Error::other)?;
        io::Result::Ok(piece.map(|piece| (piece, body)))
    });
    let mut pieces = pin!(pieces.fuse());
    let outcome = admin.restore(&mut pieces, SystemTime::now()).await;
    // Many clients read the answer only when they have sent everything. They would see a broken pipe in place of the error.
    let _ = tokio::time::timeout(DISCARD_MAX, pieces.count()).await;
    let BackupSummary { cluster, shards, entities, size_bytes, .. } =
        outcome.map_err(|error| http_error(&admin, error))?;
    crate::log::info!("{entities} entities are restored from a backup of cluster {cluster:?}");
    Ok(HttpResponse::Ok().json(RestoreAnswer { cluster, shards, entities, bytes: size_bytes }))
}
