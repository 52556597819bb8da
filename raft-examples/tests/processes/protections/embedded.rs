//! Applications with their own options and `App`.

use actix_web::middleware::NormalizePath;
use actix_web::{HttpServer, web};
use clap::Parser;
use raft_actor::prelude::*;
use raft_actor_entities::prelude::*;
use raft_actor_server::{EmbeddedError, NodeOptions, Server};
use raft_test_clusters::{DEADLINE, Process, Program, service_args};
use serde::{Deserialize, Serialize};

use super::services::send;
use super::{Site, TLS};

const TEST: &str = "protections::embedded::tokens_protect_both_kinds_of_routes";
/// The options for an `HttpServer` of the application, and for the server of the library.
const SERVERS: [&str; 2] = ["", "--config serve"];

#[derive(Clone, Default, Serialize, Deserialize)]
struct Tally(u8);

#[derive(actix::Message, Serialize, Deserialize)]
#[rtype(u8)]
struct Add(u8);

impl Update<Add> for Tally {
    fn update(&mut self, Add(amount): Add, _: &mut ApplyContext<'_>) -> u8 {
        self.0 = self.0.checked_add(amount).expect("the tally is full");
        self.0
    }
}

replicated_actor!(Tally { commands { add: Add } });
entities!(Tallies { tally: Tally });

#[derive(Parser)]
struct Options {
    /// The node also has an option of this name.
    #[arg(long)]
    config: Option<String>,
    #[command(flatten)]
    node: NodeOptions,
}

async fn add_to_entity(all: Entities<Tallies>) -> actix_web::Result<String> {
    Ok(all.with_timeout(DEADLINE).entity::<Tally>("a").call(Add(7)).await?.to_string())
}

#[actix_web::main]
async fn run(options: Options) -> Result<(), EmbeddedError> {
    if options.config.as_deref() == Some("entities") {
        let node = Server::entities::<Tallies>("tally", EntityOptions::new(2)).embed(options.node, "ops/db/").await?;
        return node.serve(|node| node.app().route("/add", web::to(add_to_entity))).await;
    }
    let node = Server::new("tally", |_| Ok(Tally::default())).embed(options.node, "/ops/db").await?;
    let shared = node.clone();
    let outside = node.clone();
    let add = move || {
        let raft = outside.raft().with_timeout(DEADLINE);
        async move { raft.call(Add(200)).await.map(|sum| sum.to_string()) }
    };
    let app = move || {
        let app = shared.app().wrap(NormalizePath::trim()).route("/add", web::to(add.clone()));
        app.default_service(web::to(async || "own"))
    };
    if options.config.as_deref() == Some("serve") {
        return node.serve(move |_| app()).await;
    }
    node.run(HttpServer::new(app).workers(2)).await
}

fn application(site: &Site, more: &str) -> Process {
    let mut application = site.node(Program::test(TEST), more);
    application.args.remove(0);
    application
}

#[test]
fn tokens_protect_both_kinds_of_routes() {
    if let Some(args) = service_args() {
        return run(Options::parse_from(args)).expect("it runs until SIGTERM");
    }
    SERVERS.into_iter().for_each(check_tokens);
}

fn check_tokens(server: &str) {
    let site = Site::new();
    let socket = ("Upgrade", "websocket");
    site.succeed("$CTL token read bob --tokens tokens > bob && echo 'tokens = \"tokens\"' > node.toml");
    let _application = application(&site, &format!("{server} --raft-config node.toml")).serving();
    let bob = format!("Bearer {}", site.succeed("cat bob").trim());
    let bob = ("Authorization", bob.as_str());
    for (path, headers, expected) in [
        ("/", &[][..], "401 token_missing"),
        ("/health/live", &[], "401 token_missing"),
        ("/ops/db/raft/status", &[], "401 token_missing"),
        ("/ops/db/health/live", &[], "200 "),
        ("/ops/db/", &[], "200 <!doctype html>"),
        ("/", &[bob], "200 own"),
        ("/ops/db/users", &[bob], "200 own"),
        ("/raft/backup", &[bob], "200 own"),
        ("/ops/db/raft/status", &[bob], "200 {"),
        ("/ops/db/raft/backup", &[bob], "403 role_missing"),
        ("/ops//db//raft/backup", &[bob], "403 role_missing"),
        ("/%6Fps/db/%72aft/backup", &[bob], "403 role_missing"),
        ("/", &[bob, socket], "403 role_missing"),
        ("/", &[socket, ("Origin", "http://other.test")], "403 foreign_page"),
    ] {
        let answer = send(&site.client(), "GET", path, "", headers);
        assert!(answer.starts_with(expected), "{path} {headers:?}: {answer:.100}");
    }
}

#[test]
fn https_knows_the_certificates_of_clients() {
    SERVERS.into_iter().for_each(check_certificates);
}

fn check_certificates(server: &str) {
    let site = Site::with_certificates();
    site.succeed("echo 'administer raft:test/client/ada ada' > tokens");
    let _application = application(&site, &format!("{server} {TLS} --https --tokens tokens --join")).serving();
    let ctl = "$CTL --node https://$NODE/ops/db --ca certs/ca.pem";
    site.fail(&format!("{ctl} init"), 1, "token");
    site.succeed(&format!("{ctl} --cert certs/client-ada.pem --key certs/client-ada.key init"));
}

#[test]
fn program_gets_the_founder_and_ends_with_its_node() {
    SERVERS.into_iter().for_each(check_end);
}

fn check_end(server: &str) {
    let site = Site::new();
    let mut application = application(&site, &format!("{server} --join")).serving();
    site.succeed("$CTL --node $NODE/ops/db init");
    assert_eq!(send(&site.client(), "POST", "/add", "", &[]), "200 200");
    assert_eq!(send(&site.client(), "POST", "/add", "", &[]), "503 node_stopped");
    assert!(!application.exited().success());
    assert!(application.printed().contains("SIGTERM: node 1 stopped: "));
}

#[test]
fn entities_are_founded_and_served() {
    let site = Site::new();
    let mut application = application(&site, "--config entities --join").serving();
    site.succeed("$CTL --node $NODE/ops/db init");
    assert_eq!(send(&site.client(), "POST", "/add", "", &[]), "200 7");
    assert!(site.succeed("$CTL --node $NODE/ops/db entities").contains("tally"));
    assert!(application.terminate().success());
}

#[test]
fn node_reads_only_its_own_variables() {
    let site = Site::new();
    let mut check = application(&site, "--check --lease-reads --label a=1,b=2");
    let variables = [("TALLY_CONFIG", "own"), ("TALLY_TOKEN", "own"), ("TALLY_KEY_TTL", "2h")];
    check.variables.extend(variables.map(|(name, value)| (name.into(), value.into())));
    check.restart();
    assert!(check.exited().success() && !site.cluster.data_dir(0).exists());
    assert!(["variable TALLY_KEY_TTL", "a=1", "b=2"].iter().all(|part| check.printed().contains(part)));
}
