//! Errors for requests that the server refuses by itself.

use actix_web::http::StatusCode;
use actix_web::{HttpResponse, ResponseError};
use raft_actor::internal::ErrorCode;
use raft_actor::internal::web::NO_STORE;
use serde_json::json;

use crate::access::Role;

/// A request that is not valid. The text says what to change.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidRequest {
    #[error("{detail}")]
    BadParameter { detail: String },
    #[error(
        "nobody may stop, pause or cut off this node here; start it with --allow-chaos to allow that, for demonstrations \
         and tests"
    )]
    ChaosNotAllowed,
    #[error(
        "only pages that this node serves may do that; open the page of the node itself. If a proxy shows it under another \
         address, name that in --http-peer"
    )]
    ForeignPage,
    #[error("a page of another origin may not do that; if it is your front end, name its origin in --allow-origin")]
    ForeignOrigin,
    #[error(
        "{host} is not known as a name of this node, and a page of another site could use it. Ask the node by its address, \
         or start it with --allow-origin http://{host}"
    )]
    UnknownHost { host: String },
    #[error("the header {header} is not supported here, so nothing was done")]
    BadPrecondition { header: String },
    #[error(
        "this route does not support the header {header}, and would apply a retry twice, so nothing was done. Send the request \
         without Raft-Client-Id and Raft-Sequence, and check its effect before you retry it. If the route does support them, the \
         program has to name it in Server::retry_headers"
    )]
    UnsafeRetry { header: String },
    #[error("too many large answers of this node wait for their readers; ask another node, or try later")]
    TooManyAnswers { maybe_applied: bool },
    #[error("this node runs with --hand-over, so it serves only its operators; ask another node")]
    OnlyHandsOver,
    #[error(
        "{detail}; expected {{\"act\":\"stop\",\"node\":2}}, with stop, resume, restart, pause, unpause, isolate or heal"
    )]
    BadAct { detail: String },
    #[error("{detail}")]
    BadLogLevel { detail: String },
    #[error(
        "this route needs TLS, unless the request goes to a loopback address. Give raftctl the cluster's secret with \
         --secret FILE, or connect with HTTPS"
    )]
    NeedsTls,
    #[error("this route needs a credential. {advice}")]
    NoToken { advice: String },
    #[error(
        "this node does not know the token; it may have been revoked or replaced, or belong to another cluster. {advice}"
    )]
    UnknownToken { advice: String },
    #[error(
        "the certificate of this client ({names}) has no role in this cluster; create one with raftctl cert client --role, add it to the node's --tokens, or send a token"
    )]
    UnknownCertificate { names: String },
    #[error("{name} may only {has}; this needs a token that may {needed}")]
    RoleTooLow { name: String, has: Role, needed: Role },
    #[error("the body did not arrive within {timeout_ms} ms; nothing was changed")]
    BodyTooSlow { timeout_ms: u64 },
    #[error("nothing is served at {path}; operators use /raft/status, /raft/events, /raft/metrics and /health/ready")]
    NoSuchRoute { path: String },
    #[error("this path takes {allowed}")]
    WrongMethod { allowed: &'static str },
    #[error("{detail}")]
    CannotFound { detail: String },
    #[error("{detail}")]
    BadJson { detail: String },
    #[error("the body has more than {bytes_max} bytes")]
    TooLarge { bytes_max: usize },
    #[error("{advice}")]
    NotForShards { advice: &'static str },
    #[error("host {host} is new, so it needs an address in \"peers\"")]
    NoAddress { host: u64 },
    #[error("there is no such group here; raftctl groups lists the groups and their members")]
    NoSuchGroup,
    #[error("the hosts are not those in \"instead_of\" any more, so nothing was changed; read them again")]
    Outdated,
}

impl InvalidRequest {
    /// Returns the status, and a short error code for programs.
    fn status_and_code(&self) -> (StatusCode, ErrorCode) {
        match self {
            Self::BadParameter { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadParameter),
            Self::ChaosNotAllowed => (StatusCode::FORBIDDEN, ErrorCode::ChaosNotAllowed),
            Self::ForeignPage | Self::ForeignOrigin => (StatusCode::FORBIDDEN, ErrorCode::ForeignPage),
            Self::UnknownHost { .. } => (StatusCode::FORBIDDEN, ErrorCode::ForeignPage),
            Self::BadPrecondition { .. } | Self::UnsafeRetry { .. } => {
                (StatusCode::BAD_REQUEST, ErrorCode::BadPrecondition)
            }
            Self::TooManyAnswers { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Overloaded),
            Self::OnlyHandsOver => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Standby),
            Self::BadAct { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadAct),
            Self::BadLogLevel { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadLogLevel),
            Self::NeedsTls | Self::NoToken { .. } => (StatusCode::UNAUTHORIZED, ErrorCode::TokenMissing),
            Self::UnknownToken { .. } => (StatusCode::UNAUTHORIZED, ErrorCode::TokenUnknown),
            Self::UnknownCertificate { .. } => (StatusCode::UNAUTHORIZED, ErrorCode::CertificateUnknown),
            Self::RoleTooLow { .. } => (StatusCode::FORBIDDEN, ErrorCode::RoleMissing),
            Self::BodyTooSlow { .. } => (StatusCode::REQUEST_TIMEOUT, ErrorCode::BodyTooSlow),
            Self::NoSuchRoute { .. } => (StatusCode::NOT_FOUND, ErrorCode::NoSuchRoute),
            Self::WrongMethod { .. } => (StatusCode::METHOD_NOT_ALLOWED, ErrorCode::WrongMethod),
            Self::CannotFound { .. } => (StatusCode::CONFLICT, ErrorCode::CannotFound),
            Self::BadJson { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadJson),
            Self::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, ErrorCode::TooLarge),
            Self::NotForShards { .. } => (StatusCode::BAD_REQUEST, ErrorCode::NotForShards),
            Self::NoAddress { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadMembership),
            Self::NoSuchGroup => (StatusCode::NOT_FOUND, ErrorCode::NoSuchGroup),
            Self::Outdated => (StatusCode::CONFLICT, ErrorCode::Outdated),
        }
    }
}

impl ResponseError for InvalidRequest {
    fn status_code(&self) -> StatusCode {
        self.status_and_code().0
    }

    fn error_response(&self) -> HttpResponse {
        let mut body = json!({ "error": self.status_and_code().1, "detail": self.to_string() });
        if self.status_code() == StatusCode::SERVICE_UNAVAILABLE {
            let maybe_applied = *self == Self::TooManyAnswers { maybe_applied: true };
            body["maybe_applied"] = json!(maybe_applied);
            body["leader_id"] = json!(null);
        }
        HttpResponse::build(self.status_code()).insert_header(NO_STORE).json(body)
    }
}
