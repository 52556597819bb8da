//! Refuses `Raft-Client-Id` and `Raft-Sequence` where a route would ignore them. Their sender believes that a retry is safe.

use actix_web::HttpRequest;
use raft_actor::web::support::{require_write_once, retry_header};

use super::paths::{OnApplicationPort, for_each_reading, operator_path};
use super::request_errors::InvalidRequest;

/// Which of the application's routes honour the headers.
pub(crate) enum RetryHeaders {
    /// The program says it for a method and a path.
    Declared(Box<HonoursFn>),
    /// No route does. Entities have no `write_once`, so this is their default.
    Refused,
    /// The program has not said it. A route of actix-web may pass the headers to `write_once`, so its handle refuses only other writes.
    Unknown,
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
            Self::Refused => false,
            Self::Unknown if request.app_data::<OnApplicationPort>().is_some() => false,
            Self::Unknown => {
                require_write_once(request);
                true
            }
        }
    }
}
