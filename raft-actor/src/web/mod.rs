//! HTTP routes for operating a node, for actix-web (feature `actix-web`). They do not depend on the type of the state
//! machine.
//!
//! [`admin_routes`] adds them to an application with one call. `raftctl`, Prometheus and load balancers can then use
//! the application. The crate `raft-actor-server` has them too, and adds roles, `raftctl init` and `raftctl log-level`.
//!
//! | request | answer |
//! |---|---|
//! | `GET /raft/status` | the state of this node and what it knows about the cluster; with `?consistency=linearizable`, at least everything that was committed when the request came |
//! | `GET /raft/metrics` | the same as numbers, in the text format of Prometheus |
//! | `GET /raft/events` | everything that happens in this node, as server-sent events with one JSON object each; with `?per_second=N`, about N of them a second at most |
//! | `POST /raft/membership` `{"voters":[1,2,4],"learners":[5],"peers":{"4":"127.0.0.1:7104"}}` | 200 `{"index":N,"term":N,"voters":[..],"learners":[..]}` once the cluster has these members |
//! | `POST /raft/check-address` `{"id":4,"address":"127.0.0.1:7104"}` | 200 `{"confirmed":bool}`; 400 if another node or an HTTP port answers there |
//! | `GET /raft/can-stop?id=2` | 200 `{"id":2,"can_stop":true}` if the cluster keeps a majority while that node is stopped; otherwise 409 |
//! | `POST /raft/transfer` `{"to":2}` | 200 `{"leader_id":2,"term":N}` once that node is the leader; `{}` selects any other voter |
//! | `POST /raft/snapshot` | 200 `{"index":N}` once this node has a durable snapshot of everything that it had applied |
//! | `POST /raft/check` | 200 `{"index":N,"digests":{..},"agree":bool}` once the members have [compared their states](crate::RaftAdmin::check_state) |
//! | `POST /raft/purge` | 200 `{"purged":true,"hosts":[..],"groups":N}` once all hosts have [erased deleted data](crate::RaftAdmin::purge) |
//! | `GET /raft/groups` | the leader, the members and the worst problem of each group |
//! | `GET /raft/backup` | 200 with a [backup](crate::backup): the state at one moment after the request; with `?consistency=stale`, what this node has applied |
//! | `GET /health/live` | 200 as long as the node runs |
//! | `GET /health/ready` | 200 if this node can serve a write or a linearizable read now, and its disk confirms writes; otherwise 503 |
//! | any request that cannot be served now | 503 `{"error":..,"maybe_applied":bool,"leader_id":..,"detail":..}` |
//! | any request but a health check, without a [credential](AdminAccess) | 401 `{"error":"token_missing","detail":..}` |
//! | any invalid request | 4xx `{"error":..,"detail":..}` |
//!
//! Each path that accepts `GET` also accepts `HEAD`. Every request that has to wait for other nodes accepts
//! `?timeout_ms=`. The default is 5 000, and 900 for `/health/ready`. Changes and backups are refused to
//! [pages of other sites](is_foreign_page).
//!
//! [`bodies`] has the requests and answers as types. [`page`] shows all of this to people: the cluster while it runs, in a browser.

use std::rc::Rc;
use std::time::Duration;

use actix_web::{Error, HttpMessage, HttpRequest, web};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::StateMachine;

mod access;
mod address;
mod backup;
mod bad_request;
pub mod bodies;
mod events;
mod groups;
mod health;
mod json;
mod membership;
mod not_ready;
mod page;
mod purge;
mod repair;
mod request_checks;
mod route_table;
mod snapshot;
mod status;
mod stop_signal;
pub(crate) mod support;
mod targets;
mod transfer;

pub use crate::Metrics;
pub use access::AdminAccess;
use bad_request::BadRequest;
pub use json::{JsonError, JsonReader};
pub use not_ready::explained;
pub use page::{PageOptions, allow_cross_origin, page};
pub use request_checks::{is_foreign_page, precondition};
use route_table::{AdminRoute, add_route};
use targets::Target;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const TIMEOUT_MS_MAX: u64 = 600_000;

/// Adds the routes of this [module](self). The application's data must contain the node's [`RaftHandle`](crate::RaftHandle), as for
/// handlers that extract one. A host with several groups uses [`host_routes`] instead.
///
/// Only the health checks are open to all. [`AdminAccess`] says who may use the other routes, by default the program's user on this machine.
///
/// ```
/// use actix_web::{App, test};
/// use raft_actor::web::{AdminAccess, admin_routes};
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// # let raft = cluster.node(1);
/// let access = AdminAccess::token("long and random");
/// let app = App::new().app_data(raft.clone()).app_data(access).configure(admin_routes::<Counter>);
/// let app = test::init_service(app).await;
///
/// let token = ("authorization", "Bearer long and random");
/// let request = test::TestRequest::get().uri("/raft/status").insert_header(token).to_request();
/// let status: serde_json::Value = test::call_and_read_body_json(&app, request).await;
/// assert_eq!(status["node_id"], 1);
/// # Ok(())
/// # }
/// ```
pub fn admin_routes<S: StateMachine>(config: &mut web::ServiceConfig) {
    add_routes(config, Target::of_handle::<S>);
}

/// Adds the routes of this [module](self) for all groups of a host. The application's data must contain the
/// [`RaftHost`](crate::RaftHost): `App::new().app_data(host.clone()).configure(host_routes)`.
///
/// `?group=N` chooses a group. Without it, the health checks, the metrics, `can-stop` and `/raft/groups` speak for the whole host,
/// the status and the events are those of the first group, and changes and backups are refused.
pub fn host_routes(config: &mut web::ServiceConfig) {
    add_routes(config, Target::of_host);
}

fn add_routes(config: &mut web::ServiceConfig, find: fn(&HttpRequest) -> Result<Target, Error>) {
    for route in AdminRoute::ALL.iter().copied() {
        add_route(
            config,
            route.path(),
            route.methods(),
            Rc::new(move |http, body| {
                http.extensions_mut().insert(stop_signal::EndsAtSignal);
                route.answer(find(&http), http, body)
            }),
        );
    }
}

/// Returns the timeout of a request that has no other parameter.
fn request_timeout(request: &HttpRequest, default_ms: u64) -> Result<Duration, BadRequest> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct TimeoutQuery {
        timeout_ms: Option<u64>,
    }
    let parameters: TimeoutQuery = BadRequest::parse_query(request, "timeout_ms=MILLISECONDS")?;
    timeout(parameters.timeout_ms.unwrap_or(default_ms))
}

fn timeout(ms: u64) -> Result<Duration, BadRequest> {
    if (1..=TIMEOUT_MS_MAX).contains(&ms) {
        return Ok(Duration::from_millis(ms));
    }
    Err(BadRequest::Parameter { detail: format!("timeout_ms goes from 1 to {TIMEOUT_MS_MAX}") })
}

/// Reads a short JSON body within the timeout of the request. `bad` makes the error for an invalid body.
async fn read_json<T: DeserializeOwned>(
    body: web::Payload,
    bytes_max: usize,
    timeout: Duration,
    bad: impl Fn(String) -> BadRequest,
) -> Result<T, BadRequest> {
    let too_slow = |_elapsed| BadRequest::BodyTooSlow { timeout_ms: timeout.as_millis() };
    let body = tokio::time::timeout(timeout, body.to_bytes_limited(bytes_max)).await.map_err(too_slow)?;
    let body = body.map_err(|_| bad("the body is too long".to_owned()))?.map_err(|error| bad(error.to_string()))?;
    JsonReader::default().parse(&body).map_err(|error| bad(error.to_string()))
}
