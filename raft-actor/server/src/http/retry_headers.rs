//! Refuses `Raft-Client-Id` and `Raft-Sequence` where a route would ignore them. Their sender believes that a retry is safe.
//!
//! A request is refused before its route runs, or not at all, because a route may already have had an effect when it writes.

use std::sync::Once;

use actix_web::HttpRequest;
use raft_actor::internal::web::retry_header;

use super::paths::{OnApplicationPort, for_each_reading, operator_path};
use super::request_errors::InvalidRequest;

/// Which of the application's routes honour the headers.
pub(crate) enum RetryHeaders {
    /// The program says it for a method and a path.
    Declared(Box<HonoursFn>),
    /// The program has not said it. A route of actix-web may honour the headers in any way, so it gets them, with one warning.
    Unknown { warning: Once },
}

type HonoursFn = dyn Fn(&str, &str) -> bool + Send + Sync;

impl RetryHeaders {
    pub(super) fn check(&self, request: &HttpRequest) -> Result<(), InvalidRequest> {
        let Some(header) = retry_header(request) else { return Ok(()) };
        if operator_path(request).is_none() && self.lets_pass(request) {
            return Ok(());
        }
        Err(InvalidRequest::UnsafeRetry { header: header.to_string() })
    }

    fn lets_pass(&self, request: &HttpRequest) -> bool {
        match self {
            Self::Declared(honours) => {
                let mut is_honoured = true;
                for_each_reading(request, |path| is_honoured &= honours(request.method().as_str(), path));
                is_honoured
            }
            Self::Unknown { .. } if request.app_data::<OnApplicationPort>().is_some() => false,
            Self::Unknown { warning } => {
                warning.call_once(|| {
                    tracing::warn!(
                        "a client sends Raft-Client-Id or Raft-Sequence, and expects that its retries are applied \
                         once. A route that ignores these headers applies them twice. Name the routes that honour \
                         them with Server::retry_headers, so that all others refuse such requests"
                    );
                });
                true
            }
        }
    }
}
