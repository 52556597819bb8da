//! Sends a feed to browsers as server-sent events.

use std::fmt::{self, Display};
use std::future::{Ready, poll_fn, ready};
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use actix_web::dev::Payload;
use actix_web::http::Method;
use actix_web::{FromRequest, HttpMessage, HttpRequest, HttpResponse, HttpResponseBuilder, ResponseError};
use futures_util::future::{LocalBoxFuture, select};
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, StreamExt};
use raft_actor::client::{FeedBatch, RequestError};
use raft_actor::internal::web::NO_STORE;
use raft_actor::messages::HandlesQuery;
use raft_actor::prelude::{FeedEvent, FeedPage, FollowError, LogIndex, RaftClient};
use serde::Serialize;
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::answers::AnswerBudget;
use super::client_end::ClientEnd;
use super::middleware::{WantsEvents, is_from_event_source, retry_if_unavailable};
use super::request_errors::InvalidRequest;
use super::revocable_body::RevocableBody;

mod event_id;
mod lines;
#[cfg(test)]
mod tests;
mod watch_body;

use event_id::EventId;
use lines::pages;
use watch_body::watch_body;

/// An index after which no feed has an event.
const END_OF_ALL_LOGS: LogIndex = LogIndex::new(u64::MAX / 2);
/// How long a client that resumes waits for its turn to read a page, before it is told to try again.
const PAGE_READ_WITHIN: Duration = Duration::from_secs(30);

/// Answers a request with the events of a [`Feed`](raft_actor::collections::Feed), for a browser's `EventSource`. A route takes it as an
/// argument.
///
/// ```
/// use actix_web::{HttpResponse, get, web::Path};
/// use raft_actor::prelude::*;
/// use raft_actor_server::http::EventStream;
///
/// #[replicated]
/// #[derive(Default)]
/// struct Chat {
///     lines: Feed<(String, String)>,
/// }
///
/// #[handlers]
/// impl Chat {
///     fn lines(&self, room: String, after: LogIndex) -> FeedPage<(String, String)> {
///         self.lines.after(after, |(its_room, _)| *its_room == room)
///     }
/// }
///
/// #[get("/rooms/{room}")]
/// async fn listen(chat: RaftHandle<Chat>, events: EventStream, room: Path<String>) -> HttpResponse {
///     events.follow(&chat, move |after| chat::Lines { room: room.clone(), after }).await
/// }
/// # fn main() {}
/// ```
///
/// - The data of each message is the event as JSON. An event that JSON cannot hold, such as a map whose keys are tuples, is logged, and
///   becomes a message of the type `unencodable`.
/// - When its node fails, a browser connects again with `Last-Event-ID`, at any node. It misses no event, and gets none twice.
/// - Between the events, the stream tells its position in an `id` line. Firefox ignores an `id` without `data`, so a request with
///   `Accept: text/event-stream` gets it in a message of the type `position`, whose data is empty. `onmessage` does not see that.
/// - If the feed has forgotten the next events, or a restore or a migration has dropped them, the answer is 410 `compacted`. The browser
///   then gives up: `onerror` finds the `readyState` `CLOSED`. Let the page load its data again, and open a new `EventSource`. It also gives
///   up at an error of a proxy, such as 502.
/// - An id does not name its cluster. So if you wipe a cluster and found it again, a tab that is still open may resume in the new one, and
///   miss the events up to its old id. Reload such tabs.
/// - An `EventSource` never gets a 503 from such a route, but an empty stream, so that it tries again.
/// - A quiet stream gets a heartbeat every ten seconds. A closed tab frees its socket and its waiting read at once.
/// - All streams of a node share a [budget](super::answers), and wait for their turn if it is used up. A stream gives its share back if its
///   reader stops, and encodes the events again later. If the reader has got a part of an event that then has other bytes, as a `HashMap`
///   does, the connection breaks, and the browser resumes before that event.
/// - Each stream is a consumer of the feed, and has its [costs](raft_actor::collections::Feed#costs).
/// - A browser sends no token, so let [`roles`](crate::Server::roles) return `None` for the route. Without HTTP/2, which a proxy can add,
///   a browser opens at most six connections to one host.
pub struct EventStream {
    http: HttpRequest,
    /// `None` if the stream begins with the next event.
    start: Option<EventId>,
    end: Option<LocalBoxFuture<'static, ()>>,
}

impl fmt::Debug for EventStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventStream").field("http", &self.http).field("start", &self.start).finish_non_exhaustive()
    }
}

impl FromRequest for EventStream {
    type Error = actix_web::Error;
    type Future = Ready<Result<Self, Self::Error>>;

    fn from_request(http: &HttpRequest, _: &mut Payload) -> Self::Future {
        http.extensions_mut().insert(WantsEvents);
        let header = http.headers().get("last-event-id").filter(|id| !id.is_empty());
        let start = header.and_then(|id| EventId::parse(id.to_str().ok()?));
        if header.is_some() && start.is_none() {
            let detail = "Last-Event-ID is not the id of an event of this stream".to_owned();
            return ready(Err(InvalidRequest::BadParameter { detail }.into()));
        }
        ready(Ok(Self { http: http.clone(), start, end: None }))
    }
}

impl EventStream {
    /// Lets a new client begin after this index, such as that of [`ask_stamped`](RaftClient::ask_stamped). Default: it gets only new
    /// events. A client that returns with `Last-Event-ID` continues there anyway.
    #[must_use]
    pub fn after(self, index: LogIndex) -> Self {
        Self { start: self.start.or(Some(EventId::after(index))), ..self }
    }

    /// Ends the stream when `end` is ready, for example when a login expires: `events.until(tokio::time::sleep(time_left))`. A browser then
    /// connects again, so the route checks its rights anew. It misses no event if they still hold. After several calls, the earliest end counts.
    #[must_use]
    pub fn until(self, end: impl Future + 'static) -> Self {
        let end = end.map(drop).boxed_local();
        let end = match self.end {
            Some(earlier) => select(earlier, end).map(drop).boxed_local(),
            None => end,
        };
        Self { end: Some(end), ..self }
    }

    /// Returns the response. `client` is a handle, a nested actor or an entity. `query` is that of [`RaftClient::follow`], so its handler
    /// filters the events.
    pub async fn follow<S, C, Q, E>(
        self,
        client: &C,
        query: impl Fn(LogIndex) -> Q + Send + Sync + 'static,
    ) -> HttpResponse
    where
        S: HandlesQuery<Q>,
        C: RaftClient<S, ReadError: ResponseError>,
        Q: Message<Result = FeedPage<E>> + 'static,
        E: Serialize + Send + 'static,
    {
        let query = Arc::new(query);
        let query = move |after| query(after);
        // This read has no events, so it needs no budget. And a group without a leader fails here, before it takes the turns of others.
        let start = match (client.ask_stamped(query(END_OF_ALL_LOGS)).await, self.start) {
            (Ok(now), None) => EventId::after(now.index),
            (Err(error), None) => return self.refuse(error.into()),
            (Err(error), Some(_)) if error.is_temporary() => return self.refuse(error.into()),
            (_, Some(start)) => start,
        };
        if self.start.is_some()
            && let Some(refusal) = self.check_start(start, client.follow_batches(start.index, query.clone())).await
        {
            return refusal;
        }
        let write = move |events: &[FeedEvent<E>], lines: &mut Vec<u8>| {
            let is_begun = events[0].index == start.index.next();
            write_events(events, if is_begun { start.further } else { 0 }, lines);
        };
        let client = client.clone();
        self.respond(start, Box::new(move |after| pages(client.follow_batches(after, query.clone()), write)))
    }

    /// Returns the answer for a client that cannot resume at `start`. `batches` begin there.
    async fn check_start<E, Error: ResponseError + 'static>(
        &self,
        start: EventId,
        mut batches: BoxStream<'static, Result<FeedBatch<E>, FollowError<Error>>>,
    ) -> Option<HttpResponse> {
        let Ok(_permit) = timeout(PAGE_READ_WITHIN, AnswerBudget::of(&self.http).page_read()).await else {
            return Some(self.refuse(InvalidRequest::TooManyAnswers { maybe_applied: false }.into()));
        };
        match batches.next().await? {
            Ok(batch) => {
                // The first answer is linearizable, so it has the command that the client has got in part, unless a restore has lost it.
                let begun = batch.events.iter().take_while(|event| event.index == start.index.next());
                (begun.count() < start.further).then(|| compacted_response(batch.position.next()))
            }
            Err(FollowError::Compacted(compacted)) => Some(compacted_response(compacted.oldest)),
            Err(FollowError::Read(error)) => Some(self.refuse(error.into())),
        }
    }

    fn refuse(&self, error: actix_web::Error) -> HttpResponse {
        let response = HttpResponse::from_error(error);
        if is_from_event_source(&self.http) { retry_if_unavailable(response) } else { response }
    }

    fn respond(self, start: EventId, follow: watch_body::Follow) -> HttpResponse {
        if self.http.method() == Method::HEAD {
            return response_head().body(actix_web::body::None::new());
        }
        let client = ClientEnd::of(&self.http);
        let is_closed = poll_fn(move |context| client.poll_closed(context));
        let (began, has_begun) = oneshot::channel::<()>();
        let mut began = Some(began);
        let body = watch_body(&self.http, start, follow).inspect(move |_| drop(began.take()));
        let response = response_head().streaming(body.take_until(is_closed));
        let Some(end) = self.end else { return response };
        // The first piece is the position. Without that, a browser would connect again as a new client, and miss events.
        let end = has_begun.then(|_| end).boxed_local();
        response.map_body(|head, body| RevocableBody::wrap(head, body, end))
    }
}

/// Answers with server-sent events in a format of your own. [`EventStream`] is the short way.
///
/// `follow` returns the batches after an index, and is called again if the reader falls behind. `write` gets the events of one command,
/// and appends their lines. Only the last event may have a number as its `id`, which must be the command's index. This function adds
/// the positions and the heartbeats of an `EventStream`, and keeps the memory within the [budget](super::answers). If you read a page
/// yourself before, to check the position, do that with a [permit](AnswerBudget::page_read).
pub fn feed_response<E: 'static, Error: Display + 'static>(
    http: &HttpRequest,
    after: LogIndex,
    follow: impl Fn(LogIndex) -> BoxStream<'static, Result<FeedBatch<E>, Error>> + 'static,
    write: fn(&[FeedEvent<E>], &mut Vec<u8>),
) -> HttpResponse {
    if http.method() == Method::HEAD {
        return response_head().body(actix_web::body::None::new());
    }
    let follow = Box::new(move |after| pages(follow(after), write));
    response_head().streaming(watch_body(http, EventId::after(after), follow))
}

fn response_head() -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    response.content_type("text/event-stream; charset=utf-8").insert_header(NO_STORE);
    // Without this header, nginx would collect the events in its buffer.
    response.insert_header(("x-accel-buffering", "no"));
    response
}

/// Writes the events of one command, except for the first `skipped` ones.
fn write_events<E: Serialize>(events: &[FeedEvent<E>], skipped: usize, lines: &mut Vec<u8>) {
    for (count, FeedEvent { index, event, .. }) in (1..).zip(events).skip(skipped) {
        let is_last = count == events.len();
        let id = if is_last { EventId::after(*index) } else { EventId { index: index.prev(), further: count } };
        write_event(id, serde_json::to_string(event), lines);
    }
}

fn write_event(id: EventId, json: serde_json::Result<String>, lines: &mut Vec<u8>) {
    let (kind, json) = match json {
        Ok(json) => ("", json),
        Err(error) => {
            crate::log::error!(%id, %error, "an event of a feed cannot be sent as JSON, so its readers get an event `unencodable`");
            ("event: unencodable\n", json!("this event cannot be sent as JSON; the node's log says why").to_string())
        }
    };
    // JSON escapes the line breaks of texts. Only a raw value has others, which are white space.
    lines.extend(format!("id: {id}\n{kind}data: {}\n\n", json.replace(['\r', '\n'], " ")).bytes());
}

fn compacted_response(oldest: LogIndex) -> HttpResponse {
    let detail = format!(
        "the events before index {oldest} are forgotten, or the position lies beyond this cluster's log, or a restore has lost it; load \
         the data again, and open a new stream"
    );
    HttpResponse::Gone()
        .insert_header(NO_STORE)
        .json(json!({ "error": "compacted", "oldest": oldest, "detail": detail }))
}
