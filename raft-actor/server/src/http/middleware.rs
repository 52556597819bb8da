//! Everything that is checked before a request gets to its handler.
//!
//! All checks are in a single middleware, because each additional middleware allocates memory for every request, and
//! moves the response once more.

use std::sync::Arc;

use actix_web::body::{BodySize, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::{ConnectionType, StatusCode, header};
use actix_web::middleware::Next;
use actix_web::{Error, HttpMessage, HttpRequest, HttpResponse, ResponseError};
use raft_actor::internal::web::NO_STORE;
use raft_actor::web::{is_foreign_page, precondition};

use super::abandoned_body::AbandonedBody;
use super::client_end::ClientEnd;
use super::paths::{EmbeddedAt, is_hidden, operator_path};
use super::request_errors::InvalidRequest;
use super::revocable_body::RevocableBody;
use super::{access, answers, chaos, cors, host_names, remedies};
use crate::application::Application;
use crate::connection_limit;
use crate::http_server::{ConnectionInUse, is_on_own_server};

/// After how many milliseconds a browser asks again for a stream that could not begin.
const RETRY_MS: u32 = 1000;

/// Lets a request pass, or answers it: if the process runs out of file descriptors, if a foreign page has sent it, if the
/// sender lacks the role that it needs, if the route would ignore the headers for a safe retry, if the node only hands over, or if it
/// was stopped on its page. Long answers are sent in pieces.
pub(crate) async fn check_request(
    mut request: ServiceRequest,
    next: Next<impl MessageBody + 'static>,
) -> Result<ServiceResponse<impl MessageBody>, Error> {
    let connection = ConnectionInUse::of(request.request());
    let closes = connection_limit::is_over_limit(&request);
    let refusal = connection_limit::overload_response(&request).or_else(|| {
        check_port(&request).and_then(|()| check_headers(&request)).err().map(|invalid| invalid.error_response())
    });
    let cors_headers = cors::DefaultHeaders::of(&request);
    let is_preflight = access::is_preflight(&request) && operator_path(request.request()).is_none();
    // Anybody can send `OPTIONS` to a route that needs no token, so its preflight reaches no handler that was out of reach.
    let is_routed_preflight = is_preflight && !is_origin_checked(&request) && !access::needs_token(&request);
    if refusal.is_none() && is_preflight && !is_routed_preflight {
        // The box keeps the future of all other requests small.
        let answer = Box::pin(cors::answer_preflight(request, next)).await;
        let cors_headers = cors_headers.for_preflight();
        let mut answer = answer.map_err(|error| cors_headers.clone().add_to_error(error))?;
        cors_headers.add_to(answer.headers_mut());
        return Ok(answer.map_into_right_body());
    }
    let refusal = refusal
        .or_else(|| if is_routed_preflight { None } else { access::denial_response(&request) })
        .or_else(|| check_application(&request).err().map(|invalid| invalid.error_response()))
        .or_else(|| chaos::add_current_node(&mut request));
    let mut answer = match refusal {
        Some(mut refusal) => {
            refusal.headers_mut().insert(NO_STORE.0, NO_STORE.1);
            let is_event_source =
                request.headers().get(header::ACCEPT).is_some_and(|types| types == "text/event-stream");
            let refusal = if is_event_source && operator_path(request.request()).is_none() {
                retry_if_unavailable(refusal)
            } else {
                refusal
            };
            request.into_response(refusal).map_into_right_body()
        }
        None => {
            let answer = next.call(request).await.map_err(|error| cors_headers.clone().add_to_error(error))?;
            if answers::is_long(answer.response().body()) {
                let mut answer = answer.map_into_boxed_body();
                if answer.response().body().size() == BodySize::Stream {
                    let client = ClientEnd::of(answer.request());
                    answer = answer.map_body(|_, body| AbandonedBody::wrap(body, client));
                }
                let answer = match chaos::or_killed(access::revocation(answer.request()), answer.request()) {
                    None => answer,
                    Some(revoked) => answer.map_body(|head, body| RevocableBody::wrap(head, body, revoked)),
                };
                // An application's own server does not close stalled connections, so these would keep the budget for ever.
                let is_paced =
                    answer.request().app_data::<EmbeddedAt>().is_none() || is_on_own_server(answer.request());
                if is_paced { answers::pace(answer) } else { answer }.map_into_right_body()
            } else if answer.status() == StatusCode::SERVICE_UNAVAILABLE && awaits_events(answer.request()) {
                let (request, response) = answer.map_into_boxed_body().into_parts();
                ServiceResponse::new(request, retry_if_unavailable(response)).map_into_right_body()
            } else if answer.status() == StatusCode::SERVICE_UNAVAILABLE {
                remedies::add_to(answer.map_into_boxed_body()).map_into_right_body()
            } else {
                answer.map_into_left_body()
            }
        }
    };
    cors_headers.add_to(answer.headers_mut());
    let is_last = !answer.response().upgrade() && connection.announce_stop();
    if closes || is_last {
        answer.response_mut().head_mut().set_connection_type(ConnectionType::Close);
    }
    Ok(answer)
}

/// The port for the public has no routes for operators, whatever token a request has.
fn check_port(request: &ServiceRequest) -> Result<(), InvalidRequest> {
    if is_hidden(request.request()) {
        Err(InvalidRequest::NoSuchRoute { path: request.path().to_owned() })
    } else {
        Ok(())
    }
}

/// Marks a request whose route has taken an [`EventStream`](super::EventStream).
pub(super) struct WantsEvents;

pub(super) fn is_from_event_source(http: &HttpRequest) -> bool {
    let accepts = |types: &header::HeaderValue| types.to_str().is_ok_and(|types| types.contains("text/event-stream"));
    http.headers().get_all(header::ACCEPT).any(accepts)
}

/// Returns whether a browser's `EventSource` has asked a route that takes an [`EventStream`](super::EventStream).
fn awaits_events(request: &HttpRequest) -> bool {
    request.extensions().contains::<WantsEvents>() && is_from_event_source(request)
}

/// Returns whether the node decides which pages may send this request. An application can take that over only for its own routes.
fn is_origin_checked(request: &ServiceRequest) -> bool {
    request.app_data::<Arc<Application>>().is_none_or(|application| application.checks_origins)
        || operator_path(request.request()).is_some()
}

/// Refuses a change that a page of another site asks for. The application's routes also take those of `--allow-origin`, and
/// judge preconditions by themselves.
fn check_headers(request: &ServiceRequest) -> Result<(), InvalidRequest> {
    if !is_origin_checked(request) {
        return Ok(());
    }
    let http = request.request();
    let is_for_operators = operator_path(request.request()).is_some();
    host_names::check_if_open(http)?;
    if (!http.method().is_safe() || access::opens_socket(http))
        && is_foreign_page(http)
        && (is_for_operators || access::allowed_origin(request).is_none())
    {
        return Err(if is_for_operators { InvalidRequest::ForeignPage } else { InvalidRequest::ForeignOrigin });
    }
    let header = is_for_operators.then(|| precondition(http)).flatten();
    header.map_or(Ok(()), |header| Err(InvalidRequest::BadPrecondition { header: header.to_string() }))
}

/// An embedded node cannot remove the application's routes under `--hand-over`, so their requests are refused here.
fn check_application(request: &ServiceRequest) -> Result<(), InvalidRequest> {
    let Some(application) = request.app_data::<Arc<Application>>() else { return Ok(()) };
    if application.only_hands_over && operator_path(request.request()).is_none() {
        return Err(InvalidRequest::OnlyHandsOver);
    }
    application.retry_headers.check(request.request())
}

/// A browser's `EventSource` never reconnects after a status other than 200. So it gets an empty stream in place of a 503.
pub fn retry_if_unavailable(response: HttpResponse) -> HttpResponse {
    if response.status() != StatusCode::SERVICE_UNAVAILABLE {
        return response;
    }
    let why = response.error().map_or_else(|| "this node cannot serve a stream now".to_owned(), ToString::to_string);
    let mut stream = HttpResponse::Ok();
    stream.content_type("text/event-stream; charset=utf-8").insert_header(NO_STORE);
    if !response.head().keep_alive() {
        stream.force_close();
    }
    stream.body(format!("retry: {RETRY_MS}\n: {}\n\n", why.replace(['\r', '\n'], " ")))
}
