//! Sends a feed to browsers as server-sent events.

use std::fmt::Display;
use std::future::{Ready, poll_fn, ready};
use std::io;
use std::sync::Arc;
use std::task::Poll;

use actix::Message;
use actix_web::dev::Payload;
use actix_web::http::{Method, header};
use actix_web::web::Bytes;
use actix_web::{FromRequest, HttpMessage, HttpRequest, HttpResponse, HttpResponseBuilder, ResponseError};
use futures_util::stream::{BoxStream, LocalBoxStream, iter};
use futures_util::{Stream, StreamExt};
use raft_actor::client::FeedBatch;
use raft_actor::messages::HandlesQuery;
use raft_actor::prelude::{Compacted, FeedEvent, FeedPage, FollowError, LogIndex, RaftClient};
use serde::Serialize;
use serde_json::json;

use super::middleware::{WantsEvents, is_from_event_source, retry_if_unavailable};
use super::request_errors::InvalidRequest;
use crate::http_server::ConnectionInUse;

mod event_id;
mod lines;
#[cfg(test)]
mod tests;
mod watch_body;

use event_id::EventId;
use lines::{Item, lines};
use watch_body::watch_body;

/// An index after which no feed has an event.
const END_OF_ALL_LOGS: LogIndex = LogIndex::new(u64::MAX / 2);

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
/// - If the feed has forgotten the next events, or a restore has cut off that position, the answer is 410 `compacted`. The browser then gives
///   up: `onerror` finds the `readyState` `CLOSED`. Let the page load its data again, and open a new `EventSource`. It also gives up at an error
///   of a proxy, such as 502.
/// - An `EventSource` never gets a 503 from such a route, but an empty stream, so that it tries again.
/// - A quiet stream gets a heartbeat every ten seconds. A closed tab frees its socket and its waiting read at once. In an `HttpServer` of
///   your own, that takes two heartbeats.
/// - A browser sends no token, so let [`roles`](crate::Server::roles) return `None` for the route. Without HTTP/2, which a proxy can add,
///   a browser opens at most six connections to one host.
#[derive(Debug)]
pub struct EventStream {
    http: HttpRequest,
    /// `None` if the stream begins with the next event.
    start: Option<EventId>,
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
        ready(Ok(Self { http: http.clone(), start }))
    }
}

impl EventStream {
    /// Lets a new client begin after this index, such as that of [`ask_stamped`](RaftClient::ask_stamped). Default: it gets only new
    /// events. A client that returns with `Last-Event-ID` continues there anyway.
    #[must_use]
    pub fn after(self, index: LogIndex) -> Self {
        Self { start: self.start.or(Some(EventId::after(index))), ..self }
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
        let start = match self.start {
            Some(start) => start,
            None => match client.ask_stamped(query(END_OF_ALL_LOGS)).await {
                Ok(now) => EventId::after(now.index),
                Err(error) => return self.refuse(error.into()),
            },
        };
        let first_events = match client.follow_batches(start.index, query.clone()).next().await {
            Some(Ok(batch)) => batch.events,
            Some(Err(FollowError::Read(error))) => return self.refuse(error.into()),
            Some(Err(FollowError::Compacted(compacted))) => return compacted_response(compacted),
            None => Vec::new(),
        };
        // The first answer is linearizable, so it has the whole command that the client has got in part.
        let mut rest_of_command = Vec::new();
        let mut after = start.index;
        if start.further > 0 {
            after = after.next();
            let count = first_events.iter().take_while(|event| event.index == after).count();
            write_events(&first_events[..count], start.further, &mut rest_of_command);
        }
        let client = client.clone();
        let follow = move |after| items(client.follow_batches(after, query.clone()), write_command);
        self.respond(after, rest_of_command, Box::new(follow))
    }

    fn refuse(&self, error: actix_web::Error) -> HttpResponse {
        let response = HttpResponse::from_error(error);
        if is_from_event_source(&self.http) { retry_if_unavailable(response) } else { response }
    }

    fn respond(self, after: LogIndex, first: Vec<u8>, follow: Follow) -> HttpResponse {
        if self.http.method() == Method::HEAD {
            return response_head().body(actix_web::body::None::new());
        }
        let connection = ConnectionInUse::of(&self.http);
        // The server polls a body after each read, so this needs no waker.
        let is_closed =
            poll_fn(move |_| if connection.is_closed_by_client() { Poll::Ready(()) } else { Poll::Pending });
        let first = (!first.is_empty()).then(|| Ok(Bytes::from(first)));
        response_head().streaming(iter(first).chain(body(&self.http, after, follow)).take_until(is_closed))
    }
}

/// Answers with server-sent events in a format of your own. [`EventStream`] is the short way.
///
/// `follow` returns the batches after an index, and is called again if the reader falls behind. `write` gets the events of one command,
/// and appends their lines. Only the last event may have a number as its `id`, which must be the command's index. This function adds
/// the heartbeats, and keeps the memory within the [budget](super::answers).
pub fn feed_response<E: 'static, Error: Display + 'static>(
    http: &HttpRequest,
    after: LogIndex,
    follow: impl Fn(LogIndex) -> BoxStream<'static, Result<FeedBatch<E>, Error>> + 'static,
    write: fn(&[FeedEvent<E>], &mut Vec<u8>),
) -> HttpResponse {
    if http.method() == Method::HEAD {
        return response_head().body(actix_web::body::None::new());
    }
    response_head().streaming(body(http, after, Box::new(move |after| items(follow(after), write))))
}

type Follow = Box<dyn Fn(LogIndex) -> LocalBoxStream<'static, Item>>;

fn body(http: &HttpRequest, after: LogIndex, follow: Follow) -> impl Stream<Item = io::Result<Bytes>> + use<> {
    watch_body(http, after, move |after| lines(after, follow(after)))
}

fn response_head() -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    response.content_type("text/event-stream; charset=utf-8").insert_header((header::CACHE_CONTROL, "no-cache"));
    // Without this header, nginx would collect the events in its buffer.
    response.insert_header(("x-accel-buffering", "no"));
    response
}

/// Each command is encoded only when the stream gets to it.
fn items<E: 'static, Error: Display + 'static>(
    batches: BoxStream<'static, Result<FeedBatch<E>, Error>>,
    write: fn(&[FeedEvent<E>], &mut Vec<u8>),
) -> LocalBoxStream<'static, Item> {
    let items_of = move |batch: Result<FeedBatch<E>, Error>| {
        let (events, last) = match batch {
            Ok(FeedBatch { events, position, .. }) => {
                let skips = events.last().is_none_or(|last| last.index < position);
                (events, skips.then_some(Item::Position(position)))
            }
            Err(error) => (Vec::new(), Some(Item::End(error.to_string()))),
        };
        let mut written = 0;
        let commands = std::iter::from_fn(move || {
            let command = events[written..].chunk_by(|one, next| one.index == next.index).next()?;
            written += command.len();
            let mut lines = Vec::new();
            write(command, &mut lines);
            Some(Item::Command(command[0].index, lines))
        });
        iter(commands.chain(last))
    };
    batches.flat_map(items_of).boxed_local()
}

fn write_command<E: Serialize>(events: &[FeedEvent<E>], lines: &mut Vec<u8>) {
    write_events(events, 0, lines);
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
            tracing::error!(%id, %error, "an event of a feed cannot be sent as JSON, so its readers get an event `unencodable`");
            ("event: unencodable\n", json!("this event cannot be sent as JSON; the node's log says why").to_string())
        }
    };
    // JSON escapes the line breaks of texts. Only a raw value has others, which are white space.
    lines.extend(format!("id: {id}\n{kind}data: {}\n\n", json.replace(['\r', '\n'], " ")).bytes());
}

fn compacted_response(Compacted { oldest, .. }: Compacted) -> HttpResponse {
    let detail = format!(
        "the events before index {oldest} are forgotten, or the position is not of this cluster's history, as after a restore; load \
         the data again, and open a new stream"
    );
    HttpResponse::Gone().json(json!({ "error": "compacted", "oldest": oldest, "detail": detail }))
}
