//! Reads the bodies of HTTP requests, within limits.

use std::sync::Arc;

use actix_web::{HttpRequest, web};
use futures_util::StreamExt;
use tokio::sync::Semaphore;

use super::InvalidRequest;

/// Size of a body up to which it needs nothing of the [`BodyBudget`].
const UNCOUNTED_BYTES: usize = 64 << 10;
/// Size of the [`BodyBudget`]: four times what a node accepts of writes at a time.
const BUDGET_BYTES: usize = 256 << 20;

/// The bytes that all large bodies share while they arrive. Without it, each connection could hold the largest one.
#[derive(Clone)]
pub(crate) struct BodyBudget(Arc<Semaphore>);

impl Default for BodyBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(BUDGET_BYTES)))
    }
}

/// Joins the chunks of a body of at most `limit` bytes. Most bodies arrive in one chunk, so the first one determines how
/// much memory is allocated. `Payload::to_bytes_limited` would begin with 32 KiB.
pub(super) async fn join_chunks(
    http: &HttpRequest,
    mut body: web::Payload,
    limit: usize,
) -> Result<Vec<u8>, InvalidRequest> {
    let mut bytes = Vec::new();
    let mut claimed = None::<tokio::sync::SemaphorePermit<'_>>;
    while let Some(chunk) = body.next().await {
        let chunk = chunk.map_err(|error| InvalidRequest::BadBody { detail: error.to_string() })?;
        if chunk.len() > limit - bytes.len() {
            return Err(InvalidRequest::ValueTooLong);
        }
        if bytes.len() + chunk.len() > UNCOUNTED_BYTES
            && let Some(BodyBudget(budget)) = http.app_data()
        {
            let more = budget.try_acquire_many(u32::try_from(chunk.len()).unwrap_or(u32::MAX));
            let mut more = more.map_err(|_| InvalidRequest::TooManyBodies)?;
            claimed.take().into_iter().for_each(|earlier| more.merge(earlier));
            claimed = Some(more);
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use actix_web::FromRequest;
    use actix_web::test::TestRequest;

    use super::*;

    #[actix_rt::test]
    async fn large_bodies_share_a_budget_that_small_ones_do_not_need() {
        let budget = BodyBudget::default();
        let read = async |bytes: usize| {
            let (http, mut body) =
                TestRequest::put().app_data(budget.clone()).set_payload(vec![7; bytes]).to_http_parts();
            let body = web::Payload::from_request(&http, &mut body).await.expect("it never fails");
            join_chunks(&http, body, usize::MAX).await.map(|body| body.len())
        };
        assert_eq!(read(1 << 20).await, Ok(1 << 20));
        let _others = budget.0.try_acquire_many(BUDGET_BYTES as u32).expect("all of it was returned");
        assert_eq!([read(1 << 20).await, read(100).await], [Err(InvalidRequest::TooManyBodies), Ok(100)]);
    }
}
