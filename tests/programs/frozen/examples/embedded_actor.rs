//! An ordinary actix actor beside each node. This worker only works while its node is the leader.
//!
//! Run it with: cargo run -p raft-demos --bin embedded_actor

use std::error::Error;
use std::time::Duration;

use actix::prelude::*;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

/// The state machine: the number of the worker that did each job, in the same order on every node.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Journal {
    workers: Vec<u64>,
}

impl StateMachine for Journal {
    type Command = u64; // the worker
    type Response = usize; // the number of finished jobs
    type Query = ();
    type Answer = Vec<u64>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, worker: u64) -> usize {
        self.workers.push(worker);
        self.workers.len()
    }

    fn query(&self, (): ()) -> Vec<u64> {
        self.workers.clone()
    }
}

struct Worker {
    node: u64,
    raft: RaftHandle<Journal>,
    /// The interval that runs while this node is the leader.
    job: Option<SpawnHandle>,
}

impl Actor for Worker {
    type Context = Context<Self>;
}

impl Handler<BecameLeader> for Worker {
    type Result = ();

    fn handle(&mut self, elected: BecameLeader, ctx: &mut Context<Self>) {
        let term = elected.term;
        println!("worker {}: my node leads in term {term}, I go to work", self.node);

        let job = ctx.run_interval(Duration::from_millis(50), move |worker, _| {
            // The worker does not wait for the result. The write is refused as soon as this term is over.
            drop(worker.raft.write_as_leader(term, worker.node));
        });
        self.job = Some(job);
    }
}

impl Handler<BecameFollower> for Worker {
    type Result = ();

    fn handle(&mut self, follower: BecameFollower, ctx: &mut Context<Self>) {
        println!("worker {}: my node follows in term {}, I rest", self.node, follower.term);
        if let Some(job) = self.job.take() {
            ctx.cancel_future(job);
        }
    }
}

/// Starts a worker, and tells it whenever its node gains or loses the leadership.
fn start_worker(node: u64, raft: &RaftHandle<Journal>) -> Addr<Worker> {
    let worker = Worker { node, raft: raft.clone(), job: None }.start();
    raft.subscribe::<BecameLeader>(worker.clone());
    raft.subscribe::<BecameFollower>(worker.clone());
    worker
}

#[actix::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut cluster = LocalCluster::<Journal>::start(3).await?;
    let _workers = [1, 2, 3].map(|node| start_worker(node, cluster.node(node)));

    // Let the first leader's worker do some jobs.
    let leader = cluster.leader().await.status().node_id.get();
    let survivor = leader % 3 + 1;
    let mut progress = cluster.node(survivor).watch();
    let applied = progress.wait_for(|status| status.last_applied.get() >= 6).await?.last_applied.get();

    // The worker of the next leader takes over.
    cluster.stop(leader).await;
    println!("node {leader} is stopped");
    progress.wait_for(|status| status.last_applied.get() >= applied + 6).await?;

    println!("the journal: {:?}", cluster.node(survivor).read(()).await?);
    Ok(())
}
