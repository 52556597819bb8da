// src/main.rs
mod auction;
mod routes;
mod wallets;

use clap::Parser;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};

// Optional: this allocator makes writes cheaper.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

async fn send_invoice(job: Delivery<String>) -> Result<(), Retry> {
    println!("{}: {}", job.named_key(), job.message);
    Ok(())
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let node = Server::new("auction", |_| Ok(auction::Auction::default()))
        .task(|node| node.raft().deliver_to(DeliveryOptions::default(), send_invoice))
        .embed(NodeOptions::parse(), "/admin")
        .await?;
    Ok(node.serve(|node| node.app().configure(routes::configure)).await?)
}
