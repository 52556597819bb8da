//! The integration into actix-web: an extractor for [`Entities`], and errors as HTTP responses.

use std::future::{Ready, ready};

use actix_web::dev::Payload;
use actix_web::error::ErrorInternalServerError;
use actix_web::http::StatusCode;
use actix_web::{FromRequest, HttpRequest, HttpResponse, ResponseError};
use serde::Serialize;

use crate::{Entities, EntityError, EntityTypes};

/// Extracts the entities from the application's data: `App::new().app_data(host.entities().clone())`.
impl<T: EntityTypes> FromRequest for Entities<T> {
    type Error = actix_web::Error;
    type Future = Ready<Result<Self, Self::Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let missing = || ErrorInternalServerError("the server is not configured: its App has no Entities in app_data");
        ready(request.app_data().cloned().ok_or_else(missing))
    }
}

#[derive(Serialize)]
struct ErrorBody {
    error: &'static str,
    maybe_applied: bool,
    /// Always null. Any host takes any request, and errors of a single group have this field.
    leader_id: (),
    detail: String,
}

/// Responds with the JSON fields `{"error", "maybe_applied", "detail"}`, and with status 503 if the request may succeed later.
impl ResponseError for EntityError {
    fn status_code(&self) -> StatusCode {
        StatusCode::from_u16(self.http_status_and_name().0).expect("a valid status")
    }

    fn error_response(&self) -> HttpResponse {
        HttpResponse::build(self.status_code()).json(ErrorBody {
            error: self.http_status_and_name().1,
            maybe_applied: self.maybe_applied(),
            leader_id: (),
            detail: self.to_string(),
        })
    }
}
