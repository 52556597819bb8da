// src/main.rs
mod auction;

use auction::{Auction, AuctionMethods, Bid};
use raft_actor::prelude::*;

#[actix_web::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = LocalCluster::<Auction>::start(3).await?;
    cluster.node(1).bid("vase".into(), Bid { bidder: "ada".into(), amount: 10 }).await?;
    println!("{:?}", cluster.node(2).best("vase".into()).await?);
    Ok(())
}
