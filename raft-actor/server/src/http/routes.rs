//! The one table of the routes for operators. `docs/reference/HTTP.md` describes them.

use std::rc::Rc;
use std::sync::Arc;

use actix_web::dev::Url;
use actix_web::error::JsonPayloadError;
use actix_web::guard::{GuardContext, fn_guard};
use actix_web::http::Method;
use actix_web::http::header::{ALLOW, HeaderValue, LOCATION};
use actix_web::{HttpRequest, HttpResponse, ResponseError, web};
use futures_util::{FutureExt, TryFutureExt};
use raft_actor::StateMachine;
use raft_actor::internal::web::{AdminRoute, Answer, Methods, NO_STORE, add_route};
use raft_actor::web::JsonError;
use raft_actor::web::page;

use super::paths::{OnApplicationPort, SCOPED_PAGE, within_scope};
use super::request_errors::InvalidRequest;
use super::{chaos, init, log_level, metrics, metrics_history};
use crate::application::Application;
use crate::one_group::OneGroup;
use crate::service::{ApplicationPort, Service};

/// Adds all routes of a service. Those for operators are behind one quick test of the path, so that other requests are not compared
/// with each of them.
pub(crate) fn add_all(config: &mut web::ServiceConfig, application: &Application) {
    let routes = |config: &mut _| add_operator_routes(config, application.service);
    let prefix = application.scope().to_owned();
    let guard = move |request: &GuardContext<'_>| match &request.head().uri {
        uri if uri.path().contains('%') => within_scope(&prefix, Url::new(uri.clone()).path()).is_some(),
        uri => within_scope(&prefix, uri.path()).is_some(),
    };
    let mut scope = web::scope(application.scope()).guard(fn_guard(guard)).configure(routes);
    if !application.scope().is_empty() {
        scope = scope.route(SCOPED_PAGE, page()).route("", web::get().to(redirect_to_page));
    }
    config.service(scope.default_service(web::to(no_such_route)));
    if application.embedded_at.is_none() {
        config.app_data(json_config(application)).default_service(web::to(no_such_route));
    }
    application.routes.iter().for_each(|add| add(config));
}

/// The page finds the other routes relative to its own path, so that has to lie within the scope.
async fn redirect_to_page(http: HttpRequest) -> HttpResponse {
    let query = http.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let location = (LOCATION, format!("{}{SCOPED_PAGE}{query}", http.path()));
    HttpResponse::TemporaryRedirect().insert_header(location).insert_header(NO_STORE).finish()
}

/// Passes all requests to the handler that the application has given for its own port.
pub(crate) fn add_application_port(config: &mut web::ServiceConfig, port: Arc<ApplicationPort>) {
    config.app_data(OnApplicationPort).default_service(web::to(move |http: HttpRequest, body: web::Payload| {
        let mut handlers = port.handler.subscribe();
        async move {
            // The handler comes with the node's tasks, which begin just after each start.
            let handler = handlers.wait_for(Option::is_some).await.ok().and_then(|handler| handler.clone());
            handler.expect("the port outlives its requests")(http, body).await
        }
    }));
}

/// Adds the page, and all routes below `/raft` and `/health`, to an application whose data contains a `RaftHandle<S>`.
/// [`AdminAccess`](raft_actor::web::AdminAccess) says who may use them.
pub fn operator_routes<S: StateMachine>(config: &mut web::ServiceConfig) {
    add_operator_routes(config, OneGroup::of::<S>());
}

fn add_operator_routes(config: &mut web::ServiceConfig, service: &'static dyn Service) {
    for route in AdminRoute::ALL.iter().copied() {
        let answer = move |http, body| match route {
            AdminRoute::Metrics => metrics::metrics(service, http).boxed_local(),
            _ => service.answer(route, http, body),
        };
        add_route(config, route.path(), route.methods(), Rc::new(answer));
    }
    add_route(config, "/raft/jobs", Methods::GetAndPost, Rc::new(|http, body| service.jobs(http, body)));
    add_route(config, "/raft/ask", Methods::Post, Rc::new(|http, body| service.ask(http, body)));
    let mut add = |path, methods, answer: fn(HttpRequest, web::Payload) -> Answer| {
        add_route(config, path, methods, Rc::new(answer))
    };
    service.own_routes().into_iter().for_each(|(path, methods, answer)| add(path, methods, answer));
    add("/raft/init", Methods::Post, |http, body| init::init(http, body, false).boxed_local());
    // This is a route of its own, because a node that ignored a parameter would found an open cluster.
    add("/raft/init/for-restore", Methods::Post, |http, body| init::init(http, body, true).boxed_local());
    add("/raft/metrics/history", Methods::SharedGet, |http, _| metrics_history::history(http).map(Ok).boxed_local());
    add("/raft/chaos", Methods::SharedGetAndPost, |http, body| match *http.method() {
        Method::POST => chaos::post_action(http, body).boxed_local(),
        _ => chaos::get_conditions(http).map(Ok).boxed_local(),
    });
    add("/raft/log-level", Methods::SharedGetAndPost, |http, body| match *http.method() {
        Method::POST => log_level::set_log_level(http, body).err_into().boxed_local(),
        _ => log_level::get_log_level(http).err_into().boxed_local(),
    });
    config.service(web::resource("/").route(page()).default_service(web::to(|| wrong_method("GET, HEAD"))));
}

/// Lets `web::Json` answer errors as all other routes do. It takes any content type while the check of origins keeps the forms of other
/// sites out.
fn json_config(application: &Application) -> web::JsonConfig {
    web::JsonConfig::default().content_type_required(!application.checks_origins).error_handler(
        |error, _| match error {
            JsonPayloadError::Overflow { limit } | JsonPayloadError::OverflowKnownLength { limit, .. } => {
                InvalidRequest::TooLarge { bytes_max: limit }.into()
            }
            JsonPayloadError::Deserialize(error) => {
                InvalidRequest::BadJson { detail: JsonError::from(error).to_string() }.into()
            }
            other => InvalidRequest::BadJson { detail: other.to_string() }.into(),
        },
    )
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
