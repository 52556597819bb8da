// src/main.rs
mod auction;
mod routes;

use clap::Parser;
use raft_actor_server::{BoxError, NodeOptions, Server};

// Optional: this allocator makes writes cheaper.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let node = Server::new("auction", |_| Ok(auction::Auction::default()))
        .embed(NodeOptions::parse(), "/admin")
        .await?;
    Ok(node.serve(|node| node.app().configure(routes::configure)).await?)
}
