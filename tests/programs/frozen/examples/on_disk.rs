//! A state machine that keeps its state in an embedded database. After a restart, no command is applied again, and a
//! client that repeats a request gets the first answer. The state machine is in `raft-examples/src/accounts.rs`.
//!
//! Run it with: cargo run -p raft-demos --bin on_disk -F redb

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor::prelude::*;
use raft_examples::accounts::{Accounts, Deposit};
use raft_transport::LocalNetwork;

/// Starts the only node of a cluster. Returns the node, and a counter of the deposits that it applies.
async fn start(host: HostBuilder, directory: &Path) -> Result<(RaftHandle<Accounts>, Arc<AtomicU64>), Box<dyn Error>> {
    let accounts = Accounts::open(directory.join("accounts.redb"))?;
    let applied = accounts.applied();
    let raft = host
        .node(1)
        .cluster("bank")
        .data_dir(directory.join("node"))
        .transport(LocalNetwork::default().transport(1))
        .join() // never founds a second cluster, even if the directory is lost
        .start(accounts)
        .await?;
    Ok((raft, applied))
}

fn deposit(amount: u64) -> Deposit {
    Deposit { account: "alice".to_owned(), amount }
}

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;

    // The first start bootstraps the cluster.
    let (raft, applied) = start(RaftHost::builder().found(), directory.path()).await?;
    for outcome in raft.write_many((0..1_000).map(|_| deposit(1))).await {
        outcome?;
    }

    // A till numbers its requests, so that the cluster recognizes a repeat.
    let answer = raft.write_once("till-7", 1, deposit(100)).await?;
    println!("{} deposits applied; the last one, of a till, came to {answer}", applied.load(Ordering::Relaxed));
    raft.shutdown().await;

    println!("the node is started again ...");
    let (raft, applied) = start(RaftHost::builder(), directory.path()).await?;
    let balance = raft.read("alice".to_owned()).await?;
    println!("... it holds {balance:?}, with {} deposits applied again", applied.load(Ordering::Relaxed));

    let answer = raft.write_once("till-7", 1, deposit(100)).await?;
    println!("the till, which has lost the answer, asks again: it came to {answer}");

    raft.apply_once(deposit(1)).await?;
    println!("and one more: {:?}", raft.read("alice".to_owned()).await?);
    raft.shutdown().await;
    Ok(())
}
