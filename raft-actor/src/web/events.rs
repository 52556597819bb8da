//! `GET /raft/events`.

use std::time::Duration;

use actix_web::web::Bytes;
use actix_web::{HttpMessage, HttpRequest, HttpResponse, HttpResponseBuilder};
use futures_util::stream::{self, Stream, StreamExt};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::bad_request::BadRequest;
use super::status::StatusResponse;
use super::stop_signal::{EndsAtSignal, after_stop_signal};
use super::{PageOptions, Target};
use crate::events::Events;
use crate::handle::EventStreamFactory;

/// Maximum time without data. After that, a comment is sent, which shows whether the connection still exists.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of waiting events that are sent together.
const BATCH_MAX: u32 = 256;
/// A limit on events per second is applied to periods of this length. Once a stream has sent as many events as the
/// limit allows for one period, it leaves out all others until the period is over.
const WINDOW: Duration = Duration::from_millis(500);

/// How long a rate-limited stream waits after an event, so that it sends the next ones together with it. Each message
/// that a busy node sends takes a little time from its clients.
const BATCH_DELAY: Duration = Duration::from_millis(10);

/// The query parameters of `GET /raft/events`.
#[derive(Debug, Deserialize)]
pub(super) struct EventsQuery {
    per_second: Option<u32>,
}

/// `GET /raft/events`: the present status of this node, and then everything that happens in it until it stops.
pub(super) async fn events(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let node = target.first_group()?;
    let parameters: EventsQuery = BadRequest::parse_query(&http, "per_second=EVENTS")?;
    let limit = parameters.per_second.map(|per_second| RateLimit::new(per_second.max(2)));
    let page = http.app_data::<PageOptions>().cloned();
    // An open connection must not keep the node running. So the stream gets a listener, and no handle.
    let source = EventStream { listener: node.event_stream_factory(), page, events: None, limit };
    let ends_at_signal = http.extensions().contains::<EndsAtSignal>();
    let end = async move { if ends_at_signal { after_stop_signal().await } else { std::future::pending().await } };
    Ok(headers().streaming(json_lines(source).take_until(end)))
}

/// `HEAD /raft/events`: only the headers.
pub(super) async fn head() -> HttpResponse {
    headers().body(actix_web::body::None::new())
}

fn headers() -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    response.content_type("text/event-stream; charset=utf-8");
    // Without this header, nginx would collect the events in its buffer.
    response.insert_header(("x-accel-buffering", "no"));
    response
}

/// The node's status, sent as the first message of an event stream and again after events were left out.
#[derive(Serialize)]
struct InitialStatus {
    event: &'static str,
    #[serde(flatten)]
    status: StatusResponse,
}

/// Produces the lines of one event stream.
struct EventStream {
    listener: EventStreamFactory,
    page: Option<PageOptions>,
    /// The subscription to the node's events. `None` before the first status is sent, and while the rate limit leaves
    /// out events. Without a subscription, the node does not even create events.
    events: Option<Events>,
    limit: Option<RateLimit>,
}

/// Limits how many events a stream sends.
struct RateLimit {
    per_window: u32,
    left: u32,
    window_ends: Instant,
}

impl RateLimit {
    fn new(per_second: u32) -> Self {
        Self { per_window: per_second / 2, left: 0, window_ends: Instant::now() }
    }

    /// Begins the next period of length [`WINDOW`] if the present one is over.
    fn roll_window(&mut self) {
        let now = Instant::now();
        if now >= self.window_ends {
            self.left = self.per_window;
            self.window_ends = now + WINDOW;
        }
    }
}

impl EventStream {
    /// Waits for the next lines. Returns `None` once the node has stopped.
    async fn next(&mut self) -> Option<Vec<u8>> {
        let Some(events) = &mut self.events else {
            if let Some(limit) = &mut self.limit {
                tokio::time::sleep_until(limit.window_ends).await;
                limit.roll_window();
            }
            let (status, events) = self.listener.listen().await;
            self.events = Some(events);
            let status = StatusResponse::of(&self.listener.admin()?, &status, self.page.as_ref());
            return Some(json_line(&InitialStatus { event: "status", status }));
        };
        let mut lines = match tokio::time::timeout(SILENCE_MAX, events.next()).await {
            Ok(Some(event)) => json_line(&*event),
            Ok(None) => return None,
            Err(_silence) => return Some(b":\n\n".to_vec()),
        };
        let more_max = match &mut self.limit {
            Some(limit) => {
                tokio::time::sleep(BATCH_DELAY).await;
                limit.roll_window();
                limit.left.min(BATCH_MAX) - 1
            }
            None => BATCH_MAX - 1,
        };
        let mut count = 1;
        for event in std::iter::from_fn(|| events.try_next()).take(more_max as usize) {
            lines.extend(json_line(&*event));
            count += 1;
        }
        if let Some(limit) = &mut self.limit {
            limit.left -= count;
            if limit.left == 0 {
                self.events = None;
            }
        }
        Some(lines)
    }
}

fn json_lines(source: EventStream) -> impl Stream<Item = actix_web::Result<Bytes>> {
    stream::unfold(source, |mut source| async move {
        let lines = source.next().await?;
        Some((Ok(lines.into()), source))
    })
}

fn json_line(event: &impl Serialize) -> Vec<u8> {
    let mut line = b"data: ".to_vec();
    serde_json::to_writer(&mut line, event).expect("a list in memory takes JSON, and all keys are text");
    line.extend(b"\n\n");
    line
}
