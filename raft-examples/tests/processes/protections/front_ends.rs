//! A front end of another origin, in a real browser.

use std::sync::atomic::{AtomicU64, Ordering};

use actix_cors::Cors;
use actix_web::middleware::{Logger, Next, from_fn};
use actix_web::{HttpRequest, HttpServer, web};
use clap::Parser;
use raft_actor_server::{NodeOptions, Server};
use raft_test_clusters::{Process, Program, service_args};
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use super::services::{Sum, add, send};
use super::{Site, TLS};
use crate::tab::Tab;

const TEST: &str = "protections::front_ends::browser_sends_what_the_middleware_or_the_node_allows";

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
            .service(web::resource("/link").name("link").get(link))
            .route("/front", web::get().to(async || web::Html::new("<script>window.raft = true</script>")))
    });
    let server = server.roles(|_, path| (path != "/front").then_some(raft_actor_server::Role::Write));
    if args[1] == "node" {
        let (config, ()) = server.read_config(args, Vec::new()).expect("valid");
        return server.run_config(config, (), None).await.expect("it runs until SIGTERM");
    }
    let node = server.embed(NodeOptions::parse_from(args), "/admin").await.expect("a start");
    let shared = node.clone();
    node.run(HttpServer::new(move || shared.app().wrap(cors())).workers(1)).await.expect("it runs until SIGTERM");
}

/// Returns the service, its token, and the origin of its front end, which is the node under another name.
fn service(site: &Site, more: &str) -> (Process, String, String) {
    site.succeed("$CTL token write web --tokens tokens > web");
    let origin = site.client().base().replace("127.0.0.1", "localhost");
    assert_ne!(origin, site.client().base());
    let service = site.node(Program::test(TEST), &format!("--allow-origin {origin} {more}"));
    (service, format!("Bearer {}", site.succeed("cat web").trim()), origin)
}

#[test]
fn browser_sends_what_the_middleware_or_the_node_allows() {
    if let Some(args) = service_args() {
        return run(args);
    }
    let requests = ["PUT /plain", "PUT /cors", "DELETE /cors", "PUT /async", "PUT /closed", "DELETE /plain"];
    for (is_embedded, options, expected) in [
        (false, "--tokens tokens", ["5", "10", "blocked", "15", "blocked", "20", "401"]),
        (false, "", ["5", "10", "blocked", "15", "blocked", "20", "25"]),
        // Here the middleware of the whole `App` comes first.
        (true, "--tokens tokens", ["5", "10", "blocked", "15", "20", "blocked", "401"]),
    ] {
        let site = Site::new();
        let (mut service, token, origin) = service(&site, options);
        service.args.drain(..usize::from(is_embedded));
        let _service = service.serving();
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
        assert_eq!(answers.collect::<Vec<_>>(), expected, "{is_embedded} {options}");
    }
}

#[test]
fn preflight_without_token_runs_no_handler() {
    let site = Site::new();
    let (service, token, origin) = service(&site, "--tokens tokens");
    let (_service, client) = (service.serving(), site.client());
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

#[test]
fn links_have_the_scheme_of_the_port() {
    let site = Site::with_certificates();
    let _service = site.node(Program::test(TEST), &format!("{TLS} --https")).serving();
    let ca = Certificate::from_pem(site.succeed("cat certs/ca.pem").as_bytes()).expect("a certificate");
    let tls = TlsConfig::builder().root_certs(RootCerts::new_with_certs(&[ca])).build();
    let agent = ureq::Agent::config_builder().tls_config(tls).proxy(None).build().new_agent();
    let url = format!("https://{}/link", site.cluster.ports.http(0));
    assert_eq!(agent.get(&url).call().expect("an answer").body_mut().read_to_string().expect("text"), url);
}
