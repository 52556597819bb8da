//! Refuses `Raft-Client-Id` and `Raft-Sequence` where a route would ignore them. Their sender believes that a retry is safe.
//!
//! A request is refused before its route runs, or not at all, because a route may already have had an effect when it writes.

use actix_web::HttpRequest;
use raft_actor::internal::web::retry_header;

use super::paths::{for_each_reading, operator_path};
use super::request_errors::InvalidRequest;

/// Says for a method and a path whether that route of the application honours the headers.
pub(crate) struct RetryHeaders(pub(crate) Box<HonoursFn>);

type HonoursFn = dyn Fn(&str, &str) -> bool + Send + Sync;

/// No route honours them, unless the program says so.
impl Default for RetryHeaders {
    fn default() -> Self {
        Self(Box::new(|_, _| false))
    }
}

impl RetryHeaders {
    pub(super) fn check(&self, request: &HttpRequest) -> Result<(), InvalidRequest> {
        let Some(header) = retry_header(request) else { return Ok(()) };
        if operator_path(request).is_none() && self.are_honoured(request) {
            return Ok(());
        }
        Err(InvalidRequest::UnsafeRetry { header: header.to_string() })
    }

    fn are_honoured(&self, request: &HttpRequest) -> bool {
        let mut are_honoured = true;
        for_each_reading(request, |path| are_honoured &= (self.0)(request.method().as_str(), path));
        are_honoured
    }
}
