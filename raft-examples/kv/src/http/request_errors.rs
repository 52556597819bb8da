//! Errors for invalid requests. `raft-actor` itself answers requests that the cluster cannot serve at the moment (503).

use actix_web::http::StatusCode;
use actix_web::{HttpResponse, ResponseError};
use serde_json::json;

use super::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

/// A request that is not valid. The text says what to change.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidRequest {
    /// The key is not text.
    #[error("the key is not percent-encoded UTF-8; encode it byte by byte as %XX")]
    BadKey,
    /// The key is too long.
    #[error("the key has {bytes} bytes; at most {KEY_BYTES_MAX} are allowed")]
    KeyTooLong {
        /// The length of the key in bytes.
        bytes: usize,
    },
    /// The value is not text.
    #[error("the value is not UTF-8; encode binary values, for example as base64")]
    BadValue,
    /// The value is too long.
    #[error("the value is too long; at most {VALUE_BYTES_MAX} bytes are allowed")]
    ValueTooLong,
    /// The query parameters are not valid.
    #[error("{detail}")]
    BadParameter {
        /// A message that names the invalid parameter and the allowed values.
        detail: String,
    },
    /// The body is not the expected JSON.
    #[error("{detail}; expected {{\"expect\":\"old value\" or null,\"value\":\"new value\"}}")]
    BadJson {
        /// The error of the parser.
        detail: String,
    },
    /// The body is not a valid transaction.
    #[error(r#"{detail}; expected {{"if":[{{"key":"a","equals":"x" or null}}],"then":[{{"put":"a","value":"y","ttl":"30s"}},{{"delete":"b"}},{{"delete_prefix":"p/"}}]}}"#)]
    #[non_exhaustive]
    BadTransaction {
        /// What is wrong with it.
        detail: String,
    },
    /// A transaction exceeds a limit.
    #[error("{detail}, so nothing was changed; divide it into several")]
    #[non_exhaustive]
    TransactionTooLarge {
        /// The limit.
        detail: String,
    },
    /// The request comes from a page that this node does not serve.
    #[error(
        "only pages that this node serves may do that; open the page of the node itself. If a proxy shows it under another \
         address, name that in --http-peer"
    )]
    ForeignPage,
    /// The request has a condition that the route cannot evaluate.
    #[error(
        "the header {header} is not supported here, so nothing was done. PUT takes If-None-Match: *, and POST \
         /kv/{{key}}/cas changes a key only if it has a certain value"
    )]
    BadPrecondition {
        /// The name of the header.
        header: String,
    },
    /// A `PUT` with `If-None-Match: *` has found a value.
    #[error("the key has a value already, so nothing was changed")]
    KeyExists,
    /// The large bodies that are arriving take all the memory that they may.
    #[error("this node is receiving too many large values at once; ask another node, or try later")]
    TooManyBodies,
    /// The large answers that wait for their readers take all the memory that they may.
    #[error("too many large answers of this node wait for their readers; ask another node, or try later")]
    TooManyAnswers {
        /// Whether the request was a write that may have been applied.
        maybe_applied: bool,
    },
    /// The connection ended before the whole body had arrived.
    #[error("the body could not be read: {detail}")]
    BadBody {
        /// The error that the HTTP server reported while reading the body.
        detail: String,
    },
    /// The body did not arrive within the request's timeout.
    #[error("the body did not arrive within {timeout_ms} ms; nothing was changed")]
    BodyTooSlow {
        /// The request's timeout in milliseconds.
        timeout_ms: u64,
    },
    /// The headers that name the client and number its write, so that it is applied only once, are not valid.
    #[error(
        "{detail}; for a write that is applied once send both Raft-Client-Id, 1 to 128 characters of your own, and \
         Raft-Sequence, which counts from 1"
    )]
    BadSession {
        /// Why the headers with the client's name and sequence number are not valid.
        detail: &'static str,
    },
    /// The key has no value.
    #[error("the key has no value")]
    NoSuchKey,
    /// There is no such path.
    #[error("nothing is served at {path}; {}", route_advice(path))]
    NoSuchRoute {
        /// The requested path.
        path: String,
    },
}

/// Says what to ask for in place of a path that does not exist.
fn route_advice(path: &str) -> String {
    match path.strip_prefix("/kv/").filter(|key| key.contains('/')) {
        Some(key) => {
            let (key, route) = key.strip_suffix("/cas").map_or((key, ""), |key| (key, "/cas"));
            format!("write a slash in a key as %2F: /kv/{}{route}", key.replace('/', "%2F"))
        }
        None => {
            "try /kv/{key}, /kv/{key}/cas, /kv?prefix=, /txn, /watch, /raft/status, /raft/events, /raft/metrics or \
                 /health/ready"
                .to_owned()
        }
    }
}

impl InvalidRequest {
    /// Returns a short error code for programs. The `Display` text is for people.
    pub fn code(&self) -> &'static str {
        self.status_and_code().1
    }

    fn status_and_code(&self) -> (StatusCode, &'static str) {
        match self {
            Self::BadKey => (StatusCode::BAD_REQUEST, "bad_key"),
            Self::KeyTooLong { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "key_too_long"),
            Self::BadValue => (StatusCode::BAD_REQUEST, "bad_value"),
            Self::ValueTooLong => (StatusCode::PAYLOAD_TOO_LARGE, "value_too_long"),
            Self::BadParameter { .. } => (StatusCode::BAD_REQUEST, "bad_parameter"),
            Self::BadJson { .. } | Self::BadTransaction { .. } => (StatusCode::BAD_REQUEST, "bad_json"),
            Self::TransactionTooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "too_large"),
            Self::ForeignPage => (StatusCode::FORBIDDEN, "foreign_page"),
            Self::BadPrecondition { .. } => (StatusCode::BAD_REQUEST, "bad_precondition"),
            Self::KeyExists => (StatusCode::PRECONDITION_FAILED, "key_exists"),
            Self::TooManyBodies | Self::TooManyAnswers { .. } => (StatusCode::SERVICE_UNAVAILABLE, "overloaded"),
            Self::BadBody { .. } => (StatusCode::BAD_REQUEST, "bad_body"),
            Self::BodyTooSlow { .. } => (StatusCode::REQUEST_TIMEOUT, "body_too_slow"),
            Self::BadSession { .. } => (StatusCode::BAD_REQUEST, "bad_session"),
            Self::NoSuchKey => (StatusCode::NOT_FOUND, "no_such_key"),
            Self::NoSuchRoute { .. } => (StatusCode::NOT_FOUND, "no_such_route"),
        }
    }
}

impl ResponseError for InvalidRequest {
    fn status_code(&self) -> StatusCode {
        self.status_and_code().0
    }

    fn error_response(&self) -> HttpResponse {
        let mut body = json!({ "error": self.code(), "detail": self.to_string() });
        if self.status_code() == StatusCode::SERVICE_UNAVAILABLE {
            let maybe_applied = *self == Self::TooManyAnswers { maybe_applied: true };
            body["maybe_applied"] = json!(maybe_applied);
            body["leader_id"] = json!(null);
        }
        HttpResponse::build(self.status_code()).insert_header(super::NO_STORE).json(body)
    }
}
