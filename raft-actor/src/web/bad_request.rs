//! Errors for invalid requests.

use actix_web::error::QueryPayloadError;
use actix_web::http::StatusCode;
use actix_web::http::header::{HeaderName, WWW_AUTHENTICATE};
use actix_web::web::Query;
use actix_web::{HttpRequest, HttpResponse, ResponseError};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::callers::ErrorCode;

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
    /// The request names no usable address of a node, or another server has that address.
    #[error("{detail}")]
    Address { detail: String },
    /// The body did not arrive within the request's timeout.
    #[error("the body did not arrive within {timeout_ms} ms; nothing was changed")]
    BodyTooSlow { timeout_ms: u128 },
    /// The request lacks the credential of an operator.
    #[error("{detail}")]
    Unauthorized { detail: String },
    /// A browser sends the request for a page of another site.
    #[error("pages of other sites may not do that; use a program such as curl, or the page of this node")]
    ForeignPage,
    /// The request has a condition that the route cannot evaluate.
    #[error("this path does not support the header {header}, so nothing was done")]
    Precondition { header: HeaderName },
    /// The host does not run the group, or none at all.
    #[error("this host runs no such group; raftctl groups lists the groups and their members")]
    NoSuchGroup,
    /// The request is for one group, and does not say which.
    #[error("this host has {count} groups; choose one with ?group=N, or with --group N of raftctl")]
    GroupMissing { count: usize },
    /// The path exists, but not with this method.
    #[error("this path takes {allowed}")]
    WrongMethod { allowed: &'static str },
}

impl BadRequest {
    /// Parses the query parameters of a request. `known` lists the valid ones.
    pub(super) fn parse_query<T: DeserializeOwned>(http: &HttpRequest, known: &str) -> Result<T, Self> {
        let parse = |query: &str| match Query::<T>::from_query(query) {
            Ok(Query(parameters)) => Ok(parameters),
            Err(QueryPayloadError::Deserialize(error)) => Err(error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        // All routes take this parameter, and `Target` has read it.
        let pairs: Vec<&str> = http.query_string().split('&').filter(|pair| !pair.starts_with("group=")).collect();
        parse(&pairs.join("&")).map_err(|error| {
            // The parser does not say which value it cannot read. That parameter alone gives the same error, also if it
            // is given twice. If a parameter is missing instead, a valid one fails as a duplicate.
            let fails_alike = |query: &str| parse(query).is_err_and(|own| own == error);
            let is_cause =
                |pair: &&str| !fails_alike("") && fails_alike(pair) && fails_alike(&format!("{pair}&{pair}"));
            let cause = pairs.iter().copied().find(is_cause);
            let cause = cause.map(|pair| format!("{pair:.100} is not valid: ")).unwrap_or_default();
            Self::Parameter { detail: format!("{cause}{error}; known here: {known}") }
        })
    }

    /// Returns a short error code that programs can check. The error's text is for people.
    fn code(&self) -> ErrorCode {
        match self {
            Self::Parameter { .. } => ErrorCode::BadParameter,
            Self::Transfer { .. } => ErrorCode::BadJson,
            Self::Membership { .. } | Self::Address { .. } => ErrorCode::BadMembership,
            Self::BodyTooSlow { .. } => ErrorCode::BodyTooSlow,
            Self::Unauthorized { .. } => ErrorCode::TokenMissing,
            Self::ForeignPage => ErrorCode::ForeignPage,
            Self::Precondition { .. } => ErrorCode::BadPrecondition,
            Self::WrongMethod { .. } => ErrorCode::WrongMethod,
            Self::NoSuchGroup => ErrorCode::NoSuchGroup,
            Self::GroupMissing { .. } => ErrorCode::GroupMissing,
        }
    }
}

impl ResponseError for BadRequest {
    fn status_code(&self) -> StatusCode {
        match self {
            Self::Parameter { .. }
            | Self::Transfer { .. }
            | Self::Membership { .. }
            | Self::Address { .. }
            | Self::Precondition { .. } => StatusCode::BAD_REQUEST,
            Self::GroupMissing { .. } => StatusCode::BAD_REQUEST,
            Self::NoSuchGroup => StatusCode::NOT_FOUND,
            Self::Unauthorized { .. } => StatusCode::UNAUTHORIZED,
            Self::ForeignPage => StatusCode::FORBIDDEN,
            Self::BodyTooSlow { .. } => StatusCode::REQUEST_TIMEOUT,
            Self::WrongMethod { .. } => StatusCode::METHOD_NOT_ALLOWED,
        }
    }

    fn error_response(&self) -> HttpResponse {
        let mut response = HttpResponse::build(self.status_code());
        if let Self::Unauthorized { .. } = self {
            response.insert_header((WWW_AUTHENTICATE, "Bearer"));
        }
        response.json(json!({ "error": self.code(), "detail": self.to_string() }))
    }
}
