//! `GET /watch`: the changes of keys, as server-sent events.
//!
//! The stream always tells its position in an `id:` line: first of all, while it skips the changes of other keys, and
//! last of all. Such a line without data fires no event in a browser, but becomes its `Last-Event-ID`.
//!
//! The changes of a transaction share one index, and a client may be cut off between them. So only the last one has that index,
//! as its `id` and its `index`. The others have the index before, from which the client gets the whole transaction again.

use std::time::Duration;

use actix_web::error::InternalError;
use actix_web::http::{Method, header};
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder};
use futures_util::stream::{BoxStream, iter, unfold};
use futures_util::{Stream, StreamExt};
use raft_actor::client::FeedBatch;
use raft_actor::collections::HistoryId;
use raft_actor::prelude::{Compacted, FeedEvent, FollowError, LogIndex, RaftClient, RaftHandle};
use raft_actor::web::explained;
use raft_actor::{ReadError, StateMachine};
use raft_actor_server::http::retry_if_unavailable;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::InvalidRequest;
use super::answers::watch_body;
use super::request::{check_key_length, parse_query, parse_timeout, refuse_foreign_or_conditional};
use crate::store::{self, Answer, Change, Query, Store, Watch};

/// Maximum time without data. After that, the position is sent again, which shows whether the connection still exists.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of changes that are sent together.
const BATCH_MAX: usize = 64;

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

/// What a watch sends.
enum WatchItem {
    /// The changes of one command.
    Changes(LogIndex, Vec<FeedEvent<Change>>),
    /// The client has all changes through this index.
    Position(LogIndex),
    /// The stream ends for this reason.
    End(String),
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
    let history = match raft.follow_from(history, after, query.clone()).next().await {
        Some(Err(FollowError::Compacted(compacted))) => return Ok(compacted_response(compacted)),
        Some(Err(FollowError::Read(error))) => return Err(explained(&raft.admin())(error)),
        Some(Ok(batch)) => batch.history,
        None => history,
    };
    if http.method() == Method::HEAD {
        return Ok(event_stream(history).body(actix_web::body::None::new()));
    }
    let open = move |after| lines(after, raft.follow_batches(after, query.clone()));
    Ok(event_stream(history).streaming(watch_body(http, after, open)))
}

/// Returns the server-sent events of the batches that follow an index, in chunks of whole events.
fn lines(
    after: LogIndex,
    batches: BoxStream<'static, Result<FeedBatch<Change>, FollowError<ReadError>>>,
) -> impl Stream<Item = Bytes> {
    let items = iter([WatchItem::Position(after)]).chain(batches.flat_map(|batch| iter(items_of(batch))));
    unfold((items.ready_chunks(BATCH_MAX), after), |(mut items, mut position)| async move {
        let next = tokio::time::timeout(SILENCE_MAX, items.next()).await;
        let mut lines = Vec::new();
        for item in next.unwrap_or_else(|_silence| Some(vec![WatchItem::Position(position)]))? {
            position = write_item(&item, position, &mut lines);
        }
        Some((Bytes::from(lines), (items, position)))
    })
}

fn event_stream(history: HistoryId) -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    response.content_type("text/event-stream; charset=utf-8").insert_header((header::CACHE_CONTROL, "no-cache"));
    // Without this header, nginx would collect the events in its buffer.
    response.insert_header(("x-accel-buffering", "no"));
    response.insert_header(("raft-history", history.get()));
    response
}

fn items_of(batch: Result<FeedBatch<Change>, FollowError<ReadError>>) -> Vec<WatchItem> {
    match batch {
        Ok(FeedBatch { events, position, .. }) => {
            let skips = events.last().is_none_or(|last| last.index < position);
            let commands =
                events.chunk_by(|a, b| a.index == b.index).map(|all| WatchItem::Changes(all[0].index, all.to_vec()));
            commands.chain(skips.then_some(WatchItem::Position(position))).collect()
        }
        Err(error) => vec![WatchItem::End(error.to_string())],
    }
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
        "the changes before index {oldest} are forgotten, or the index is not of this cluster's history, as after a restore; \
         list the keys again, and watch from the listing's index"
    );
    HttpResponse::Gone().json(json!({ "error": "compacted", "oldest": oldest, "detail": detail }))
}

/// Writes the lines of an item, and returns the client's position after them. An error becomes a comment, because every
/// `data` line is a change. The client learns the rest when it resumes.
fn write_item(item: &WatchItem, before: LogIndex, lines: &mut Vec<u8>) -> LogIndex {
    let position = match item {
        WatchItem::Changes(index, _) | WatchItem::Position(index) => *index,
        WatchItem::End(_) => before,
    };
    let id = format!("id: {position}\n");
    match item {
        WatchItem::Changes(_, changes) => {
            for FeedEvent { event: change, ends_command, .. } in changes {
                let (id, index, txn, end) = match ends_command {
                    true => (id.as_str(), position, None, "\n"),
                    false => ("", position.prev(), Some(position), "\n\n"),
                };
                lines.extend(id.bytes().chain(*b"data: "));
                serde_json::to_writer(&mut *lines, &ChangeData { index, change, txn })
                    .expect("a list in memory takes JSON");
                lines.extend(end.bytes());
            }
        }
        WatchItem::Position(_) => lines.extend(id.bytes()),
        WatchItem::End(why) => lines.extend((id + &comment(why)).bytes()),
    }
    lines.push(b'\n');
    position
}

fn comment(text: &str) -> String {
    format!(": {}\n", text.replace(['\r', '\n'], " "))
}
