//! The protections of other services than `raft-kv`, and of their own ports. A service runs in a further process of this test
//! program.

use std::net::SocketAddr;

use actix_web::{HttpRequest, web};
use axum::extract::{Extension, Path};
use axum::routing::{get, post};
use raft_actor::prelude::*;
use raft_actor_server::{Role, RunningNode, Server};
use raft_test_clusters::{Client, DEADLINE, PendingResponse, Process, Program, eventually, service_args};
use serde::{Deserialize, Serialize};

use super::{Site, TLS};
use crate::examples::example_path;

const SERVICE_TEST: &str = "protections::services::retry_headers_are_honoured_or_refused";
/// Has the kind of the service.
const KIND_VARIABLE: &str = "PROTECTED_SERVICE_KIND";
const ONCE: [(&str, &str); 2] = [("Raft-Client-Id", "till-7"), ("Raft-Sequence", "1")];

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Sum(u64);

impl StateMachine for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, amount: u64) -> u64 {
        self.0 += amount;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

pub(super) async fn add(raft: RaftHandle<Sum>, amount: web::Json<u64>) -> actix_web::Result<String> {
    Ok(raft.with_timeout(DEADLINE).apply_once(*amount).await?.to_string())
}

async fn add_once(raft: RaftHandle<Sum>, http: HttpRequest, amount: web::Json<u64>) -> actix_web::Result<String> {
    let [client, sequence] =
        ONCE.map(|(name, _)| http.headers().get(name).and_then(|value| value.to_str().ok()).expect(name));
    Ok(raft.with_timeout(DEADLINE).write_once(client, sequence.parse().expect("a number"), *amount).await?.to_string())
}

/// Honours the headers for the payment. The writes around it are harmless to repeat.
async fn pay(raft: RaftHandle<Sum>, http: HttpRequest, amount: web::Json<u64>) -> actix_web::Result<String> {
    add(raft.clone(), web::Json(0)).await?;
    let sum = add_once(raft.clone(), http, amount).await?;
    add(raft, web::Json(0)).await?;
    Ok(sum)
}

fn router(node: RunningNode<Sum>) -> axum::Router {
    let add = |amount: String| async move {
        let sum = node.raft().with_timeout(DEADLINE).apply_once(amount.parse().expect("a number")).await;
        sum.expect("a leader").to_string()
    };
    axum::Router::new()
        .route("/", get(|Extension(peer): Extension<SocketAddr>| async move { peer.ip().to_string() }))
        .route("/add", post(add))
        .route("/echo", post(|body: axum::body::Body| async { body }))
        .route("/documents/{*name}", get(|Path(name): Path<String>| async { name }))
}

fn run_service(args: Vec<std::ffi::OsString>) {
    let server = Server::new("sum", |_| Ok(Sum::default()))
        .routes(|app| app.route("/add", web::post().to(add)).route("/once", web::post().to(add_once)))
        .routes(|app| app.route("/pay", web::post().to(pay)))
        .routes(|app| app.route("/documents/{name:.*}", web::to(|name: web::Path<String>| async { name.into_inner() })))
        .roles(|method, path| match method {
            "GET" if path.starts_with("/documents/private/") => Some(Role::Administer),
            "GET" | "HEAD" => None,
            _ => Some(Role::Write),
        });
    let server = match std::env::var(KIND_VARIABLE).as_deref() {
        Ok("listener") => server.serve(|port, node| axum::serve(port, router(node))),
        _ => server.serve_http(router).retry_headers(|_, path| ["/once", "/pay"].contains(&path)),
    };
    let (config, ()) = server.read_config(args, Vec::new()).expect("valid");
    let log = raft_actor_server::output::log_to_stderr("warn");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(server.run_config(config, (), Some(log.lines()))).expect("it runs until SIGTERM");
}

/// Starts the service. The kind `listener` accepts the connections of its port itself.
fn start(site: &Site, kind: &str, more: &str) -> Process {
    let mut service = site.node(Program::test(SERVICE_TEST), more);
    service.set("--app", site.cluster.ports.app(0)).variables.insert(KIND_VARIABLE.into(), kind.into());
    service.serving()
}

/// Returns the status, and the code of the error or else the body.
pub(super) fn send(client: &Client, method: &str, path: &str, body: &str, headers: &[(&str, &str)]) -> String {
    let answer = client.send_with(method, path, body.as_bytes(), headers).expect("an answer");
    format!("{} {}", answer.status, answer.json()["error"].as_str().unwrap_or(&answer.text))
}

#[test]
fn retry_headers_are_honoured_or_refused() {
    if let Some(args) = service_args() {
        return run_service(args);
    }
    let site = Site::new();
    let _service = start(&site, "protected", "");
    let [http, app] = [site.client(), site.cluster.ports.app_client(0)];
    for (client, path) in [(&http, "/add"), (&app, "/add"), (&http, "/raft/snapshot"), (&http, "/raft/init")] {
        for headers in [&ONCE[..], &ONCE[..1], &ONCE[1..]] {
            assert_eq!(send(client, "POST", path, "5", headers), "400 bad_precondition", "{path}");
        }
    }
    assert_eq!(["/once", "/once", "/pay"].map(|path| send(&http, "POST", path, "5", &ONCE)), ["200 5"; 3]);
    assert_eq!(send(&http, "GET", "/documents/plan", "", &ONCE), "200 plan", "a read is safe to retry");
}

#[test]
fn bank_refuses_retry_headers() {
    let site = Site::new();
    let mut bank = site.node(Program::server(example_path("bank")), "");
    bank.restart();
    let client = site.client();
    let deposit = r#"{"amount":5}"#;
    eventually("the bank serves", || {
        client.send("GET", "/accounts/ada", b"").ok().filter(|answer| answer.status == 200)
    });
    assert_eq!(send(&client, "POST", "/accounts/ada/deposit", deposit, &ONCE), "400 bad_precondition");
    assert_eq!(send(&client, "POST", "/accounts/ada/deposit", deposit, &[]), r#"200 {"balance":5}"#);
}

#[test]
fn program_that_names_no_route_refuses_retry_headers_and_is_told_of_its_open_port() {
    let site = Site::new();
    site.succeed("$CTL token write shop --tokens tokens > shop");
    let service = start(&site, "listener", "--tokens tokens");
    let bearer = format!("Bearer {}", site.succeed("cat shop").trim());
    let headers = [ONCE[0], ONCE[1], ("Authorization", &bearer)];
    for path in ["/add", "/once"] {
        assert_eq!(send(&site.client(), "POST", path, "5", &headers), "400 bad_precondition", "{path}");
    }
    assert_eq!(send(&site.cluster.ports.app_client(0), "POST", "/add", "1", &[]), "200 1");
    let warning = format!("does not protect {} (--app)", site.cluster.ports.app(0));
    eventually(&warning, || service.printed().contains(&warning).then_some(()));
}

#[test]
fn application_port_keeps_foreign_pages_out_and_survives_a_restart() {
    let site = Site::new();
    let mut service = start(&site, "protected", "--allow-chaos");
    let app = site.cluster.ports.app_client(0);
    assert_eq!(send(&app, "POST", "/add", "5", &[("Origin", "http://other.test")]), "403 foreign_page");
    for path in ["/", "/health/live"] {
        assert_eq!(send(&app, "GET", path, "", &[("Host", "other.test")]), "403 foreign_page");
    }
    assert_eq!(send(&app, "GET", "/", "", &[]), "200 127.0.0.1");
    assert_eq!(send(&app, "GET", "/raft/status", "", &[]), "404 ");
    assert_eq!(send(&app, "POST", "/add", "5", &[]), "200 5");
    assert!(send(&app, "POST", "/add", "no number", &[]).starts_with("500 "));
    let long = "0123456789".repeat(20_000);
    assert!(send(&app, "POST", "/echo", &long, &[]) == format!("200 {long}"));
    let head =
        PendingResponse::send(&app, "HEAD /documents/plan HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").answer();
    assert!(head.contains("content-length: 4\r\n") && head.contains("content-type: text/plain"), "{head}");

    let act = |act| {
        let body = format!(r#"{{"act":"{act}"}}"#);
        assert!(
            send(&site.client(), "POST", "/raft/chaos", &body, &[("Content-Type", "application/json")])
                .starts_with("200")
        );
    };
    act("stop");
    assert_eq!(send(&app, "GET", "/", "", &[]), "503 node_stopped");
    act("resume");
    assert_eq!(send(&app, "POST", "/add", "1", &[]), "200 6");
    assert!(service.terminate().success() && !service.printed().contains("does not protect"), "{}", service.printed());
}

#[test]
fn https_and_roles_cover_both_ports() {
    let site = Site::with_certificates();
    site.succeed("$CTL token administer ada --tokens tokens > ada");
    let _service = start(&site, "protected", &format!("{TLS} --https --tokens tokens"));
    let tls = site.client_tls();
    let agent =
        ureq::Agent::config_builder().tls_config(tls).http_status_as_error(false).proxy(None).build().new_agent();
    let ada = format!("Bearer {}", site.succeed("cat ada").trim());
    for address in [site.cluster.ports.http(0), site.cluster.ports.app(0)] {
        let status = |method, bearer: Option<&String>, path: &str| {
            let request = ureq::http::Request::builder().method(method).uri(format!("https://{address}{path}"));
            let request = bearer.into_iter().fold(request, |request, bearer| request.header("Authorization", bearer));
            agent.run(request.body(()).expect("a valid request")).expect("an answer").status().as_u16()
        };
        let plain = Client::new(&format!("http://{address}"));
        assert!(plain.send("GET", "/documents/plan", b"").is_err(), "there is no plain HTTP");
        assert_eq!([status("GET", None, "/documents/public%2Fplan"), status("DELETE", None, "/add")], [200, 401]);
        for name in ["private/plan", "private%2Fplan", "/private/plan", "a/../private/plan"] {
            let requests = [("GET", None), ("HEAD", None), ("GET", Some(&ada))];
            let statuses = requests.map(|(method, bearer)| status(method, bearer, &format!("/documents/{name}")));
            assert_eq!(statuses, [401, 401, 200], "{name}");
        }
    }
}

#[test]
fn refused_json_of_the_application_gets_a_short_answer() {
    let site = Site::new();
    let _service = start(&site, "protected", "");
    let answer =
        site.client().send("POST", "/add", format!("\"{}\"", "\x7f".repeat(1 << 20)).as_bytes()).expect("an answer");
    assert!(answer.status == 400 && answer.text.len() < 400, "{} with {} bytes", answer.status, answer.text.len());
}

#[test]
fn long_transaction_is_told_its_own_limit() {
    let site = Site::new();
    let _node = site.start("");
    let request = "POST /txn HTTP/1.1\r\nHost: a\r\nContent-Length: 12582913\r\n\r\n";
    let answer = PendingResponse::send(&site.client(), request).read_response("}");
    assert!(answer.contains("too_large") && answer.contains("more than 12582912 bytes of JSON"), "{answer}");
}
