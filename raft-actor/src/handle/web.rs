//! The integration into actix-web (feature `actix-web`): an extractor for the handle, and errors as HTTP responses.

use std::future::{Ready, ready};

use actix_web::body::BoxBody;
use actix_web::dev::Payload;
use actix_web::http::StatusCode;
use actix_web::http::header::{CACHE_CONTROL, HeaderName, HeaderValue};
use actix_web::{Error, FromRequest, HttpMessage, HttpRequest, HttpResponse, ResponseError, error, web};
use raft_actor_core::NodeId;
use serde::Serialize;

use super::{
    CanStopError, MembershipError, RaftHandle, ReadError, StateCheckError, StopReason, TakeSnapshotError,
    TransferError, WriteError,
};
use crate::callers::ErrorCode;
use crate::remedy::Remedy;
use crate::state_machine::StateMachine;

/// The header of all answers that depend on the state. Without it, a browser keeps a 410 for ever, and a proxy may keep any value.
pub const NO_STORE: (HeaderName, HeaderValue) = (CACHE_CONTROL, HeaderValue::from_static("no-store"));

/// Marks a request whose handle [writes only with `write_once`](crate::web::support::require_write_once).
pub(crate) struct NeedsWriteOnce;

/// Extracts the handle from the application's data. Register it with `App::new().app_data(raft.clone())`, or inside of
/// a [`web::Data`].
///
/// ```
/// use actix_web::{HttpRequest, HttpResponse, Responder, web};
/// use raft_actor::{RaftHandle, WriteError};
/// # use raft_actor::internal::test_counter::Counter;
///
/// async fn add(raft: RaftHandle<Counter>, http: HttpRequest, amount: web::Path<u64>) -> Result<impl Responder, WriteError> {
///     // A client may repeat its request, so it sends a key under which the amount is added once.
///     let value = raft.once(http.headers().get("Idempotency-Key")).apply_once(*amount).await?;
///     Ok(HttpResponse::Ok().json(value))
/// }
///
/// fn routes(config: &mut web::ServiceConfig) {
///     config.route("/add/{amount}", web::post().to(add));
/// }
/// # fn main() {}
/// ```
impl<S: StateMachine> FromRequest for RaftHandle<S> {
    type Error = Error;
    type Future = Ready<Result<Self, Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let handle = request
            .app_data::<Self>()
            .or_else(|| request.app_data::<web::Data<Self>>().map(web::Data::get_ref))
            .map(|handle| handle.for_request(request.extensions().contains::<NeedsWriteOnce>()));
        ready(handle.ok_or_else(|| {
            crate::log::error!(
                path = request.path(),
                state = std::any::type_name::<S>(),
                "no RaftHandle of this type. If it is the root actor, call App::app_data with a clone of its handle. \
                 Any other actor is a field with #[actor], and its routes take an ActorRef"
            );
            error::ErrorInternalServerError("the server is not configured: its App has no RaftHandle in app_data")
        }))
    }
}

/// The body of a response for an error.
#[derive(Serialize)]
struct ErrorBody {
    error: ErrorCode,
    maybe_applied: bool,
    leader_id: Option<NodeId>,
    detail: String,
}

impl ErrorBody {
    fn answer(self, status: StatusCode) -> HttpResponse {
        HttpResponse::build(status).insert_header(NO_STORE).json(self)
    }
}

/// Responds with the error's [status](WriteError::http_status_and_name) and the JSON fields
/// `{"error", "maybe_applied", "leader_id", "detail"}`.
impl ResponseError for WriteError {
    fn status_code(&self) -> StatusCode {
        StatusCode::from_u16(self.http_status_and_name().0).expect("all statuses are valid")
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let (_, error) = self.http_status_and_code();
        let maybe_applied = self.maybe_applied();
        let leader_id = self.leader();
        ErrorBody { error, maybe_applied, leader_id, detail: self.to_string() }.answer(self.status_code())
    }
}

/// Responds with status 503 and the same fields as for a [`WriteError`]. The status is 400 for a membership that is
/// never possible, and 409 if another change takes precedence or too few voters are present.
impl ResponseError for MembershipError {
    fn status_code(&self) -> StatusCode {
        self.error_response().status()
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let (status, error) = match self {
            Self::Invalid(_) | Self::BadAddress { .. } => (StatusCode::BAD_REQUEST, ErrorCode::BadMembership),
            Self::InProgress {} => (StatusCode::CONFLICT, ErrorCode::ChangeInProgress),
            Self::Superseded {} => (StatusCode::CONFLICT, ErrorCode::Superseded),
            Self::Outdated {} => (StatusCode::CONFLICT, ErrorCode::Outdated),
            Self::MajorityAtRisk { .. } => (StatusCode::CONFLICT, ErrorCode::MajorityAtRisk),
            Self::NoLeader { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NoLeader),
            Self::NotCaughtUp { .. } | Self::TimedOut { .. } | Self::Unknown {} => {
                (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Timeout)
            }
            Self::NodeStopped { reason: StopReason::ShutDown, .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::ShuttingDown)
            }
            Self::NodeStopped { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NodeStopped),
        };
        let maybe_applied = self.maybe_applied();
        let leader_id = self.leader();
        let mut answer = ErrorBody { error, maybe_applied, leader_id, detail: self.to_string() }.answer(status);
        if let Self::NotCaughtUp { .. } = self {
            answer.extensions_mut().insert(Remedy::Join);
        }
        answer
    }
}

/// Responds with status 409 if the node is needed or has lost a file, 404 if it is no member, and 503 if that is not known. The fields are
/// the same as for a [`WriteError`].
impl ResponseError for CanStopError {
    fn status_code(&self) -> StatusCode {
        self.error_response().status()
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let (status, error, leader_id) = match self {
            Self::MajorityAtRisk { .. } => (StatusCode::CONFLICT, ErrorCode::MajorityAtRisk, None),
            Self::FileLost { .. } => (StatusCode::CONFLICT, ErrorCode::FileLost, None),
            Self::NotMember { .. } => (StatusCode::NOT_FOUND, ErrorCode::NotMember, None),
            Self::NoLeader { leader, .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NoLeader, *leader),
            Self::NoAnswer {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Timeout, None),
            Self::NodeStopped { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NodeStopped, None),
        };
        ErrorBody { error, maybe_applied: false, leader_id, detail: self.to_string() }.answer(status)
    }
}

/// Responds like a [`ReadError`], or with status 409 if the state machine gives no digest.
impl ResponseError for StateCheckError {
    fn status_code(&self) -> StatusCode {
        self.error_response().status()
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let (status, error) = match self {
            Self::NoDigest {} => (StatusCode::CONFLICT, ErrorCode::NoDigest),
            Self::Standby {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Standby),
            Self::TimedOut {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Timeout),
            Self::Unavailable(error) => return error.error_response(),
        };
        ErrorBody { error, maybe_applied: false, leader_id: None, detail: self.to_string() }.answer(status)
    }
}

/// Responds with status 503 and the same fields as for a [`WriteError`]. The status is 400 for a node that can never
/// lead. It is 409 if another transfer is in progress, if another node was elected, or if no other node can lead at the
/// moment.
impl ResponseError for TransferError {
    fn status_code(&self) -> StatusCode {
        self.error_response().status()
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let (status, error, leader_id) = match self {
            Self::NotVoter { .. } => (StatusCode::BAD_REQUEST, ErrorCode::NotVoter, None),
            Self::InProgress { .. } => (StatusCode::CONFLICT, ErrorCode::TransferInProgress, None),
            Self::NobodyElse {} => (StatusCode::CONFLICT, ErrorCode::NobodyElse, None),
            Self::CannotApply { .. } => (StatusCode::CONFLICT, ErrorCode::CannotApply, None),
            Self::Superseded { leader, .. } => (StatusCode::CONFLICT, ErrorCode::Superseded, Some(*leader)),
            Self::NoLeader { leader, .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NoLeader, *leader),
            Self::NodeStopped { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NodeStopped, None),
            Self::TimedOut {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Timeout, None),
        };
        let maybe_applied = matches!(self, Self::NodeStopped { .. } | Self::TimedOut {});
        ErrorBody { error, maybe_applied, leader_id, detail: self.to_string() }.answer(status)
    }
}

/// Responds with status 503 and the same fields as for a [`WriteError`]. The status is 500 if the snapshot could not be
/// written. The response leaves out why, because that may quote the state.
impl ResponseError for TakeSnapshotError {
    fn status_code(&self) -> StatusCode {
        self.error_response().status()
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let (status, error) = match self {
            Self::Failed(_) => (StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::SnapshotFailed),
            Self::TimedOut {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Timeout),
            Self::NodeStopped { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NodeStopped),
        };
        let detail = match self {
            Self::Failed(_) => "the snapshot could not be taken; the log of this node says why".to_owned(),
            Self::TimedOut {} | Self::NodeStopped { .. } => self.to_string(),
        };
        // `maybe_applied` is always false, because a snapshot changes nothing that other callers could see.
        ErrorBody { error, maybe_applied: false, leader_id: None, detail }.answer(status)
    }
}

/// Responds with status 503 and the JSON fields `{"error", "maybe_applied", "leader_id", "detail"}`. The status is 400
/// if the query is not valid, and 500 if the state machine panicked on it or the answer cannot be read.
impl ResponseError for ReadError {
    fn status_code(&self) -> StatusCode {
        self.error_response().status()
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let (status, error) = match self {
            Self::NoLeader { .. } => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NoLeader),
            Self::Overloaded {} | Self::TooManyWaiters { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Overloaded)
            }
            Self::TimedOut {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Timeout),
            Self::ShuttingDown {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::ShuttingDown),
            Self::NodeStopped { .. } | Self::CannotApply { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NodeStopped)
            }
            Self::UnknownToLeader {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::UnknownToLeader),
            Self::Standby {} => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Standby),
            Self::BadRequest {} => (StatusCode::BAD_REQUEST, ErrorCode::BadRequest),
            Self::UnreadableAnswer { .. } => (StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::UnreadableAnswer),
            Self::QueryPanicked {} => (StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::QueryPanicked),
        };
        let maybe_applied = self.maybe_applied();
        let leader_id = self.leader();
        ErrorBody { error, maybe_applied, leader_id, detail: self.to_string() }.answer(status)
    }
}
