//! `POST /raft/ask`: answers a query of one entity.

use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor_entities::EntityQueries;

use crate::http::bodies::AskRequest;
use crate::named_queries::bad_request;

pub(super) async fn ask(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    let entities: &EntityQueries = http.app_data().expect("the middleware answers while the host is stopped");
    let request = AskRequest::read(body).await?;
    let chosen = match (request.entity_type.as_deref(), entities.types()) {
        (None, [only]) => Some(only),
        (wanted, all) => all.iter().find(|(name, _)| Some(*name) == wanted),
    };
    let (Some(&(name, queries)), Some(key)) = (chosen, request.key.as_deref()) else {
        let types = Vec::from_iter(entities.types().iter().map(|(name, _)| *name)).join(", ");
        return Err(bad_request(format!("name the type and the key of an entity. The types are: {types}")).into());
    };
    request
        .answer(&http, queries, &|query, timeout| {
            Box::pin(async move { Ok(entities.ask((name, key), query, timeout).await?) })
        })
        .await
}
