//! The middleware of an application that embeds its node.

use std::time::Duration;

use actix_web::body::{BoxBody, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::error::{ErrorTooManyRequests, ErrorUnauthorized};
use actix_web::middleware::{Condition, Next, from_fn};
use actix_web::{Result, web};
use clap::Parser;
use raft_actor::prelude::*;
use raft_actor_server::{EmbeddedError, NodeOptions, Server};
use raft_test_clusters::{Client, Process, ProcessCluster, Program, eventually, service_args};

use super::Site;
use super::services::send;

const TEST: &str = "protections::embedded_middleware::limiter_of_a_scope_lets_the_operator_found_the_cluster";

// The guide's code begins.
#[replicated]
#[derive(Default)]
struct Limiter {
    used: StateMap<String, u32>,
    windows: Timers<limiter::Reset>,
}

#[handlers]
impl Limiter {
    fn admit(&mut self, client: String, ctx: &mut ApplyContext<'_>) -> bool {
        let used = self.used.entry(client.clone()).or_default();
        if *used == 0 {
            self.windows.set(limiter::Reset { client }, Duration::from_secs(60), ctx);
        }
        *used += 1;
        *used <= 10
    }

    fn reset(&mut self, client: String) {
        self.used.remove(&client);
    }
}

async fn limit(limiter: RaftHandle<Limiter>, request: ServiceRequest, next: Next<BoxBody>) -> Result<ServiceResponse> {
    let client = request.peer_addr().map(|address| address.ip().to_string()).unwrap_or_default();
    if !limiter.admit(client).await? {
        return Ok(request.error_response(ErrorTooManyRequests("slow down")));
    }
    next.call(request).await
}

fn routes(app: &mut web::ServiceConfig) {
    app.service(web::scope("").wrap(from_fn(limit)).route("/hello", web::get().to(async || "hello")));
}
// The guide's code ends.

async fn require_login(request: ServiceRequest, next: Next<impl MessageBody + 'static>) -> Result<ServiceResponse> {
    if !request.headers().contains_key("Login") {
        return Err(ErrorUnauthorized("log in"));
    }
    Ok(next.call(request).await?.map_into_boxed_body())
}

#[derive(Parser)]
struct Options {
    #[arg(long)]
    login: bool,
    #[arg(long)]
    own_origins: bool,
    #[command(flatten)]
    node: NodeOptions,
}

#[actix_web::main]
async fn run(Options { login, own_origins, node }: Options) -> Result<(), EmbeddedError> {
    let server = Server::new("hello", |_| Ok(Limiter::default()));
    let server = if own_origins { server.without_origin_check() } else { server };
    let node = server.embed(node, "/admin").await?;
    node.serve(move |node| node.app().configure(routes).wrap(Condition::new(login, from_fn(require_login)))).await
}

fn start(site: &Site, more: &str) -> Process {
    let mut application = site.node(Program::test(TEST), more);
    application.args.remove(0);
    application.serving()
}

/// Checks that the middleware fails for lack of a leader, and that the node itself answers the probes and the operator.
fn assert_only_the_application_fails(client: &Client) {
    let hello = client.send("GET", "/hello", b"").expect("an answer");
    assert_eq!(hello.status, 503, "{}", hello.text);
    for path in ["/admin/health/live", "/admin/raft/status", "/admin/raft/metrics", "/admin/"] {
        assert_eq!(client.send("GET", path, b"").expect("an answer").status, 200, "{path}");
    }
    assert_eq!(client.send("GET", "/admin/health/ready", b"").expect("an answer").status, 503);
}

#[test]
fn limiter_of_a_scope_lets_the_operator_found_the_cluster() {
    if let Some(args) = service_args() {
        return run(Options::parse_from(args)).expect("it runs until SIGTERM");
    }
    let site = Site::new();
    let _application = start(&site, "--join");
    let client = site.client();
    assert_only_the_application_fails(&client);
    site.succeed("$CTL --node $NODE/admin init");
    assert_eq!(client.served("GET", "/hello", "", &[]).text, "hello");
    eventually("the limit is reached", || (send(&client, "GET", "/hello", "", &[]) == "429 slow down").then_some(()));
    assert_eq!(client.served("GET", "/admin/health/ready", "", &[]).status, 200);
    site.succeed("$CTL --node $NODE/admin status");
}

#[test]
fn limiter_of_a_scope_lets_the_probes_pass_without_a_majority() {
    let mut cluster = ProcessCluster::new(Program::test(TEST), 300).with_founders(2, "");
    for node in &mut cluster.nodes {
        node.args.remove(0);
    }
    let mut cluster = cluster.started();
    assert_eq!(cluster.clients[0].served("GET", "/hello", "", &[]).text, "hello");
    cluster.nodes[1].kill();
    assert_only_the_application_fails(&cluster.clients[0]);
}

#[test]
fn middleware_of_the_app_guards_the_routes_for_operators() {
    for options in ["--login", "--login --own-origins"] {
        let site = Site::new();
        let _application = start(&site, options);
        let client = site.client();
        for (method, path) in [("GET", "/admin/raft/status"), ("POST", "/admin/raft/snapshot"), ("GET", "/hello")] {
            assert_eq!(send(&client, method, path, "", &[]), "401 log in", "{options} {path}");
            assert_eq!(client.served(method, path, "", &[("Login", "ada")]).status, 200, "{options} {path}");
        }
    }
}

#[test]
fn guide_shows_the_middleware_that_is_tested_here() {
    let (_, code) = include_str!("embedded_middleware.rs").split_once("code begins.\n").expect("the first comment");
    let (code, _) = code.split_once("// The guide's").expect("the second comment");
    let guide = include_str!("../../../../docs/guide/EMBEDDING.md");
    assert!(guide.contains(code), "EMBEDDING.md and this file must both have:\n{code}");
}
