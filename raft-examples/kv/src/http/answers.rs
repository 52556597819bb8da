//! Large answers, within the server's budget.

use std::convert::Infallible;
use std::time::Duration;

use actix_web::body::SizedStream;
use actix_web::http::header::ContentType;
use actix_web::http::{Method, StatusCode};
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse};
use futures_util::stream;
use tokio::time::{Instant, timeout_at};

use super::InvalidRequest;

pub(super) use raft_actor_server::http::answers::{AnswerBudget, Claim, Share, UNCOUNTED_BYTES};

/// Reads an answer, and claims its `size` unless that is small. If the budget has no room, waits for that and reads again,
/// so that a request holds no answer while it waits.
pub(super) async fn read_within_budget<T, Read: Future<Output = actix_web::Result<T>>>(
    http: &HttpRequest,
    share: Share,
    timeout: Duration,
    read: impl Fn(Duration) -> Read,
    size: impl Fn(&T) -> usize,
) -> actix_web::Result<(T, Option<Claim>)> {
    let deadline = Instant::now() + timeout;
    let mut time_left = timeout;
    let mut earlier = None;
    loop {
        let answer = read(time_left).await?;
        let bytes = size(&answer);
        if bytes <= UNCOUNTED_BYTES || http.method() == Method::HEAD {
            return Ok((answer, None));
        }
        let budget = AnswerBudget::of(http);
        if let Some(claim) = budget.try_claim(share, bytes, earlier) {
            return Ok((answer, Some(claim)));
        }
        drop(answer);
        // On the heap, so that the future of a small read stays small.
        let claim = Box::pin(timeout_at(deadline, budget.claim(share, bytes))).await;
        time_left = deadline.saturating_duration_since(Instant::now());
        let claim = if time_left.is_zero() { None } else { claim.ok() };
        earlier = Some(claim.ok_or(InvalidRequest::TooManyAnswers { maybe_applied: false })?);
    }
}

/// Lets a response keep its claim until it is sent.
pub(super) fn with_claim(mut response: HttpResponse, claim: Option<Claim>) -> HttpResponse {
    if let Some(claim) = claim {
        response.extensions_mut().insert(claim);
    }
    response
}

/// Returns a response with JSON of this size, which is encoded while it is sent.
pub(super) fn json_in_pieces(
    status: StatusCode,
    bytes: usize,
    pieces: impl Iterator<Item = Bytes> + 'static,
) -> HttpResponse {
    let body = SizedStream::new(bytes as u64, stream::iter(pieces.map(Ok::<_, Infallible>)));
    HttpResponse::build(status).insert_header(ContentType::json()).body(body)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use actix_web::test::TestRequest;

    use super::*;

    #[actix_rt::test]
    async fn large_answer_waits_for_room_and_is_read_again() {
        let budget = AnswerBudget::default();
        let reads = Cell::new(0);
        let http = TestRequest::get().app_data(budget.clone()).to_http_request();
        let read = |share, bytes: usize, timeout_ms| {
            let count = |_| ready(Ok(reads.replace(reads.get() + 1)));
            read_within_budget(&http, share, Duration::from_millis(timeout_ms), count, move |_| bytes)
        };
        let others = budget.try_claim(Share::Listings, usize::MAX, None).expect("all of the share");
        let refusal = read(Share::Listings, 1 << 20, 1).await.err().expect("no room");
        assert_eq!(refusal.as_error(), Some(&InvalidRequest::TooManyAnswers { maybe_applied: false }));
        assert!(matches!(read(Share::Listings, UNCOUNTED_BYTES, 1).await, Ok((1, None))), "a small one needs none");
        assert!(matches!(read(Share::Values, 1 << 20, 1).await, Ok((2, Some(_)))), "values have their own share");
        let (waited, ()) = tokio::join!(biased; read(Share::Listings, 1 << 20, 600_000), async { drop(others) });
        assert!(matches!(waited, Ok((4, Some(_)))));
        assert_eq!(budget.waiting_bytes(), 1 << 20);
        drop(waited);
        assert_eq!(budget.waiting_bytes(), 0);
    }
}
