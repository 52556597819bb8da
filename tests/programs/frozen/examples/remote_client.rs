//! A service that uses a cluster without running a node of it. Ten tasks write to raft-kv through one connection.
//!
//! In one terminal, start the cluster: cargo run -p raft-kv
//! In another terminal, run this: cargo run -p raft-demos --bin remote_client -F kv
//! For another cluster, add its name and the Raft addresses of some of its nodes:
//! cargo run -p raft-demos --bin remote_client -F kv -- dev 127.0.0.1:7101 127.0.0.1:7102

use std::error::Error;

use futures_util::future::try_join_all;
use raft_actor::prelude::*;
use raft_kv::state_machine::{Command, Kv, Outcome, Query};
use raft_transport::RemoteClient;
use raft_transport::client::RemoteError;

const TASKS: u64 = 10;
const STEPS: u64 = 10;

/// Sets a key to 1, 2, 3, ... and prints its previous value each time. No write is lost, and none is applied twice.
async fn count(kv: RemoteClient<Kv>, key: String) -> Result<(), RemoteError> {
    for step in 1..=STEPS {
        let outcome = kv.apply_once(Command::Put { key: key.clone(), value: step.to_string() }).await?;
        if let Outcome::Done { index, previous } = outcome {
            println!("{key} = {step} (entry {index}, before that {})", previous.as_deref().unwrap_or("nothing"));
        }
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let cluster = args.next().unwrap_or_else(|| "dev".to_owned());
    let mut nodes: Vec<String> = args.collect();
    if nodes.is_empty() {
        nodes = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"].map(str::to_owned).into();
    }

    let kv = RemoteClient::<Kv>::connect(cluster, nodes).await?;
    let tasks = (0..TASKS).map(|task| count(kv.clone(), format!("task-{task}")));
    try_join_all(tasks).await?;

    for task in 0..TASKS {
        let value = kv.read(Query::Get { key: format!("task-{task}") }).await?;
        println!("task-{task} came to {}", value.as_deref().unwrap_or("nothing"));
    }
    Ok(())
}
