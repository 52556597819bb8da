//! Which role each request needs, and whether the sender has it.

use std::sync::Arc;

use actix_web::dev::ServiceRequest;
use actix_web::http::Method;
use actix_web::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_METHOD,
    AUTHORIZATION, HeaderValue, ORIGIN, UPGRADE, VARY, WWW_AUTHENTICATE,
};
use actix_web::{HttpRequest, HttpResponse, ResponseError};
use futures_util::future::LocalBoxFuture;
use raft_actor::internal::local_secret::token_in;
use raft_actor::internal::web::is_from_loopback;
use raft_actor::web::PageOptions;

use super::paths::{for_each_reading, operator_path};
use super::request_errors::InvalidRequest;
use crate::access::Role;
use crate::access_rules::AccessRules;
use crate::application::{Application, Roles};
use crate::https::Encrypted;
use crate::open_ports::is_loopback;

/// Paths below `/raft/` that the role `read` may fetch. All other requests below `/raft/`, except backups, need the role
/// `administer`, including those to paths that are added later.
const SHOWN: [&str; 9] = [
    "/raft/groups",
    "/raft/status",
    "/raft/can-stop",
    "/raft/cluster",
    "/raft/metrics",
    "/raft/metrics/history",
    "/raft/events",
    "/raft/chaos",
    "/raft/log-level",
];

/// Returns the role that a request needs, or `None` if everybody may send it: supervisors and load balancers have no
/// token, and the page at `/` contains no data.
fn required_role(request: &HttpRequest, of_application: Option<&Roles>) -> Option<Role> {
    let is_read = [Method::GET, Method::HEAD].contains(request.method());
    match (operator_path(request), of_application) {
        (None, Some(roles)) => highest_role(request, roles),
        (None, None) => Some(if is_read && !opens_socket(request) { Role::Read } else { Role::Write }),
        (Some("/" | "/health/live" | "/health/ready"), _) if is_read => None,
        (Some(path), _) if is_read && SHOWN.contains(&path) => Some(Role::Read),
        (Some("/raft/backup" | "/raft/backup/salvage"), _) if is_read => Some(Role::Backup),
        (Some(_), _) => Some(Role::Administer),
    }
}

/// Returns whether a request opens a WebSocket. That counts as a change, because the client can send commands through it.
pub(super) fn opens_socket(request: &HttpRequest) -> bool {
    request.headers().get_all(UPGRADE).any(|protocol| protocol != "h2c")
}

/// Returns the highest role that the application asks for any reading of the request. The handler of `GET` also answers `HEAD`.
/// A WebSocket is a change, like a `POST`.
fn highest_role(request: &HttpRequest, roles: &Roles) -> Option<Role> {
    let mut highest = None;
    let mut add = |role: Option<Role>| highest = highest.into_iter().chain(role).reduce(Role::extended_by);
    for_each_reading(request, |path| {
        add(roles(request.method().as_str(), path));
        if request.method() == Method::HEAD {
            add(roles("GET", path));
        }
        if opens_socket(request) {
            add(roles("POST", path));
        }
    });
    highest
}

fn role_of(request: &HttpRequest) -> Option<Role> {
    required_role(request, request.app_data::<Arc<Application>>().and_then(|application| application.roles.as_deref()))
}

/// Returns an error response if the sender lacks the role that the request needs. Also
/// answers CORS preflight requests, in which a browser asks whether a page may send a token.
pub(super) fn denial_response(request: &ServiceRequest) -> Option<HttpResponse> {
    let rules = rules_for(request.request())?;
    let mut answer = match cors_preflight_response(request) {
        Some(answer) => answer,
        None => refusal_response(request, &authorize(rules, request.request()).err()?),
    };
    if let Some(origin) = allowed_origin(request) {
        // Without this CORS header, a page that another node serves could not read the error response.
        answer.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    answer.headers_mut().append(VARY, HeaderValue::from_static("Origin"));
    Some(answer)
}

/// Returns whether a route is protected without `--tokens` too, and takes no credential that has crossed a network in clear text.
fn is_private(request: &HttpRequest) -> bool {
    let has_private_routes =
        || request.app_data::<Arc<Application>>().is_some_and(|application| application.has_private_routes);
    operator_path(request).is_some() || (!is_loopback(request.app_config().local_addr()) && has_private_routes())
}

/// Returns the node's rules, if they cover this request.
fn rules_for(request: &HttpRequest) -> Option<&AccessRules> {
    let rules = request.app_data::<Arc<AccessRules>>()?;
    (rules.tokens.is_some() || is_private(request)).then_some(rules)
}

fn authorize(rules: &AccessRules, request: &HttpRequest) -> Result<(), InvalidRequest> {
    let Some(needed) = role_of(request) else { return Ok(()) };
    // The link of `dev` also lets people stop the nodes on the page.
    let is_game = operator_path(request) == Some("/raft/chaos") && rules.is_page_token(bearer_token(request));
    check_sender(rules, request, if is_game { Role::Read } else { needed }, is_private(request))
}

fn check_sender(
    rules: &AccessRules,
    request: &HttpRequest,
    needed: Role,
    is_private: bool,
) -> Result<(), InvalidRequest> {
    let is_exposed = is_private && request.conn_data::<Encrypted>().is_none() && !is_from_loopback(request);
    if is_exposed && !rules.is_insecure {
        return Err(InvalidRequest::NeedsTls);
    }
    let holder = rules.holder_with_role(bearer_token(request), request.conn_data(), needed);
    let holder = if rules.is_insecure && rules.tokens.is_none() { holder.ok() } else { Some(holder?) };
    if is_exposed || holder.is_none() {
        rules.count_insecure_request();
    }
    if let (Some(holder), Role::Administer | Role::Backup) = (holder, needed) {
        crate::log::info!("{} sends {} {}", holder.name, request.method(), request.match_info().as_str());
    }
    Ok(())
}

/// Returns whether a request may use one of the library's routes for operators. The node has checked those below its own scope. But
/// an application may have added them a second time, among its public routes.
pub(super) fn is_from_operator(request: &HttpRequest) -> bool {
    let is_admitted = |rules: &Arc<AccessRules>| check_sender(rules, request, Role::Administer, true).is_ok();
    operator_path(request).is_some() || request.app_data::<Arc<AccessRules>>().is_some_and(is_admitted)
}

/// For a request with a long answer, returns a future that is ready when the access list does not allow it any more.
pub(super) fn revocation(request: &HttpRequest) -> Option<LocalBoxFuture<'static, ()>> {
    let rules = request.app_data::<Arc<AccessRules>>()?;
    let mut changes = rules.tokens.as_ref()?.changes();
    let needed = role_of(request)?;
    let token = bearer_token(request).map(str::to_owned);
    let certificate = request.conn_data().cloned();
    let rules = Arc::clone(rules);
    Some(Box::pin(async move {
        while rules.holder_with_role(token.as_deref(), certificate.as_ref(), needed).is_ok() {
            changes.changed().await.expect("the list that sends them is held here");
        }
    }))
}

fn bearer_token(request: &HttpRequest) -> Option<&str> {
    request.headers().get(AUTHORIZATION).map(|header| token_in(header.as_bytes()))
}

fn refusal_response(request: &ServiceRequest, problem: &InvalidRequest) -> HttpResponse {
    let mut answer = problem.error_response();
    if answer.status() == actix_web::http::StatusCode::UNAUTHORIZED {
        // RFC 6750, 3.1: only a request that had a token is told an error.
        let error =
            if matches!(problem, InvalidRequest::UnknownToken { .. }) { r#", error="invalid_token""# } else { "" };
        let realm = request.app_data::<Arc<Application>>().map_or("", |application| application.program.name);
        if let Ok(challenge) = HeaderValue::try_from(format!("Bearer realm={realm:?}{error}")) {
            answer.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        }
    }
    answer
}

pub(super) fn has_tokens(request: &ServiceRequest) -> bool {
    request.app_data::<Arc<AccessRules>>().is_some_and(|rules| rules.tokens.is_some())
}

pub(super) fn needs_token(request: &ServiceRequest) -> bool {
    rules_for(request.request()).is_some() && role_of(request.request()).is_some()
}

pub(super) fn is_preflight(request: &ServiceRequest) -> bool {
    request.method() == Method::OPTIONS && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD)
}

/// Answers the question of a browser whether a page of another node may send a token.
fn cors_preflight_response(request: &ServiceRequest) -> Option<HttpResponse> {
    if allowed_origin(request).is_none() || !is_preflight(request) {
        return None;
    }
    let mut answer = HttpResponse::NoContent();
    answer
        .insert_header((ACCESS_CONTROL_ALLOW_HEADERS, "authorization"))
        .insert_header((ACCESS_CONTROL_MAX_AGE, "600"));
    Some(answer.finish())
}

/// Returns the origin of the page that sends a request, if it may read this node.
pub(super) fn allowed_origin(request: &ServiceRequest) -> Option<HeaderValue> {
    let origin = request.headers().get(ORIGIN)?;
    let page = request.app_data::<PageOptions>()?;
    origin.to_str().is_ok_and(|origin| page.allows(origin)).then(|| origin.clone())
}

#[cfg(test)]
mod tests {
    use actix_web::http::StatusCode;
    use actix_web::middleware::from_fn;
    use actix_web::test::{TestRequest, call_service, init_service, read_body};
    use actix_web::{App, web};

    use super::super::middleware;
    use super::super::paths::OnApplicationPort;
    use super::*;
    use crate::access::{AccessList, ReloadableAccessList};

    #[test]
    fn unknown_routes_of_operators_need_administrator() {
        let read = Some(Role::Read);
        let write = Some(Role::Write);
        let administer = Some(Role::Administer);
        for (method, path, role) in [
            (Method::GET, "/", None),
            (Method::HEAD, "/health/live", None),
            (Method::GET, "/health/ready/", None),
            (Method::GET, "/kv/x", read),
            (Method::PUT, "/kv/x", write),
            (Method::POST, "/kv/x/cas", write),
            (Method::GET, "/raft/status", read),
            (Method::GET, "/raft/events/", read),
            (Method::POST, "/raft/chaos", administer),
            (Method::POST, "/raft/membership", administer),
            (Method::GET, "/raft/backup", Some(Role::Backup)),
            (Method::GET, "/raft/new", administer),
            (Method::POST, "/", administer),
            (Method::GET, "//", read),
        ] {
            let request = TestRequest::with_uri(path).method(method.clone()).to_http_request();
            assert_eq!(required_role(&request, None), role, "{method} {path}");
        }
    }

    fn documents(method: &str, path: &str) -> Option<Role> {
        let closes_account = path.starts_with("/accounts/") && path.split('/').nth(3) == Some("close");
        match path {
            _ if closes_account || (method == "GET" && path.starts_with("/documents/private/")) => {
                Some(Role::Administer)
            }
            "/" | "/café" | "/open" => None,
            _ => (!path.starts_with("/documents/")).then_some(Role::Read),
        }
    }

    #[test]
    fn socket_needs_the_role_of_a_change() {
        let public_reads = |method: &str, _: &str| (method != "GET").then_some(Role::Write);
        let socket = TestRequest::get().uri("/chat").insert_header((UPGRADE, "websocket")).to_http_request();
        assert_eq!(required_role(&socket, Some(&public_reads)), Some(Role::Write));
        assert_eq!(required_role(&socket, None), Some(Role::Write));
    }

    #[test]
    fn no_spelling_of_a_path_lowers_its_role() {
        let role = |request: TestRequest, path| required_role(&request.uri(path).to_http_request(), Some(&documents));
        for path in [
            "/documents/private/plan",
            "/documents/private%2Fplan",
            "/documents/private%2fplan",
            "/documents/private%252Fplan",
            "/documents/private%%32Fplan",
            "/documents/%70rivate/plan",
            "/documents//private/plan",
            "/documents/%2Fprivate/plan",
            "//documents/private/plan",
            "/documents/./private/plan",
            "/documents/public/../private/plan",
            "/documents/public/%2E%2e%2Fprivate/plan",
            "/documents/private/../plan",
            "/documents//private/../plan",
            "/../documents/private/plan",
            "http://localhost/documents/private/plan",
            "/accounts/a%2Fb/close",
        ] {
            for method in [Method::GET, Method::HEAD] {
                let request = || TestRequest::default().method(method.clone());
                assert_eq!(role(request(), path), Some(Role::Administer), "{method} {path}");
                assert_eq!(
                    role(request().app_data(OnApplicationPort), path),
                    Some(Role::Administer),
                    "{method} {path}"
                );
            }
        }
        for path in ["/documents/public/a%2Fb", "/documents//public/.plan", "/documents/100%25", "/caf%C3%A9", "/open/"]
        {
            assert_eq!(role(TestRequest::get(), path), None, "{path}");
        }
        // On its own port, the application has all paths, and a router that may not decode them.
        for (path, needed) in [("/", None), ("/health/live", Some(Role::Read)), ("/%6Fpen", Some(Role::Read))] {
            assert_eq!(role(TestRequest::get().app_data(OnApplicationPort), path), needed, "{path}");
        }
    }

    #[actix_rt::test]
    async fn request_without_role_is_refused_with_reason() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("tokens");
        let lines = [AccessList::line(Role::Read, "r", "grafana"), AccessList::line(Role::Administer, "a", "ada")];
        std::fs::write(&path, lines.join("\n")).expect("a temporary directory");
        let tokens = Some(Arc::new(ReloadableAccessList::open(&path).expect("a list")));
        let guard = Arc::new(AccessRules { tokens, ..AccessRules::default() });
        let page = PageOptions::default().node(2, "http://b:8101");
        let app = App::new().app_data(guard).app_data(page).wrap(from_fn(middleware::check_request));
        let app = init_service(app.default_service(web::to(HttpResponse::Ok))).await;
        let remote = "10.0.0.9:1".parse().expect("an address");
        let bearer = |token: &str| ("authorization", format!("Bearer {token}"));

        for (request, status, error) in [
            (TestRequest::get().uri("/health/live"), 200, ""),
            (TestRequest::get().uri("/kv/x"), 401, "token_missing"),
            (TestRequest::get().uri("/kv/x").insert_header(bearer("x")), 401, "token_unknown"),
            (TestRequest::get().uri("/kv/x").insert_header(("authorization", "Basic r")), 401, "token_unknown"),
            (TestRequest::get().uri("/kv/x").insert_header(bearer("r")), 200, ""),
            (TestRequest::put().uri("/kv/x").insert_header(bearer("r")), 403, "role_missing"),
            (TestRequest::get().uri("/%72aft/backup").insert_header(bearer("r")), 403, "role_missing"),
            (TestRequest::post().uri("/raft/membership").insert_header(bearer("a")), 200, ""),
            (TestRequest::get().uri("/raft/backup").insert_header(bearer("a")).peer_addr(remote), 401, "needs TLS"),
            (TestRequest::get().uri("/kv/x").insert_header(bearer("r")).peer_addr(remote), 200, ""),
            (
                TestRequest::get().uri("/chat").insert_header(bearer("r")).insert_header((UPGRADE, "websocket")),
                403,
                "role_missing",
            ),
        ] {
            let response = call_service(&app, request.to_request()).await;
            assert_eq!(response.status().as_u16(), status, "{error}");
            let challenge = response.headers().get(WWW_AUTHENTICATE).and_then(|value| value.to_str().ok());
            let is_invalid = challenge.map(|challenge| challenge.contains("error=\"invalid_token\""));
            assert_eq!(is_invalid, (status == 401).then_some(error == "token_unknown"));
            let body = read_body(response).await;
            assert!(std::str::from_utf8(&body).expect("text").contains(error), "{body:?}");
        }

        // The page of another node first asks whether it may send a token.
        let ask = |origin: &'static str| {
            let request = TestRequest::default().method(Method::OPTIONS).uri("/raft/events");
            request.insert_header((ORIGIN, origin)).insert_header((ACCESS_CONTROL_REQUEST_METHOD, "GET")).to_request()
        };
        let allowed = call_service(&app, ask("http://b:8101")).await;
        assert_eq!(allowed.status(), StatusCode::NO_CONTENT);
        assert_eq!(
            allowed.headers().get(ACCESS_CONTROL_ALLOW_ORIGIN),
            Some(&HeaderValue::from_static("http://b:8101"))
        );
        let foreign = call_service(&app, ask("http://evil.example")).await;
        assert_eq!(foreign.status(), StatusCode::UNAUTHORIZED);
        assert!(!foreign.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN));
    }
}
