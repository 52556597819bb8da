//! An actix application with an embedded node. Each node has a worker, which only works while its node is the leader.
//!
//! Run it with: cargo run -p raft-demos --bin embedded_actor

use std::error::Error;
use std::time::Duration;

use actix::prelude::*;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

/// The state machine: the number of the worker that did each job, in the same order on every node.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Journal(Vec<u64>);

impl StateMachine for Journal {
    type Command = u64; // the worker
    type Response = usize; // the number of finished jobs
    type Query = ();
    type Answer = Vec<u64>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, worker: u64) -> usize {
        self.0.push(worker);
        self.0.len()
    }

    fn query(&self, (): ()) -> Vec<u64> {
        self.0.clone()
    }
}

struct Worker {
    node: u64,
    raft: RaftHandle<Journal>,
    job: Option<SpawnHandle>,
}

impl Actor for Worker {
    type Context = Context<Self>;
}

impl Handler<BecameLeader> for Worker {
    type Result = ();

    fn handle(&mut self, now: BecameLeader, ctx: &mut Context<Self>) {
        println!("worker {}: my node leads in term {}, I go to work", self.node, now.term);
        self.job = Some(ctx.run_interval(Duration::from_millis(50), move |worker, _| {
            drop(worker.raft.write_as_leader(now.term, worker.node)); // refused as soon as that term is over
        }));
    }
}

impl Handler<BecameFollower> for Worker {
    type Result = ();

    fn handle(&mut self, now: BecameFollower, ctx: &mut Context<Self>) {
        println!("worker {}: my node follows in term {}, I rest", self.node, now.term);
        self.job.take().map(|job| ctx.cancel_future(job));
    }
}

#[actix::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut cluster = LocalCluster::<Journal>::start(3).await?;
    let workers = [1, 2, 3_u64].map(|node| Worker { node, raft: cluster.node(node).clone(), job: None }.start());
    for (node, worker) in (1_u64..).zip(&workers) {
        cluster.node(node).subscribe::<BecameLeader>(worker.clone());
        cluster.node(node).subscribe::<BecameFollower>(worker.clone());
    }
    let leader = cluster.leader().await.status().node_id.get();
    let mut elsewhere = cluster.node(leader % 3 + 1).watch();
    let enough = elsewhere.wait_for(|status| status.last_applied.get() >= 6).await?.last_applied.get();
    cluster.stop(leader).await;
    println!("node {leader} is stopped");
    elsewhere.wait_for(|status| status.last_applied.get() >= enough + 6).await?;
    println!("the journal: {:?}", cluster.node(leader % 3 + 1).read(()).await?);
    Ok(())
}
