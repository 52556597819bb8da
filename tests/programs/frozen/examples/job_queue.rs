//! A job queue that has a worker on every node. Each job is done at least once, even if a worker or its node fails.
//!
//! Run it with: cargo run -p raft-demos --bin job_queue

use raft_actor::prelude::*;

#[replicated]
#[derive(Default)]
struct Jobs {
    mail: Outbox<String>,
}

#[handlers]
impl Jobs {
    fn send_mail(&mut self, to: String, ctx: &mut ApplyContext<'_>) -> Result<u64, OutboxFull> {
        self.mail.push(to, ctx)
    }
}

/// The worker. Unlike a handler of the state, it may wait, read clocks and use the network.
async fn send_mail(node: u64, job: Delivery<String>) -> Result<(), Retry> {
    let to = job.message;
    if to == "nobody" {
        return Err(Retry);
    }
    if to == "bob" && job.attempt < 3 {
        println!("worker {node}: job {} fails in attempt {}", job.id, job.attempt);
        return Err(Retry);
    }
    println!("worker {node}: job {} has sent mail to {to}", job.id);
    Ok(())
}

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = LocalCluster::<Jobs>::start(3).await?;
    for node in 1..=3 {
        let worker = cluster.node(node).deliver_to(DeliveryOptions::default(), move |job| send_mail(node, job));
        actix::spawn(worker);
    }

    for to in ["nobody", "ann", "bob", "cleo"] {
        cluster.node(1).send_mail(to.into()).await??;
    }

    // The first job never succeeds, and holds up no other. Wait until it is the only one left.
    let raft = cluster.node(2);
    let ask_outbox = AskOutbox::<String>::default();
    let outbox = raft.ask_until(ask_outbox, |outbox| outbox.pending == 1 && outbox.failing == 1).await?;

    // Give up on that job, as an operator would.
    if let Some(id) = outbox.oldest_failing
        && let Some(job) = raft.call(OutboxStep::<String>::drop_message(id)).await?
    {
        println!("job {id} for {} is dropped after {} attempts", job.message, job.attempt);
    }
    println!("the other {} jobs are done", outbox.pushed - 1);
    Ok(())
}
