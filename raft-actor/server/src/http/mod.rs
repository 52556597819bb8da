//! The routes for operators, and the checks before every request. `docs/reference/HTTP.md` describes them.

use actix_web::dev::Url;
use actix_web::error::JsonPayloadError;
use actix_web::guard::{GuardContext, fn_guard};
use actix_web::http::header::{ALLOW, HeaderValue};
use actix_web::middleware::from_fn;
use actix_web::{HttpRequest, HttpResponse, ResponseError, web};
use raft_actor::StateMachine;
use raft_actor::web::{admin_routes, allow_cross_origin, page};

pub(crate) mod access;
pub mod answers;
mod body;
pub(crate) mod chaos;
pub(crate) mod current_node;
pub(crate) mod host_names;
mod init;
mod log_level;
mod metrics;
mod metrics_history;
pub(crate) mod middleware;
mod request_errors;
mod revocable_body;
pub(crate) mod shards;

pub use middleware::retry_if_unavailable;
pub(crate) use request_errors::InvalidRequest;

/// Returns whether a decoded path belongs to the server, and not to the application.
fn is_for_operators(path: &str) -> bool {
    path == "/" || path.starts_with("/raft/") || path.starts_with("/health/")
}

/// Adds the routes for operators behind one quick test of the path, so that other requests are not compared with each of them.
pub(crate) fn add_operator_scope(config: &mut web::ServiceConfig, routes: fn(&mut web::ServiceConfig)) {
    let guard = |request: &GuardContext<'_>| match &request.head().uri {
        uri if uri.path().contains('%') => is_for_operators(Url::new(uri.clone()).path()),
        uri => is_for_operators(uri.path()),
    };
    let scope = web::scope("").guard(fn_guard(guard)).configure(routes).default_service(web::to(no_such_route));
    config.service(scope).default_service(web::to(no_such_route));
}

/// Adds the page, and all routes below `/raft` and `/health`.
pub fn operator_routes<S: StateMachine>(config: &mut web::ServiceConfig) {
    add_own_routes(config, |route| route.to(metrics::metrics::<S>));
    admin_routes::<S>(config);
}

fn add_own_routes(config: &mut web::ServiceConfig, to_metrics: fn(actix_web::Route) -> actix_web::Route) {
    config
        // This route replaces the one for the same path in `admin_routes`, because it is registered first.
        .service(
            web::resource(["/raft/metrics", "/raft/metrics/"])
                .wrap(from_fn(allow_cross_origin))
                .route(to_metrics(web::get()))
                .route(to_metrics(web::head()))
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
        );
}

/// Lets `web::Json` take any content type, and answer errors as all other routes do. The content type need not keep the forms of
/// other sites out, because the middleware does.
pub(crate) fn json_config() -> web::JsonConfig {
    web::JsonConfig::default().content_type_required(false).error_handler(|error, _| match error {
        JsonPayloadError::Overflow { limit } | JsonPayloadError::OverflowKnownLength { limit, .. } => {
            InvalidRequest::TooLarge { bytes_max: limit }.into()
        }
        other => InvalidRequest::BadJson { detail: other.to_string() }.into(),
    })
}

/// Answers a request whose path exists only with other methods.
pub async fn wrong_method(allowed: &'static str) -> HttpResponse {
    let mut response = InvalidRequest::WrongMethod { allowed }.error_response();
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

async fn no_such_route(request: HttpRequest) -> HttpResponse {
    InvalidRequest::NoSuchRoute { path: request.path().to_owned() }.error_response()
}
