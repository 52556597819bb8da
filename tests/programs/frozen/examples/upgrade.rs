//! A new command in a cluster that is upgraded node by node. It is written only when all nodes understand it.
//!
//! Run it with: cargo run -p raft-demos --bin upgrade

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

/// The state machine: the stock of a shop.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Stock {
    pieces: u64,
    /// The number of the build that this node runs. It lets one program stand in for two releases.
    #[serde(skip)]
    build: u32,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Take(u64),
    /// New in build 2: takes this many pieces, or all that are left if the stock has fewer.
    TakeUpTo(u64),
}

impl StateMachine for Stock {
    type Command = Command;
    type Response = u64; // the number of pieces that were taken
    type Query = ();
    type Answer = u64;

    /// Increase this number in each release with a new command. A real program returns a constant.
    fn version(&self) -> u32 {
        self.build
    }

    fn apply(&mut self, _: &mut ApplyContext<'_>, command: Command) -> u64 {
        let taken = match command {
            Command::Take(pieces) if pieces > self.pieces => 0,
            Command::Take(pieces) => pieces,
            Command::TakeUpTo(pieces) => pieces.min(self.pieces),
        };
        self.pieces -= taken;
        taken
    }

    fn query(&self, (): ()) -> u64 {
        self.pieces
    }
}

/// Takes 100 pieces. Once all nodes understand `TakeUpTo`, takes what is left if the stock has fewer.
async fn take(raft: &RaftHandle<Stock>) -> Result<u64, WriteError> {
    let is_known_to_all = raft.version() >= 2;
    let command = if is_known_to_all { Command::TakeUpTo(100) } else { Command::Take(100) };
    raft.apply_once(command).await
}

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // A node runs the build that is installed when it starts.
    let installed = Arc::new(AtomicU32::new(1));
    let build = Arc::clone(&installed);
    let machine = move || Stock { pieces: 30, build: build.load(Ordering::Relaxed) };
    let mut cluster = LocalCluster::<Stock>::builder(3).durable().start(machine).await?;

    installed.store(2, Ordering::Relaxed);
    for id in 1..=3_u64 {
        let taken = take(cluster.node(id)).await?;
        println!("took {taken} of 30 pieces; node {id} is upgraded");
        cluster.stop(id).await;
        cluster.restart(id).await?;
    }

    cluster.node(1).wait_for_version(2).await?;
    let taken = take(cluster.node(1)).await?;
    println!("all nodes know the new command: took {taken} pieces");
    cluster.shutdown().await;
    Ok(())
}
