//! `GET /watch`: the changes of keys, as server-sent events.
//!
//! The changes of a transaction share one index, and a client may be cut off between them. So only the last one has that index,
//! as its `id` and its `index`. The others have the index before, from which the client gets the whole transaction again.

use std::time::Duration;

use actix_web::error::InternalError;
use actix_web::http::header::{self, HeaderName};
use actix_web::{HttpRequest, HttpResponse};
use futures_util::StreamExt;
use raft_actor::StateMachine;
use raft_actor::collections::HistoryId;
use raft_actor::prelude::{Compacted, FeedEvent, FollowError, LogIndex, RaftClient, RaftHandle};
use raft_actor::web::explained;
use raft_actor_server::http::{feed_response, retry_if_unavailable};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::InvalidRequest;
use super::answers::AnswerBudget;
use super::request::{check_key_length, parse_query, parse_timeout, refuse_foreign_or_conditional};
use crate::store::{self, Answer, Change, Query, Store, Watch};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WatchParameters {
    #[serde(default)]
    prefix: String,
    after: Option<u64>,
    #[serde(default)]
    history: HistoryId,
    timeout_ms: Option<u64>,
}

#[derive(Serialize)]
struct ChangeData<'a> {
    index: LogIndex,
    #[serde(flatten)]
    change: &'a Change,
    /// The index of the transaction, if further changes of it follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    txn: Option<LogIndex>,
}

/// `GET /watch?prefix=P&after=INDEX&history=H`. The stream ends if this node cannot continue it; the client then resumes at any node.
pub(super) async fn watch(http: HttpRequest, raft: actix_web::Result<RaftHandle<Store>>) -> HttpResponse {
    let begun = async { begin(&http, raft?).await };
    let response = begun.await.unwrap_or_else(HttpResponse::from_error);
    let accepts = |types: &header::HeaderValue| types.to_str().is_ok_and(|types| types.contains("text/event-stream"));
    if http.headers().get_all(header::ACCEPT).any(accepts) { retry_if_unavailable(response) } else { response }
}

async fn begin(http: &HttpRequest, raft: RaftHandle<Store>) -> actix_web::Result<HttpResponse> {
    refuse_foreign_or_conditional(http)?;
    let WatchParameters { prefix, after, history, timeout_ms } =
        parse_query(http, "prefix=TEXT, after=INDEX, history=NUMBER and timeout_ms=MILLISECONDS")?;
    check_key_length(&prefix)?;
    // A browser resumes with its first URL and this header.
    let after = last_event_id(http)?.or(after).map(LogIndex::new);
    let timeout = parse_timeout(timeout_ms)?;
    let raft = raft.with_timeout(timeout);
    let now = feed_position(&raft, timeout).await?;
    let after = after.unwrap_or(now);
    let query = move |after| Watch { prefix: prefix.clone(), after };
    let permit = tokio::time::timeout(timeout, AnswerBudget::of(http).page_read()).await;
    let _permit = permit.map_err(|_| InvalidRequest::TooManyAnswers { maybe_applied: false })?;
    let history = match raft.follow_from(history, after, query.clone()).next().await {
        Some(Err(FollowError::Compacted(compacted))) => return Ok(compacted_response(compacted)),
        Some(Err(FollowError::Read(error))) => return Err(explained(&raft.admin())(error)),
        Some(Ok(batch)) => batch.history,
        None => history,
    };
    let follow = move |after| raft.follow_batches(after, query.clone());
    let mut response = feed_response(http, after, follow, write_changes);
    response.headers_mut().insert(HeaderName::from_static("raft-history"), history.get().into());
    Ok(response)
}

fn last_event_id(http: &HttpRequest) -> Result<Option<u64>, InvalidRequest> {
    let Some(id) = http.headers().get("last-event-id").filter(|id| !id.is_empty()) else { return Ok(None) };
    let index = id.to_str().ok().and_then(|id| id.parse().ok());
    index
        .map(Some)
        .ok_or_else(|| InvalidRequest::BadParameter { detail: "Last-Event-ID is not the index of a change".to_owned() })
}

/// Returns the present index, once the feed records the changes after it.
async fn feed_position(raft: &RaftHandle<Store>, timeout: Duration) -> actix_web::Result<LogIndex> {
    await_version(raft, store::VERSION, timeout).await?;
    let recording = raft.wait_for(Query::Now, |now| matches!(now, Answer::Now(_, true)));
    // The read reports a missing leader at the timeout. So this waits longer.
    match tokio::time::timeout(2 * timeout, recording).await {
        Ok(Ok(Answer::Now(index, _))) => Ok(index),
        Ok(Err(error)) => Err(explained(&raft.admin())(error)),
        Ok(Ok(_)) | Err(_) => Err(upgrade_pending(raft, store::VERSION)),
    }
}

/// Waits until all members know this version of the commands. In a new cluster, that takes a moment.
pub(super) async fn await_version<S: StateMachine>(
    raft: &RaftHandle<S>,
    version: u32,
    timeout: Duration,
) -> actix_web::Result<()> {
    if matches!(tokio::time::timeout(timeout, raft.wait_for_version(version)).await, Ok(Ok(()))) {
        return Ok(());
    }
    // A node that has no leader, or has stopped, cannot know the version. Report that instead.
    let admin = raft.with_timeout(timeout.min(Duration::from_millis(200))).admin();
    admin.read_barrier().await.map_err(explained(&admin))?;
    if raft.version() >= version { Ok(()) } else { Err(upgrade_pending(raft, version)) }
}

fn upgrade_pending<S: StateMachine>(raft: &RaftHandle<S>, version: u32) -> actix_web::Error {
    let features = if version > store::VERSION { "transactions" } else { "times to live and watches" };
    let detail = format!(
        "{features} begin when all members run a build that has them, without a --commands-version below {version}; upgrade or \
         start the others, or remove those that are gone"
    );
    let body = json!({
        "error": "upgrade_pending",
        "maybe_applied": false,
        "leader_id": raft.status().leader_id,
        "detail": detail
    });
    InternalError::from_response(detail, HttpResponse::ServiceUnavailable().json(body)).into()
}

fn compacted_response(Compacted { oldest, .. }: Compacted) -> HttpResponse {
    let detail = format!(
        "the changes before index {oldest} are forgotten, or the index lies beyond this cluster's log, or a restore has lost it, or \
         `history` is that of another cluster; list the keys again, and watch from the listing's index"
    );
    HttpResponse::Gone().json(json!({ "error": "compacted", "oldest": oldest, "detail": detail }))
}

/// Writes the changes of one command.
fn write_changes(changes: &[FeedEvent<Change>], lines: &mut Vec<u8>) {
    for FeedEvent { index, event: change, ends_command, .. } in changes {
        let data = if *ends_command {
            lines.extend(format!("id: {index}\n").bytes());
            ChangeData { index: *index, change, txn: None }
        } else {
            ChangeData { index: index.prev(), change, txn: Some(*index) }
        };
        lines.extend(b"data: ");
        serde_json::to_writer(&mut *lines, &data).expect("a list in memory takes JSON");
        lines.extend(b"\n\n");
    }
}
