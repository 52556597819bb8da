//! A service of entities with options, a task and a port of its own. It runs in a further process of this test program.

use actix::Message;
use raft_actor_entities::prelude::*;
use raft_actor_server::{BoxError, RunningNode, Server};
use raft_test_clusters::{DEADLINE, ProcessCluster, Program, eventually, service_args};
use serde::{Deserialize, Serialize};

use crate::kv;

const TEST: &str = "entity_tasks::tasks_and_own_port_reach_entities_and_options";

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

fn run_service(args: Vec<std::ffi::OsString>) {
    let server = Server::entities_with_options("tallies", |options: &TallyOptions| EntityOptions::new(options.shards))
        .task(|node| async move { add(&node, node.options().shards).await.map(drop) })
        .serve(|port, node| {
            let show = || async move { format!("{:?} in {}", add(&node, 0).await.ok(), node.admin().shards().len()) };
            axum::serve(port, axum::Router::new().route("/", axum::routing::get(show)))
        });
    let (config, options) = server.read_config(args, Vec::new()).expect("valid");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(server.run_config(config, options, None)).expect("it runs until SIGTERM");
}

#[test]
fn tasks_and_own_port_reach_entities_and_options() {
    if let Some(args) = service_args() {
        return run_service(args);
    }
    let mut dev = ProcessCluster::new(Program::test(TEST), kv::ELECTION_TIMEOUT_MS).with_dev(2);
    let [.., app_base] = dev.ports.bases();
    dev.nodes[0].set("--shards", 3).set("--app-base", app_base).restart();
    eventually("the tasks of both hosts have run", || {
        dev.ports.app_client(1).send("GET", "/", b"").ok().filter(|answer| answer.text == "Some(6) in 3")
    });
    dev.terminate(0);
}
