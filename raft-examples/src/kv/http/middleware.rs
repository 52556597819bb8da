//! Everything that is checked before a request gets to its handler.
//!
//! All checks are in a single middleware, because each additional middleware allocates memory for every request, and
//! moves the response once more.

use actix_web::Error;
use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::ConnectionType;
use actix_web::middleware::Next;

use super::{access, chaos};
use crate::kv::connection_limit;

/// Lets a request pass, or answers it: if the process runs out of file descriptors, if the sender lacks the role that the
/// request needs, or if the node was stopped on its page.
pub(crate) async fn check_request(
    mut request: ServiceRequest,
    next: Next<impl MessageBody + 'static>,
) -> Result<ServiceResponse<impl MessageBody>, Error> {
    let closes = connection_limit::is_over_limit(&request);
    let refusal = connection_limit::overload_response(&request)
        .or_else(|| access::denial_response(&request))
        .or_else(|| chaos::add_current_node(&mut request));
    let mut answer = match refusal {
        Some(refusal) => request.into_response(refusal).map_into_right_body(),
        None => next.call(request).await?.map_into_left_body(),
    };
    if closes {
        answer.response_mut().head_mut().set_connection_type(ConnectionType::Close);
    }
    Ok(answer)
}
