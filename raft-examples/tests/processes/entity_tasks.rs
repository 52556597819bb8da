//! A service of entities with options, a task and a port of its own. It runs in a further process of this test program.

use actix::Message;
use raft_actor_entities::prelude::*;
use raft_actor_server::{BoxError, RunningNode, Server};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::client::{DEADLINE, eventually};
use crate::dev_cluster::dev_args;
use crate::process::{PortBlock, Process};

const TEST: &str = "entity_tasks::tasks_and_own_port_reach_entities_and_options";
/// Makes the test run as the service. It contains the arguments, one on each line.
const ARGS_VARIABLE: &str = "ENTITY_TASKS_ARGS";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Tally(u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Add(u32);

impl Update<Add> for Tally {
    fn update(&mut self, Add(amount): Add, _: &mut ApplyContext<'_>) -> u32 {
        self.0 += amount;
        self.0
    }
}

replicated_actor!(Tally { commands { add: Add } });
entities!(Tallies { tally: Tally });

#[derive(clap::Args)]
struct TallyOptions {
    #[arg(long)]
    shards: u32,
}

async fn add(node: &RunningNode<Entities<Tallies>, TallyOptions>, amount: u32) -> Result<u32, BoxError> {
    Ok(node.entities().with_timeout(DEADLINE).entity::<Tally>("all").call(Add(amount)).await?)
}

fn run_service(args: &str) {
    let server = Server::entities_with_options("tallies", |options: &TallyOptions| EntityOptions::new(options.shards))
        .task(|node| async move { add(&node, node.options().shards).await.map(drop) })
        .serve(|port, node| {
            let show = || async move { format!("{:?} in {}", add(&node, 0).await.ok(), node.admin().shards().len()) };
            axum::serve(port, axum::Router::new().route("/", axum::routing::get(show)))
        });
    let (config, options) = server.read_config(args.lines().map(Into::into).collect(), Vec::new()).expect("valid");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(server.run_config(config, options, None)).expect("it runs until SIGTERM");
}

#[test]
fn tasks_and_own_port_reach_entities_and_options() {
    if let Ok(args) = std::env::var(ARGS_VARIABLE) {
        return run_service(&args);
    }
    let (dir, ports) = (TempDir::new().expect("a temporary directory"), PortBlock::reserve());
    let args = format!("tallies\n{}\n--shards=3\n--app-base={}", dev_args(&dir, &ports, 2).join("\n"), ports.port(2));
    let this_test = ["--exact", TEST, "--nocapture"].map(str::to_owned).to_vec();
    let mut service = Process::new(std::env::current_exe().expect("this program"), this_test, &dir.path().join("out"));
    service.try_start(|command| command.env(ARGS_VARIABLE, args)).expect("starts");
    eventually("the tasks of both hosts have run", || {
        ports.client(3).send("GET", "/", b"").ok().filter(|answer| answer.text == "Some(6) in 3")
    });
    assert!(service.terminate().success(), "{}", service.printed());
}
