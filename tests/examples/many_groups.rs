//! A host with 40 groups, for `raft-upgrade --program groups`. Each group is an account, with the routes of the example
//! `bank`.

use std::path::PathBuf;

use actix_web::web::{self, Data, Json, Path};
use actix_web::{App, HttpServer, Result};
use clap::Parser;
use raft_actor::web::host_routes;
use raft_actor::{ApplyContext, GroupId, GroupOptions, RaftClient, RaftHandle, RaftHost, Settings, StateMachine};
use raft_transport::Tcp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const GROUPS: u64 = 40;

#[derive(Clone, Serialize, Deserialize)]
struct Counter(u64);

impl StateMachine for Counter {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
        self.0 += add;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

type Groups = Data<Vec<RaftHandle<Counter>>>;

/// The options of `raft-kv node` that `raft-upgrade` uses.
#[derive(Parser)]
struct Options {
    #[arg(value_parser = ["node"])]
    _command: String,
    #[arg(long)]
    cluster: String,
    #[arg(long)]
    id: u64,
    #[arg(long)]
    listen: String,
    #[arg(long)]
    http: String,
    #[arg(long)]
    election_timeout_ms: u64,
    #[arg(long)]
    heartbeat_ms: u64,
    #[arg(long)]
    data_dir: PathBuf,
    #[arg(long)]
    snapshot_every: u64,
    #[arg(long, value_parser = parse_peer)]
    peer: Vec<(u64, String)>,
    #[arg(long)]
    join: bool,
    #[arg(long)]
    init: bool,
}

fn parse_peer(text: &str) -> Result<(u64, String), &'static str> {
    text.split_once('=').and_then(|(id, address)| Some((id.parse().ok()?, address.to_owned()))).ok_or("use ID=ADDRESS")
}

async fn deposit_one(groups: Groups, group: Path<usize>) -> Result<Json<Value>> {
    Ok(Json(json!({ "balance": groups[*group - 1].apply_once(1).await? })))
}

async fn show(groups: Groups, group: Path<usize>) -> Result<Json<Value>> {
    Ok(Json(json!({ "balance": groups[*group - 1].read(()).await? })))
}

#[actix_web::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args = Options::parse();
    let election_timeout_ms_min = args.election_timeout_ms;
    let heartbeat_ms = args.heartbeat_ms;
    let builder = RaftHost::builder()
        .node(args.id)
        .cluster(args.cluster)
        .data_dir(args.data_dir)
        .transport(Tcp::bind(&args.listen)?)
        .peers(args.peer.clone())
        .settings(Settings { election_timeout_ms_min, heartbeat_ms, ..Settings::default() });
    let version_max = std::env::var("MANY_GROUPS_COMMANDS_VERSION").ok().map(|text| text.parse()).transpose()?;
    let builder = version_max.into_iter().fold(builder, raft_actor::HostBuilder::commands_version_max);
    let builder = if args.init { builder.found() } else { builder };
    let host = if args.join { builder.join() } else { builder }.start_host().await?;
    let mut groups = Vec::new();
    for group in (1..=GROUPS).map(GroupId::from) {
        // With spread leaders, both builds lead groups while they are mixed.
        let options = GroupOptions::default().snapshot_every(args.snapshot_every).log_tail(2).spread_leaders(true);
        groups.push(if host.groups().contains_key(&group) {
            host.open_group(group, Counter(0), options).await?
        } else {
            let options = if args.join { options.join() } else { options.founders(args.peer.clone()) };
            host.create_group(group, Counter(0), options).await?
        });
    }
    let groups = Data::new(groups);
    let served = host.clone();
    // A group runs only while it has a handle, so `groups` must outlive the HTTP server.
    let routes = Data::clone(&groups);
    let app = move || {
        App::new()
            .app_data(served.clone())
            .app_data(routes.clone())
            .configure(host_routes)
            .route("/accounts/{group}/deposit", web::post().to(deposit_one))
            .route("/accounts/{group}", web::get().to(show))
    };
    HttpServer::new(app).workers(1).shutdown_timeout(0).bind(args.http)?.run().await?;
    host.shutdown().await;
    Ok(())
}
