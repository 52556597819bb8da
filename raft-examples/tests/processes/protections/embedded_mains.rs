//! What the `main` of an application may do around its embedded node, by design or by mistake.

use std::time::Duration;

use actix_web::{App, HttpServer, web};
use clap::{Arg, Args, Command, Parser};
use raft_actor::prelude::*;
use raft_actor_server::{EmbeddedError, NodeOptions, PrefixedNodeOptions, Server};
use raft_test_clusters::{Process, Program, eventually, service_args};
use serde::{Deserialize, Serialize};

use super::Site;
use super::services::send;

const TEST: &str = "protections::embedded_mains::recipients_outlive_init_and_share_one_order";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Text(String);

#[derive(actix::Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Push(char);

#[derive(actix::Message, Serialize, Deserialize)]
#[rtype(String)]
struct Take;

impl Update<Push> for Text {
    fn update(&mut self, Push(letter): Push, _: &mut ApplyContext<'_>) {
        self.0.push(letter);
    }
}

impl Update<Take> for Text {
    fn update(&mut self, _: Take, _: &mut ApplyContext<'_>) -> String {
        std::mem::take(&mut self.0)
    }
}

replicated_actor!(Text { commands { push: Push, take: Take } });

#[derive(Parser)]
struct Options {
    #[arg(long, default_value = "", aliases = ["tokens", "tls-key"])]
    mode: String,
    #[command(flatten)]
    node: NodeOptions,
}

#[actix_web::main]
async fn run(Options { mode, node }: Options) -> Result<(), EmbeddedError> {
    std::panic::set_hook(Box::new(|panic| eprintln!("own hook: {panic}")));
    let node = Server::new("text", |_| Ok(Text::default())).embed(node, "/admin").await?;
    match &*mode {
        "wait" => std::future::pending().await,
        "plain" => return node.run(HttpServer::new(App::new).workers(1)).await,
        "panic" => panic!("no database"),
        "exit" => {
            tracing::error!("no database");
            std::process::exit(1)
        }
        _ => {}
    }
    let push = node.recipient::<Call<Push>>();
    let take = node.recipient::<Call<Take>>();
    let shared = node.clone();
    let spell = move || {
        ('a'..='j').for_each(|letter| push.do_send(Call(Push(letter))));
        let taken = take.send(Call(Take));
        async { taken.await.expect("the recipient lives") }
    };
    let hurry = async |text: RaftHandle<Text>| text.with_timeout(Duration::from_millis(200)).call(Take).await;
    let shut_down = async |text: RaftHandle<Text>| {
        text.shutdown().await;
        ""
    };
    let app = move || {
        let node = shared.clone();
        let stop = move || {
            node.stop();
            async { "" }
        };
        let app = shared.app().route("/spell", web::to(spell.clone())).route("/hurry", web::to(hurry));
        app.route("/stop", web::to(stop)).route("/shut-down", web::to(shut_down))
    };
    node.run(HttpServer::new(app).workers(1)).await
}

fn application(site: &Site, more: &str) -> Process {
    let mut application = site.node(Program::test(TEST), more);
    application.args.remove(0);
    application
}

#[test]
fn recipients_outlive_init_and_share_one_order() {
    if let Some(args) = service_args() {
        return run(Options::parse_from(args)).expect("it runs until it is stopped");
    }
    let site = Site::new();
    let mut application = application(&site, "--join").serving();
    let early = site.client().send_with("POST", "/hurry", b"", &[]).expect("an answer");
    assert!(early.status == 503 && early.text.contains("raftctl init"), "{}", early.text);
    site.succeed("$CTL --node $NODE/admin init");
    assert_eq!(send(&site.client(), "POST", "/spell", "", &[]), "200 abcdefghij");
    assert!(application.terminate().success() && !application.printed().contains("--stop-timeout"));
}

#[test]
fn program_that_waits_before_run_is_warned_and_stops_at_sigterm() {
    let site = Site::new();
    let mut application = application(&site, "--join --mode wait").serving();
    eventually("it warns", || application.printed().contains("Server::task").then_some(()));
    assert!(application.terminate().success());
}

#[test]
fn application_can_end_its_run() {
    for path in ["/stop", "/shut-down"] {
        let site = Site::new();
        let mut application = application(&site, "").serving();
        assert_eq!(send(&site.client(), "POST", path, "", &[]), "200 ");
        assert!(application.exited().success(), "{path}");
    }
}

#[test]
fn program_that_ends_early_says_why() {
    for (options, code, says) in [
        ("--mode plain", 101, "in place of App::new()"),
        ("--mode panic", 101, "own hook"),
        ("--mode exit", 1, "no database"),
        ("--tokens own --check", 0, "set --raft-tokens"),
        ("--tls-ca a --tls-cert b --tls-key own", 101, "--raft-tls-key"),
    ] {
        let site = Site::new();
        let mut application = application(&site, options);
        application.restart();
        assert_eq!(application.exited().code(), Some(code), "{options}: {}", application.printed());
        assert!(application.printed().contains(says), "{options}: {}", application.printed());
    }
}

#[test]
fn url_of_a_peer_gets_the_scope_unless_it_has_a_path() {
    let site = Site::new();
    let client = site.client();
    let base = client.base();
    let _application = application(&site, &format!("--http-peer 1={base},2={base}/proxy")).serving();
    let nodes = send(&client, "GET", "/admin/raft/status", "", &[]);
    assert!(["admin", "proxy"].iter().all(|path| nodes.contains(&format!("{base}/{path}\""))), "{nodes}");
}

#[test]
fn prefixed_options_fit_below_global_ones() {
    let command = Command::new("shop").arg(Arg::new("config").long("config").global(true));
    let command = command.subcommand(PrefixedNodeOptions::augment_args(Command::new("serve")));
    command.try_get_matches_from(["shop", "serve", "--config", "a", "--raft-config", "b"]).expect("both are known");
}
