//! A front end of another origin, in a real browser.

use std::sync::atomic::{AtomicU64, Ordering};

use actix_cors::Cors;
use actix_web::dev::{Payload, Service, ServiceResponse};
use actix_web::error::ErrorUnauthorized;
use actix_web::middleware::{Condition, DefaultHeaders, Logger, Next, from_fn};
use actix_web::{HttpRequest, HttpServer, web};
use clap::Parser;
use raft_actor_server::{NodeOptions, Server};
use raft_test_clusters::{Process, Program, service_args};

use super::services::{Sum, add, send};
use super::{Site, TLS};
use crate::tab::Tab;

const TEST: &str = "protections::front_ends::browser_obeys_cors_rules";

const SWITCHES: &str = "FRONT_END_SWITCHES";

fn is_on(switch: &str) -> bool {
    std::env::var(SWITCHES).is_ok_and(|all| all.split(' ').any(|on| on == switch))
}

fn cors() -> Cors {
    Cors::default().allow_any_origin().allow_any_header().allowed_methods(["PUT"])
}

/// Takes any method and no argument, so nothing but the node can keep it from running.
async fn count() -> String {
    static RUNS: AtomicU64 = AtomicU64::new(1);
    RUNS.fetch_add(1, Ordering::SeqCst).to_string()
}

#[actix_web::main]
async fn run(args: Vec<std::ffi::OsString>) {
    let server = Server::new("sum", |_| Ok(Sum::default())).routes(|app| {
        let scope = |path| {
            web::scope(path).route("/add", web::to(add)).route("/count", web::to(count)).default_service(web::to(count))
        };
        let link = async |http: HttpRequest| http.url_for_static("link").map(String::from);
        app.service(scope("/plain"))
            .service(scope("/cors").wrap(cors()).wrap(Logger::default()))
            .service(scope("/closed").wrap(Cors::default()))
            .service(scope("/async").wrap(from_fn(async |request, next: Next<_>| next.call(request).await)))
            .service(scope("/login").wrap_fn(|_, _| async { Err::<ServiceResponse, _>(ErrorUnauthorized("log in")) }))
            .service(scope("/no-body").wrap_fn(|mut request, next| {
                request.set_payload(Payload::None);
                next.call(request)
            }))
            .service(scope("/trusting").wrap_fn(|request, next| {
                assert!(request.app_data::<raft_actor::RaftHandle<Sum>>().is_some());
                next.call(request)
            }))
            .service(web::resource("/link").name("link").get(link))
            .route("/front", web::get().to(async || web::Html::new("<script>window.raft = true</script>")))
    });
    let server =
        server.roles(|_, path| (path != "/front" && !is_on("public")).then_some(raft_actor_server::Role::Write));
    let server = if is_on("pass") { server.pass_preflights() } else { server };
    let server = if is_on("headers") { server.without_default_cors() } else { server };
    if args[1] == "node" {
        let (config, ()) = server.read_config(args, Vec::new()).expect("valid");
        return server.run_config(config, (), None).await.expect("it runs until SIGTERM");
    }
    let node = server.embed(NodeOptions::parse_from(args), "/admin").await.expect("a start");
    let shared = node.clone();
    let app = move || {
        let cookies = Cors::default().allowed_origin("http://other.test").supports_credentials();
        let headers = DefaultHeaders::new().add(("Access-Control-Allow-Headers", "own"));
        let cors = Condition::new(is_on("cors"), if is_on("cookies") { cookies } else { cors() });
        shared.app().wrap(cors).wrap(Condition::new(is_on("headers"), headers))
    };
    node.run(HttpServer::new(app).workers(1)).await.expect("it runs until SIGTERM");
}

/// Returns the service, its token, and the origin of its front end, which is the node under another name.
fn service(site: &Site, switches: &str, more: &str) -> (Process, String, String) {
    site.succeed("$CTL token write web --tokens tokens > web");
    let origin = site.client().base().replace("127.0.0.1", "localhost");
    assert_ne!(origin, site.client().base());
    let mut service = site.node(Program::test(TEST), &format!("--allow-origin {origin} {more}"));
    service.variables.extend([(SWITCHES.into(), switches.into())]);
    service.args.drain(..usize::from(switches.contains("embedded")));
    (service.serving(), format!("Bearer {}", site.succeed("cat web").trim()), origin)
}

#[test]
fn browser_obeys_cors_rules() {
    if let Some(args) = service_args() {
        return run(args);
    }
    let requests = ["PUT /plain", "PUT /cors", "DELETE /cors", "PUT /async", "PUT /closed", "DELETE /plain"];
    for (switches, options, expected) in [
        ("pass", "--tokens tokens", ["5", "10", "blocked", "15", "blocked", "20", "401"]),
        ("", "", ["5", "10", "blocked", "15", "blocked", "20", "25"]),
        ("embedded pass", "--tokens tokens", ["5", "10", "blocked", "15", "blocked", "20", "401"]),
        // Here the middleware of the whole `App` comes first.
        ("embedded cors", "--tokens tokens", ["5", "10", "blocked", "15", "20", "blocked", "401"]),
    ] {
        let site = Site::new();
        let (_service, token, origin) = service(&site, switches, options);
        let Some(mut tab) = Tab::navigate(&format!("{origin}/front"), 800, 600) else { return };
        let requests = requests.iter().map(|request| (*request, &*token)).chain([("PUT /plain", "Bearer wrong")]);
        let answers = requests.map(|(request, token)| {
            let (method, scope) = request.split_once(' ').expect("two words");
            tab.get::<String>(&format!(
                "fetch('{}{scope}/add', {{ method: '{method}', body: '5', headers: {{ Authorization: '{token}', \
                 'Content-Type': 'application/json', 'Idempotency-Key': 'a' }} }})\
                 .then((answer) => answer.ok ? answer.text() : String(answer.status), () => 'blocked')",
                site.client().base()
            ))
        });
        assert_eq!(answers.collect::<Vec<_>>(), expected, "{switches} {options}");
    }
}

#[test]
fn preflight_without_token_runs_no_handler() {
    let site = Site::new();
    let (_service, token, origin) = service(&site, "pass", "--tokens tokens");
    let client = site.client();
    for path in ["/plain/count", "/plain/other", "/async/count", "/cors/count"] {
        // actix-cors passes a preflight on if it cannot read the method.
        let method = if path == "/cors/count" { "no method" } else { "PUT" };
        let ask = |origin| {
            send(&client, "OPTIONS", path, "", &[("Origin", origin), ("Access-Control-Request-Method", method)])
        };
        assert_eq!([ask(&origin), ask("http://other.test")], ["204 ", "401 token_missing"], "{path}");
    }
    let headers = [("Authorization", &*token), ("Origin", "http://other.test")];
    assert!(client.send_with("PUT", "/plain/count", b"", &headers).expect("an answer").text.contains("--allow-origin"));
    assert_eq!(send(&client, "PUT", "/plain/count", "", &headers[..1]), "200 1");
}

/// Returns the status and one header of the answer to a page. `OPTIONS` is the preflight of a `PUT`.
fn allowed(site: &Site, method: &str, path: &str, origin: &str, what: &str) -> String {
    let agent = ureq::Agent::config_builder().http_status_as_error(false).proxy(None).build().new_agent();
    let request = ureq::http::Request::builder().method(method).uri(format!("{}{path}", site.client().base()));
    let request = request.header("Origin", origin).header("Access-Control-Request-Method", "PUT");
    let answer = agent.run(request.body(()).expect("a request")).expect("an answer");
    let header = answer.headers().get(format!("access-control-allow-{what}"));
    format!("{} {}", answer.status().as_u16(), header.map_or("", |value| value.to_str().expect("text")))
}

#[test]
fn preflight_runs_no_handler_of_public_routes_or_behind_other_middleware() {
    let all = ["/plain", "/async", "/trusting", "/no-body"];
    for (switches, options, scopes, foreign) in [
        ("", "--tokens tokens", &all[..], "401 "),
        ("embedded public", "--tokens tokens", &all, "204 "),
        ("embedded", "", &all, "204 "),
        ("public pass", "--tokens tokens", &all[..2], "204 "),
    ] {
        let site = Site::new();
        let (_service, token, origin) = service(&site, switches, options);
        for scope in scopes {
            let ask = |origin| allowed(&site, "OPTIONS", &format!("{scope}/count"), origin, "methods");
            assert_eq!([ask(&origin), ask("http://other.test")], ["204 PUT", foreign], "{switches} {scope}");
        }
        assert_eq!(send(&site.client(), "PUT", "/plain/count", "", &[("Authorization", &token)]), "200 1");
        if switches == "public pass" {
            assert_eq!(allowed(&site, "OPTIONS", "/cors/count", "http://other.test", "methods"), "200 PUT");
        }
    }
}

#[test]
fn public_route_of_a_released_service_still_answers_the_preflights_of_other_origins() {
    let site = Site::new();
    let _service = service(&site, "public", "--tokens tokens");
    let ask = |path| allowed(&site, "OPTIONS", path, "http://other.test", "methods");
    assert_eq!(["/cors/count", "/async/count"].map(ask), ["200 PUT", "200 "]);
}

#[test]
fn page_can_read_the_refusal_of_a_login() {
    for (switches, options) in [("public pass", "--tokens tokens"), ("", "")] {
        let site = Site::new();
        let (_service, _, origin) = service(&site, switches, options);
        assert_eq!(allowed(&site, "OPTIONS", "/login/count", &origin, "methods"), "204 PUT");
        assert_eq!(allowed(&site, "GET", "/login/count", &origin, "origin"), format!("401 {origin}"));
    }
}

#[test]
fn only_the_origins_of_the_middleware_read_with_cookies() {
    let site = Site::new();
    let (_service, _, origin) = service(&site, "embedded cors cookies", "");
    let ask = |origin| allowed(&site, "GET", "/plain/count", origin, "origin");
    assert_eq!(
        [&origin, "http://other.test", "http://third.test"].map(ask),
        ["200 *", "200 http://other.test", "200 "]
    );
}

#[test]
fn middleware_of_the_app_adds_headers_to_a_preflight() {
    let site = Site::new();
    let (_service, _, origin) = service(&site, "embedded headers", "--tokens tokens");
    assert_eq!(allowed(&site, "OPTIONS", "/plain/count", &origin, "headers"), "204 own");
}

#[test]
fn links_have_the_scheme_of_the_port() {
    let site = Site::with_certificates();
    let _service = site.node(Program::test(TEST), &format!("{TLS} --https")).serving();
    let tls = site.client_tls();
    let agent = ureq::Agent::config_builder().tls_config(tls).proxy(None).build().new_agent();
    let url = format!("https://{}/link", site.cluster.ports.http(0));
    assert_eq!(agent.get(&url).call().expect("an answer").body_mut().read_to_string().expect("text"), url);
}
