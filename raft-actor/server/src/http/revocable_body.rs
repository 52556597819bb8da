//! Ends a long answer when its receiver may not have it any more.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll};

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::dev::ResponseHead;
use actix_web::http::header::CONTENT_TYPE;
use actix_web::web::Bytes;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

pub(super) fn is_event_stream(head: &ResponseHead) -> bool {
    head.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"))
}

/// A body that ends as soon as a future is ready. Only a stream of events ends in order, and only between two events.
/// Any other body ends with an error, so that no client takes a part of a backup for all of it.
pub(super) struct RevocableBody {
    body: BoxBody,
    revoked: LocalBoxFuture<'static, ()>,
    has_events: bool,
    is_between_events: bool,
}

impl RevocableBody {
    pub(super) fn wrap(head: &ResponseHead, body: BoxBody, revoked: LocalBoxFuture<'static, ()>) -> BoxBody {
        BoxBody::new(Self { body, revoked, has_events: is_event_stream(head), is_between_events: true })
    }
}

impl MessageBody for RevocableBody {
    type Error = Box<dyn Error>;

    fn size(&self) -> BodySize {
        self.body.size()
    }

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, Self::Error>>> {
        if self.revoked.poll_unpin(context).is_ready() {
            let is_complete = self.has_events && self.is_between_events;
            return Poll::Ready(
                (!is_complete).then(|| Err("the client has lost its right to the rest of this answer".into())),
            );
        }
        let chunk = Pin::new(&mut self.body).poll_next(context);
        if let Poll::Ready(Some(Ok(chunk))) = &chunk {
            self.is_between_events = chunk.ends_with(b"\n\n");
        }
        chunk
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use actix_web::HttpResponse;
    use tokio::sync::oneshot;

    use super::*;

    #[actix_rt::test]
    async fn only_whole_events_end_in_order() {
        for (kind, sent, is_in_order) in [
            ("text/event-stream; charset=utf-8", "data: 1\n\n", true),
            ("text/event-stream; charset=utf-8", "data: 1", false),
            ("application/octet-stream", "backup\n\n", false),
        ] {
            let response = HttpResponse::Ok().content_type(kind).finish();
            let (revoke, revoked) = oneshot::channel::<()>();
            let mut body = RevocableBody::wrap(response.head(), sent.boxed(), revoked.map(drop).boxed_local());
            let mut next = async || poll_fn(|context| Pin::new(&mut body).poll_next(context)).await;
            assert!(matches!(next().await, Some(Ok(chunk)) if chunk == sent));
            drop(revoke);
            assert_eq!(next().await.map(|chunk| chunk.is_err()), (!is_in_order).then_some(true), "{kind}: {sent}");
        }
    }
}
