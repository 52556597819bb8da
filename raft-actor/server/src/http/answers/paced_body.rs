//! Hands a long answer to its connection in small pieces.
//!
//! The HTTP server copies each chunk of a body into the buffer of the connection. With a large chunk, that copy would
//! outlive the body and its claim.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use actix_web::ResponseError;
use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::dev::ServiceResponse;
use actix_web::http::Method;
use actix_web::web::Bytes;

use super::budget::{AnswerBudget, Claim, Share};
use crate::http::request_errors::InvalidRequest;
use crate::http::revocable_body::is_event_stream;
use crate::http_server::ConnectionInUse;

/// Size of an answer up to which it needs nothing of the [`AnswerBudget`].
pub const UNCOUNTED_BYTES: usize = 64 << 10;
/// Maximum number of bytes that a connection gets at once. It copies them, and asks for more when it has sent them.
pub const PIECE_BYTES: usize = 32 << 10;

/// Returns whether a body needs [`pace`].
pub(crate) fn is_long(body: &impl MessageBody) -> bool {
    match body.size() {
        BodySize::None => false,
        BodySize::Sized(bytes) => bytes > PIECE_BYTES as u64,
        BodySize::Stream => true,
    }
}

/// Returns the response with a body that is sent in pieces. If a large body is in memory and its route has made no claim,
/// this makes one, or returns a refusal. A stream, such as a backup, holds only a few pieces whatever its size.
pub(crate) fn pace(answer: ServiceResponse) -> ServiceResponse {
    let (http, response) = answer.into_parts();
    let (mut head, body) = response.into_parts();
    let size = body.size();
    let mut claim = head.extensions_mut().remove::<Claim>();
    let (rest, body) = body.try_into_bytes().map_or_else(|stream| (Bytes::new(), stream), |all| (all, ().boxed()));
    if rest.len() > UNCOUNTED_BYTES && claim.is_none() && http.method() != Method::HEAD {
        claim = AnswerBudget::of(&http).try_claim(Share::Others, rest.len(), None);
        if claim.is_none() {
            let refusal = InvalidRequest::TooManyAnswers { maybe_applied: !http.method().is_safe() };
            return ServiceResponse::new(http, refusal.error_response());
        }
    }
    let connection = ConnectionInUse::of(&http);
    connection.set_sends_events(is_event_stream(head.head()));
    ServiceResponse::new(http, head.set_body(PacedBody { size, body: Some(body), rest, claim, connection }.boxed()))
}

struct PacedBody {
    size: BodySize,
    /// `None` once the body has ended.
    body: Option<BoxBody>,
    /// What is left of the body's last chunk.
    rest: Bytes,
    claim: Option<Claim>,
    connection: ConnectionInUse,
}

impl Drop for PacedBody {
    fn drop(&mut self) {
        self.connection.set_sends_events(false);
    }
}

impl MessageBody for PacedBody {
    type Error = Box<dyn Error>;

    fn size(&self) -> BodySize {
        self.size
    }

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, Self::Error>>> {
        while self.rest.is_empty() {
            // After the end of a body, the server may close the connection, even with bytes in its buffer. So a slow
            // reader has to get them first. The connection wakes this task when it has.
            let Some(body) = &mut self.body else {
                return if self.connection.is_blocked() { Poll::Pending } else { Poll::Ready(None) };
            };
            match ready!(Pin::new(body).poll_next(context)) {
                Some(Ok(chunk)) => self.rest = chunk,
                Some(Err(error)) => {
                    self.connection.reset_on_close();
                    return Poll::Ready(Some(Err(error)));
                }
                None => {
                    self.body = None;
                    self.rest = Bytes::new();
                    self.claim = None;
                    // Let the server try to send its buffer, which shows whether the connection is blocked.
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
        }
        let bytes = self.rest.len().min(PIECE_BYTES);
        Poll::Ready(Some(Ok(self.rest.split_to(bytes))))
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::task::Waker;

    use actix_web::HttpResponse;
    use actix_web::body::SizedStream;
    use actix_web::test::TestRequest;
    use futures_util::stream;

    use super::*;

    #[test]
    fn body_comes_in_pieces_and_ends_when_its_reader_has_them() {
        let in_use = ConnectionInUse::of(&TestRequest::get().to_http_request());
        let body = vec![7; PIECE_BYTES + 1].boxed();
        let size = body.size();
        let rest = Bytes::new();
        let connection = std::rc::Rc::clone(&in_use);
        let mut body = PacedBody { size, body: Some(body), rest, claim: None, connection: in_use };
        let mut next = || {
            let piece = Pin::new(&mut body).poll_next(&mut Context::from_waker(Waker::noop()));
            piece.map(|piece| piece.map(|piece| piece.expect("it is in memory").len()))
        };
        assert_eq!([next(), next(), next()], [Poll::Ready(Some(PIECE_BYTES)), Poll::Ready(Some(1)), Poll::Pending]);
        connection.set_blocked(true);
        assert_eq!(next(), Poll::Pending);
        connection.set_blocked(false);
        assert_eq!(next(), Poll::Ready(None));
    }

    #[test]
    fn large_answer_of_any_route_needs_room() {
        let budget = AnswerBudget::default();
        let answer = |bytes: usize| {
            pace(TestRequest::get().app_data(budget.clone()).to_srv_response(HttpResponse::Ok().body(vec![7; bytes])))
        };
        let waiting = answer(16 << 20);
        assert_eq!([&waiting, &answer(1 << 20), &answer(UNCOUNTED_BYTES)].map(|sent| sent.status()), [200, 503, 200]);
        let backup = SizedStream::new(1 << 30, stream::pending::<io::Result<Bytes>>());
        let backup = TestRequest::get().app_data(budget.clone()).to_srv_response(HttpResponse::Ok().body(backup));
        assert_eq!(pace(backup).status(), 200, "a stream is not in memory");
        drop(waiting);
        assert_eq!(answer(1 << 20).status(), 200);
    }
}
