//! A replicated counter: three nodes in one process, and a hundred clients. Then the leader stops, and the other two
//! nodes continue.
//!
//! Run it with: cargo run -p raft-demos --bin counter

use std::error::Error;
use std::time::Instant;

use futures_util::future::try_join_all;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

/// The state machine. Each node has a copy of it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter {
    value: u64,
}

impl StateMachine for Counter {
    type Command = u64; // the amount to add to the counter
    type Response = u64; // the counter's value after the addition
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
        self.value = self.value.wrapping_add(add); // wraps around, because an overflow must not panic
        self.value
    }

    fn query(&self, (): ()) -> u64 {
        self.value
    }
}

async fn increment_ten_times(raft: &RaftHandle<Counter>) -> Result<(), WriteError> {
    for _ in 0..10 {
        raft.apply_once(1).await?;
    }
    Ok(())
}

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut cluster = LocalCluster::<Counter>::start(3).await?;
    let leader = cluster.leader().await.status().node_id.get();
    println!("node {leader} leads");

    // Each client uses one of the nodes. A follower forwards its requests to the leader.
    let begun = Instant::now();
    let clients = (0..100_u64).map(|client| increment_ten_times(cluster.node(client % 3 + 1)));
    try_join_all(clients).await?;
    println!("1000 increments by 100 clients in {:?}", begun.elapsed());

    for id in 1..=3_u64 {
        println!("node {id} says {}", cluster.node(id).read(()).await?);
    }

    println!("node {leader} is stopped ...");
    cluster.stop(leader).await;
    let survivor = cluster.node(leader % 3 + 1);
    println!("... and the others go on counting: {}", survivor.apply_once(1).await?);
    cluster.shutdown().await;
    Ok(())
}
