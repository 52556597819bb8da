//! Uses the public items that 0a4a1d99 added to `raft_actor_entities` with the feature `actix-web`.

use actix::Message;
use actix_web::web::Json;
use actix_web::{FromRequest, HttpRequest};
use raft_actor::messages::HandlesCommand;
use raft_actor_entities::{Entity, EntityRef, call_with_json};
use serde::de::DeserializeOwned;

use super::super::{any, local_future};

fn entity_ref_api<E: Entity>() {
    implements!(EntityRef<E>: FromRequest);
}

fn call_with_json_api<E: Entity + HandlesCommand<M>, M: Message + DeserializeOwned>() {
    local_future::<actix_web::Result<Json<M::Result>>>(call_with_json::<E, M>(
        any::<EntityRef<E>>(),
        any::<HttpRequest>(),
        any::<actix_web::Result<Json<M>>>(),
    ));
}
