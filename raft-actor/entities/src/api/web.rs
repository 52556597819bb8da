//! The integration into actix-web: extractors, a route for a handler, and errors as HTTP responses.

use std::future::{Ready, ready};

use actix::Message;
use actix_web::dev::Payload;
use actix_web::error::ErrorInternalServerError;
use actix_web::http::StatusCode;
use actix_web::web::{Json, Path};
use actix_web::{FromRequest, HttpRequest, HttpResponse, ResponseError};
use raft_actor::RaftClient;
use raft_actor::internal::web::NO_STORE;
use raft_actor::messages::HandlesCommand;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde::de::value::{self, UnitDeserializer};

use super::client::{Entities, EntityRef};
use crate::protocol::EntityError;
use crate::shard::types::{Entity, EntityTypes};

/// Extracts the entities from the application's data: `App::new().app_data(host.entities().clone())`.
impl<T: EntityTypes> FromRequest for Entities<T> {
    type Error = actix_web::Error;
    type Future = Ready<Result<Self, Self::Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let missing = || ErrorInternalServerError("the server is not configured: its App has no Entities in app_data");
        ready(request.app_data().cloned().ok_or_else(missing))
    }
}

/// Extracts the entity whose key is the only variable part of the route, as in `/carts/{user}`.
impl<E: Entity> FromRequest for EntityRef<E> {
    type Error = actix_web::Error;
    type Future = Ready<Result<Self, Self::Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        ready(key_in_path(request).and_then(|key| Ok(Entities::<E::Types>::extract(request).into_inner()?.entity(key))))
    }
}

fn key_in_path(request: &HttpRequest) -> actix_web::Result<String> {
    if request.match_info().segment_count() != 1 {
        return Err(ErrorInternalServerError(
            "the server is not configured: the route of an EntityRef needs exactly one {key}",
        ));
    }
    Ok(Path::<String>::extract(request).into_inner()?.into_inner())
}

/// A route for a command: `app.route("/carts/{user}", web::post().to(call_with_json::<Cart, cart::Add>))`. The path has the entity's key, the
/// body has the parameters, and the response has the result. A request with an `Idempotency-Key` is applied [once](EntityRef::once).
/// A command without parameters takes any body, also a form, so its content type prevents no cross-site request forgery.
///
/// # Errors
/// Those of the body and of the call. A handler that returns `Err` has not failed, so its response has the status 200.
pub async fn call_with_json<E: Entity + HandlesCommand<M>, M: Message + DeserializeOwned>(
    entity: EntityRef<E>,
    request: HttpRequest,
    body: actix_web::Result<Json<M>>,
) -> actix_web::Result<Json<M::Result>> {
    // A command without parameters needs no body.
    let message = body.map(Json::into_inner).or_else(|error| {
        let unit = (size_of::<M>() == 0).then(|| M::deserialize(UnitDeserializer::<value::Error>::new()));
        unit.and_then(Result::ok).ok_or(error)
    })?;
    Ok(Json(entity.once(request.headers().get("Idempotency-Key")).call(message).await?))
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
        HttpResponse::build(self.status_code()).insert_header(NO_STORE).json(ErrorBody {
            error: self.http_status_and_name().1,
            maybe_applied: self.maybe_applied(),
            leader_id: (),
            detail: self.to_string(),
        })
    }
}
