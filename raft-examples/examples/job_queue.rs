//! A job queue that calls a worker actor on every node. Each job is done at least once, even if a worker or its node fails.
//!
//! Run it with: cargo run -p raft-examples --example job_queue

use actix::prelude::*;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs {
    mail: Outbox<SendMail>,
}

#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "Result<u64, OutboxFull>")]
struct SendMail(String);

impl Update<SendMail> for Jobs {
    fn update(&mut self, job: SendMail, ctx: &mut ApplyContext<'_>) -> Result<u64, OutboxFull> {
        self.mail.push(job, ctx)
    }
}

replicated_actor!(Jobs { commands { send_mail: SendMail } outboxes { mail: SendMail } });

/// An ordinary actor. It may wait, read clocks and use the network.
struct Mailer(u64);

impl Actor for Mailer {
    type Context = Context<Self>;
}

impl Handler<Delivery<SendMail>> for Mailer {
    type Result = Result<(), Retry>;

    fn handle(&mut self, job: Delivery<SendMail>, _: &mut Context<Self>) -> Result<(), Retry> {
        let SendMail(to) = job.message;
        if to == "bob" && job.attempt < 3 {
            println!("worker {}: job {} fails in attempt {}", self.0, job.id, job.attempt);
            return Err(Retry);
        }
        println!("worker {}: job {} has sent mail to {to}", self.0, job.id);
        Ok(())
    }
}

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = LocalCluster::<Jobs>::start(3).await?;
    for node in 1..=3 {
        actix::spawn(cluster.node(node).deliver(Mailer(node).start().recipient()));
    }
    for to in ["ann", "bob", "cleo"] {
        cluster.node(1).call(SendMail(to.into())).await??;
    }
    let outbox = cluster.node(2).ask_until(AskOutbox::<SendMail>::default(), |outbox| outbox.pending == 0).await?;
    println!("all {} jobs are done", outbox.pushed);
    Ok(())
}
