//! The HTTP interface of a node. Every node gives the same answers, because followers forward requests to the leader.
//!
//! | request | answer |
//! |---|---|
//! | `PUT /kv/{key}` body = value | 200 `{"index":N,"previous":"..."\|null}` once committed and applied |
//! | `GET /kv/{key}?consistency=linearizable\|lease\|stale` | 200 value, 404 if the key is absent; `HEAD` returns the same without the value |
//! | `DELETE /kv/{key}` | 200 `{"index":N,"previous":..}` |
//! | `POST /kv/{key}/cas` `{"expect":"a"\|null,"value":"b"}` | 200 `{"index":N}`, 409 `{"current":..}` |
//! | `POST /txn` `{"if":[..],"then":[..]}` | all changes or none: 200 `{"index":N}`, 409 `{"current":{..}}` |
//! | header `If-None-Match: *` on `PUT` | 412 if the key has a value; other preconditions are refused with 400 |
//! | `?ttl=30s` on `PUT` and `cas` | the key is deleted after that much log time |
//! | `GET /kv?prefix=P&after=KEY&limit=N` | 200 `{"index":N,"history":H,"items":[{"key":..,"value":..}],"more":bool}` |
//! | `GET /watch?prefix=P&after=INDEX&history=H` | each later change as a server-sent event; 410 `{"error":"compacted","oldest":N}` |
//! | headers `Raft-Client-Id`, `Raft-Sequence` on a write | a write with the same pair is applied once, and each repetition gets the first answer; 409 `{"error":"session_expired","maybe_applied":true}` if the cluster has forgotten the client |
//! | `GET /`, and every path below `/raft/` and `/health/` | the routes of `raft-actor-server`, which any application has |
//! | any request that cannot be served now | 503 `{"error":..,"maybe_applied":bool,"leader_id":..}` |
//! | any invalid request | 400 / 403 / 404 / 405 / 408 / 413 `{"error":..,"detail":..}` |
//!
//! Each path that accepts `GET` also accepts `HEAD`. Every request that has to wait for other nodes accepts
//! `?timeout_ms=`, with a default of 5000. Keys and values are UTF-8 text. A write returns the previous value as a JSON
//! string, which cannot contain any other encoding.

use actix_web::guard::{self, fn_guard};
use actix_web::http::header::{CACHE_CONTROL, HeaderName, HeaderValue};
use actix_web::middleware::DefaultHeaders;
use actix_web::{HttpRequest, HttpResponse, ResponseError, web};
use raft_actor_server::http::{operator_routes, wrong_method};

use crate::state_machine::Kv;
use crate::store::Store;

mod answers;
pub(super) mod body;
mod key_routes;
mod key_value;
mod read;
mod request;
mod request_errors;
mod transaction;
mod watch;
mod write;

use key_value::KvStateMachine;
pub use request::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
pub use request_errors::InvalidRequest;

/// The header of all answers, because a cache would serve old values.
const NO_STORE: (HeaderName, HeaderValue) = (CACHE_CONTROL, HeaderValue::from_static("no-store"));

/// Registers all routes. The application's data must contain the node's `RaftHandle<Store>`.
pub fn store_routes(config: &mut web::ServiceConfig) {
    config.configure(data_routes).configure(operator_routes::<Store>);
}

/// Registers the routes that are about keys.
pub(super) fn data_routes(config: &mut web::ServiceConfig) {
    add_key_routes::<Store>(config);
    let no_store = || DefaultHeaders::new().add(NO_STORE);
    let only_posts = web::to(|| wrong_method("POST"));
    let only_reads = || web::to(|| wrong_method("GET, HEAD"));
    let reads = || web::route().guard(guard::Any(guard::Get()).or(guard::Head()));
    config
        .service(
            web::resource(["/txn", "/txn/"])
                .route(web::post().to(transaction::transaction))
                .default_service(only_posts)
                .wrap(no_store()),
        )
        .service(web::resource("/kv").route(reads().to(read::list)).default_service(only_reads()).wrap(no_store()))
        .service(
            web::resource(["/watch", "/watch/"])
                .route(reads().to(watch::watch))
                .default_service(only_reads())
                .wrap(no_store()),
        );
}

/// Registers the routes of the plain map, without times to live, listings and watches. The application's data must contain
/// the node's `RaftHandle<Kv>`.
#[inline] // Only a program that uses these routes has to compile them.
pub fn routes(config: &mut web::ServiceConfig) {
    config.configure(add_key_routes::<Kv>).configure(operator_routes::<Kv>);
}

fn add_key_routes<S: KvStateMachine>(config: &mut web::ServiceConfig) {
    config
        .service(
            web::scope("/kv")
                .guard(fn_guard(key_routes::is_key_route))
                .default_service(web::to(key_routes::dispatch::<S>)),
        )
        .default_service(web::to(no_such_route));
}

async fn no_such_route(request: HttpRequest) -> HttpResponse {
    InvalidRequest::NoSuchRoute { path: request.path().to_owned() }.error_response()
}
