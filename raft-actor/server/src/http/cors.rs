//! CORS for the application's routes. The application's middleware decides. Without one, the allowed origins may use all routes.

use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use actix_web::body::MessageBody;
use actix_web::dev::{Payload, ServiceRequest, ServiceResponse};
use actix_web::error::InternalError;
use actix_web::http::StatusCode;
use actix_web::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, HeaderMap, HeaderValue, VARY,
};
use actix_web::middleware::Next;
use actix_web::{Error, HttpResponse};
use futures_util::stream;

use super::paths::operator_path;
use super::{access, chaos};
use crate::application::Application;

/// Returns the origin of a request to the application, if the node allows it in place of a middleware.
pub(super) fn default_origin(request: &ServiceRequest) -> Option<HeaderValue> {
    let origin = access::allowed_origin(request)?;
    let has_default = request.app_data::<Arc<Application>>()?.has_default_cors;
    (has_default && operator_path(request.request()).is_none()).then_some(origin)
}

/// Lets a page of this origin read an answer, unless a middleware has decided that.
pub(super) fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
    if !is_decided(headers) {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
        headers.append(VARY, HeaderValue::from_static("Origin"));
    }
}

/// A middleware that refuses an origin still says that its answer depends on the origin.
fn is_decided(headers: &HeaderMap) -> bool {
    let mut varying = headers.get_all(VARY).flat_map(|names| names.to_str().unwrap_or_default().split(','));
    headers.contains_key(ACCESS_CONTROL_ALLOW_ORIGIN) || varying.any(|name| name.trim().eq_ignore_ascii_case("origin"))
}

/// Answers a preflight for a route of the application.
///
/// A preflight has no token, so with `--tokens` it may reach the middleware of a scope, but not the handler behind that. actix-web
/// routes a request within `call`, and runs a handler only when the returned future is polled. actix-cors answers within `call`,
/// which drops the request's body. So the future is polled only if the body is gone by then.
pub(super) async fn answer_preflight(
    mut request: ServiceRequest,
    next: Next<impl MessageBody + 'static>,
) -> Result<ServiceResponse, Error> {
    let default = default_origin(&request).map(|origin| allow_preflight(origin, request.headers()));
    let denial = access::denial_response(&request).or_else(|| chaos::add_current_node(&mut request));
    let in_body = Rc::new(());
    let body = Rc::downgrade(&in_body);
    let empty = stream::poll_fn(move |_| {
        let _held = &in_body;
        Poll::Ready(None)
    });
    request.set_payload(Payload::Stream { payload: Box::pin(empty) });

    let answer = next.call(request);
    let is_answered = body.strong_count() == 0;
    match denial {
        Some(_) if is_answered => Ok(answer.await?.map_body(|_, _| ().boxed())),
        // The future owns the request, and only an error can be returned without that.
        Some(denial) => Err(InternalError::from_response("a preflight", default.unwrap_or(denial)).into()),
        None => {
            let answer = answer.await?.map_into_boxed_body();
            let is_final = is_answered || is_decided(answer.headers()) || answer.status() == StatusCode::FORBIDDEN;
            Ok(match default {
                Some(default) if !is_final => answer.into_response(default),
                Some(_) | None => answer,
            })
        }
    }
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
