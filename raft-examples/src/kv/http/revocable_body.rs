//! Ends a long answer when its receiver may not have it any more.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll};

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::web::Bytes;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

/// A body that ends as soon as a future is ready.
pub(super) struct RevocableBody {
    body: BoxBody,
    revoked: LocalBoxFuture<'static, ()>,
}

impl RevocableBody {
    pub(super) fn wrap(body: BoxBody, revoked: LocalBoxFuture<'static, ()>) -> BoxBody {
        BoxBody::new(Self { body, revoked })
    }
}

impl MessageBody for RevocableBody {
    type Error = Box<dyn Error>;

    fn size(&self) -> BodySize {
        self.body.size()
    }

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, Self::Error>>> {
        if self.revoked.poll_unpin(context).is_pending() {
            return Pin::new(&mut self.body).poll_next(context);
        }
        Poll::Ready(None)
    }
}
