//! An application that decides by itself which web pages may use its routes.

use actix_cors::Cors;
use actix_web::middleware::{Condition, NormalizePath};
use actix_web::{HttpRequest, HttpServer, web};
use clap::Parser;
use raft_actor_server::{NodeOptions, Role, Server};
use raft_test_clusters::{PendingResponse, Process, Program, service_args};

use super::Site;
use super::services::{Sum, add, send};

const TEST: &str = "protections::own_origins::only_the_call_lets_other_pages_use_the_routes_of_the_application";

const SWITCHES: &str = "OWN_ORIGINS_SWITCHES";
const FOREIGN: (&str, &str) = ("Origin", "https://ada.shop.test");
const UNKNOWN_HOST: (&str, &str) = ("Host", "ada.shop.test");
const PREFLIGHT: (&str, &str) = ("Access-Control-Request-Method", "PUT");
const REFUSED: &str = "403 foreign_page";

fn is_on(switch: &str) -> bool {
    std::env::var(SWITCHES).is_ok_and(|all| all.split(' ').any(|on| on == switch))
}

fn routes(app: &mut web::ServiceConfig) -> &mut web::ServiceConfig {
    let socket = async |http: HttpRequest, body: web::Payload| actix_ws::handle(&http, body).map(|(answer, ..)| answer);
    let customers = Cors::default().allowed_origin_fn(|origin, _| origin.as_bytes().ends_with(b".shop.test"));
    app.service(web::scope("/api").wrap(customers.allow_any_method()).route("/add", web::put().to(add)))
        .route("/socket", web::get().to(socket))
        .route("/{other:.*}", web::to(async || "own"))
}

#[actix_web::main]
async fn run(args: Vec<std::ffi::OsString>) {
    let server = Server::new("sum", |_| Ok(Sum::default())).routes(routes);
    let server = server.roles(|_, path| (path == "/private" || is_on("private")).then_some(Role::Write));
    let server = if is_on("pass") { server.pass_preflights() } else { server };
    let server = if is_on("own") { server.without_origin_check() } else { server };
    if is_on("service") {
        let (config, ()) = server.read_config(args, Vec::new()).expect("valid");
        return server.run_config(config, (), None).await.expect("it runs until SIGTERM");
    }
    let node = server.embed(NodeOptions::parse_from(args), "/admin").await.expect("a start");
    let shared = node.clone();
    let app = move || {
        let app = shared.app().wrap(Condition::new(is_on("normalize"), NormalizePath::trim()));
        app.wrap(Condition::new(is_on("permissive"), Cors::permissive()))
    };
    node.run(HttpServer::new(app).workers(1)).await.expect("it runs until SIGTERM");
}

fn start(site: &Site, switches: &str, more: &str) -> Process {
    let mut program = site.node(Program::test(TEST), more);
    program.variables.insert(SWITCHES.into(), switches.into());
    program.args.drain(..usize::from(!switches.contains("service")));
    program.serving()
}

/// Returns the status of the answer to a request such as `GET /`, and the origin that may read it.
fn status_and_reader(site: &Site, request: &str, headers: &[(&str, &str)]) -> String {
    let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let request = format!("{request} HTTP/1.1\r\nHost: node\r\n{headers}\r\n");
    let answer = PendingResponse::send(&site.client(), &request).read_response("\r\n\r\n");
    let reader = answer.lines().find_map(|line| line.strip_prefix("access-control-allow-origin: "));
    format!("{} {}", answer.split(' ').nth(1).expect("a status"), reader.unwrap_or("-"))
}

fn open_socket(site: &Site, path: &str) -> String {
    let upgrade = [("Connection", "Upgrade"), ("Upgrade", "websocket")];
    let handshake = [("Sec-WebSocket-Version", "13"), ("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")];
    status_and_reader(site, &format!("GET {path}"), &[&upgrade[..], &handshake, &[FOREIGN]].concat())
}

#[test]
fn only_the_call_lets_other_pages_use_the_routes_of_the_application() {
    if let Some(args) = service_args() {
        return run(args);
    }
    for (switches, change, socket, preflight) in
        [("", REFUSED, "403 -", "204 -"), ("own", "200 own", "101 -", "200 https://ada.shop.test")]
    {
        let site = Site::new();
        let _application = start(&site, switches, "");
        for header in [FOREIGN, ("Origin", "null"), ("Sec-Fetch-Site", "cross-site"), UNKNOWN_HOST] {
            assert_eq!(send(&site.client(), "POST", "/callback", "", &[header]), change, "{switches} {header:?}");
        }
        assert_eq!(open_socket(&site, "/socket"), socket, "{switches}");
        assert_eq!(status_and_reader(&site, "OPTIONS /api/add", &[FOREIGN, PREFLIGHT]), preflight, "{switches}");
    }
}

#[test]
fn routes_for_operators_stay_checked_under_every_spelling() {
    for (switches, with_two_slashes) in [("own", "200 own"), ("own normalize permissive", REFUSED)] {
        let site = Site::new();
        let _application = start(&site, switches, "");
        for (path, expected) in [
            ("/admin/raft/snapshot", REFUSED),
            ("/admin/raft/init", REFUSED),
            ("/admin/raft/unknown", REFUSED),
            ("/%61dmin/%72aft/snapshot", REFUSED),
            ("/admin", REFUSED),
            ("/admin//raft/snapshot", with_two_slashes),
            ("//admin/raft/snapshot", with_two_slashes),
            ("/admin/raft%2Fsnapshot", "200 own"),
            ("/admin/users", "200 own"),
            ("/admin/rafting", "200 own"),
            ("/administration/raft/snapshot", "200 own"),
            ("/shop/admin/raft/snapshot", "200 own"),
            ("/raft/snapshot", "200 own"),
        ] {
            for header in [FOREIGN, UNKNOWN_HOST] {
                assert_eq!(send(&site.client(), "POST", path, "", &[header]), expected, "{switches} {path} {header:?}");
            }
        }
        assert_eq!(send(&site.client(), "GET", "/admin/raft/status", "", &[UNKNOWN_HOST]), REFUSED, "{switches}");
        assert_eq!(send(&site.client(), "GET", "/admin/raft/backup", "", &[FOREIGN]), REFUSED, "{switches}");
        assert!(open_socket(&site, "/admin/raft/events").starts_with("403"), "{switches}");
    }
}

#[test]
fn application_alone_decides_who_reads_its_answers() {
    let site = Site::new();
    let _application = start(&site, "own", "--allow-origin https://dashboard.test");
    let dashboard = ("Origin", "https://dashboard.test");
    for (request, headers, expected) in [
        ("GET /other", &[dashboard][..], "200 -"),
        ("OPTIONS /api/add", &[dashboard, PREFLIGHT], "400 -"),
        ("GET /admin/raft/status", &[dashboard], "200 https://dashboard.test"),
        ("GET /admin/raft/status", &[FOREIGN], "200 -"),
        ("POST /admin/raft/snapshot", &[dashboard], "403 -"),
    ] {
        assert_eq!(status_and_reader(&site, request, headers), expected, "{request} {headers:?}");
    }
    let json = ("Content-Type", "application/json");
    assert_eq!(send(&site.client(), "PUT", "/api/add", "5", &[FOREIGN, json]), "200 5");
}

#[test]
fn tokens_are_still_required() {
    let site = Site::new();
    site.succeed("$CTL token administer ada --tokens tokens > ada");
    let _application = start(&site, "own", "--tokens tokens --allow-origin https://dashboard.test");
    let token = format!("Bearer {}", site.succeed("cat ada").trim());
    let token = ("Authorization", token.as_str());
    let dashboard = ("Origin", "https://dashboard.test");
    for (method, path, headers, expected) in [
        ("POST", "/private", &[FOREIGN][..], "401 token_missing"),
        ("POST", "/private", &[FOREIGN, token], "200 own"),
        ("OPTIONS", "/private", &[FOREIGN, PREFLIGHT], "401 token_missing"),
        ("OPTIONS", "/private", &[dashboard, PREFLIGHT], "204 "),
        ("OPTIONS", "/public", &[FOREIGN, PREFLIGHT], "200 own"),
        ("OPTIONS", "/public", &[dashboard, PREFLIGHT], "200 own"),
        ("POST", "/admin/raft/snapshot", &[], "401 token_missing"),
        ("POST", "/admin/raft/snapshot", &[FOREIGN, token], REFUSED),
    ] {
        assert_eq!(send(&site.client(), method, path, "", headers), expected, "{method} {path} {headers:?}");
    }
}

#[test]
fn cors_of_a_scope_decides_the_preflights_of_routes_with_tokens_if_they_are_passed() {
    for (switches, expected) in [("own private", "401 -"), ("own private pass", "200 https://ada.shop.test")] {
        let site = Site::new();
        site.succeed("$CTL token write web --tokens tokens");
        let _application = start(&site, switches, "--tokens tokens");
        assert_eq!(status_and_reader(&site, "OPTIONS /api/add", &[FOREIGN, PREFLIGHT]), expected, "{switches}");
        assert_eq!(status_and_reader(&site, "OPTIONS /other", &[FOREIGN, PREFLIGHT]), "401 -", "{switches}");
    }
}

/// A form of another site can send text that is valid JSON, but not the content type of JSON.
#[test]
fn service_without_the_check_takes_no_form_for_json() {
    let site = Site::new();
    let _service = start(&site, "service own", "");
    let add = |kind| send(&site.client(), "PUT", "/api/add", "5", &[FOREIGN, ("Content-Type", kind)]);
    assert_eq!(["text/plain", "application/json"].map(add), ["400 bad_json", "200 5"]);
    assert_eq!(send(&site.client(), "POST", "/raft/snapshot", "", &[FOREIGN]), REFUSED);
}
