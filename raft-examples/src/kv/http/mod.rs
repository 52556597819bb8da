//! The HTTP interface of a node. Every node gives the same answers, because followers forward requests to the leader.
//!
//! | request | answer |
//! |---|---|
//! | `PUT /kv/{key}` body = value | 200 `{"index":N,"previous":"..."\|null}` once committed and applied |
//! | `GET /kv/{key}?consistency=linearizable\|lease\|stale` | 200 value, 404 if the key is absent; `HEAD` returns the same without the value |
//! | `DELETE /kv/{key}` | 200 `{"index":N,"previous":..}` |
//! | `POST /kv/{key}/cas` `{"expect":"a"\|null,"value":"b"}` | 200 `{"index":N}`, 409 `{"current":..}` |
//! | header `If-None-Match: *` on `PUT` | 412 if the key has a value; other preconditions are refused with 400 |
//! | `?ttl=30s` on `PUT` and `cas` | the key is deleted after that much log time |
//! | `GET /kv?prefix=P&after=KEY&limit=N` | 200 `{"index":N,"items":[{"key":..,"value":..}],"more":bool}` |
//! | `GET /watch?prefix=P&after=INDEX` | each later change as a server-sent event; 410 `{"error":"compacted","oldest":N}` |
//! | headers `Raft-Client-Id`, `Raft-Sequence` on a write | a write with the same pair is applied once, and each repetition gets the first answer; 409 `{"error":"session_expired","maybe_applied":true}` if the cluster has forgotten the client |
//! | every path below `/raft/` and `/health/` | the routes of [`raft_actor::web`], which any application can have |
//! | `GET /` | the page "Raft made visible", which shows the cluster |
//! | `GET /raft/metrics/history` | the past of the metrics whose trend has an alert, for that page |
//! | `POST /raft/init` | 200 when this node, which waited with `--join`, has founded a cluster; 409 if it knows of one |
//! | `POST /raft/chaos` `{"act":"stop","node":2}` | 200 when this was done to the node, 403 where it is not allowed |
//! | `POST /raft/log-level?for=10m` body like `info,raft_actor=debug` | 200 when this process logs that; `GET` shows the present level |
//! | any request that cannot be served now | 503 `{"error":..,"maybe_applied":bool,"leader_id":..}` |
//! | any invalid request | 400 / 403 / 404 / 405 / 408 / 413 `{"error":..,"detail":..}` |
//!
//! If the node has a list of tokens, `access` says which role each request needs.
//!
//! Each path that accepts `GET` also accepts `HEAD`. Every request that has to wait for other nodes accepts
//! `?timeout_ms=`, with a default of 5000. Keys and values are UTF-8 text. A write returns the previous value as a JSON
//! string, which cannot contain any other encoding.

use actix_web::guard::{self, fn_guard};
use actix_web::http::header::{ALLOW, HeaderValue};
use actix_web::middleware::from_fn;
use actix_web::{HttpRequest, HttpResponse, ResponseError, web};
use raft_actor::web::{admin_routes, allow_cross_origin, page};

use crate::kv::state_machine::Kv;
use crate::kv::store::Store;

pub(super) mod access;
pub(super) mod answers;
pub(super) mod body;
pub(super) mod chaos;
pub(super) mod current_node;
pub(super) mod host_names;
mod init;
mod key_routes;
mod key_value;
mod log_level;
mod metrics;
mod metrics_history;
pub(super) mod middleware;
mod read;
mod request;
mod request_errors;
mod revocable_body;
mod watch;
mod write;

use key_value::KvStateMachine;
pub use request::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
pub use request_errors::InvalidRequest;

/// Registers all routes. The application's data must contain the node's `RaftHandle<Store>`.
pub fn store_routes(config: &mut web::ServiceConfig) {
    add_common_routes::<Store>(config);
    let only_reads = || web::to(|| wrong_method("GET, HEAD"));
    let reads = || web::route().guard(guard::Any(guard::Get()).or(guard::Head()));
    config
        .service(web::resource("/kv").route(reads().to(read::list)).default_service(only_reads()))
        .service(web::resource(["/watch", "/watch/"]).route(reads().to(watch::watch)).default_service(only_reads()));
}

/// Registers the routes of the plain map, without times to live, listings and watches. The application's data must contain
/// the node's `RaftHandle<Kv>`.
#[inline] // Only a program that uses these routes has to compile them.
pub fn routes(config: &mut web::ServiceConfig) {
    add_common_routes::<Kv>(config);
}

fn add_common_routes<S: KvStateMachine>(config: &mut web::ServiceConfig) {
    config
        .service(
            web::scope("/kv")
                .guard(fn_guard(key_routes::is_key_route))
                .default_service(web::to(key_routes::dispatch::<S>)),
        )
        // This route replaces the one for the same path in `admin_routes`, because it is registered first.
        .service(
            web::resource(["/raft/metrics", "/raft/metrics/"])
                .wrap(from_fn(allow_cross_origin))
                .route(web::get().to(metrics::metrics::<S>))
                .route(web::head().to(metrics::metrics::<S>))
                .default_service(web::to(|| wrong_method("GET, HEAD"))),
        )
        .service(
            web::resource(["/raft/metrics/history", "/raft/metrics/history/"])
                .wrap(from_fn(allow_cross_origin))
                .route(web::get().to(metrics_history::history))
                .route(web::head().to(metrics_history::history))
                .default_service(web::to(|| wrong_method("GET, HEAD"))),
        )
        .service(web::resource("/").route(page()).default_service(web::to(|| wrong_method("GET, HEAD"))))
        .service(
            web::resource(["/raft/chaos", "/raft/chaos/"])
                .wrap(from_fn(allow_cross_origin))
                .route(web::get().to(chaos::get_conditions))
                .route(web::head().to(chaos::get_conditions))
                .route(web::post().to(chaos::post_action))
                .default_service(web::to(|| wrong_method("GET, HEAD, POST"))),
        )
        .service(
            web::resource(["/raft/log-level", "/raft/log-level/"])
                .wrap(from_fn(allow_cross_origin))
                .route(web::get().to(log_level::get_log_level))
                .route(web::head().to(log_level::get_log_level))
                .route(web::post().to(log_level::set_log_level))
                .default_service(web::to(|| wrong_method("GET, HEAD, POST"))),
        )
        .service(
            web::resource(["/raft/init", "/raft/init/"])
                .route(web::post().to(init::init))
                .default_service(web::to(|| wrong_method("POST"))),
        )
        .configure(admin_routes::<S>)
        .default_service(web::to(no_such_route));
}

async fn wrong_method(allowed: &'static str) -> HttpResponse {
    let mut response = InvalidRequest::WrongMethod { allowed }.error_response();
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

async fn no_such_route(request: HttpRequest) -> HttpResponse {
    InvalidRequest::NoSuchRoute { path: request.path().to_owned() }.error_response()
}

/// The former name of [`InvalidRequest`].
#[doc(hidden)]
pub use InvalidRequest as Problem;
