//! `GET /watch`: the changes of keys, as server-sent events.

use std::time::Duration;

use actix_web::error::InternalError;
use actix_web::http::{Method, header};
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse};
use futures_util::StreamExt;
use futures_util::stream::{once, unfold};
use raft_actor::prelude::{Compacted, FeedEvent, FollowError, LogIndex, RaftClient, RaftHandle};
use raft_actor::web::explained;
use raft_actor::{ReadError, StateMachine};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::InvalidRequest;
use super::answers::watch_body;
use super::request::{check_key_length, parse_query, parse_timeout};
use crate::kv::store::{self, Answer, Change, Query, Store, Watch};

/// Maximum time without data. After that, a comment is sent, which shows whether the connection still exists.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of changes that are sent together.
const BATCH_MAX: usize = 64;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WatchParameters {
    #[serde(default)]
    prefix: String,
    after: Option<u64>,
    timeout_ms: Option<u64>,
}

#[derive(Serialize)]
struct ChangeData<'a> {
    index: LogIndex,
    #[serde(flatten)]
    change: &'a Change,
}

/// `GET /watch?prefix=P&after=INDEX`. The stream ends if this node cannot continue it; the client then resumes at any node.
pub(super) async fn watch(http: HttpRequest, raft: RaftHandle<Store>) -> actix_web::Result<HttpResponse> {
    let WatchParameters { prefix, after, timeout_ms } =
        parse_query(&http, "prefix=TEXT, after=INDEX and timeout_ms=MILLISECONDS")?;
    check_key_length(&prefix)?;
    // A browser resumes with its first URL and this header.
    let after = last_event_id(&http)?.or(after).map(LogIndex::new);
    let timeout = parse_timeout(timeout_ms)?;
    let raft = raft.with_timeout(timeout);
    let now = feed_position(&raft, timeout).await?;
    let query = move |after| Watch { prefix: prefix.clone(), after };
    if let Some(after) = after
        && let Err(compacted) = raft.ask(query(after)).await.map_err(explained(&raft.admin()))?.into_events()
    {
        return Ok(compacted_response(compacted));
    }
    let mut response = HttpResponse::Ok();
    response.content_type("text/event-stream; charset=utf-8").insert_header((header::CACHE_CONTROL, "no-cache"));
    // Without this header, nginx would collect the events in its buffer.
    response.insert_header(("x-accel-buffering", "no"));
    if http.method() == Method::HEAD {
        return Ok(response.body(actix_web::body::None::new()));
    }
    let open = move |after| {
        let batches = raft.follow(after, query.clone()).ready_chunks(BATCH_MAX);
        let lines = unfold(batches, |mut batches| async move {
            let lines = match tokio::time::timeout(SILENCE_MAX, batches.next()).await {
                Ok(batch) => batch?.iter().flat_map(event_lines).collect(),
                Err(_silence) => Bytes::from_static(b":\n\n"),
            };
            Some((lines, batches))
        });
        once(async { Bytes::from_static(b":\n\n") }).chain(lines)
    };
    Ok(response.streaming(watch_body(&http, after.unwrap_or(now), open)))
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
    await_feed_version(raft, timeout).await?;
    let recording = raft.wait_for(Query::Now, |now| matches!(now, Answer::Now(_, true)));
    // The read reports a missing leader at the timeout. So this waits longer.
    match tokio::time::timeout(2 * timeout, recording).await {
        Ok(Ok(Answer::Now(index, _))) => Ok(index),
        Ok(Err(error)) => Err(explained(&raft.admin())(error)),
        Ok(Ok(_)) | Err(_) => Err(upgrade_pending(raft)),
    }
}

/// Waits until all members know times to live and the feed. In a new cluster, that takes a moment.
pub(super) async fn await_feed_version<S: StateMachine>(
    raft: &RaftHandle<S>,
    timeout: Duration,
) -> actix_web::Result<()> {
    if matches!(tokio::time::timeout(timeout, raft.wait_for_version(store::VERSION)).await, Ok(Ok(()))) {
        return Ok(());
    }
    // A node that has no leader, or has stopped, cannot know the version. Report that instead.
    let admin = raft.with_timeout(timeout.min(Duration::from_millis(200))).admin();
    admin.read_barrier().await.map_err(explained(&admin))?;
    if raft.version() >= store::VERSION { Ok(()) } else { Err(upgrade_pending(raft)) }
}

fn upgrade_pending<S: StateMachine>(raft: &RaftHandle<S>) -> actix_web::Error {
    let detail = "times to live and watches begin when all members run a build that has them, without --commands-version 0; \
                  upgrade or start the others, or remove those that are gone";
    let body = json!({ "error": "upgrade_pending", "maybe_applied": false, "leader_id": raft.status().leader_id, "detail": detail });
    InternalError::from_response(detail, HttpResponse::ServiceUnavailable().json(body)).into()
}

fn compacted_response(Compacted { oldest, .. }: Compacted) -> HttpResponse {
    let detail = format!(
        "the changes before index {oldest} are forgotten; list the keys again, and watch from the listing's index"
    );
    HttpResponse::Gone().json(json!({ "error": "compacted", "oldest": oldest, "detail": detail }))
}

/// An error becomes a comment, because every `data` line is a change. The client learns the rest when it resumes.
fn event_lines(event: &Result<FeedEvent<Change>, FollowError<ReadError>>) -> Vec<u8> {
    let FeedEvent { index, event: change, .. } = match event {
        Ok(event) => event,
        Err(error) => return format!(": {}\n\n", error.to_string().replace(['\r', '\n'], " ")).into_bytes(),
    };
    let mut lines = format!("id: {index}\ndata: ").into_bytes();
    serde_json::to_writer(&mut lines, &ChangeData { index: *index, change }).expect("a list in memory takes JSON");
    lines.extend(b"\n\n");
    lines
}
