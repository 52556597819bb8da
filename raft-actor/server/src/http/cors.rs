//! CORS for the application's routes. The application's middleware decides. Without one, the allowed origins may use all routes.

use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::Poll;

use actix_web::body::MessageBody;
use actix_web::dev::{Payload, ServiceRequest, ServiceResponse};
use actix_web::error::InternalError;
use actix_web::http::StatusCode;
use actix_web::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, HeaderMap, HeaderValue, VARY,
};
use actix_web::middleware::Next;
use actix_web::{Error, HttpResponse};
use futures_util::stream;

use super::paths::{EmbeddedAt, operator_path};
use super::{access, chaos};
use crate::application::Application;

/// Marks a port on which the node lets the pages of `--allow-origin` read the application's answers.
pub(super) struct VariesByOrigin;

/// The CORS headers that the node adds to the answer to one request.
#[derive(Clone)]
pub(super) struct DefaultHeaders {
    origin: Option<HeaderValue>,
    /// Whether another origin would get other headers. A cache must learn that from every answer, or it gives a front end the one
    /// that it has stored for a request without `Origin` (Fetch standard, "CORS protocol and HTTP caches").
    varies: bool,
}

impl DefaultHeaders {
    pub(super) fn of(request: &ServiceRequest) -> Self {
        let varies = request.app_data::<VariesByOrigin>().is_some() && operator_path(request.request()).is_none();
        Self { origin: default_origin(request), varies }
    }

    pub(super) fn add_to(self, headers: &mut HeaderMap) {
        if let Some(origin) = self.origin {
            allow(origin, headers);
        }
        if self.varies && !varies_by_origin(headers) {
            headers.append(VARY, HeaderValue::from_static("Origin"));
        }
    }

    /// Like [`add_to`](Self::add_to), for the error of a middleware.
    pub(super) fn add_to_error(self, mut error: Error) -> Error {
        if self.origin.is_some() || self.varies {
            error.add_response_mapper(move |mut answer| {
                self.clone().add_to(answer.headers_mut());
                answer
            });
        }
        error
    }

    /// Returns the headers for the answer to a preflight, which says by itself what it allows.
    pub(super) fn for_preflight(self) -> Self {
        Self { origin: None, ..self }
    }
}

/// Returns `Access-Control-Allow-Origin` for a request to the application, if the node allows its origin in place of a middleware.
fn default_origin(request: &ServiceRequest) -> Option<HeaderValue> {
    let origin = access::allowed_origin(request)?;
    let has_default = request.app_data::<Arc<Application>>()?.has_default_cors;
    // The middleware of an embedded `App` sees the answer later, and may allow cookies. Browsers never accept that beside `*`.
    let origin = if request.app_data::<EmbeddedAt>().is_some() { HeaderValue::from_static("*") } else { origin };
    (has_default && operator_path(request.request()).is_none()).then_some(origin)
}

/// Lets a page of this origin read an answer, unless a middleware has decided that.
fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
    if !is_decided(headers) {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
        headers.append(VARY, HeaderValue::from_static("Origin"));
    }
}

/// A middleware that refuses an origin still says that its answer depends on the origin.
fn is_decided(headers: &HeaderMap) -> bool {
    headers.contains_key(ACCESS_CONTROL_ALLOW_ORIGIN)
        || headers.contains_key(ACCESS_CONTROL_ALLOW_CREDENTIALS)
        || varies_by_origin(headers)
}

fn varies_by_origin(headers: &HeaderMap) -> bool {
    let mut varying = headers.get_all(VARY).flat_map(|names| names.to_str().unwrap_or_default().split(','));
    varying.any(|name| name.trim().eq_ignore_ascii_case("origin"))
}

/// Answers a preflight for a route of the application.
///
/// With `--tokens` or in an embedded node, it must run no handler, so the node answers without routing it. If the application has asked
/// for that, a middleware may answer at once instead. Otherwise a public route of a `Server` still gets the preflights of unknown origins,
/// so that the application can answer them there.
pub(super) async fn answer_preflight(
    mut request: ServiceRequest,
    next: Next<impl MessageBody + 'static>,
) -> Result<ServiceResponse, Error> {
    let is_embedded = request.app_data::<EmbeddedAt>().is_some();
    let is_asked_for = request.app_data::<Arc<Application>>().is_some_and(|application| application.passes_preflights);
    let is_guarded = is_asked_for && (is_embedded || access::has_tokens(&request));
    let default = default_origin(&request).map(|origin| allow_preflight(origin, request.headers()));
    let denial = access::denial_response(&request).or_else(|| chaos::add_current_node(&mut request));
    let is_routed = is_guarded || (!is_embedded && denial.is_none());
    // An answer without headers allows nothing, and leaves all of them to the middleware of an `App`.
    let fallback = denial.filter(|denial| !(is_embedded && denial.status().is_success()));
    let fallback = fallback.unwrap_or_else(|| HttpResponse::NoContent().finish());
    if !is_routed {
        return Ok(request.into_response(default.unwrap_or(fallback)));
    }

    let body = track_body(&mut request);
    let answer = next.call(request);
    let is_answered = body.strong_count() == 0;
    // The future owns the request, and only an error can be returned without that.
    let without_request = |answer| Err(InternalError::from_response("a preflight", answer).into());
    if is_guarded && !is_answered {
        return without_request(default.unwrap_or(fallback));
    }
    // actix-cors refuses with a plain 400.
    let is_final = |status, headers: &HeaderMap| {
        is_decided(headers) || status == StatusCode::FORBIDDEN || (is_answered && status == StatusCode::BAD_REQUEST)
    };
    match (answer.await, default) {
        (Ok(answer), Some(default)) if !is_final(answer.status(), answer.headers()) => {
            Ok(answer.into_response(default))
        }
        (Ok(answer), _) if is_guarded => Ok(answer.map_body(|_, _| ().boxed())),
        (Ok(answer), _) => Ok(answer.map_into_boxed_body()),
        (Err(error), Some(default)) => {
            let answer = error.error_response();
            without_request(if is_final(answer.status(), answer.headers()) { answer } else { default })
        }
        (Err(error), None) => Err(error),
    }
}

/// Gives a request an empty body, and returns a reference that ends with it.
///
/// actix-web routes a request within `call`, and runs a handler only when the returned future is polled. actix-cors answers within
/// `call`, which drops the body. There is no other sign of that, because the rest of the request lives on in the answer.
fn track_body(request: &mut ServiceRequest) -> Weak<()> {
    let in_body = Rc::new(());
    let body = Rc::downgrade(&in_body);
    let empty = stream::poll_fn(move |_| {
        let _held = &in_body;
        Poll::Ready(None)
    });
    request.set_payload(Payload::Stream { payload: Box::pin(empty) });
    body
}

/// Allows the method and the headers that a preflight asks for, but no cookies.
fn allow_preflight(origin: HeaderValue, asked: &HeaderMap) -> HttpResponse {
    let mut answer = HttpResponse::NoContent().insert_header((ACCESS_CONTROL_MAX_AGE, "600")).finish();
    for (question, permission) in [
        (ACCESS_CONTROL_REQUEST_METHOD, ACCESS_CONTROL_ALLOW_METHODS),
        (ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_ALLOW_HEADERS),
    ] {
        asked.get_all(question).for_each(|value| answer.headers_mut().append(permission.clone(), value.clone()));
    }
    allow(origin, answer.headers_mut());
    answer
}
