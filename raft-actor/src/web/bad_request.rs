//! Errors for invalid requests.

use std::fmt::Display;

use actix_web::http::StatusCode;
use actix_web::http::header::HeaderName;
use actix_web::{HttpResponse, ResponseError};
use serde_json::json;

/// A request that is not valid. The text says what to change.
#[derive(Debug, thiserror::Error)]
pub(super) enum BadRequest {
    /// The query parameters are not valid.
    #[error("{detail}")]
    Parameter { detail: String },
    /// The body is not a valid request for a leadership transfer.
    #[error("{detail}; expected {{\"to\":2}}, or {{}} for any other voter")]
    Transfer { detail: String },
    /// The body is not a valid membership.
    #[error("{detail}; expected {{\"voters\":[1,2,4],\"learners\":[5],\"peers\":{{\"4\":\"127.0.0.1:7104\"}}}}")]
    Membership { detail: String },
    /// The body did not arrive within the request's timeout.
    #[error("the body did not arrive within {timeout_ms} ms; nothing was changed")]
    BodyTooSlow { timeout_ms: u128 },
    /// A browser sends the request for a page of another site.
    #[error("pages of other sites may not do that; use a program such as curl, or the page of this node")]
    ForeignPage,
    /// The request has a condition that the route cannot evaluate.
    #[error("this path does not support the header {header}, so nothing was done")]
    Precondition { header: HeaderName },
    /// The path exists, but not with this method.
    #[error("this path takes {allowed}")]
    WrongMethod { allowed: &'static str },
}

impl BadRequest {
    /// Returns the error for invalid query parameters. `known` lists the valid ones.
    pub(super) fn of_parameter(error: &impl Display, known: &str) -> Self {
        Self::Parameter { detail: format!("{error}; known here: {known}") }
    }

    /// Returns a short error code that programs can check. The error's text is for people.
    fn code(&self) -> &'static str {
        match self {
            Self::Parameter { .. } => "bad_parameter",
            Self::Transfer { .. } => "bad_json",
            Self::Membership { .. } => "bad_membership",
            Self::BodyTooSlow { .. } => "body_too_slow",
            Self::ForeignPage => "foreign_page",
            Self::Precondition { .. } => "bad_precondition",
            Self::WrongMethod { .. } => "wrong_method",
        }
    }
}

impl ResponseError for BadRequest {
    fn status_code(&self) -> StatusCode {
        match self {
            Self::Parameter { .. } | Self::Transfer { .. } | Self::Membership { .. } | Self::Precondition { .. } => {
                StatusCode::BAD_REQUEST
            }
            Self::ForeignPage => StatusCode::FORBIDDEN,
            Self::BodyTooSlow { .. } => StatusCode::REQUEST_TIMEOUT,
            Self::WrongMethod { .. } => StatusCode::METHOD_NOT_ALLOWED,
        }
    }

    fn error_response(&self) -> HttpResponse {
        HttpResponse::build(self.status_code()).json(json!({ "error": self.code(), "detail": self.to_string() }))
    }
}
