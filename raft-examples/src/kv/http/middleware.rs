//! Everything that is checked before a request gets to its handler.
//!
//! All checks are in a single middleware, because each additional middleware allocates memory for every request, and
//! moves the response once more.

use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::ConnectionType;
use actix_web::middleware::Next;
use actix_web::{Error, HttpRequest, ResponseError};
use raft_actor::web::{is_foreign_page, precondition};

use super::revocable_body::RevocableBody;
use super::{InvalidRequest, access, answers, chaos, host_names, watch};
use crate::kv::connection_limit;

/// Lets a request pass, or answers it: if the process runs out of file descriptors, if a foreign page has sent it, if the
/// sender lacks the role that it needs, or if the node was stopped on its page. Long answers are sent in pieces.
pub(crate) async fn check_request(
    mut request: ServiceRequest,
    next: Next<impl MessageBody + 'static>,
) -> Result<ServiceResponse<impl MessageBody>, Error> {
    let closes = connection_limit::is_over_limit(&request);
    let refusal = connection_limit::overload_response(&request)
        .or_else(|| check_headers(request.request()).err().map(|invalid| invalid.error_response()))
        .or_else(|| access::denial_response(&request))
        .or_else(|| chaos::add_current_node(&mut request));
    let mut answer = match refusal {
        Some(refusal) => {
            let refusal = watch::retry_if_unavailable(request.request(), refusal);
            request.into_response(refusal).map_into_right_body()
        }
        None => {
            let revocation = chaos::or_killed(access::revocation(&request), &request);
            let answer = next.call(request).await?;
            if answers::is_long(answer.response().body()) {
                let answer = answer.map_into_boxed_body();
                let answer = match revocation {
                    None => answer,
                    Some(revoked) => answer.map_body(|head, body| RevocableBody::wrap(head, body, revoked)),
                };
                answers::pace(answer).map_into_right_body()
            } else {
                answer.map_into_left_body()
            }
        }
    };
    if closes {
        answer.response_mut().head_mut().set_connection_type(ConnectionType::Close);
    }
    Ok(answer)
}

fn check_headers(request: &HttpRequest) -> Result<(), InvalidRequest> {
    host_names::check_if_open(request)?;
    // The routes of keys check for themselves, because applications use them without this middleware.
    if request.path().starts_with("/kv/") { Ok(()) } else { refuse_foreign_or_conditional(request) }
}

/// Refuses a change that a page of another site asks for, and a request with a precondition.
pub(super) fn refuse_foreign_or_conditional(request: &HttpRequest) -> Result<(), InvalidRequest> {
    if !request.method().is_safe() && is_foreign_page(request) {
        return Err(InvalidRequest::ForeignPage);
    }
    precondition(request).map_or(Ok(()), |header| Err(InvalidRequest::BadPrecondition { header: header.to_string() }))
}
